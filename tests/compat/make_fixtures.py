"""Make fixtures: lets each release write a data directory and a backup, and records what the release answers.

    python3 -m tests.compat.make_fixtures

Existing fixtures stay as they are. To make one again, remove its directory.
"""

import json
import shutil
import tarfile

from tests.compat import contents
from tests.compat.releases import FIXTURES, RELEASES
from tests.harness import faults, lab, net
from tests.robustness import nested, snapshots
from tests.robustness.fleet import Fleet, require


def main():
    wanted = [(release.commit, release, everything) for release in RELEASES]
    wanted.append((f"{RELEASES[1].commit}-nested", RELEASES[1], nested_transactions))
    missing = [(name, release, fill) for name, release, fill in wanted if not (FIXTURES / name).exists()]
    # A build can need the network, so it comes before the first namespace.
    binaries = {release: release.binary(print) for _, release, _ in missing}
    for name, release, fill in missing:
        lab.enter_namespace()
        stage = lab.Stage("fixture", binaries[release])
        try:
            print(shutil.copytree(make(stage, release, fill), FIXTURES / name))
        finally:
            stage.end_processes()
            shutil.rmtree(stage.dir)


def make(stage, release, fill):
    """Runs one manager. Returns the directory with the files of the fixture."""
    fleet = Fleet(stage, net.hosts(stage, 1), 1, wrap=in_the_past)
    (host,), out = fleet.hosts, stage.dir / "fixture"
    out.mkdir()
    fleet.begin()
    answers = {kind: contents.read(fleet, host, paths) for kind, paths in fill(fleet, release).items()}
    answers["leader"] = fleet.get(host, "/v1/leader")
    answers["views"] = fleet.get(host, "/v1/views")["views"]
    answers["revision"] = fleet.get(host, "/v1/consistent")["revision"] if release.has_consistent_entries else 1
    (out / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    fleet.succeed(host, "backup", out / "backup")
    fleet.stop(host)
    with tarfile.open(out / "data.tar.xz", "w:xz") as archive:
        archive.add(fleet.directory(host), ".")
    return out


def in_the_past(argv):
    """A fixture is old from its first day on. So a test does not begin to fail when tombstones or leases age."""
    return ["/usr/bin/env", f"LD_PRELOAD={faults.faketime()}", "FAKETIME=-2y", "FAKETIME_DONT_FAKE_MONOTONIC=1", *argv]


def everything(fleet, release):
    """Every kind of data, once in the snapshot and once in the log after it."""
    before = contents.write(fleet, release, "snapshot")
    snapshots.force(fleet, snapshots.many_records)
    after = contents.write(fleet, release, "log")
    if release.has_consistent_entries:
        after["consistent"].append("/v1/leases")
    return {kind: before[kind] + after[kind] for kind in before}


def nested_transactions(fleet, release):
    """A record that the release acknowledges but cannot read again, and more data after it."""
    answer = nested.send(fleet.hosts[0], nested.LEVELS_UNREADABLE, "log/deep")
    require(answer[0] == nested.OK, f"the release refuses the request: {answer}")
    return contents.write(fleet, release, "log")


if __name__ == "__main__":
    main()
