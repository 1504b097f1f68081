"""Builds of a release. They use the compiled dependencies of this checkout where those are the same."""

import os
import pathlib
import shutil
import subprocess
import tomllib

from tests.harness import lab

JSON_FLAGS = (
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"
)


def directory(name: str) -> pathlib.Path:
    path = lab.target().resolve() / "compat" / name
    path.mkdir(parents=True, exist_ok=True)
    return path


def source(commit: str) -> pathlib.Path:
    """The files of a commit, unpacked once."""
    tree = directory(commit) / "source"
    if not tree.exists():
        archive = subprocess.run(["git", "archive", commit], cwd=lab.REPO, stdout=subprocess.PIPE)
        if archive.returncode != 0:
            raise lab.CannotRun(f"this clone lacks the release {commit}: git fetch --unshallow")
        partial = directory(f"{commit}/partial")
        subprocess.run(["tar", "--extract", "--touch"], input=archive.stdout, cwd=partial, check=True)
        partial.rename(tree)
    return tree


def profile() -> list[str]:
    """Flags that compile dependencies as this checkout does, and dui's own crates without optimisation."""
    packages = tomllib.loads((lab.REPO / "Cargo.toml").read_text())["profile"]["dev"]["package"]
    settings = ["debug=false", "incremental=false", "opt-level=0", 'package."*".debug=false']
    for name, own in packages.items():
        level = 0 if name.startswith("dui-") else own.get("opt-level", 0)
        settings.append(f'package."{name}".opt-level={level}')
    return [f"--config=profile.dev.{setting}" for setting in settings]


def cargo(name: str, tree: pathlib.Path, *arguments: str, **variables: str) -> pathlib.Path:
    """Runs cargo on the workspace in `tree`. Returns the directory of the results."""
    lab.need("cargo", "install Rust from https://rustup.rs")
    # Cargo takes crates of two trees for the same if their versions are equal, and would then link
    # the wrong one. The path of a wrapper is part of a crate's identity.
    wrapper = directory(name) / "env"
    if not wrapper.exists():
        wrapper.symlink_to("/usr/bin/env")
    results = directory(name) / "target"
    variables |= {
        "CARGO_BUILD_BUILD_DIR": str(lab.target().resolve()),
        "CARGO_TARGET_DIR": str(results),
        "RUSTC_WORKSPACE_WRAPPER": str(wrapper),
    }
    command = ["cargo", *arguments, "--quiet", f"--manifest-path={tree / 'Cargo.toml'}", *profile()]
    # Inside `tree`, cargo would add up the flags of two configuration files, and compile everything again.
    subprocess.run(command, cwd=lab.REPO, env=os.environ | variables, check=True)
    return results


def binary(commit: str) -> pathlib.Path:
    """Builds the binary of a commit once."""
    path = directory(commit) / "target" / "debug" / "dui"
    if not path.exists():
        # With an example, the dependencies get the features that they have in `make binary`.
        cargo(commit, source(commit), "build", "--locked", "--workspace", "--bin=dui", "--example=two_nodes")
    return path


def optimised_binary(commit: str) -> pathlib.Path:
    """Builds, once, a binary of a commit that bears a load. The settings of its packages would take much longer."""
    path = directory(commit) / "target" / "release" / "dui"
    if not path.exists():
        settings = [f"--config=profile.release.{it}" for it in ("opt-level=1", 'lto="off"', "codegen-units=16")]
        cargo(commit, source(commit), "build", "--locked", "--release", "--package=dui-cli", "--bin=dui", *settings)
    return path


def api_directory(name: str) -> pathlib.Path:
    """Descriptions can be compared only if one version of rustdoc has written them."""
    return directory(name) / f"api-{subprocess.check_output(['rustdoc', '--version'], text=True).split()[1]}"


def released_api(commit: str) -> pathlib.Path:
    """Describes the library crates of a commit once."""
    described = api_directory(commit)
    return described if described.exists() else rustdoc(commit, source(commit))


def rustdoc(name: str, tree: pathlib.Path) -> pathlib.Path:
    """Describes the library crates of a tree. Returns a directory with a JSON file for each."""
    # JSON is an unstable output. Build scripts must not see the variable that allows it, or they run again.
    script = directory(name) / "rustdoc"
    script.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n')
    script.chmod(0o755)
    # The crates get the features that the binary uses. The others are for our own tests.
    libraries = ["--workspace", "--exclude=xtask", "--lib", "--no-deps"]
    results = cargo(name, tree, "doc", "--locked", *libraries, RUSTDOC=str(script), RUSTDOCFLAGS=JSON_FLAGS)
    described = api_directory(name)
    shutil.rmtree(described, ignore_errors=True)
    return (results / "doc").rename(described)
