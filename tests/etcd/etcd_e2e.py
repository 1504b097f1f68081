"""Etcd's own end-to-end tests pass on dui. So do the tests of three clients that pass on etcd.

Debian has the tests of etcd 3.4. They start dui by `etcd-shim/etcd`, with the number of
members that each test needs. The show runs the tests that pass on etcd, except those
for users, roles and changes of members.

The clients are etcd3gw, python-etcd3 and the crate etcd-client. The first one uses
JSON, and the others use gRPC. Their tests first run on three members of etcd. Then they
run on three managers of dui, and send their requests to a worker.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import time

from tests.etcd.suites import ETCD3GW, PASSED, PYTEST, Suite, compare, output
from tests.harness import lab, peers, stores, verdict

TESTS = """
TestCtlV3Alarm TestCtlV3Compact TestCtlV3CompactPhysical TestCtlV3Defrag TestCtlV3Elect TestCtlV3EndpointHealth
TestCtlV3EndpointStatus TestCtlV3EndpointHashKV TestCtlV3Put TestCtlV3PutNoTLS TestCtlV3PutTimeout
TestCtlV3PutIgnoreValue TestCtlV3PutIgnoreLease TestCtlV3Get TestCtlV3GetNoTLS TestCtlV3GetTimeout TestCtlV3GetQuorum
TestCtlV3GetFormat TestCtlV3GetRev TestCtlV3GetKeysOnly TestCtlV3Del TestCtlV3DelNoTLS TestCtlV3DelTimeout
TestCtlV3LeaseGrantTimeToLiveNoTLS TestCtlV3LeaseGrantLeasesNoTLS TestCtlV3LeaseTestTimeToLiveExpiredNoTLS
TestCtlV3LeaseKeepAliveNoTLS TestCtlV3LeaseKeepAliveOnceNoTLS TestCtlV3LeaseRevokeNoTLS TestCtlV3Lock
TestCtlV3MakeMirror TestCtlV3MakeMirrorModifyDestPrefix TestCtlV3MakeMirrorNoDestPrefix TestCtlV3MemberListNoTLS
TestCtlV3MoveLeaderScenarios TestCtlV3Snapshot TestCtlV3SnapshotCorrupt TestCtlV3Version TestCtlV3DialWithHTTPScheme
TestCtlV3TxnInteractiveSuccessNoTLS TestCtlV3TxnInteractiveFail TestCtlV3WatchNoTLS TestCtlV3WatchTimeout
TestCtlV3WatchInteractiveNoTLS TestV3CurlLeaseGrantNoTLS TestV3CurlLeaseRevokeNoTLS TestV3CurlLeaseLeasesNoTLS
TestV3CurlLeaseKeepAliveNoTLS TestV3Curl_MaxStreams_BelowLimit_NoTLS_Small
TestV3Curl_MaxStreams_BelowLimit_NoTLS_Medium TestV3Curl_MaxStreams_ReachLimit_NoTLS_Small
TestV3Curl_MaxStreams_ReachLimit_NoTLS_Medium TestV3CurlPutGetNoTLS TestV3CurlWatch TestV3CurlTxn
TestV3CurlCampaignNoTLS TestV3CurlProclaimMissiongLeaderKeyNoTLS TestV3CurlResignMissiongLeaderKeyNoTLS
""".split()
# These tests run too, and must fail. So this list cannot outlive a difference.
DIFFERENCES = {"TestCtlV3GetFormat": "it expects the ids that etcd derives from its flags, and dui's ids are random"}
PASSES = 57
TEST_S = 150
PYTHON_ETCD3 = "0.12.0"
ETCD_CLIENT = "0.21.1"
# Tests of etcd-client that administer users and roles. dui has tokens instead.
ADMINISTRATION = {"test_auth", "test_auth_refresh_token", "test_auth_refresh_token_once_for_concurrent_calls",
                  "test_role", "test_user"}


def main(show):
    peers.etcd()
    peers.installed("etcdctl")
    lab.need("curl", "apt-get install curl")
    directory = lab.out() / "etcd-e2e"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    program = etcds_tests()
    suites = [etcd3gw(directory), python_etcd3(directory), etcd_client(show)]
    show.binary = lab.binary()
    lab.enter_namespace()
    own(show, program)
    for suite in suites:
        compare(show, suite)


def own(show, program):
    """Runs the tests of etcd. Each test has its own process namespace, which ends with it."""
    binaries = show.dir / "bin"
    binaries.mkdir()
    (binaries / "etcd").symlink_to(lab.REPO / "tests/etcd/etcd-shim/etcd")
    (binaries / "etcdctl").symlink_to(shutil.which("etcdctl"))
    certificates = stores.GO_SOURCES / "src/go.etcd.io/etcd/integration/fixtures"
    environment = os.environ | {"DUI_BIN": str(pathlib.Path(show.binary).resolve()), "TMPDIR": str(show.dir)}
    failed = []
    for test in TESTS:
        before = time.monotonic()
        said = output(["/usr/bin/unshare", "--pid", "--fork", "--kill-child", program, "-test.run", f"^{test}$",
                       "-test.v", "-bin-dir", binaries, "-cert-dir", certificates],
                      TEST_S, cwd=show.dir, env=environment)
        passed = re.search(rf"^--- PASS: {test} ", said, re.M) and "--- SKIP" not in said
        show.say(f"     {'passes' if passed else 'FAILS '} {test}, {time.monotonic() - before:.1f} s")
        if not passed:
            failed.append(test)
            for line in said.splitlines()[-20:]:
                show.say(f"       {line}")
    passes = len(TESTS) - len(failed)
    show.figure("suites", f"{len(TESTS)} chosen end-to-end tests of etcd 3.4", "tests", [passes])
    show.must(passes == PASSES, f"etcd's own suite: {passes} of {len(TESTS)} tests pass; expected {PASSES}")
    surprises = sorted(DIFFERENCES.keys() ^ failed)
    show.must(not surprises, "etcd's own suite: exactly the known differences fail" + lab.listed(surprises))


def etcds_tests():
    """The program that contains etcd's own tests. It is only built once."""
    program = lab.target().resolve() / "etcd-e2e.test"
    if not program.exists():
        stores.go("test", "-c", "-o", program, "go.etcd.io/etcd/tests/e2e", cwd=lab.REPO, path=stores.GO_SOURCES)
    return program


