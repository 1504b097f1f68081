"""The time from `dui join` until a worker is ready, beside `dui run` with key files.

Each sample has a new cluster of three managers on loopback addresses, with data directories on the disk. Both kinds
have both keys, tokens and TLS. A sample ends when the last worker listens and knows the leader.
"""

import pathlib
import tempfile

from tests.harness import joined, lab, managers_key, net, verdict

MANAGERS = 3
WORKERS = verdict.scaled(100, 2)
SAMPLES = verdict.scaled(5)
AIMS_MS = {1: 1_000, WORKERS: 10_000}
FIRST = "127.0.0.1"

Line = tuple[object, ...]


def lines_with_files(show: verdict.Show) -> tuple[Line, Line]:
    """The commands for a manager and for a worker."""
    private = managers_key.generate(show.binary)
    public = managers_key.public(show.binary, private)
    run = ("run", "--join", FIRST, "--key-file", show.key_file(), "--token-file", show.tokens()[0],
           *show.certificates(FIRST)[0], managers_key.FLAG)
    return ((*run, managers_key.write(show.dir / "managers.key", private), "--expect", MANAGERS),
            (*run, managers_key.write(show.dir / "managers.pub", public), "--role", "worker"))


def sample(show: verdict.Show, host: net.Host, workers: int, lines: tuple[Line, Line] | None) -> float:
    town = joined.Joined(show, host)
    with tempfile.TemporaryDirectory(dir=lab.out()) as disk:

        def start(*line: object) -> joined.Node:
            number = len(town.all) + 1
            return town.launch(host, *line, "--bind", f"127.0.0.{number}", "--name", f"n{number}",
                               "--data-dir", pathlib.Path(disk, str(number)))

        manager, worker = lines or [("join", ticket) for ticket in start("init").tickets()]
        while len(town.all) < MANAGERS:
            start(*manager)
        town.settle()
        if not lines:
            town.until("all managers vote", lambda: town.voters(host) == MANAGERS)
        new = [start(*worker) for _ in range(workers)]
        town.settle()
        last = max(node.events(event)[0]["at"] for node in new for event in ("ready", "leader_changed"))
        town.end()
    return float(lab.ms(last - new[0].process.spawned))


def main(show: verdict.Show) -> None:
    (host,), files = net.hosts(show, 1), lines_with_files(show)
    for workers, aim_ms in AIMS_MS.items():
        pairs = [[sample(show, host, workers, lines) for lines in (None, files)] for _ in range(SAMPLES)]
        ours, plain = zip(*pairs, strict=True)
        what = "`dui join`: " + ("a worker is ready" if workers == 1 else f"{workers} workers at once are ready")
        show.figure(what, "ms", ours, "dui with key files", plain)
        show.aim(max(ours) < aim_ms, f"{what}: worst {max(ours):.0f} ms; aim {aim_ms} ms")


if __name__ == "__main__":
    verdict.run("joining", main, limits=[f"every worker joins within {joined.PATIENCE} s"])
