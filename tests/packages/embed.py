"""A new crate embeds a manager, from the git URL and from the packaged crates, in under 5 MiB.

The limit is for the anonymous memory of the whole process. PACKAGES_PROFILE=dev shortens the builds.
"""

import json
import pathlib
import shutil

from tests.harness import lab, verdict
from tests.packages import user
from tests.packages.manifests import VERSION

ANONYMOUS_MIB_MAX = 5
MANIFEST = """\
[package]
name = "{name}"
edition = "2024"

[dependencies]
tokio = {{ version = "1", features = ["macros", "rt"] }}
dui-kv = {source}
dui-node = {source}
"""


def main(show):
    with user.empty_directory() as directory:
        show.say(f"     building with the profile {user.PROFILE}")
        programs = [
            build(directory / "from-git", f'{{ git = "{user.GIT_URL}" }}'),
            build(directory / "from-crates", f'"{VERSION}"', *packaged(directory)),
        ]
        lab.enter_namespace()
        for program in programs:
            mib = anonymous_mib(program, show.dir / program.name)
            limit = f"limit {ANONYMOUS_MIB_MAX} MiB"
            show.must(mib < ANONYMOUS_MIB_MAX, f"{program.name}: leads and writes with {mib:.1f} MiB, {limit}")


def packaged(directory):
    """Packages and verifies all crates. Returns the flags with which they stand in for a registry."""
    user.succeed("git", "clone", user.GIT_URL, "clone")
    user.cargo("package", "--workspace", "--manifest-path", "clone/Cargo.toml")
    shutil.rmtree("clone")
    flags = []
    for crate in directory.glob(f"target/package/dui-*-{VERSION}.crate"):
        user.succeed("tar", "--extract", "--file", crate)
        name = crate.stem.removesuffix(f"-{VERSION}")
        flags += ["--config", f'patch.crates-io.{name}.path="{directory / crate.stem}"']
    return flags


def build(crate, source, *flags):
    """Creates a crate that has our crates from this source. Returns its program."""
    (crate / "src").mkdir(parents=True)
    shutil.copy(lab.REPO / "tests/packages/manager.rs", crate / "src/main.rs")
    manifest = crate / "Cargo.toml"
    manifest.write_text(MANIFEST.format(name=crate.name, source=source))
    flags += ("--profile", user.PROFILE, "--message-format=json-render-diagnostics")
    messages = map(json.loads, user.cargo("build", "--manifest-path", manifest, *flags).splitlines())
    [program] = [message["executable"] for message in messages if message.get("executable")]
    return pathlib.Path(program)


def anonymous_mib(*argv):
    return int(user.succeed(*argv, timeout=2 * user.PATIENCE_S)) / 1024


if __name__ == "__main__":
    verdict.run("embed", main, namespace=False, limits=[__doc__.splitlines()[0]])
