"""Commands: runs the commands of the README and of the pages in docs, as a reader would.

    commands.py [Pages.test_docs_tutorial …]
    commands.py --list    counts the blocks that run, and lists the others

Each page has three hosts on one network: ann, bo and cy, with the addresses 10.0.0.7 to
10.0.0.9. The code blocks of a page run from top to bottom. A `sh` block has commands. A
`console` block has commands after `$`, and their output. This test reads the words
after the language. They are not visible on the page:

    sh,norun REASON     does not run here, because another test runs the same commands.
                        REASON names that test by the path of its file
    sh,bo               runs on the host bo instead of ann; also sh,cy, and on the spare
                        hosts sh,di and sh,laptop
    sh,second           runs in a second terminal on ann
    sh,each             runs on all three hosts
    sh,fresh            first ends everything that still runs
    sh,cluster          first starts three managers by `dui init` and `dui join`, if none run
    sh,given=NAME       first ends everything, and prepares what the page assumes: see given.py.
                        Only `given` has clusters with key files, and open ones
    sh,yes              has a terminal, in which the reader answers a question with "y"
    sh,path=hosts       only for a reader with three hosts
    sh,path=local       only for a reader with one machine. A page with such a block runs a
                        second time for this reader, whose bo and cy are terminals on ann
    console,fails       the commands exit with 1, and print every line that the page shows
    go,file=NAME        a file that the reader writes, in any language

In a `console` block, a line `^C` ends the last command of this terminal that still
runs. A line `^\\` lets this command crash. A command must print the first line that the
page shows below it, and the heading of each table. In these lines, a word with a digit
can be any word, the name of a host can be the name of any host, and `…` can be any
words. An HTTP error lets curl fail. xtask/src/links.rs checks the links.

For `dui1.MANAGER…`, `dui1.WORKER…` and `dui1.CLIENT…` in a command, the reader pastes
the last token of that kind that a command has printed.

The README has a reader of its own, in readme.py. That reader has only run `make run`,
types each command once, and must see every line that the README shows.
"""

import base64
import contextlib
import functools
import os
import pathlib
import pty
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from tests.docs import readme
from tests.docs.given import GIVEN, THREE_MANAGERS
from tests.docs.page import FENCE, HOSTS, KEYS, blocks, missing, promised
from tests.harness import story
from tests.harness.story import Story, binary, lab, net
from tests.services import programs

REPO = pathlib.Path(__file__).resolve().parents[2]
SUMMARY = REPO / "docs/SUMMARY.md"
# Pages that only say where their text is, because a release names their path.
POINTERS = {path for path in (REPO / "docs").rglob("*.md") if path.read_bytes().startswith(b"# Moved\n")}
PAGES = [REPO / "README.md", *sorted(set((REPO / "docs").rglob("*.md")) - POINTERS - {SUMMARY})]
# Commands that run until they are stopped.
LASTS = re.compile(r"dui (run|init|join|up|watch|migrate|lease keep-alive|service run)\b(?!.*--(?:print-config|prepare))"
                   r"|dui .*--watch\b|curl .*-N\b|go run|python3 |etcd |consul agent ")
# The line that such a command prints when it has started.
STARTED = {"run": "… ready …", "migrate": "follows …", "lease keep-alive": "694d81417acd4754 10s",
           "service run": "… is registered at …", "init": '… "dui invite" prints …', "join": "… ready …"}
# In the order of the first byte of such a token.
PLACEHOLDERS = ("dui1.WORKER…", "dui1.MANAGER…", "dui1.CLIENT…")
# These watches print nothing until something changes. So the test makes a change.
CHANGES = {"--event deploy --exec": "dui event deploy",
           "/v1/watch?consistent=config/": "dui put config/limit 70 --consistent"}
ALL_HOSTS = {**HOSTS, "di": 10, "laptop": 11}
ALIASES = {"dui.example": "ann", "a.example": "ann", "b.example": "cy"}
# xtask/tools unpacks etcd here.
ETCD = lab.target().resolve() / "etcd/usr/bin"
# The longest time to wait for an output. An election takes a second or two.
PATIENCE_S = 20
# The longest time for a command. The first build of a Go program takes longest.
COMMAND_S = 120


def setUpModule():
    programs.fetch_from_conda("consul")
    story.setUpModule()


# --- the terminals ---

