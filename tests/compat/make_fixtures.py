"""Make fixtures: lets each release write a data directory and a backup, and records what the release answers.

    python3 -m tests.compat.make_fixtures

Existing fixtures stay as they are. To make one again, remove its directory.

A fixture has the formats that its release leaves on a disk. b017cf02 raises the cluster version from 1 or 2
straight to 5, so no release has written a Raft file of format 3 or 4. `b017cf02-migrated` has the records that
came with version 4, and `b017cf02-upgraded` has files of formats 2 and 5 side by side. In the same way,
0aa44f28 skips format 6. `0aa44f28-init` has the records and the state that came with version 6: see `enrolled`.
`cfaf14ac-init` also has jobs and limited tokens, and `cfaf14ac-upgraded` has changes with and without stamps.
"""

import json
import shutil
import signal
import tarfile

from tests.compat import accounts, contents, enrolled, instances, prepared, sessions, stamps
from tests.compat.releases import FIXTURES, RELEASES, Release
from tests.harness import faults, lab, net, stores
from tests.robustness import nested, snapshots
from tests.robustness.fleet import Fleet, eventually, require

# The paths to read, by the kind of data.
Paths = dict[str, list[str]]
# The fixture whose data directory a release upgrades.
EARLIER = {"b017cf02": "8f292eb4", "0aa44f28": "b017cf02-upgraded", "cfaf14ac": "0aa44f28-upgraded"}


def main():
    wanted = [(release.commit, release, everything) for release in RELEASES]
    wanted.append((f"{RELEASES[1].commit}-nested", RELEASES[1], nested_transactions))
    wanted.append((f"{RELEASES[2].commit}-migrated", RELEASES[2], migrated))
    wanted += [(f"{release.commit}-upgraded", release, upgraded) for release in RELEASES if release.commit in EARLIER]
    wanted += [(f"{release.commit}-init", release, enrolled) for release in RELEASES if release.has_init]
    wanted += [(f"{release.commit}-prepared", release, prepared) for release in RELEASES if release.has_stamps]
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
    """`fill` is a module that founds a cluster, or a function that fills one manager. Returns the directory."""
    if fill is enrolled:
        return enrolled.make(stage, release)
    if fill is prepared:
        return prepared.make(stage)
    fleet = Fleet(stage, net.hosts(stage, 1), 1, key_files=True, wrap=in_the_past)
    (host,), out = fleet.hosts, stage.dir / "fixture"
    out.mkdir()
    if fill is upgraded:
        shutil.unpack_archive(FIXTURES / EARLIER[release.commit] / "data.tar.xz", fleet.directory(host))
    fleet.begin()
    answers = {kind: contents.read(fleet, host, paths) for kind, paths in fill(fleet, release).items()}
    answers["leader"] = fleet.get(host, "/v1/leader")
    answers["views"] = fleet.get(host, "/v1/views")["views"]
    answers["revision"] = fleet.get(host, "/v1/consistent")["revision"] if release.has_consistent_entries else 1
    flags = []
    if release.has_stamps:
        answers["stamps"] = stamps.read(fleet.node(host))
    if release.has_sessions and fill is everything:
        answers["sessions"] = sessions.read(fleet.node(host))
    if release.has_users and fill is everything:
        node, token = fleet.node(host), stage.dir / "root.token"
        instances.write(node)
        answers["services"] = instances.read(node)
        accounts.enable(node)
        answers["accounts"] = accounts.read(node)
        token.touch(0o600)
        token.write_text(node.headers["Authorization"].removeprefix("Bearer "))
        flags = ["--token-file", token]
    (out / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    fleet.succeed(host, "backup", out / "backup", *flags)
    fleet.stop(host)
    with tarfile.open(out / "data.tar.xz", "w:xz") as archive:
        archive.add(fleet.directory(host), ".")
    return out


def in_the_past(argv):
    """A fixture is old from its first day on. So a test does not begin to fail when tombstones or leases age."""
    return ["/usr/bin/env", f"LD_PRELOAD={faults.faketime()}", "FAKETIME=-2y", "FAKETIME_DONT_FAKE_MONOTONIC=1", *argv]


def everything(fleet, release):
    """Every kind of data, once in the snapshot and once in the log after it."""

    def write(part: str) -> Paths:
        if release.has_users:
            accounts.write(fleet.node(fleet.leader()), part)
        if release.has_sessions:
            sessions.write(fleet.node(fleet.leader()), part)
        if release.has_stamps:
            stamps.write(fleet.node(fleet.leader()), part)
        return contents.write(fleet, release, part)

    before = write("snapshot")
    snapshots.force(fleet, snapshots.many_records)
    after = write("log")
    if release.has_consistent_entries:
        after["consistent"].append("/v1/leases")
    return {kind: before[kind] + after[kind] for kind in before}


def nested_transactions(fleet, release):
    """A record that the release acknowledges but cannot read again, and more data after it."""
    answer = nested.send(fleet.hosts[0], nested.LEVELS_UNREADABLE, "log/deep")
    require(answer[0] == nested.OK, f"the release refuses the request: {answer}")
    return contents.write(fleet, release, "log")


def migrated(fleet: Fleet, release: Release) -> Paths:
    """The records of `dui migrate`, and more data after them. The source is a manager of another cluster."""
    (host,), stage = fleet.hosts, fleet.show
    flags = ["--cluster", "source", "--discovery", "none", "--client-port", 2379, "--peer-port", 2380]
    stage.spawn(host.inside(stage.binary, "run", *flags, "--health-port", 2381))
    source = ["--consistent", "--addr", "127.0.0.1:2379"]
    eventually("the source leads", lambda: fleet.dui(host, "put", "moved/text", "old", *source).returncode == 0)
    fleet.succeed(host, "put", "moved/text", "new", *source)
    with host.entered():
        stores.call(source[-1], "lease/grant", {"ID": 7, "TTL": 30 * 86_400})
        stores.call(source[-1], "kv/put", {"key": accounts.coded("moved/leased"), "lease": 7})
    moving = stores.Running(stage, host.inside(stage.binary, "migrate", "etcd", source[-1], "--json"))
    require([moving.result()["phase"] for _ in range(2)] == ["copied", "follows"], "the migration does not follow")
    moving.process.signal(signal.SIGTERM)
    require(moving.process.wait(60) == 0, f"the migration has failed: {moving.log.read_text()}")
    paths = contents.write(fleet, release, "log")
    paths["consistent"].append("/v1/consistent?prefix=moved/")
    return paths


def upgraded(fleet: Fleet, release: Release) -> Paths:
    """The data directory of an earlier release after an upgrade, before the next snapshot."""
    fleet.wait_event(fleet.hosts[0], "cluster_version_raised")
    earlier = json.loads((FIXTURES / EARLIER[release.commit] / "answers.json").read_text())
    written = contents.write(fleet, release, f"upgraded-by-{release.commit}")
    return {kind: [*earlier[kind], *paths] for kind, paths in written.items()}


if __name__ == "__main__":
    main()
