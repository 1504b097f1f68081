"""Every command prints what its golden file says, to people and to programs, also for wrong input.

Three nodes run. Each command is typed in a pipe, on a terminal with colour, with
NO_COLOR, on terminals of 40 and 200 columns, and with --json. Its file in
`golden/cli` has what it printed, with fixed words for ids, times and ports; `steady`
puts them there. The lines with `!` are those of stderr.

    DUI_BLESS=1 make soak SOAK=cli

writes the files anew. Read what has changed as prose before you commit it. Then run the
show again without the variable: another run has to print the same.
"""

import difflib
import fcntl
import os
import pathlib
import re
import select
import shlex
import struct
import subprocess
import termios

from tests.cli.steady import steady
from tests.harness import lab, net, verdict

GOLDEN = pathlib.Path(__file__).resolve().parent / "golden"
NAMES = ("ann", "bo", "cy")
ROWS = 50
# Each way to type a command: columns of the terminal, whether it may have colour, and a flag.
WAYS = {
    "in a pipe": (None, True, ""),
    "on a terminal": (80, True, ""),
    "with NO_COLOR": (80, False, ""),
    "in 40 columns": (40, False, ""),
    "in 200 columns": (200, False, ""),
    "with --json": (None, True, " --json"),
}
PIPES = ("in a pipe", "with --json")
COLOURS = {"1": "bold", "2": "dim", "31": "red", "32": "green", "33": "yellow"}
COMMAND_S_MAX = 60
# A command that lasts has printed the present state, if it prints no more for this time.
QUIET_S = 1
DIFFERENCES_MAX = 40

