"""Words: foreign text cannot control a terminal. Tables are complete, and messages are true."""

import codecs
import fcntl
import json
import os
import pathlib
import pty
import re
import shutil
import struct
import subprocess
import termios
import time
import unicodedata

from tests.harness import cases, lab
from tests.harness.cases import case

# This text would clear the screen, start a line of its own, reverse text, and hide characters.
HOSTILE = "x\x1b[2J\r\nFORGED\t\x9b3J\u202e\u2066\u2028\u2029\u200b\ufeffy"
COLOURS_AND_PICTURE = re.compile(r"\x1b\[(?:0|1|2|31|32|33)m|\x1b\[\d+A\r|\x1b\[J|\x1b\[\?7[lh]")
IMAGE_USER = 65532


def on_terminal(stage, *command, rows=10, columns=100, lasts=None):
    """What a command writes to a terminal of this size. A live view is stopped
    after `lasts` seconds.
    """
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
    env = {**os.environ, "TERM": "xterm"}
    env.pop("NO_COLOR", None)
    argv = [stage.binary, *map(str, command)]
    process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs, env=env)
    os.close(theirs)
    decoder, seen = codecs.getincrementaldecoder("utf-8")("strict"), ""
    deadline = time.monotonic() + (lasts or 20)
    os.set_blocking(ours, False)
    while True:
        try:
            part = os.read(ours, 65536)
        except BlockingIOError:
            if time.monotonic() > deadline:
                process.kill()
                break
            time.sleep(0.01)
            continue
        except OSError:  # EIO: the last writer has closed the terminal
            break
        seen += decoder.decode(part)
    os.close(ours)
    process.wait()
    return COLOURS_AND_PICTURE.sub("", seen.replace("\r\n", "\n"))


def acts(text):
    """All characters that control the terminal or are invisible."""
    return sorted({f"U+{ord(c):04X}" for c in text
                   if c != "\n" and unicodedata.category(c) in ("Cc", "Cf", "Zl", "Zp")})


def said(stage, *command, prefix=(), stdin=None):
    """Runs a command until it ends. Returns its exit code, and stdout together with stderr."""
    done = subprocess.run([*map(str, prefix), stage.binary, *map(str, command)], input=stdin, capture_output=True,
                          text=True, timeout=20, check=False)
    return done.returncode, (done.stdout + done.stderr).strip()


def alone(stage, *flags, **options):
    """Starts a single node, and waits until it is ready."""
    cluster = stage.cluster(own_addresses=False, **options)
    node = cluster.start(*flags)
    cluster.wait("ready", lambda: node.ready, 10)
    return cluster, node


@case("what others wrote reaches a terminal escaped, and a pipe as it is")
def escaped(stage):
    _, node = alone(stage, "--name", "ann", "--tag", "note=a\u202eb")
    ask = ("--addr", f"http://{node.client}")
    said(stage, "put", HOSTILE, "-", *ask, stdin=HOSTILE)
    said(stage, "event", "a\u202eb", HOSTILE, *ask)
    commands = [["members"], ["list"], ["get", HOSTILE], ["events"], ["why", "ann"], ["why", HOSTILE], ["leader"],
                ["managers"], ["views"], ["put", HOSTILE, "1"], ["get", "no" + HOSTILE], ["doctor"]]
    commands += [[*command, "--json"] for command in commands]
    bad = []
    for command in commands:
        text = on_terminal(stage, *command, *ask)
        found = acts(text.replace("\t", "") if command[0] == "get" else text)
        forged = any(line.startswith("FORGED") for line in text.splitlines()) and command[0] != "get"
        if found or forged or not text.strip():
            bad.append(f"{command[0]}: {found or text[:80]!r}")
    stage.must(not bad, f"{len(commands)} commands on a terminal: nothing acts or hides" + lab.listed(bad))
    said(stage, "put", "raw", "-", *ask, stdin=HOSTILE)
    piped = subprocess.run([stage.binary, "get", "raw", *ask], capture_output=True, check=False).stdout
    stage.must(piped == HOSTILE.encode(), "`get` in a pipe: the bytes as they are")


