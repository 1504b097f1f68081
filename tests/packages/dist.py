"""The files of `make dist` are complete and reproducible, and dui from the tarball forms a cluster.

The two wheels give pytest a node. They and the tarball run the README's example outside the checkout.
"""

import json
import os
import pathlib
import re
import subprocess
import sys

from tests.harness import lab, verdict
from tests.packages import user

ARCH = os.uname().machine
# The names of Debian and Docker.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
ENDINGS = [f"{ARCH}.tar.gz", f"{ARCHITECTURES[ARCH]}.deb", f"{ARCH}.image.tar.gz", ".tgz", f"{ARCH}.cdx.json",
           "any.whl", f"{ARCH}.whl"]
SHARED = [
    "man/man1/dui.1.gz",
    "man/man1/dui-lock.1.gz",
    "bash-completion/completions/dui",
    "zsh/site-functions/_dui",
    "fish/vendor_completions.d/dui.fish",
    "doc/dui/LICENSE",
    "doc/dui/NOTICES",
    "doc/dui/examples/resolved.conf",
]
# As the C macro `__DATE__` gives it, unless that is the start of Unix time.
BUILD_DATE = re.compile(rb"[A-Z][a-z]{2} [ 0-3]\d (?!1970)\d{4}\0")
TEST = """
def test_a_write(dui_client):
    dui_client.put_consistent("greeting", b"hello")
    assert dui_client.get_consistent("greeting").value == b"hello"
"""


def install_binary(dist: pathlib.Path, platform: str, target: pathlib.Path) -> bytes:
    """Lets pip choose and install the wheel `dui-bin` for another platform. Returns its binary."""
    user.succeed(sys.executable, "-m", "pip", "install", "--no-index", "--find-links", dist, "--only-binary=:all:",
                 "--platform", platform, "--target", target, "dui-bin")
    return (target / "bin/dui").read_bytes()


def wheels(show: verdict.Show, dist: pathlib.Path, binary: pathlib.Path) -> None:
    with user.empty_directory() as home:
        user.succeed(sys.executable, "-m", "venv", "venv")
        scripts = home / "venv/bin"
        user.succeed(scripts / "pip", "install", *dist.glob(f"dui_bin-*{ARCH}.whl"), *dist.glob("dui_client-*.whl"),
                     "pytest")
        version = user.succeed(scripts / "dui", "--version")
        show.must(version == user.succeed(binary, "--version"), f"pip installs the command: {version.strip()}")
        licences = {path.name for path in home.rglob("dui_bin-*.dist-info/licenses/*") if path.stat().st_size}
        show.must(licences == {"LICENSE", "NOTICES"}, "its wheel has the licence and the notices")
        show.must(install_binary(dist, f"musllinux_1_1_{ARCH}", home / "musl") == binary.read_bytes(),
                  "pip also takes it for a system with musl")
        (home / "test_node.py").write_text(TEST)
        show.passes("with the two wheels, pytest has a node, without DUI_BIN and without dui in PATH",
                    scripts / "pytest", "--quiet", env={"PATH": str(home), "HOME": str(home)})
        user.readme_example(show, "the wheels", scripts / "dui", *dist.glob("dui_client-*.whl"))


def main(show):
    lab.need("docker", "install Docker Engine")
    dist, binary = lab.target().resolve() / "dist", lab.binary()
    sums = []
    for umask in 0o077, 0o022:
        user.succeed("make", "--old-file=static", "dist", f"PACKED={binary}", cwd=lab.REPO, umask=umask)
        user.succeed("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=dist)
        sums.append((dist / "SHA256SUMS").read_text())
    show.must(sums[0] == sums[1], "two runs give the same bytes")
    dates = BUILD_DATE.findall(pathlib.Path(binary).read_bytes())
    show.must(not dates, f"the binary does not have the date of its build{lab.listed([repr(it) for it in dates])}")
    missing = [ending for ending in ENDINGS if sums[1].count(f"{ending}\n") != 1]
    show.must(not missing, f"each kind of package is there once, with its checksum{lab.listed(missing)}")

    version = user.succeed(binary, "--version").strip()
    contained = subprocess.getoutput("docker run --rm --pull=never --network=none dui --version")
    show.must(contained == version, f"the binary runs in the image, which has no libraries: {contained}")
    [bill] = dist.glob(f"*{ARCH}.cdx.json")
    names = {one["name"] for one in json.loads(bill.read_text())["components"]}
    sample = names & {"openraft", "glibc", "syn", "proptest"}
    show.must(sample == {"openraft", "glibc"}, f"the SBOM has {len(names)} libraries, without those of macros or tests")

    wheels(show, dist, pathlib.Path(binary).resolve())

    [tarball] = dist.glob(f"*{ENDINGS[0]}")
    with user.empty_directory() as prefix:
        user.succeed("tar", "--extract", "--strip-components=1", "--file", tarball)
        filled = {path for path in prefix.rglob("*") if path.stat().st_size}
        missing = [name for name in SHARED if prefix / "share" / name not in filled]
        show.must(not missing, f"the tarball has manual pages, completions and notices{lab.listed(missing)}")
        user.readme_example(show, "the tarball", prefix / "bin/dui", *dist.glob("dui_client-*.whl"))
        user.three_with_a_lock(show, prefix / "bin/dui")


if __name__ == "__main__":
    verdict.run("dist", main, namespace=False, limits=[" ".join(__doc__.split())])
