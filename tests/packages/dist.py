"""The files of `make dist` are complete and reproducible, and dui from the tarball forms a cluster."""

import json
import os
import subprocess

from tests.harness import lab, verdict
from tests.packages import user

ARCH = os.uname().machine
# The names of Debian and Docker.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
ENDINGS = [f"{ARCH}.tar.gz", f"{ARCHITECTURES[ARCH]}.deb", f"{ARCH}.image.tar.gz", ".tgz", ".whl", f"{ARCH}.cdx.json"]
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


def main(show):
    lab.need("docker", "install Docker Engine")
    dist, binary = lab.target().resolve() / "dist", lab.binary()
    sums = []
    for umask in 0o077, 0o022:
        user.succeed("make", "--old-file=static", "dist", f"PACKED={binary}", cwd=lab.REPO, umask=umask)
        user.succeed("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=dist)
        sums.append((dist / "SHA256SUMS").read_text())
    show.must(sums[0] == sums[1], "two runs give the same bytes")
    missing = [ending for ending in ENDINGS if sums[1].count(f"{ending}\n") != 1]
    show.must(not missing, f"each kind of package is there once, with its checksum{lab.listed(missing)}")

    version = user.succeed(binary, "--version").strip()
    contained = subprocess.getoutput("docker run --rm --pull=never --network=none dui --version")
    show.must(contained == version, f"the binary runs in the image, which has no libraries: {contained}")
    [bill] = dist.glob(f"*{ARCH}.cdx.json")
    names = {one["name"] for one in json.loads(bill.read_text())["components"]}
    sample = names & {"openraft", "glibc", "syn", "proptest"}
    show.must(sample == {"openraft", "glibc"}, f"the SBOM has {len(names)} libraries, without those of macros or tests")

    [tarball] = dist.glob(f"*{ENDINGS[0]}")
    with user.empty_directory() as prefix:
        user.succeed("tar", "--extract", "--strip-components=1", "--file", tarball)
        filled = {path for path in prefix.rglob("*") if path.stat().st_size}
        missing = [name for name in SHARED if prefix / "share" / name not in filled]
        show.must(not missing, f"the tarball has manual pages, completions and notices{lab.listed(missing)}")
        user.three_with_a_lock(show, prefix / "bin/dui")


if __name__ == "__main__":
    verdict.run("dist", main, namespace=False, limits=[__doc__])