@case("a text log escapes what others wrote")
def text_log(stage):
    cluster, node = alone(stage)
    log = stage.dir / "text.log"
    stage.spawn([stage.binary, "run", "--log-format", "text"], str(log))
    cluster.wait("both see each other", lambda: "alive" in {state for state, _, _ in node.view.values()}, 20)
    said(stage, "event", "a\u202eb\u2028c", "v1", "--addr", f"http://{node.client}")
    cluster.wait("the event is logged", lambda: "user_event" in log.read_text(), 10)
    line = next(line for line in log.read_text().split("\n") if "user_event" in line)
    stage.say(line[:120])
    stage.must(not acts(line) and "\\u202e" in line, "U+202E and U+2028 are escaped")


@case("columns line up by what a terminal shows")
def columns(stage):
    _, node = alone(stage)
    ask = ("--addr", f"http://{node.client}")
    for key in ("日本語", "🚀🚀", "plain", "e\u0301te\u0301"):
        said(stage, "put", key, "VALUE", *ask)
    wide = lambda text: sum(0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1
                            for c in text)
    rows = said(stage, "list", *ask)[1].splitlines()
    starts = {wide(row[:row.index("VALUE")]) for row in rows}
    stage.must(len(rows) == 5 and len(starts) == 1, f"the second column begins at one place: {sorted(starts)}")


@case("a port that one process was given twice is not another program's")
def port_twice(stage):
    own = ("--discovery", "none", "--role", "worker")
    code, text = said(stage, "run", "--client-port", 9000, "--health-port", 9000, *own)
    stage.say(text)
    stage.must(code == 78 and "this process itself" in text and "another program" not in text, "`dui run` says so")
    code, text = said(stage, "doctor", "--client-port", 9000, "--health-port", 9000, *own)
    stage.must(code == 1 and "this process" in text and "itself" in text, "`dui doctor`, too")
    _, node = alone(stage)
    code, text = said(stage, "run", "--client-port", node.client.split(":")[1], *own)
    stage.must(code == 78 and f"(pid {node.process.pid})" in text, f"another one's is named: {text}")


@case("a data directory in use names a process where its number means something")
def lock_of_a_container(stage):
    lab.need("unshare", "apt-get install util-linux")
    data = stage.dir / "data"
    run = ("run", "--data-dir", data, "--discovery", "none", "--role", "worker")
    cluster = stage.cluster(own_addresses=False)
    node = cluster.start("--data-dir", data)
    cluster.wait("ready", lambda: node.ready, 10)
    code, text = said(stage, *run)
    stage.must(code == 78 and f"in use by process {node.process.pid}:" in text, f"here: {text}")
    contained = ("unshare", "--pid", "--fork", "--mount-proc")
    code, text = said(stage, *run, prefix=contained)
    stage.must(code == 78 and "another container" in text, f"from a container: {text}")


@case("a key file that the image's user cannot read names the user and the remedy")
def unreadable_key(stage):
    if os.getuid() != 0:
        raise lab.CannotRun("root, to run nodes as another user")
    lab.need("setpriv", "apt-get install util-linux")
    stage.dir.chmod(0o755)
    # This user may not have access to the directory of the binary. So use a copy.
    binary = stage.dir / "dui"
    shutil.copy(stage.binary, binary)
    binary.chmod(0o755)
    key = stage.key_file()
    pathlib.Path(key).chmod(0o600)
    stage.binary = str(binary)
    image = ("setpriv", f"--reuid={IMAGE_USER}", f"--regid={IMAGE_USER}", "--clear-groups")
    code, text = said(stage, "run", "--key-file", key, prefix=image)
    stage.say(text)
    stage.must(code == 78 and f"chown {IMAGE_USER} " in text and "user 0" in text, "both users and the command")
    data = stage.dir / "owned"
    data.mkdir(mode=0o700)
    code, text = said(stage, "run", "--data-dir", data, prefix=image)
    stage.must(code == 78 and f"chown -R {IMAGE_USER} " in text, f"a data directory, too: {text}")


