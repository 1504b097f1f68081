"""Known differences from a release. The list is exact: a difference that is gone fails too."""

import pathlib
import tomllib

from tests.harness import verdict

LIST = pathlib.Path(__file__).with_name("known.toml")


def judge(show: verdict.Show, part: str, commit: str, found: set[str]) -> None:
    groups = tomllib.loads(LIST.read_text()).get(commit, {}).get(part, [])
    listed = {difference for group in groups for difference in group["differences"]}
    for difference in sorted(found - listed):
        show.say(f"     broken: {difference}")
    for difference in sorted(listed - found):
        show.say(f"     in {LIST.name}, but not found: {difference}")
    show.must(found == listed, f"{commit}: {len(found - listed)} new differences, {len(found & listed)} known")
