"""A new crate that depends only on `dui` gets the node of `dui run`, from the git URL and from the packaged crates.

The builds are not optimised, which takes a fraction of the time. `cargo-install` compiles the same crates optimised.
"""

import contextlib
import json
import pathlib
import shutil
import subprocess

from tests.harness import lab, net, verdict
from tests.packages import user
from tests.packages.manifests import VERSION

EMMA = "https://127.0.0.1:7777"
MANIFEST = """\
[package]
name = "{name}"
edition = "2024"

[dependencies]
dui = {source}
"""


def main(show):
    lab.need("etcdctl", "make tools")
    lab.need("dig", "make tools")
    show.binary = str(pathlib.Path(lab.binary()).resolve())
    with user.empty_directory() as directory:
        programs = [
            build(directory / "from-git", f'{{ git = "{user.GIT_URL}" }}'),
            build(directory / "from-crates", f'"{VERSION}"', *packaged(directory)),
        ]
        lab.enter_namespace()
        for program in programs:
            show.say(f"     {program.name}")
            with contextlib.chdir(directory / program.name):
                story(show, program)
            show.end_processes()


def story(show, program):
    def ask(*words, ca="tls"):
        """What a command prints if the embedded node answers it."""
        argv = [show.binary, *words, "--addr", EMMA, "--ca-file", f"{ca}/ca.pem"]
        done = subprocess.run(argv, capture_output=True, text=True)
        return "" if done.returncode else done.stdout

    def wait(what, condition):
        return net.wait_for(what, condition, user.PATIENCE_S)

    for name in "tls", "next":
        user.succeed(show.binary, "tls", "self-signed", "--name", "localhost", "--out", name)
    emma = show.spawn([program], log=show.dir / f"{program.name}.log")
    wait("the program leads", lambda: ask("put", "greeting", "hello", "--consistent", "--json"))

    cluster = show.cluster(tag=program.name)
    ann, _ = (cluster.start("--data-dir", name, role="manager") for name in ("ann", "bo"))
    cluster.wait("both know a leader", cluster.leader, user.PATIENCE_S)
    wait("both vote", lambda: [it["part"] for it in ann.get("/v1/managers")["managers"]].count("voter") == 2)
    for place in [f"--endpoints={EMMA}", "--cacert=tls/ca.pem"], [f"--endpoints={ann.client}"]:
        user.succeed("etcdctl", *place, "snapshot", "save", "snapshot")
        show.must(b"greeting" in pathlib.Path("snapshot").read_bytes(), f"etcdctl {place[0]} saves a snapshot")
    show.must(ann.get("/v1/leader")["name"] == "emma", "it leads two nodes of `dui run`")
    record = user.succeed("dig", "+short", "@127.0.0.1", "-p8600", "web.service.dui", "SRV")
    show.must(" 8080 " in record, f"it answers DNS: {record.strip()}")

    ask("leader", "move", ann.name)
    report = wait("it writes under its lock", lambda: ask("get", "report", "--consistent"))
    show.must((report, ann.get("/v1/leader")["name"]) == ("by a follower", ann.name), "it takes a lock as a follower")

    for name in "server.pem", "server.key":
        shutil.copy(f"next/{name}", "tls")
    wait("it shows the new certificate", lambda: ask("members", ca="next"))
    show.must(not ask("members"), "it has reloaded its certificate")
    ask("leave", ca="next")
    show.must(emma.wait(user.PATIENCE_S) == 0, "it ends after `dui leave`")


def packaged(directory):
    """Packages and verifies all crates. Returns the flags with which they stand in for a registry."""
    user.succeed("git", "clone", user.GIT_URL, "clone")
    user.cargo("package", "--workspace", "--manifest-path", "clone/Cargo.toml")
    shutil.rmtree("clone")
    flags = []
    for crate in directory.glob(f"target/package/dui*-{VERSION}.crate"):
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
    flags += ("--message-format=json-render-diagnostics",)
    messages = map(json.loads, user.cargo("build", "--manifest-path", manifest, *flags).splitlines())
    [program] = [message["executable"] for message in messages if message.get("executable")]
    return pathlib.Path(program)


if __name__ == "__main__":
    verdict.run("embed", main, namespace=False, limits=[__doc__.splitlines()[0]])