# These go on until they are ended. So they are typed only in a pipe, also with --json.
LASTING = [
    "watch", "watch --shared config/", "watch --consistent jobs/ --rev 1", "members --watch", "leader --watch",
    "views --watch", "events --watch", "watch --consistent jobs/ --service web --initial",
]
# These are typed in every way. First come those that change nothing.
TYPED = [
    "status", "status --cluster", "status --cluster --check",
    "members", "members -o wide", "members -o name --role manager", "leader", "managers",
    "views", "why bo", "events", "events deploy", "list", "list config/ --limit 1", "get config/site",
    "timeline", "endpoints", "list config/ --keys-only", "list --consistent --separator /", "list --contains SITE",
    "list config/ --count", "history jobs/7", "revert jobs/ --to 2 --dry-run",
    "get --prefix config/", "export", "query load cpu --tag rack=a1", "keys", "rights", "doctor", "health",
    "health --ready", "run --print-config", "sim --nodes 10",
    "bench --mix put --clients 1 --keys 5 --requests 50 --warm-up 0s",
    "context list", "man", "list dui/ --count",
    "put config/limit ten", "put config/limit ten --ack all --ttl 5d", "event deploy v3", "import entries.jsonl",
    "delete config/limit", "delete --prefix jobs/", "put jobs/9 ann --consistent", "get jobs/9 --consistent",
    "list --consistent", "txn take.txt", "delete jobs/9 --consistent", "locks", "locks nightly", "elections",
    "lock weekly --wait 0s -- echo done", "elect backup --wait 0s --value ann -- echo done", "lease grant 1h",
    "lease list", "service register web --port 8080 --tag v1 --ttl 1h", "service heartbeat web-8080",
    "service maintenance web-8080 --reason upgrade", "services", "service deregister web-8080",
    "backup managers.backup", "keys generate",
    "token generate --role read --name grafana", "context add lab --addr 127.0.0.1:7777", "context use lab",
    "context list", "context remove lab", "leader move bo", "managers demote cy", "managers promote cy",
    "token create --role write --name shop --prefix shop/ --ttl 90d", "token list", "token revoke shop", "invite list",
]
# These are typed only in a pipe.
PLAIN = [
    "run -h", "backup --verify managers.backup", "lock monthly --cooldown 1h -- echo first",
    "lock monthly --cooldown 1h -- echo second",
]
# What must be there before such a command, each time.
BEFORE = {
    "service deregister web-8080": "service register web --port 8080",
    "delete config/limit": "put config/limit ten",
    "delete --prefix jobs/": "import entries.jsonl",
    "delete jobs/9 --consistent": "put jobs/9 ann --consistent",
    "context use lab": "context add lab --addr 127.0.0.1:7777",
    "context remove lab": "context add lab --addr 127.0.0.1:7777",
    "token create --role write --name shop --prefix shop/ --ttl 90d": "token revoke shop",
    "token revoke shop": "token create --role read --name shop",
}
# Each command is also typed with a flag that it does not have.
WRONG = [
    "", "membres", "run --role boss", "run --leave-timeout 8", "run --bind 10.9.9.9", "run --key-file missing.key",
    "up --nodes 51", "members -o yaml", "members --state dead", "members --addr localhost/v1",
    "members --addr 127.0.0.1:1", "members --token-file missing.token", "members --context missing", "why nobody",
    "leader move nobody", "managers demote nobody", "watch --parallel 2", "put config/limit",
    "put config/limit ten --ttl 5", "put config/limit ten --ack 9 --timeout 100ms", "get missing",
    "get --prefix missing/", "delete missing", "put jobs/7 ann --consistent --if-absent", "put jobs/7 ann --if-absent",
    "get missing --consistent", "txn missing.txt", "txn entries.jsonl", "lease grant soon", "lease keep-alive 2a",
    "lease revoke 2a", "lock nightly --wait 0s", "lock nightly --wait 0s -- true", "lock weekly true",
    "lock weekly --ttl 1", "lock weekly --timeout 1s", "lock weekly -- ./missing", "elect --slots 2 database",
    "elect database --wait 0s --value bo", "put jobs/9 ann --consistent --guarded", "migrate",
    "migrate etcd 127.0.0.1:1", "migrate etcd 127.0.0.1:7777", "compact 0",
    "service register web/example", "service register web --http health", "service register web --interval 1s",
    "service deregister missing", "service run web -- true", "service run web --port 8080 -- ./missing",
    "history missing", "lease show 2a", "endpoints nobody", "list --count --limit 1",
    "list --limit x", "import broken.jsonl", "import missing.jsonl", "event ''", "query dui/status",
    "query load --tag rack=z9", "query load --tag rack", "keys generate --out entries.jsonl",
    "token generate --role boss --name x", "token generate --role read --name a:b", "tls self-signed --name 'no host'",
    "context use missing", "completions tcsh", "man --dir entries.jsonl", "health --addr 127.0.0.1:1", "sim --nodes 1",
    "bench --mix post=1", "bench --mix get --ack 2", "backup missing/managers.backup", "restore entries.jsonl",
    "restore managers.backup", "recover", "recover --quorum", "recover --quorum --yes", "recover --shared keep",
    "forget bo", "leave --addr 127.0.0.1:7777,127.0.0.1:7778",
    "init --bind 127.0.0.1 --data-dir first --insecure", "init --secrets dui.secrets", "join", "join 127.0.0.1",
    "join dui1.cut", "join --join-token-file missing.token", "invite", "invite --uses 0", "invite revoke 2a",
    "expel bo", "token create --role read --name local", "token revoke missing", "tls ca", "context add lab dui1.cut",
    "backup --secrets dui.secrets", "members --user ann --password-file missing.password",
    "lock weekly --cooldown 1h", "lock weekly --cooldown 1 -- true", "watch --initial",
    "watch --consistent jobs/ --initial --rev 1", "watch --service web --no-follow", "doctor --context missing",
    "top --addr 127.0.0.1:1", "ui --addr 127.0.0.1:1", "keys rotate", "init --prepare secrets",
]
# These work only once, and end the part of cy, whose port is the third from 7777 on.
ONCE = ["compact 2", "tls self-signed --name dui.example", "leave --wait --addr 127.0.0.1:7779", "forget cy"]


