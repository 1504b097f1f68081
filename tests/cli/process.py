"""Node: logs that nobody reads, signals, private files, and open requests when a node leaves."""

import contextlib
import http.client
import json
import os
import pathlib
import pty
import signal
import subprocess
import time

from tests.harness import cases, lab
from tests.harness.cases import case
from tests.harness.net import wait_for
from tests.harness.nodes import has_read_signals

NOBODY = 65534


def ask(method, path, body=None, port=7777):
    """Status and bytes of a response. None if there is none. This namespace has only one node."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        return answer.status, answer.read()
    except OSError:
        return None, b""
    finally:
        connection.close()


def answers():
    return ask("GET", "/healthz", port=8888)[0] == 200


def noise(lines):
    """Makes the node log many events. Returns how many requests it answered, and
    the slowest response.
    """
    answered, slowest = 0, 0.0
    for number in range(lines):
        began = time.monotonic()
        answered += ask("POST", f"/v1/events/noise-{number}", b"x" * 300)[0] == 201
        slowest = max(slowest, time.monotonic() - began)
        # If the node has stopped, each further request would wait for its timeout.
        if answered <= number:
            break
    return answered, slowest


def whole(text):
    """Parses a JSON log. Returns the events, and the number of invalid lines."""
    events, torn = [], 0
    for line in text.replace("\r\n", "\n").splitlines():
        try:
            events.append(json.loads(line))
        except ValueError:
            torn += 1
    return events, torn


def timed_end(process, numbers, timeout_s=15):
    """Sends these signals. Returns the exit code, and the time from the last signal to the end."""
    for number in numbers:
        wait_for("the node has read its signals", lambda: has_read_signals(process.pid))
        # Without this pause, the node would treat the second signal as a copy of the first.
        time.sleep(0.2)
        began = time.monotonic()
        os.kill(process.pid, number)
    code = process.wait(timeout_s)
    return code, time.monotonic() - began


def said(*argv, env=None):
    """Runs a command until it ends. Returns its exit code, stdout and stderr."""
    clean = {name: value for name, value in os.environ.items() if not name.startswith("DUI_")}
    done = subprocess.run([str(arg) for arg in argv], capture_output=True, text=True, timeout=30,
                          env=clean | (env or {}), check=False)
    return done.returncode, done.stdout, done.stderr


def unread(case, what, log, read):
    """Starts a node that logs to `log`. Nothing reads this log until `read` is called."""
    node = case.spawn([case.binary, "run", "--log-format", "json"], log)
    wait_for("the node serves", answers, 10)
    answered, slowest = noise(3_000)
    case.say(f"{what}: {answered} of 3000 events answered, the slowest after {slowest * 1000:.0f} ms")
    case.must(answered == 3_000 and slowest < 1.0, f"{what}: the node goes on")
    text = read()
    events, torn = whole(text)
    gaps = [line["count"] for line in events if line["event"] == "log_lines_dropped"]
    told = [line for line in events if line["event"] == "user_event"]
    case.say(f"{what}: then {len(events)} whole lines came, {torn} torn; dropped as told: {gaps}")
    case.must(events[0]["event"] == "ready" or any(line["event"] == "ready" for line in events[:5]),
              f"{what}: the log begins with its beginning")
    case.must(torn == 0 and len(told) + sum(gaps) >= 3_000 and gaps,
              f"{what}: every line is whole, or counted as dropped")
    code, took = timed_end(node, [signal.SIGTERM])
    case.must(code == 0 and took < 3, f"{what}: it leaves with exit code {code} after {took:.1f} s")


def drained(descriptor):
    """Reads until nothing has arrived for a second."""
    os.set_blocking(descriptor, False)
    text, quiet_since = b"", time.monotonic()
    while time.monotonic() - quiet_since < 1:
        with contextlib.suppress(BlockingIOError):
            text += os.read(descriptor, 1 << 20)
            quiet_since = time.monotonic()
            continue
        time.sleep(0.01)
    return text.decode(errors="replace")


@case("a terminal that nobody reads does not stop the node")
def terminal(case):
    ours, theirs = pty.openpty()
    unread(case, "terminal", os.ttyname(theirs), lambda: drained(ours))
    os.close(theirs)
    os.close(ours)


@case("a pipe that nobody reads does not stop the node")
def pipe(case):
    path = case.dir / "log"
    os.mkfifo(path)
    reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    unread(case, "pipe", str(path), lambda: drained(reader))
    os.close(reader)


@contextlib.contextmanager
def disk(case, *options):
    """Creates a small separate file system. `options` are passed to mount."""
    if os.getuid() != 0:
        raise lab.CannotRun("root, to mount a small disk")
    place = case.dir / "disk"
    place.mkdir()
    subprocess.run(["mount", *options, str(place)], check=True)
    try:
        yield place
    finally:
        case.end_processes()
        subprocess.run(["umount", str(place)], check=True)


@case("a log on a disk that fills has no torn line, and goes on")
def disk_fills(case):
    with disk(case, "-t", "tmpfs", "-o", "size=2m", "none") as place:
        log = place / "log"
        node = case.spawn([case.binary, "run", "--log-format", "json"], str(log))
        wait_for("the node serves", answers, 10)
        ballast = place / "ballast"
        ballast.write_bytes(b"x" * (2_000 << 10))
        answered, slowest = noise(2_500)
        torn_now = not log.read_bytes().endswith(b"\n")
        ballast.unlink()
        wait_for("the gap is told, or all is there",
              lambda: b"log_lines_dropped" in log.read_bytes() or b"noise-2499" in log.read_bytes(), 5)
        # This simulates a kill in the middle of a line. The next node uses the same file.
        with open(log, "ab") as file:
            file.write(b'{"ts":"20')
        node.kill()
        again = case.spawn([case.binary, "run", "--log-format", "json"], str(log))
        wait_for("it serves again", lambda: log.read_bytes().count(b'"event":"ready"') == 2, 10)
        events, torn = whole(log.read_text())
        case.say(f"{answered} of 2500 answered, the slowest after {slowest * 1000:.0f} ms; while full the file ended "
                 f"{'within' if torn_now else 'behind'} a line; then {len(events)} whole lines, {torn} torn")
        case.must(answered == 2_500 and slowest < 1.0, "the node goes on")
        case.must(torn == 1, "only the line that we tore is torn, and it ends with its line")
        again.kill()


@case("a log on a frozen disk does not stop the node")
def disk_frozen(case):
    lab.need("mkfs.ext4", "apt-get install e2fsprogs")
    image = case.dir / "image"
    with open(image, "wb") as file:
        file.truncate(16 << 20)
    subprocess.run(["mkfs.ext4", "-q", str(image)], check=True)
    with disk(case, "-o", "loop", str(image)) as place:
        log = place / "log"
        case.spawn([case.binary, "run", "--log-format", "json"], str(log))
        wait_for("the node serves", answers, 10)
        subprocess.run(["fsfreeze", "--freeze", str(place)], check=True)
        try:
            answered, slowest = noise(500)
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", str(place)], check=True)
        wait_for("the log goes on", lambda: b"noise-499" in log.read_bytes(), 5)
        events, torn = whole(log.read_text())
        case.say(f"frozen: {answered} of 500 answered, the slowest after {slowest * 1000:.0f} ms; thawed: "
                 f"{len(events)} whole lines, {torn} torn")
        case.must(answered == 500 and slowest < 1.0 and torn == 0, "the node goes on, and its log is complete")


@case("signals work while a pipe is read as key, configuration or tokens that nobody writes")
def pipes_as_files(case):
    fifo = case.dir / "fifo"
    os.mkfifo(fifo, 0o600)
    for flag in ("--key-file", "--config", "--token-file"):
        for numbers, right in (([signal.SIGTERM], 0), ([signal.SIGINT], 0), ([signal.SIGQUIT], 131)):
            node = case.spawn([case.binary, "run", flag, str(fifo)])
            wait_for("it waits for the pipe", lambda: "dui-signals" in threads(node.pid), 5)
            code, took = timed_end(node, numbers, 3)
            node.kill()
            names = "+".join(signal.Signals(number).name for number in numbers)
            case.must(code == right and took < 1, f"{flag} FIFO, {names}: exit code {code} after {took * 1000:.0f} ms")


def threads(pid):
    """The names of all threads of a process."""
    names = []
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*/comm"):
        with contextlib.suppress(OSError):
            names.append(task.read_text().strip())
    return names


def exit_code(pid):
    """The exit code of a traced process. Its tracer would only report it after the delay."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return os.waitstatus_to_exitcode(int(fields[-1])) if fields[0] == "Z" else None


