"""One case of `etcd-speed`, for a profile or a comparison of binaries. It records no result."""

import argparse
import contextlib
import shlex
import shutil
import signal
import statistics
import subprocess

from bench import loads, rivals
from tests.harness import lab, peers


def sample(store: rivals.Rival, args: argparse.Namespace) -> loads.Sample:
    case = loads.CASES[args.case]
    with contextlib.ExitStack() as ends:
        if args.beside:
            command = args.beside.format(pids=",".join(map(str, store.pids)), leader=store.running[store.leader()].pid)
            ends.callback(ends.enter_context(subprocess.Popen(shlex.split(command))).send_signal, signal.SIGINT)
        if args.operation == "watch":
            return loads.events(store, case.is_at_leader)
        if args.operation == "stop":
            return loads.leader_stop(store)
        return loads.requests(store, case, args.operation, args.seconds)


def main(args: argparse.Namespace) -> None:
    binaries = args.binaries or [lab.binary()]
    entrants: list[tuple[type[rivals.Rival], str]] = [(rivals.Dui, binary) for binary in binaries]
    if args.etcd:
        peers.etcd()
        entrants.append((rivals.Etcd, ""))
    stage = lab.Stage("one-case", binaries[0])
    with contextlib.ExitStack() as ends:
        ends.callback(stage.end_processes)
        arena = rivals.Arena(stage)
        clusters = [ends.enter_context(loads.filled(arena, kind, loads.CASES[args.case], binary))
                    for kind, binary in entrants]
        all_series = loads.alternate(clusters, args.rounds, sample, args)
    shutil.rmtree(stage.dir)
    for (kind, binary), series in zip(entrants, all_series, strict=True):
        print(binary or kind.name)
        for quantity, values in series.items():
            median, last = statistics.median(values), statistics.median(all_series[-1][quantity])
            print(f"  {quantity:5} {median:10,.2f} {loads.UNITS[quantity]} ({min(values):,.2f} to {max(values):,.2f})"
                  + ("" if series is all_series[-1] else f", {median / last:.2f} of the last"))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("case", choices=loads.CASES)
    parser.add_argument("operation", choices=["put", "get", "empty", "watch", "stop"])
    parser.add_argument("binaries", nargs="*", help="default: DUI_BIN, or the release build")
    parser.add_argument("--etcd", action="store_true", help="measure etcd too")
    parser.add_argument("--seconds", type=float, default=3, help="of a sample of puts or gets (default: 3)")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--beside", metavar="COMMAND",
                        help="runs during each sample, until SIGINT; {pids} and {leader} become process ids")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main(parser.parse_args())