class Terminal:
    """A shell on a host. The next command has the same directory and the same variables."""

    # Each host has its own name and /var/lib, and names for the other hosts.
    ENTER = ('hostname "$HOST" && mount --bind "$TOWN/names" /etc/hosts && mount --bind "$TOWN/$HOST.lib" /var/lib'
             ' && exec bash -c "$0"')
    SHELL = """set -euo pipefail
scp() { cp -p "${@:1:$#-1}" "$TOWN/$(cut -d: -f1 <<<"${!#}")/"; }
if [[ -e "$STATE" ]]; then . "$STATE"; cd "$PWD"; fi
"""
    # `set -e` ignores a failure before `&&`, so this passes on the exit code.
    KEEP = '\ncode=$?\n(export -p; declare -p PWD {variables}) >"$STATE"\nexit $code\n'

    def __init__(self, host, town, name, environment):
        self.host, self.town, self.home = host, town, town / environment["HOST"]
        self.environment = {**environment, "STATE": str(town / f"{name}.state"),
                            "XDG_CONFIG_HOME": str(self.home / ".config")}
        self.outputs = town / f"{name}.outputs"
        self.outputs.mkdir()
        self.lasting = []
        self.variables = set()
        self.confirms = False

    def start(self, command, then="", stdin=subprocess.DEVNULL):
        """Starts a command in a new session. So one signal reaches all of its processes."""
        output = self.outputs / str(len(list(self.outputs.iterdir())))
        argv = self.host.inside("/usr/bin/unshare", "--mount", "--uts", "/bin/sh", "-c", self.ENTER,
                                self.SHELL + command + then)
        with open(output, "wb") as file:
            process = subprocess.Popen(argv, env=self.environment, cwd=self.home, stdin=stdin,
                                       stdout=file, stderr=subprocess.STDOUT, start_new_session=True)
        self.lasting.append((process, output))
        return process, output

    def run(self, command):
        """Runs a command until it ends. Returns its exit code and its output."""
        self.variables.update(re.findall(r"^(\w+)=\$\(", command))
        keep = self.KEEP.format(variables=" ".join(self.variables))
        with contextlib.ExitStack() as files:
            stdin = subprocess.DEVNULL
            if self.confirms:
                keyboard, stdin = (files.enter_context(open(end, "r+b", buffering=0)) for end in pty.openpty())
                keyboard.write(b"y\n")
            process, output = self.start(command, keep, stdin)
            process.wait(COMMAND_S)
        self.lasting.remove((process, output))
        return process.returncode, output.read_text(errors="replace")

    def press(self, key):
        """Presses a key for the last command that still runs. Returns its output."""
        process, output = self.lasting.pop()
        os.killpg(process.pid, KEYS[key])
        process.wait(15)
        return output.read_text(errors="replace")