@case("signals work while a sync hangs")
def sync_hangs(case):
    lab.need("strace", "apt-get install strace")
    for numbers, right in (([signal.SIGTERM, signal.SIGTERM], 143), ([signal.SIGTERM, signal.SIGINT], 130),
                           ([signal.SIGTERM, signal.SIGQUIT], 131), ([signal.SIGQUIT], 131), ([signal.SIGTERM], 0)):
        names = "+".join(signal.Signals(number).name for number in numbers)
        node = case.spawn([case.binary, "run", "--expect", "1", "--data-dir", case.dir / names])
        wait_for("it leads and writes", lambda: ask("PUT", "/v1/shared/a?ack=1", b"1")[0] in (200, 201), 10)
        tracer = subprocess.Popen(
            ["strace", "-f", "-p", str(node.pid), "-o", "/dev/null", "-e", "trace=fdatasync,fsync",
             "-e", "inject=fdatasync,fsync:delay_enter=60s"], stderr=subprocess.PIPE)
        tracer.stderr.readline()
        with contextlib.suppress(OSError):
            connection = http.client.HTTPConnection("127.0.0.1", 7777, timeout=0.5)
            connection.request("PUT", "/v1/shared/a?ack=1", b"2")
            connection.getresponse()
            case.must(False, "the sync hangs")
        for number in numbers:
            time.sleep(0.2)
            began = time.monotonic()
            os.kill(node.pid, number)
        wait_for("it ends", lambda: exit_code(node.pid) is not None, 15)
        code = exit_code(node.pid)
        took = time.monotonic() - began
        tracer.kill()
        tracer.wait(5)
        tracer.stderr.close()
        node.kill()
        # Without a second signal, the node must leave within the time that Docker allows.
        case.must(code == right and took < (10 if numbers == [signal.SIGTERM] else 1),
                  f"{names}: exit code {code} after {took * 1000:.0f} ms")


