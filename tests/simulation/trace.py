"""A seed always gives the same simulation, byte for byte, in debug and release builds."""

from tests.harness import verdict
from tests.simulation import simulator

SEEDS = "0..20"


def main(show):
    release, debug = simulator.binary(), simulator.binary("debug")
    runs = {}
    for name, program in (("release", release), ("release again", release), ("debug", debug)):
        code, text = simulator.run(program, "chaos", "--seeds", SEEDS, "--hash")
        show.must(code == 0, f"{name}: exit {code}")
        runs[name] = [line for line in text.splitlines() if line.startswith("seed ")]
    for line in runs["release"]:
        show.say("     " + line)
    show.must(len({line.partition(": ")[2] for line in runs["release"]}) == 20, "each seed makes something else happen")
    for name in "release again", "debug":
        show.must(runs[name] == runs["release"], f"{name}: the same fingerprints")


if __name__ == "__main__":
    verdict.run("trace", main, namespace=False, limits=[f"fingerprints of all that happens with seeds {SEEDS} are the same"])