class Pages(Story):
    """One test for each page that has commands."""

    def follow(self, path, reader):
        self.open_terminals(reader)
        for block in blocks(path):
            if block.values("path") in ([], [reader]):
                self.place = f"{path.relative_to(REPO)}:{block.line}"
                self.do(block)
        self.stop()

    def test_the_version_check_of_an_upgrade_tells_builds_of_one_version_apart(self):
        self.open_terminals("hosts")
        self.place = "docs/upgrade.md"
        ann, cy = self.terminals["ann"], self.terminals["cy"]
        new = ann.run("dui --version")[1].removeprefix("dui ").strip()
        old = re.sub(r"(?<=\()[0-9a-f]+", lambda commit: "0" * len(commit[0]), new)
        self.assertNotEqual(old, new, "`dui --version` names no commit")
        other_build = cy.home / "dui"
        other_build.write_bytes(pathlib.Path(binary()).read_bytes().replace(new.encode(), old.encode()))
        other_build.chmod(0o755)
        self.type(cy, 'export PATH="$PWD:$PATH"', [])
        self.start_cluster()
        [(check, shown)] = [step for block in blocks(REPO / self.place) if block.runs
                            for step in block.steps() if "VERSION" in "".join(step[1])]

        def builds():
            return dict(re.findall(r"(?m)^(\w+) .* (\S+ \(\S+\))$", ann.run(check)[1]))

        self.type(ann, check, shown)
        self.eventually("each node shows its build", lambda: builds() == {"ann": new, "bo": new, "cy": old}, PATIENCE_S)

    def open_terminals(self, reader):
        town = self.stage.dir
        self.bridge = f"t{Story.count}"
        net.network(self.bridge)
        hosts = {name: net.Host(self.stage, number, bridge=self.bridge, net=0) for name, number in ALL_HOSTS.items()}
        names = "".join(f"{host.ip} {name}\n" for name, host in hosts.items())
        names += "".join(f"{hosts[host].ip} {name}\n" for name, host in ALIASES.items())
        (town / "names").write_text(f"127.0.0.1 localhost\n{names}")
        (town / ".curlrc").write_text("fail-with-body\nno-progress-meter\n")
        (town / "bin").mkdir()
        (town / "bin/dui").symlink_to(pathlib.Path(binary()).resolve())
        (town / "bin/consul").symlink_to(programs.path("consul"))
        common = {name: value for name, value in os.environ.items() if not name.startswith(("DUI_", "GO", "CONSUL_"))}
        common |= {"PATH": f"{town}/bin:{os.environ['PATH']}:{ETCD}", "TOWN": str(town), "GOSUMDB": "off",
                   "CURL_HOME": str(town), "XDG_STATE_HOME": "/var/lib", "CHECKPOINT_DISABLE": "1",
                   "GOPROXY": "off", "CHECKOUT": str(REPO), "GOMODCACHE": str(town / "modules")}
        self.terminals, self.clipboard = {}, {}
        self.addCleanup(self.end)
        for name in hosts:
            (town / name).mkdir()
            (town / f"{name}.lib").mkdir()
        for name in (*hosts, "second"):
            host = name if reader == "hosts" and name in hosts else "ann"
            self.terminals[name] = Terminal(hosts[host], town, name, {**common, "HOST": host})
        self.is_cluster = False

    def do(self, block):
        """Runs one code block, or writes its file."""
        for name in block.values("file"):
            text = "\n".join(block.lines)
            self.type(self.terminals["ann"], f"cat >{name} <<'END OF FILE'\n{text}\nEND OF FILE", [])
        if not block.runs:
            return
        if "fresh" in block.words:
            self.stop()
        for name in block.values("given"):
            self.prepare(GIVEN[name])
        if "cluster" in block.words and not self.is_cluster:
            self.start_cluster()
        named = [name for name in self.terminals if name in block.words] or ["ann"]
        for name in HOSTS if "each" in block.words else named:
            self.terminals[name].confirms = "yes" in block.words
            for command, shown in block.steps():
                self.type(self.terminals[name], command, shown, fails="fails" in block.words)

    def start_cluster(self):
        """Starts a manager on each host."""
        self.prepare(THREE_MANAGERS)
        self.is_cluster = True

    def prepare(self, commands):
        """Ends everything, takes each host out of its cluster, and runs these commands."""
        self.stop()
        for data in self.stage.dir.glob("*.lib/dui"):
            shutil.rmtree(data)
        for host, command in commands:
            self.type(self.terminals[host], command, [])

    def type(self, terminal, command, shown, fails=False):
        """Types a command, and waits until it has printed the lines on the page.

        If the command ends without these lines, it is typed again. A new
        cluster may need some time.
        """
        wanted = shown if fails else promised(shown)
        if command in KEYS:
            output = terminal.press(command)
            self.assertEqual(missing(wanted, output), [], f"{self.place}: {command}\n{output}")
            return
        command = re.sub(r"dui1\.\w+…", lambda placeholder: self.clipboard[placeholder[0]], command)
        lasts = LASTS.match(command)
        if lasts:
            process, file = terminal.start(command)
            wanted = [*wanted, STARTED.get(lasts[1], "…")]
        end = time.monotonic() + (COMMAND_S if lasts else PATIENCE_S)
        while True:
            code, output = (process.poll(), file.read_text(errors="replace")) if lasts else terminal.run(command)
            lacks = missing(wanted, output)
            if code == (None if lasts else int(fails)) and not lacks:
                for token in re.finditer(r"dui1\.([\w-]{4})[\w-]+", output):
                    self.clipboard[PLACEHOLDERS[base64.urlsafe_b64decode(token[1])[0]]] = token[0]
                return
            if time.monotonic() > end or (lasts and code is not None):
                self.fail(f"{self.place}: {command}\nexit code {code}, without the lines {lacks}:\n{output}")
            for watch, change in CHANGES.items():
                if watch in command:
                    terminal.run(change)
            time.sleep(0.1)

    def stop(self):
        """Stops everything that still runs, with Ctrl-C."""
        running = [process for terminal in self.terminals.values() for process, _ in terminal.lasting]
        for process in running:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)
        for process in running:
            process.wait(15)
        for terminal in self.terminals.values():
            terminal.lasting.clear()
        self.is_cluster = False

    def end(self):
        """Kills all processes that a failed test has left."""
        for terminal in self.terminals.values():
            for process, _ in terminal.lasting:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
                    process.wait()


def test_of(path, reader):
    return lambda self: self.follow(path, reader)


for page in PAGES[1:]:
    if any(block.runs for block in blocks(page)):
        name = re.sub(r"\W", "_", str(page.relative_to(REPO).with_suffix("")))
        setattr(Pages, f"test_{name}", test_of(page, "hosts"))
        if any("local" in block.values("path") for block in blocks(page)):
            setattr(Pages, f"test_{name}_on_one_machine", test_of(page, "local"))


