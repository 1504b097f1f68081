"""A thousand nodes start and stop in one process, one after the other, and it keeps no memory of them.

The process is the example `many_lives` of the crate `dui-node`. Each node is
alone on loopback and has no data directory. It creates a cluster, leads it, and
leaves before the next one starts. The first hundred nodes fill the caches of the
process and of its allocator. So its memory after them is what the end is compared with.
"""

import re
import time

from tests.harness import lab, verdict

LIVES = int(verdict.amount("MANY_LIVES", 1000))
FIRST = 100
GROWTH_MAX = 0.05
LIFE_S_MAX = 2


def main(show):
    example = lab.example("many_lives")
    lab.enter_namespace()
    log, errors = show.dir / "lives.log", show.dir / "errors.log"
    log.touch()
    process = show.spawn([example, LIVES], log=errors, out=log)
    code, kib, deadline = None, {}, time.monotonic() + LIVES * LIFE_S_MAX
    while code is None and time.monotonic() < deadline:
        code = process.wait(1)
        for life, memory in re.findall(r"^(\d+) nodes: (\d+) KiB$", log.read_text(encoding="utf-8"), re.MULTILINE):
            if int(life) not in kib:
                kib[int(life)] = int(memory)
                show.say(f"     RSS after {life} nodes: {int(memory) / 1024:.2f} MiB")
    if code != 0:
        how = "still runs" if code is None else f"ended with {code}"
        raise lab.FellShort(f"the process {how}, after at least {max(kib, default=0)} nodes: "
                            f"{errors.read_text(encoding='utf-8', errors='replace').strip()[-300:]}")
    growth = kib[LIVES] / kib[FIRST] - 1
    show.must(abs(growth) <= GROWTH_MAX,
              f"RSS after {LIVES} nodes is {growth:+.1%} of that after {FIRST}: "
              f"{(kib[LIVES] - kib[FIRST]) / (LIVES - FIRST):.1f} KiB a node; limit {GROWTH_MAX:.0%}")


if __name__ == "__main__":
    verdict.run("many-lives", main, namespace=False, limits=[
        f"{LIVES} nodes start and stop in one process, one after the other: "
        f"RSS after the last within {GROWTH_MAX:.0%} of RSS after the {FIRST}th",
    ])
