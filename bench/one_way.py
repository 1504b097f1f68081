"""One load of `native-speed` on dui, for a profile or a comparison of binaries. It records no result."""

import argparse
import contextlib
import pathlib
import shlex
import shutil
import signal
import statistics
import subprocess
import tempfile

from bench import loads, natives
from tests.harness import lab, stores


def sample(it: natives.Entrant, args: argparse.Namespace) -> loads.Sample:
    with contextlib.ExitStack() as ends:
        if args.beside:
            command = args.beside.format(pids=",".join(map(str, it.pids)), leader=it.pids[it.store.leader()])
            ends.callback(ends.enter_context(subprocess.Popen(shlex.split(command))).send_signal, signal.SIGINT)
            lab.pause(1)
        return it.sample(args.operation, args.seconds)


def main(args: argparse.Namespace) -> None:
    natives.built("native-load")
    lab.enter_namespace()
    stage, entrants = lab.Stage("one-way"), []
    kind: type[stores.Store] = stores.DuiWithKeyFiles if args.open else stores.Dui
    kind = natives.slowed(kind, args.sync_s) if args.sync_s else kind
    with contextlib.ExitStack() as ends:
        home = pathlib.Path(ends.enter_context(tempfile.TemporaryDirectory(dir=lab.out())))
        ends.callback(stage.end_processes)
        for number, binary in enumerate(args.binaries):
            stage.binary = binary
            it = ends.enter_context(natives.entrant(stage, kind, home, 20_000 + 100 * number, "-profile", args.profile))
            places = {"leader": it.at_leader(), "members": it.store.places, "worker": list(it.workers)}
            it.connect(args.clients, places[args.at], args.shared)
            entrants.append(it)
        found = loads.alternate(entrants, args.rounds, sample, args)
    shutil.rmtree(stage.dir)
    for binary, series in zip(args.binaries, found, strict=True):
        print(binary)
        for quantity, values in series.items():
            ratios = sorted(one / last for one, last in zip(values, found[-1][quantity], strict=True))
            print(f"  {quantity:12} {statistics.median(values):10,.1f}, "
                  f"{statistics.median(ratios):.2f} of the last ({ratios[0]:.2f} to {ratios[-1]:.2f})")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("operation", choices=["put", "get", "stale get", "lock"])
    parser.add_argument("at", choices=["leader", "members", "worker"])
    parser.add_argument("clients", type=int)
    parser.add_argument("binaries", nargs="+")
    parser.add_argument("--open", action="store_true", help="without TLS and tokens")
    parser.add_argument("--shared", action="store_true", help="all callers use one client")
    parser.add_argument("--sync-s", type=float, default=0, help="delays each sync")
    parser.add_argument("--seconds", type=float, default=1.5)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--profile", default="", metavar="FILE", help="gets a CPU profile of the Go client")
    parser.add_argument("--beside", metavar="COMMAND",
                        help="runs during each sample, until SIGINT; {pids} and {leader} become process ids")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main(parser.parse_args())
