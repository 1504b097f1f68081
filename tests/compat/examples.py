"""Examples: the example programs of a release compile and run, unchanged, with today's libraries and nodes.

The Go and Python examples also run with the clients of their release, like a program that nobody has rebuilt.
A tour must print what it prints with the release's own client and nodes. `DUI_BIN` selects today's nodes.
"""

import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

from tests.compat import build
from tests.compat.releases import RELEASES, Release
from tests.harness import lab, net, nodes, verdict
from tests.robustness.fleet import binary, eventually

Argv = list[str | pathlib.Path]
NAMES = ("ann", "bo", "cy")
NODE = "127.0.0.1:7001"
# The arguments of each example, and a pattern for its output.
RUNS = {
    "entries": ([], r"(?s).*\n3 entries under config/\nconfig/colour is Delete.*config/limit has 2 bytes\n"),
    # Nothing listens at the first address.
    "failover": (["1", "127.0.0.1:7000", NODE], r"[1-9]\d* changes, the slowest took \d+ ms\n"),
    "lock": ([NODE, "nightly", "printenv", "DUI_TOKEN_REVISION"], r"[1-9]\d*\n"),
    "many_lives": (["3"], r"3 nodes: \d+ KiB\n"),
    "service": ([], r"the color is now red\ntoken \d+ paints: true\nthe primary is 10\.0\.0\.7:5432\n"),
    "two_nodes": ([], r"(?s).*bo left, 1 of 1 peers confirmed\n.*: bo left\n|bo is alive\nbo left\n"),
}
# Programs of tests among the examples. They need a test around them, or use hidden items, which are not promised.
NO_EXAMPLE = ("played_workers", "player")


def succeeds(show: verdict.Show, what: str, argv: Argv, pattern: str = "(?s).*", cwd: pathlib.Path = lab.REPO) -> bool:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("DUI_")}
    try:
        done = subprocess.run(argv, cwd=cwd, env=environment, capture_output=True, text=True, timeout=300)
    except subprocess.TimeoutExpired as late:
        raise lab.FellShort(f"{what}: {late}") from None
    holds = done.returncode == 0 and re.fullmatch(pattern, done.stdout) is not None
    show.must(holds, what if holds else f"{what}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return holds


def serves(show: verdict.Show, what: str, argv: Argv) -> None:
    """For an example that prints the address of etcd's API, and runs until ^C."""
    out = show.dir / f"{len(show.processes)}.out"
    out.touch()
    process = show.spawn(argv, out=str(out))
    address = net.wait_for(f"{what}: an address", lambda: re.fullmatch(r"http://(.*)\n", out.read_text()), 60)[1]
    eventually(f"{what}: a put", lambda: nodes.ask(address, "POST", "/v3/kv/put", '{"key":"YQ=="}')[0] == 200)
    process.signal(signal.SIGINT)
    show.must(process.wait(60) == 0, what)


def crates() -> list[str]:
    """Builds today's crates. Returns the flags with which rustc finds them, and tokio."""
    command = ["cargo", "build", "--quiet", "--workspace", "--examples", "--message-format=json-render-diagnostics"]
    messages = subprocess.run(command, cwd=lab.REPO, stdout=subprocess.PIPE, check=True).stdout
    flags = [f"-Ldependency={lab.target().resolve() / 'debug' / 'deps'}"]
    for message in map(json.loads, messages.splitlines()):
        if message["reason"] == "compiler-artifact" and re.match("dui|tokio", name := message["target"]["name"]):
            flags += [f"--extern={name}={file}" for file in message["filenames"] if file.endswith(".rlib")]
    return flags


def rust(show: verdict.Show, tree: pathlib.Path, out: pathlib.Path) -> dict[str, Argv]:
    programs: dict[str, Argv] = {}
    rustc = ["rustc", "--edition=2024", "--cap-lints=allow", f"--out-dir={out}", *crates()]
    for file in sorted(tree.glob("crates/*/examples/*.rs")):
        if file.stem not in NO_EXAMPLE and succeeds(show, f"Rust: {file.stem} compiles", [*rustc, file]):
            programs[file.stem] = [out / file.stem]
    return programs


def go(show: verdict.Show, tree: pathlib.Path, library: pathlib.Path, out: pathlib.Path) -> dict[str, Argv]:
    """Builds the examples of `tree` with the client of `library`."""
    lab.need("go", "make tools")
    shutil.copytree(library / "clients/go", out, ignore=shutil.ignore_patterns("examples", "*_test.go"))
    shutil.copytree(tree / "clients/go/examples", out / "examples")
    shutil.copy(tree / "clients/go/example_test.go", out)
    succeeds(show, f"{out.name}: example_test.go passes", ["go", "test", "-v"], "(?s).*--- PASS: Example.*", out)
    compiler: Argv = ["go", "build", "-buildvcs=false", "-o", "bin/", "./examples/..."]
    succeeds(show, f"{out.name}: the examples compile", compiler, cwd=out)
    return {file.name: [file] for file in sorted(out.glob("bin/*"))}


def python(tree: pathlib.Path, library: pathlib.Path) -> dict[str, Argv]:
    """The examples of `tree` with the client of `library`."""
    interpreter = ["env", f"PYTHONPATH={library / 'clients/python/src'}", lab.python_client()[-1]]
    return {file.stem: [*interpreter, file] for file in sorted(tree.glob("clients/python/examples/*.py"))}


def start(show: verdict.Show, path: str) -> nodes.Cluster:
    """Starts three managers, and waits until the first has a view with all."""
    show.binary = path
    cluster = show.cluster(own_addresses=False)
    for port, name in enumerate(NAMES, 7001):
        cluster.start("--name", name, "--client-port", port)
        cluster.wait("all know the leader", cluster.leader, 60)
    cluster.wait_all_see_all(60)
    net.wait_for("a view with all", lambda: len(cluster.live[0].get("/v1/views")["members"]) == len(NAMES), 60)
    return cluster


def prepare(show: verdict.Show, release: Release) -> dict[str, dict[str, Argv]]:
    tree, out = build.source(release.commit), build.directory(f"{release.commit}/examples")
    shutil.rmtree(out)
    return {
        "Rust": rust(show, tree, out),
        "Go": go(show, tree, lab.REPO, out / "Go"),
        "Go-as-released": go(show, tree, tree, out / "Go-as-released"),
        "Python": python(tree, lab.REPO),
        "Python-as-released": python(tree, tree),
    }


def play(show: verdict.Show, old: str, languages: dict[str, dict[str, Argv]]) -> None:
    cluster = start(show, old)
    tour = subprocess.check_output([*languages["Python-as-released"]["tour"], NODE], text=True, timeout=60)
    cluster.end()
    runs = RUNS | {"tour": ([NODE], re.escape(tour))}
    cluster = start(show, binary())
    for language, programs in languages.items():
        show.must(bool(programs), f"{language}: {len(programs)} examples")
        for name, argv in programs.items():
            if name == "etcd":
                serves(show, f"{language}: {name} runs", argv)
                continue
            arguments, pattern = runs[name]
            succeeds(show, f"{language}: {name} runs", [*argv, *arguments], pattern)
    cluster.end()


def main(show: verdict.Show) -> None:
    # The first release has no tour, and its example of the API lacks settings that the second requires.
    prepared = [(release.binary(show.say), prepare(show, release)) for release in RELEASES[1:]]
    lab.enter_namespace()
    for old, languages in prepared:
        play(show, old, languages)


if __name__ == "__main__":
    verdict.run("examples", main, ["each example of a release compiles and prints what it should"], namespace=False)