def etcd3gw(directory):
    """The tests of etcd3gw are in its package."""
    packages = directory / "packages"
    lab.pip("install", "--target", packages, ETCD3GW, "oslotest", "pytest")
    argv = [sys.executable, *PYTEST, packages / "etcd3gw" / "tests"]
    return Suite(ETCD3GW, 39, argv, PASSED, directory, PYTHONPATH=str(packages))


def python_etcd3(directory):
    """The tests come from PyPI. The client comes from Debian, whose version works
    with current libraries.
    """
    lab.debian_modules("etcd3", "hypothesis", "mock", "pytest", "six", "tenacity",
                       remedy="apt-get install python3-etcd3 python3-hypothesis python3-mock python3-pytest "
                       "python3-six python3-tenacity")
    lab.pip("download", "--no-deps", "--no-binary", "etcd3", "--dest", directory, f"etcd3=={PYTHON_ETCD3}")
    with tarfile.open(directory / f"etcd3-{PYTHON_ETCD3}.tar.gz") as files:
        for file in files.getmembers():
            # Copy only the tests. The package itself would hide Debian's version.
            if "/tests/" in file.name and file.isfile():
                place = directory / "python-etcd3" / "tests" / pathlib.Path(file.name).name
                place.parent.mkdir(parents=True, exist_ok=True)
                place.write_bytes(files.extractfile(file).read())
    argv = [lab.DEBIAN_PYTHON, *PYTEST, "--hypothesis-seed=1", "tests"]
    return Suite(f"python-etcd3 {PYTHON_ETCD3}", 68, argv, PASSED, directory / "python-etcd3",
                 TEST_ETCD_VERSION="v3.5.16")


def etcd_client(show):
    """Copies the crate, because cargo cannot run the tests of a dependency."""
    lab.need("cargo", "install Rust from https://rustup.rs")
    lab.need("protoc", "apt-get install protobuf-compiler libprotobuf-dev")
    user = show.dir / "user"
    (user / "src").mkdir(parents=True)
    (user / "src" / "lib.rs").touch()
    (user / "Cargo.toml").write_text(f'[package]\nname = "user"\nedition = "2021"\n\n'
                                     f'[dependencies]\netcd-client = "={ETCD_CLIENT}"\n')
    told = subprocess.run(["cargo", "metadata", "--quiet", "--format-version", "1"], cwd=user, capture_output=True,
                          text=True, check=True).stdout
    manifest = next(package["manifest_path"] for package in json.loads(told)["packages"]
                    if package["name"] == "etcd-client")
    copy = show.dir / "etcd-client"
    shutil.copytree(pathlib.Path(manifest).parent, copy)
    test = ["cargo", "test", "--quiet", "--tests", "--target-dir", lab.target().resolve() / "etcd-client"]
    subprocess.run([*test, "--no-run"], cwd=copy, check=True)
    argv = [*test, "--offline", "--no-fail-fast", "--", "--test-threads=1", "--format=pretty"]
    return Suite(f"etcd-client {ETCD_CLIENT}", 21, argv, r"^test (\w+) \.\.\. ok$", copy, without=ADMINISTRATION)


if __name__ == "__main__":
    verdict.run("etcd-e2e", main, namespace=False, limits=[
        f"{PASSES} of etcd's own end-to-end tests pass, unchanged, on clusters of the size that each asks for",
        *(f"known difference: {test}: {why}" for test, why in DIFFERENCES.items()),
        f"known difference: {len(ADMINISTRATION)} tests of etcd-client administer users and roles",
        "all other tests of the three clients that pass on etcd pass on three managers, through a worker",
    ])