@case("directories are the node's own, no link inside is followed, open ones are named")
def data_directory(case):
    data, victim = case.dir / "data", case.dir / "victim"
    cluster = case.cluster(data=True)
    node = cluster.start("--expect", "1", role="manager", slot=0)
    cluster.wait("led", cluster.leader, 15)
    node.process.kill()
    cluster.gone(node)
    data = case.dir / "data-0"
    modes = {str(path.relative_to(case.dir)): path.stat().st_mode & 0o777
             for path in [data, *data.rglob("*")] if path.is_dir()}
    case.say(", ".join(f"{name} {mode:o}" for name, mode in sorted(modes.items())))
    case.must(set(modes.values()) == {0o700} and len(modes) >= 4, "every directory has the mode 0700")

    victim.write_text("precious")
    (data / "node.state.new").symlink_to(victim)
    (data / "entries").rename(case.dir / "entries")
    (data / "entries").symlink_to(case.dir / "entries")
    code, _, text = said(case.binary, "run", "--data-dir", data)
    case.must(code == 78 and "symbolic link" in text, f"a linked directory: exit code {code}: {text.strip()[:160]}")
    (data / "entries").unlink()
    (case.dir / "entries").rename(data / "entries")
    code, _, text = said(case.binary, "run", "--data-dir", data)
    case.must(code == 78 and victim.read_text() == "precious", f"a linked file: exit code {code}, its target is untouched")

    def warned(change):
        node = cluster.start("--expect", "1", role="manager", slot=0)
        cluster.wait("ready", lambda: node.ready, 15)
        node.process.kill()
        cluster.gone(node)
        lines = node.events("data_dir_open")
        case.say(f"{change}: {lines[0]['reason'] + ' → ' + lines[0]['remedy'] if lines else 'no warning'}")
        return lines[0]["remedy"] if lines else ""

    case.must(not warned("0700"), "nothing is said of an own one")
    data.chmod(0o777)
    case.must(warned("0777") == f"chmod 700 {data}", "an open one is named with what to type")
    data.chmod(0o700)
    if os.getuid() == 0:
        os.chown(data, NOBODY, NOBODY)
        case.must(warned("of nobody").startswith("chown "), "a foreign one is named with what to type")