def main(show):
    if not (GOLDEN.is_dir() or os.environ.get("DUI_BLESS")):
        raise lab.CannotRun(f"{GOLDEN} is missing: DUI_BLESS=1 make soak SOAK=cli writes it")
    started = start(show)
    home = show.dir / "home"
    home.mkdir()
    entry = '{"key":"jobs/7","value":"ann"}\n'
    (home / "entries.jsonl").write_text(entry)
    (home / "broken.jsonl").write_text(entry + "jobs/8 = bo\n")
    (home / "take.txt").write_text('version("jobs/8") = "0"\n\nput jobs/8 ann\n\nget jobs/8\n')
    build = type_in(show, "--version")[1].removeprefix("dui ").strip()
    known = {build: "VERSION", build.split()[0]: "VERSION"}
    known |= {node.id: f"ID-OF-{node.name.upper()}" for node in started}

    groups = type_in(show, "help")[1].partition("\nOptions:")[0]
    pages = {command: [] for command in re.findall(r"^  (\w+) ", groups, re.M)}
    nonsense = [f"{command} --nonsense" for command in pages]
    missing = sorted(set(pages) - {command_of(typed) for typed in (*LASTING, *TYPED, *WRONG, *ONCE)})
    show.must(pages and not missing, f"{len(pages) - len(missing)} of {len(pages)} commands are typed"
              + lab.listed(missing))
    pages["dui"] = []
    for ways, all_typed in (PIPES, LASTING), (tuple(WAYS), TYPED), ((), [*PLAIN, *WRONG, *nonsense, *ONCE]):
        show.say(f"     {len(all_typed)} commands, each in {max(1, len(ways))} ways")
        for typed in all_typed:
            printed = in_ways(show, typed, ways, known) if ways else shown(*type_in(show, typed), known)
            pages.get(command_of(typed), pages["dui"]).append(f"$ dui {typed}".rstrip() + f"\n{printed}")
    for command, page in sorted(pages.items()):
        judge(show, command, page)


def command_of(typed):
    return typed.partition(" ")[0]


def start(show):
    """Three managers that vote, with a tag, a handler, some entries and an event."""
    cluster = show.cluster(own_addresses=False)
    first = cluster.start("--name", NAMES[0], "--tag", "rack=a1", "--handler", "sleep 0.1; cat")
    for number, name in enumerate(NAMES, 1):
        if number > 1:
            cluster.start("--name", name)
        cluster.wait_all_see_all(30)
        # One after the other, so that each has the same ports and the same view in every run.
        net.wait_for(f"{name} is in a view", lambda: len(first.get("/v1/views")["members"]) == number, 30)
    net.wait_for("all vote", lambda: all(
        manager["part"] in ("leader", "voter") for manager in first.get("/v1/managers")["managers"]), 30)
    net.wait_for("the first has measured the others", lambda: sum(
        member["rtt_ms"] is not None for member in first.get("/v1/members")["members"]) >= len(NAMES) - 1, 30)
    first.put("/v1/shared/config/site", b'{"colour":"blue"}')
    first.put("/v1/shared/config/text", "grün\n".encode())
    first.put("/v1/shared/locks/a?ttl=5d", b"\xff\x00")
    first.put("/v1/consistent/jobs/7", b"ann")
    lease = first.post("/v1/leases?ttl=1h")["id"]
    first.post(f"/v1/locks/nightly/acquire?lease={lease}", b"ann")
    first.post(f"/v1/elections/database/campaign?lease={lease}", b"ann:5432")
    first.post("/v1/events/deploy", b"v2")
    return cluster.live


