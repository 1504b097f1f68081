"""Consul's own Go tests of keys, locks, semaphores and sessions pass on dui, except for listed differences.

They are those of the package `api` of Consul 1.8.7, unchanged from Debian 11. Each starts the `consul` in its PATH:
first the real one, and then `consul_shim`.
"""

import os
import pathlib
import re
import shlex
import subprocess

from tests.etcd import go_suites
from tests.harness import lab, peers, verdict

PACKAGE = "github.com/hashicorp/consul/api"
DEBIAN = ("consul", "golang-github-hashicorp-consul-dev", "golang-github-mitchellh-go-testing-interface-dev")
SUBJECTS = ("kv", "lock", "semaphore", "session")
# Only a node with an address beyond loopback takes plain HTTP at 127.0.0.1.
ADDRESS = "10.77.0.1"
# These fail on dui, at the line that checks their call of `catalog/register`.
DIFFERENT = {"TestAPI_SessionNodeChecks": 538, "TestAPI_SessionServiceChecks": 620}


def main(show):
    lab.need("go", "apt-get install golang-go")
    root = peers.unpacked("consul", *DEBIAN, libraries=True, suite="bullseye")
    verdict.peer("consul", str(root / "usr/bin/consul"), "version")
    program, gopath = root / "api.test", root / "usr/share/gocode"
    subprocess.run(["go", "test", "-c", "-vet=off", "-o", program, PACKAGE], cwd=root, check=True,
                   env=os.environ | {"GOPATH": str(gopath), "GO111MODULE": "off", "GOFLAGS": "", "CGO_ENABLED": "0"})
    sources = gopath / "src" / PACKAGE
    tests = [test for subject in SUBJECTS
             for test in re.findall(r"^func (Test\w+)", (sources / f"{subject}_test.go").read_text(), re.M)]
    show.binary = lab.binary()
    lab.enter_namespace()
    # The clients send their token, but the code that waits for the server sends none.
    tokens, clients = show.tokens()
    argv = [*lab.module("tests.services.consul_shim"), "--bind", ADDRESS, "--token-file", tokens,
            "--default-token-file", clients["read"]]
    shim = show.dir / "consul"
    shim.write_text(f'#!/bin/sh\nip address replace {ADDRESS} dev lo\nexec {shlex.join(map(str, argv))} "$@"\n')
    shim.chmod(0o755)

    def run(store, binaries):
        environment = {"PATH": f"{binaries}:{os.environ['PATH']}", "CHECKPOINT_DISABLE": "1",
                       "CONSUL_HTTP_TOKEN": clients["write"].read_text().strip(),
                       "DUI_BIN": str(pathlib.Path(show.binary).resolve())}
        runs = go_suites.Program(show, program, sources, store, environment).run(tests, at_once=2)
        return runs, {test: outcome(it) for test, it in runs.items()}

    _, theirs = run("Consul", root / "usr/bin")
    show.must(set(theirs.values()) == {go_suites.PASSED}, f"Consul: {go_suites.summary(theirs)}")
    runs, ours = run("dui", show.dir)
    others = sorted(set(tests) - go_suites.having(go_suites.PASSED, ours))
    show.must(others == sorted(DIFFERENT), f"dui: {go_suites.summary(ours)}{lab.listed(others)}")
    for test, line in DIFFERENT.items():
        errors = re.findall(r"_test\.go:(\d+): ([^(\n]*)", runs[test].said)
        show.must(errors == [(str(line), "err: Unexpected response code: 404 ")],
                  f"{test} fails only at catalog/register: {errors}")
    show.must(go_suites.summary(ours) in (lab.REPO / "docs/consul.md").read_text(), "docs/consul.md has this figure")


def outcome(run):
    """A test passes if all its subtests do."""
    return next(it for it in (go_suites.FAILED, go_suites.SKIPPED, go_suites.PASSED) if it in run.cases.values())


if __name__ == "__main__":
    verdict.run("consul-suite", main, namespace=False, limits=[
        "all tests pass on Consul, and all but the listed ones on a node of `dui init`; a skip is no pass",
    ])
