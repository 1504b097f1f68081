"""The tests of three clients of etcd pass on dui, wherever they pass on etcd.

The clients are etcd3gw, python-etcd3 and the crate etcd-client. The first one uses
JSON, and the others use gRPC. Their tests first run on three members of etcd. Then they
run on three managers of dui, and send their requests to a worker.
"""

import json
import pathlib
import shutil
import subprocess
import sys
import tarfile

from tests.etcd.suites import ETCD3GW, PASSED, PYTEST, Suite, compare
from tests.harness import lab, peers, verdict

PYTHON_ETCD3 = "0.12.0"
ETCD_CLIENT = "0.21.1"


def main(show):
    peers.etcd()
    peers.installed("etcdctl")
    directory = lab.out() / "etcd-clients"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    suites = [etcd3gw(directory), python_etcd3(directory), etcd_client(show)]
    show.binary = lab.binary()
    lab.enter_namespace()
    for suite in suites:
        compare(show, suite)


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
    # test_move_leader fails on etcd too: it wants a header that a real move does not send.
    return Suite(f"etcd-client {ETCD_CLIENT}", 22, argv, r"^test (\w+) \.\.\. ok$", copy)


if __name__ == "__main__":
    verdict.run("etcd-clients", main, namespace=False, limits=[
        "all tests of the three clients that pass on etcd pass on three managers, through a worker",
    ])