def in_ways(show, typed, ways, known):
    """What a command prints in each of these ways. If two are alike, the second one refers to the first."""
    parts, earlier = [], {}
    for how in ways:
        columns, colour, flag = WAYS[how]
        if typed in BEFORE:
            type_in(show, BEFORE[typed])
        own, dashes, command = typed.partition(" -- ")
        code, out, errors = type_in(show, own + flag + dashes + command, columns, colour, lasts=typed in LASTING)
        if flag and code == 2:
            parts.append(f"--- {how}: no such flag\n")
            continue
        text = shown(code, re.sub(r"\x1b\[\d+m", "", out), errors, known)
        part = f"--- {how}: as {earlier[text]}\n" if text in earlier else f"--- {how}\n{text}"
        earlier.setdefault(text, how)
        parts.append(part + painted(out, known))
    return "".join(parts)


def shown(code, out, errors, known):
    """Exit code, stdout and stderr of a command, as the golden file has them."""
    lines = steady(out, known).splitlines()
    lines += [f"! {line}".rstrip() for line in steady(errors, known).splitlines()]
    if code:
        lines.append(f"(exit code {code})")
    return "".join(f"{line}\n" for line in lines)


def painted(out, known):
    """The texts that have a colour."""
    found = {}
    for code, text in re.findall(r"\x1b\[(\d+)m(.*?)\x1b\[0m", out):
        found.setdefault(COLOURS[code], {})[steady(text, known)] = None
    return "".join(f"{colour}: {', '.join(texts)}\n" for colour, texts in found.items())


def type_in(show, typed, columns=None, colour=True, lasts=False):
    """Exit code, stdout and stderr of a command, in a pipe or on a terminal with so many columns.

    A command that lasts is ended when it is quiet, and has the exit code 0.
    """
    home = show.dir / "home"
    environment = {"PATH": os.environ["PATH"], "HOME": str(home), "TZ": "UTC", "TERM": "xterm"}
    if not colour:
        environment["NO_COLOR"] = "1"
    reader, writer = os.openpty() if columns else os.pipe()
    if columns:
        fcntl.ioctl(writer, termios.TIOCSWINSZ, struct.pack("4H", ROWS, columns, 0, 0))
    process = subprocess.Popen(["dui", *shlex.split(typed)], executable=show.binary, cwd=home, env=environment,
                               stdin=subprocess.DEVNULL, stdout=writer, stderr=subprocess.PIPE)
    os.close(writer)
    ended = False
    try:
        out, ended = read(reader, QUIET_S if lasts else COMMAND_S_MAX)
    finally:
        os.close(reader)
        if not ended:
            process.kill()
        errors = process.communicate()[1]
    if not ended and not lasts:
        show.must(False, f"dui {typed}: ends within {COMMAND_S_MAX} s")
    return 0 if lasts else process.returncode, out.replace("\r\n", "\n"), errors.decode()


def read(reader, quiet_s):
    """What comes until the writer ends, or is quiet for so long; and whether it has ended."""
    said = b""
    while select.select([reader], [], [], quiet_s if said else COMMAND_S_MAX)[0]:
        try:
            part = os.read(reader, 1 << 16)
        except OSError:
            part = b""  # That is how a terminal ends.
        if not part:
            return said.decode(), True
        said += part
    return said.decode(), False


def judge(show, command, page):
    """Compares what a command has printed with its golden file, or writes the file."""
    path, text = GOLDEN / f"{command}.txt", "\n".join(page)
    if os.environ.get("DUI_BLESS"):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    golden = path.read_text(encoding="utf-8") if path.exists() else ""
    differences = list(difflib.unified_diff(golden.splitlines(), text.splitlines(), "golden", "now", n=1, lineterm=""))
    for line in differences[:DIFFERENCES_MAX]:
        show.say(f"     {line}")
    if len(differences) > DIFFERENCES_MAX:
        show.say(f"     … {len(differences) - DIFFERENCES_MAX} more lines")
    show.must(not differences, f"{command}: {len(page)} invocations print what golden/cli/{path.name} has")


if __name__ == "__main__":
    verdict.run("cli", main, limits=[
        "every command in a pipe, on terminals of 40, 80 and 200 columns, with NO_COLOR and as JSON, and each wrong input: "
        "as its golden file says",
    ])