@case("a key that others can write, or that is none, is refused; one that they can read is a warning")
def key_file(case):
    key = case.key_file()
    for mode, right in ((0o600, ""), (0o640, ""), (0o440, ""), (0o644, "warned"), (0o444, "warned"),
                        (0o660, "refused"), (0o646, "refused")):
        key.chmod(mode)
        came = started(case, key)
        case.must(came[0] == right, f"mode {mode:04o}: {came[0] or 'taken'} {came[1]}")
    key.chmod(0o440)
    secret = case.dir / "secret"
    (case.dir / "..data").symlink_to(case.dir)
    secret.symlink_to(case.dir / "..data" / "key")
    case.must(started(case, secret)[0] == "", "links of an orchestrator: taken")
    for what, text in (("all zero", "A" * 43 + "="), ("short", "c2hvcnQ=")):
        bad = case.dir / "bad"
        bad.write_text(text + "\n")
        bad.chmod(0o600)
        code, _, told = said(case.binary, "run", "--key-file", bad)
        case.must(code == 78 and "dui keys generate" in told, f"{what}: exit code {code}: {told.strip()[:120]}")


def started(case, key):
    """Starts a node with this key file. Returns `refused`, `warned` or nothing, and the output."""
    log = case.dir / f"log-{len(case.processes)}"
    node = case.spawn([case.binary, "run", "--log-format", "json", "--key-file", str(key)], str(log))
    wait_for("ready or ended", lambda: b'"ready"' in log.read_bytes() or node.wait(0) is not None, 10)
    ended = node.wait(0)
    node.kill()
    text = log.read_text()
    if ended is not None:
        return ("refused" if ended == 78 and "chmod" in text else f"ended with {ended}"), text.strip()[:160]
    told = [line for line in whole(text)[0] if line["event"] == "key_file_open"]
    return ("warned", told[0]["reason"]) if told and "chmod" in told[0]["reason"] else ("", "")