class Readme(unittest.TestCase):
    def setUp(self) -> None:
        self.checkout = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="dui-readme-")))
        self.reader = readme.reader_after_make_run(self.checkout, binary())

    def test_the_example_runs_beside_make_run(self) -> None:
        # pip has no network here. The tests of `make run` and of the packages run it.
        python = self.checkout / "target/venv/bin/python"
        python.parent.mkdir(parents=True)
        python.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, lab.python_client()))} "$@"\n')
        python.chmod(0o755)
        with self.reader.up("target/quick/dui"):
            self.reader.example()

    def test_each_kill_is_followed_by_a_takeover_and_ctrl_c_leaves_no_replica(self) -> None:
        with self.reader.up("target/quick/dui"):
            with self.reader.handover() as handover:
                handover.kill()
                handover.kill()
                self.assertIn("replica 4", self.reader.type("target/quick/dui elections"))
            self.assertNotIn("replica", self.reader.type("target/quick/dui elections"))

    def test_a_kill_from_elsewhere_is_followed_by_a_takeover_without_a_time(self) -> None:
        with self.reader.up("target/quick/dui"), self.reader.handover() as handover:
            session = str(handover.command.process.pid)
            leader = subprocess.check_output(["pgrep", "--session", session, "--full", "dui elect .*replica 1 "])
            os.kill(int(leader), signal.SIGKILL)
            handover.command.prints(["replica 2 took over from replica 1, …", "replica 3 waits. …"])

    def test_without_a_cluster_the_handover_names_make_run(self) -> None:
        with self.assertRaisesRegex(lab.FellShort, 'first start a cluster .* "make run"'):
            self.reader.type("make handover")


# --- checks that need no node ---

# Matches `dui`, the names of its commands, and the rest of the line. "dui from now on" is an output.
COMMAND = re.compile(r"(?<![\w.=:-])dui(?! from )((?: [a-z]+(?![\w/.=:-]))+)([^|;#]*)")


@functools.cache
def help_of(*words):
    """The help of a command. Empty if the command does not exist."""
    return subprocess.run([binary(), *words, "--help"], capture_output=True, text=True).stdout


def not_run():
    """The place and the reason of each block with the word `norun`."""
    return [(f"{path.relative_to(REPO)}:{block.line}", block.reason)
            for path in PAGES for block in blocks(path) if "norun" in block.words]


def print_list():
    """Prints how many blocks run here, and lists the others."""
    count, others = sum(block.runs for path in PAGES for block in blocks(path)), not_run()
    print(f"{count} of {count + len(others)} blocks with commands run in this test. Other tests run these blocks:")
    for place, reason in others:
        print(f"{place}: {reason}")


class Words(unittest.TestCase):
    def test_every_command_and_flag_that_a_page_names_exists(self):
        for path in PAGES:
            fenced = False
            for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
                fenced ^= bool(FENCE.fullmatch(line))
                if "later version" in line:
                    continue
                codes = [line.partition(" #")[0]] if fenced else line.split("`")[1::2]
                # The argument of a command can contain another command.
                quoted = [inner for code in codes for inner in re.findall("'([^']*)'", code)]
                for code in [re.sub("'[^']*'", "''", code) for code in codes] + quoted:
                    for words, rest in COMMAND.findall(code):
                        self.check(f"{path.relative_to(REPO)}:{number}", words.split()[:2], rest)

    def check(self, place, words, rest):
        text = help_of(*words) or help_of(words[0])
        self.assertTrue(text, f"{place}: there is no command `dui {words[0]}`")
        for flag in re.findall(r"(?<![\w-])--[a-z][a-z-]*", rest):
            self.assertRegex(text, rf"{flag}(?![\w-])", f"{place}: `dui {words[0]}` has no such flag")

    def test_a_block_that_is_not_run_names_the_test_that_runs_its_commands(self):
        for place, reason in not_run():
            tests = re.findall(r"[\w/-]*(?:tests|bench)/[\w/-]+\.(?:py|rs)", reason)
            with self.subTest(place):
                self.assertTrue(tests, "run the block, or name the test file that runs its commands")
                self.assertEqual([test for test in tests if not (REPO / test).is_file()], [])

    def test_the_site_has_every_page(self):
        text = SUMMARY.read_text(encoding="utf-8")
        self.assertEqual([path for path in PAGES[1:] if f"({path.relative_to(SUMMARY.parent)})" not in text], [])


if __name__ == "__main__":
    if sys.argv[1:] == ["--list"]:
        print_list()
    else:
        unittest.main(verbosity=2)
