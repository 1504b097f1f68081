"""Semver: cargo-semver-checks finds no new break between the library crates of a release and today's.

The rules are those for a compatible release, whatever the version numbers say. The tool compares items,
fields, variants and traits. `signatures` adds the types of fields, parameters and results.

The second release broke the crates of the first. Exactly those breaks are reported, but do not fail the test.
"""

import pathlib
import re
import subprocess

from tests.compat import build, known, signatures
from tests.compat.releases import RELEASES
from tests.harness import lab, verdict

VERSION = "0.51.0"
MISSING = re.compile(r"\w+ (?:struct|enum|function)_missing: \w+ \w+::([\w:]+)")


def tool(show: verdict.Show) -> pathlib.Path:
    """Builds cargo-semver-checks once. Optimising it would take longer than all its runs."""
    root = build.directory(f"semver-checks-{VERSION}")
    path = root / "bin" / "cargo-semver-checks"
    if not path.exists():
        show.say(f"     building {path}")
        quick = ["--debug", "--config=profile.dev.debug=false", '--config=profile.dev.package."*".opt-level=0']
        install = ["cargo", "install", "--quiet", "--locked", f"--root={root}", *quick]
        subprocess.run([*install, f"cargo-semver-checks@{VERSION}"], check=True)
    return path


def breaks(checker: pathlib.Path, old: pathlib.Path, new: pathlib.Path) -> set[str]:
    """Compares two descriptions of a crate."""
    if not new.exists():
        return {f"{old.stem} crate_missing"}
    flags = ["--release-type=minor", "--color=never", f"--baseline-rustdoc={old}", f"--current-rustdoc={new}"]
    done = subprocess.run([str(checker), "semver-checks", *flags], capture_output=True, text=True)
    found = set()
    for lint, places in re.findall(r"^--- failure (\w+):(?s:.*?)^Failed in:\n((?:  .*\n)+)", done.stdout, re.MULTILINE):
        for place in places.splitlines():
            item = re.sub(r",? (previously )?(in|at) (file )?\S+:\d+", "", place.strip())
            found.add(f"{old.stem} {lint}: {item}")
    if not re.search(r"checks: [1-9]\d* pass", done.stderr) or bool(found) != bool(done.returncode):
        raise lab.CannotRun(f"cargo-semver-checks gave no verdict on {old.stem}:\n{done.stdout}{done.stderr}")
    # The tool does not follow a re-export into another crate.
    found -= {
        difference
        for difference in found
        if (path := MISSING.fullmatch(difference)) and signatures.has_only_moved(old, new, path[1])
    }
    return found | {f"{old.stem} type_changed: {path}" for path in signatures.changed(old, new)}


def all_breaks(checker: pathlib.Path, crates: list[pathlib.Path], later: pathlib.Path) -> set[str]:
    return {difference for crate in crates for difference in breaks(checker, crate, later / crate.name)}


def main(show: verdict.Show) -> None:
    checker, today = tool(show), build.rustdoc("today", lab.REPO)
    for release in reversed(RELEASES):
        crates = sorted(build.released_api(release.commit).glob("dui*.json"))
        show.must(bool(crates), f"{release.commit} has {', '.join(crate.stem for crate in crates)}")
        found = all_breaks(checker, crates, today)
        if release == RELEASES[0]:
            second = RELEASES[1].commit
            shipped = found & all_breaks(checker, crates, build.released_api(second))
            listing = lab.out() / "semver-shipped.txt"
            listing.write_text("".join(f"{difference}\n" for difference in sorted(shipped)))
            show.say(f"     {len(shipped)} breaks were released with {second}, and remain: {listing}")
            found -= shipped
        known.judge(show, "semver", release.commit, found)


if __name__ == "__main__":
    verdict.run("semver", main, ["no library crate has a break that 8f292eb4 did not have"], namespace=False)