@case("what is wrong with a data directory is called by its name, and no forbidden remedy is given")
def data_directory(stage):
    link = stage.dir / "volume"
    link.symlink_to(stage.dir / "unmounted")
    run = ("run", "--discovery", "none", "--role", "worker", "--data-dir")
    for place in (link, link / "dui"):
        code, text = said(stage, *run, place)
        stage.must(code == 78 and "File exists" not in text and "unmounted" in text, text)
    cluster, node = alone(stage, data=True)
    node.process.signal(15)
    node.process.wait(10)
    cluster.gone(node)
    data = stage.dir / "data-0"
    lab.need("strace", "apt-get install strace")
    eio = (shutil.which("strace"), "-f", "-qq", "-o", "/dev/null", "-P", data, "-e", "trace=statx,stat,newfstatat",
           "-e", "inject=statx,stat,newfstatat:error=EIO")
    code, text = said(stage, *run, data, prefix=eio)
    stage.must(code == 78 and "File exists" not in text and "os error 5" in text, f"EIO: {text}")
    (data / "node.state").write_text("garbage")
    code, text = said(stage, *run, data)
    stage.must(code == 78 and "from a backup" not in text and "Do not put back" in text, text)


@case("an event without a name is told so")
def nameless_event(stage):
    _, node = alone(stage)
    ask = ("--addr", f"http://{node.client}")
    for command in (("event", ""), ("events", "")):
        code, text = said(stage, *command, *ask)
        stage.must(code == 2 and "NAME" in text and "/v1/" not in text, f"{command}: {text.splitlines()[0]}")
    status, answer = node.answer("POST", "/v1/events/")
    code = json.loads(answer)["code"]
    stage.must((status, code) == (400, "bad_event_name"), f"over HTTP: {status} {code}")


@case("the managers' log is for people, and promote and demote answer the part that follows")
def seats(stage):
    cluster = stage.cluster(own_addresses=False)
    nodes = []
    for name in ("ann", "bo", "cy"):
        nodes.append(cluster.start("--role", "manager", "--name", name))
        cluster.wait("ready", lambda: nodes[-1].ready, 10)
    votes = lambda: sum(one["part"] in ("leader", "voter") for one in nodes[0].get("/v1/managers")["managers"])
    cluster.wait("three vote", lambda: votes() == 3, 20)
    for command, part in (("demote", "standby"), ("promote", "voter")):
        code, text = said(stage, "managers", command, "cy", "--json", "--addr", f"http://{nodes[1].client}")
        # A notice on stderr can follow.
        told = json.loads(text.splitlines()[0])["part"] if code == 0 else text
        stage.must(told == part, f"{command}: {told}")
    cluster.read()
    steps = [line["step"] for node in nodes for line in node.events("managers_changed")]
    stage.say(f"managers_changed: {steps[0][:90]}")
    stage.must(steps and not any(mark in step for step in steps for mark in "(){}"), "no syntax of a program in it")
    schemas = nodes[0].get("/openapi.json")["components"]["schemas"]
    about = schemas["Member"]["properties"]["tags"]["description"]
    stage.must("for now" not in about and "--tag" in about, f"OpenAPI of tags: {about}")


@case("a table is whole however low the terminal is; a live view fits it and counts the rest")
def low_terminal(stage):
    cluster = stage.cluster()
    nodes = [cluster.start() for _ in range(14)]
    cluster.wait_all_see_all(30)
    ask = ("--addr", f"http://{nodes[0].client}")
    for number in range(14):
        said(stage, "put", f"key-{number}", "1", *ask)
        said(stage, "event", f"event-{number}", *ask)
    for command in ("members", "list", "events"):
        text = on_terminal(stage, command, *ask, rows=6)
        stage.must(len(text.splitlines()) == 15, f"{command} on 6 lines: {len(text.splitlines())} lines")
    live = on_terminal(stage, "members", "--watch", *ask, rows=6, lasts=2)
    first = live.splitlines()[:5]
    stage.must(first[-1] == "… 11 more", f"members --watch on 6 lines: {len(first)} lines, the last is {first[-1]!r}")


if __name__ == "__main__":
    cases.run("words", __doc__)
