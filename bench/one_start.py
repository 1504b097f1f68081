"""Workers start at once, as in `arrivals`: the CPU time of binaries that take turns. It records no result."""

import argparse
import shutil
import signal
import statistics

from tests.harness import crowd, lab


def cpu_ms(stage: lab.Stage, count: int) -> float:
    """The mean CPU time of a worker, from its start until all see all."""
    workers = crowd.Workers(stage)
    workers.start(count)
    workers.wait_all_see_all(60)
    mean = statistics.mean(workers.cpu_s())
    workers.end()
    return lab.ms(mean)


def main(binaries: list[str], workers: int, rounds: int) -> None:
    lab.enter_namespace()
    stage = lab.Stage("one-start")
    try:
        for count in 1, workers:
            samples: dict[str, list[float]] = {binary: [] for binary in binaries}
            for number in range(rounds):
                for binary in binaries[::-1 if number % 2 else 1]:
                    stage.binary = binary
                    samples[binary].append(cpu_ms(stage, count))
            print(f"CPU time of a worker, {count} at once")
            for binary, values in samples.items():
                median, last = statistics.median(values), statistics.median(samples[binaries[-1]])
                print(f"  {median:6.2f} ms ({min(values):.2f} to {max(values):.2f}), {median / last:.2f} of the last: "
                      + binary)
    finally:
        stage.end_processes()
        shutil.rmtree(stage.dir)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", nargs="+")
    parser.add_argument("--workers", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=9)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main(**vars(parser.parse_args()))