@case("no other process of the same user looks into a node that has a key; a debugger of root does")
def not_dumpable(case):
    if os.getuid() != 0:
        raise lab.CannotRun("root, to run a node as an ordinary user")
    lab.need("setpriv", "apt-get install util-linux")
    case.dir.chmod(0o755)
    as_nobody = ["/usr/bin/setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    key = case.key_file()
    os.chown(key, NOBODY, NOBODY)
    data = case.dir / "data"
    data.mkdir(mode=0o700)
    os.chown(data, NOBODY, NOBODY)
    node = case.spawn([*as_nobody, case.binary, "run", "--key-file", str(key), "--data-dir", data, "--expect", "1"])
    wait_for("the node serves", answers, 10)
    code, _, _ = said(*as_nobody, "cat", f"/proc/{node.pid}/environ")
    case.must(code != 0, "its user cannot read its memory or environment from outside")
    wait_for("it leads and writes", lambda: ask("PUT", "/v1/shared/a?ack=1", b"1")[0] == 201, 10)
    root = pathlib.Path(f"/proc/{node.pid}/environ").read_bytes()
    case.must(len(root) > 0, "root can")
    lab.need("strace", "apt-get install strace")
    tracer = subprocess.Popen(["strace", "-f", "-p", str(node.pid), "-o", "/dev/null"], stderr=subprocess.PIPE)
    line = tracer.stderr.readline().decode()
    tracer.send_signal(signal.SIGINT)
    tracer.wait(10)
    tracer.stderr.close()
    case.must("attached" in line, f"strace of root: {line.strip()}")
    code, took = timed_end(node, [signal.SIGTERM])
    case.must(code == 0, f"it leaves as usual: exit code {code} after {took:.1f} s")


@case("files from Windows are read, unknown variables are named, `dui up | head -1` ends")
def small_things(case):
    key = case.key_file()
    peers, config = case.dir / "peers", case.dir / "dui.toml"
    key.write_text("\ufeff" + key.read_text().strip() + "\r\n")
    peers.write_text("\ufeff127.0.0.9\r\n")
    config.write_text("\ufeffrole = 'worker'\r\n")
    log = case.dir / "log"
    case.spawn([case.binary, "run", "--log-format", "json", "--key-file", str(key), "--config", str(config),
                "--discovery", f"file:{peers}"], str(log))
    wait_for("it is ready", lambda: b'"ready"' in log.read_bytes(), 10)

    def provider():
        found = json.loads(ask("GET", "/v1/discovery")[1])["providers"][0]
        return found if found["state"] != "starting" else None

    found = wait_for("the peers are read", provider, 5)
    case.must(not found.get("error"), f"key, settings and peers with a byte order mark: {found}")
    case.end_processes()

    code, page, _ = said(case.binary, "run", "--print-config", env={"DUI_CLUSTR": "blue", "DUI_ADDR": "127.0.0.1:7777"})
    told = [line for line in page.splitlines() if "is not a setting" in line]
    case.must(code == 0 and len(told) == 1 and "DUI_CLUSTER?" in told[0], f"DUI_CLUSTR=blue: {told}")

    began = time.monotonic()
    code, first, _ = said("timeout", "30", "sh", "-c", f"{case.binary} up | head -1")
    took = time.monotonic() - began
    case.must(code == 0 and first and took < 15, f"`dui up | head -1` ends after {took:.1f} s with {first.strip()!r}")


@case("`dui leave` drains as SIGTERM does")
def leave_drains(case):
    cluster = case.cluster()
    ann = cluster.start()
    cluster.wait("ready", lambda: ann.ready, 10)
    bo = cluster.start("--join", ann.peer, "--drain", "3s")
    cluster.wait_all_see_all(15)

    def ready(node):
        host, port = node.ready["health"].rsplit(":", 1)
        connection = http.client.HTTPConnection(host, int(port), timeout=2)
        connection.request("GET", "/readyz")
        status = connection.getresponse().status
        connection.close()
        return status == 200

    wait_for("bo is ready", lambda: ready(bo), 15)
    began = time.monotonic()
    leaving = subprocess.Popen([case.binary, "leave", "--wait", "--addr", f"http://{bo.client}"],
                               stdout=subprocess.PIPE, text=True)
    wait_for("it is no longer ready", lambda: not ready(bo), 1)
    unready = time.monotonic() - began
    served = 0
    while leaving.poll() is None and time.monotonic() - began < 2.5:
        served += len(bo.get("/v1/members")["members"]) == 2
        time.sleep(0.1)
    ann.read()
    early = ann.events("member_left")
    text, _ = leaving.communicate(timeout=15)
    took = time.monotonic() - began
    case.say(f"not ready after {unready * 1000:.0f} ms, served {served} times, left after {took:.2f} s: {text.strip()}")
    case.must(unready < 0.5 and served >= 10 and not early, "not ready at once, and serving until the drain is over")
    case.must(leaving.returncode == 0 and 3 <= took < 5, "`dui leave --wait` returns when it has left")
    cluster.wait("ann saw it leave", lambda: ann.events("member_left"), 5)
    code, took = timed_end(bo.process, [signal.SIGTERM])
    case.must(code == 0 and took < 1, f"the signal after it ends the process: exit code {code} after {took * 1000:.0f} ms")


if __name__ == "__main__":
    cases.run("process", __doc__)
