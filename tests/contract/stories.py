"""Stories: every row of the contract, against every kind of holder.

    python3 -m tests.contract.stories [--kinds KIND…] [--rows WORD…]

The holders are `dui lock`, an embedded node, and the clients for Rust, Go and Python. Python plays with threads and
with asyncio, and inside gunicorn, gevent and uvicorn.
"""

import argparse
import re
import shutil
import sys
import time
from collections.abc import Iterator, Sequence

from tests.contract.players import HOLDERS, SERVERS
from tests.contract.rows import ROWS, Row
from tests.contract.scene import Scene
from tests.harness import lab, story

MANUAL = lab.REPO / "docs/lock-rules.md"


def play(scene: Scene, rows: Sequence[Row]) -> Iterator[tuple[str, bool]]:
    """Yields a report of each row, and whether the row holds."""
    for row in rows:
        began = time.monotonic()
        if row.is_fresh or row.node or row.tied != scene.tied or not scene.players:
            scene.start_players(*[row.node(scene)] if row.node else [], tied=row.tied)
        kinds = [kind for kind in scene.programs if kind not in row.but]
        wrong = scene.play(row.play, kinds) if kinds else {}
        scene.heal()
        if row.spends or wrong:
            scene.stop_players()
        details = "".join(f"\n--- {kind}: {text}" for kind, text in wrong.items())
        yield f"{row.event} ({len(kinds)} kinds, {time.monotonic() - began:.0f} s){details}", not wrong
    scene.stop_players()


def events_of_manual() -> set[str]:
    table = MANUAL.read_text().partition("| event | holder | waiter | follower |\n|---|---|---|---|\n")[2]
    return set(re.findall(r"^\| (.*?) \|", table.partition("\n\n")[0], re.MULTILINE))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kinds", nargs="+", choices=HOLDERS + SERVERS, default=HOLDERS + SERVERS)
    parser.add_argument("--rows", nargs="+", default=[""], help="only the events with one of these words")
    given = parser.parse_args()
    differing = events_of_manual() ^ {row.event for row in ROWS}
    results = [not differing]
    if differing:
        print(f"FAILED only the manual or only the test has these events: {differing}")
    stage, scene = lab.Stage("contract", story.binary()), None
    try:
        scene = Scene(stage, given.kinds, stage.binary)
        for report, holds in play(scene, [row for row in ROWS if any(word in row.event for word in given.rows)]):
            print("ok    " if holds else "FAILED", report, flush=True)
            results.append(holds)
    finally:
        if scene:
            scene.stop_players()
        stage.end_processes()
    if all(results):
        shutil.rmtree(stage.dir)
    else:
        print(f"logs are kept in {stage.dir}")
    print(f"contract: {results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
