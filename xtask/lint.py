"""Lint: runs ruff, shellcheck and eslint on every script, and mypy and tsc on those that are not tests.

A new file is covered without being listed. lint-exempt.toml names the files that are not.
"""

import os
import pathlib
import re
import subprocess
import sys
import tomllib

REPO = pathlib.Path(__file__).resolve().parents[1]
TOOLS = REPO / os.environ.get("CARGO_TARGET_DIR", "target") / "python"
# Tests need no types. `make python` checks those of the Python client, as an installed package.
UNTYPED = re.compile(r"tests/(?!harness/)|clients/python/|(.*/)?test_[^/]*$")


def scripts(suffix: str, interpreter: bytes) -> set[str]:
    """The files with this suffix or this interpreter, committed or not."""
    git = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    found = set()
    for name in subprocess.check_output(git, cwd=REPO, text=True).split("\0"):
        if (REPO / name).is_file():
            with open(REPO / name, "rb") as file:
                if name.endswith(suffix) or re.match(rb"#! ?/.*\b" + interpreter + rb"\b", file.readline(100)):
                    found.add(name)
    return found


def main() -> int:
    exempt = tomllib.loads((REPO / "xtask/lint-exempt.toml").read_text(encoding="utf-8"))
    python, shell = scripts(".py", b"python3?"), scripts(".sh", b"(ba|da)?sh")
    typed = {name for name in python if not UNTYPED.match(name)}
    ruff = [f"{TOOLS}/bin/ruff", "check", "--quiet", "--no-cache", "--config", "ruff.toml"]
    checks = [
        (ruff, python.difference(exempt["ruff"])),
        # An undefined name is a bug in any file.
        ([*ruff, "--select", "F82"], python),
        ([f"{TOOLS}/bin/mypy", "--cache-dir", f"{TOOLS}/mypy-scripts"], typed.difference(exempt["mypy"])),
        (["shellcheck"], shell),
        # A Node.js that is not Debian's does not find the modules of Debian's eslint.
        (["env", "NODE_PATH=/usr/share/nodejs", "eslint", "--format", "unix"], scripts(".js", b"node")),
        (["tsc", "--project"], {"crates/api/ui"}),
    ]
    codes = [subprocess.call([*command, *sorted(files)], cwd=REPO) for command, files in checks]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
