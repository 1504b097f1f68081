"""Unchanged OpenTofu, consul-template, Traefik and the tests of py-consul use keys, through a worker, with tokens.

consul-template runs inside `vault agent`, because neither Debian nor conda-forge has a package of it.
"""

import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import sys

from tests.etcd import suites
from tests.harness import cases, lab, net, verdict
from tests.services import programs
from tests.services.backend import Backend
from tests.services.consul_clients import ERRORS, through
from tests.services.vault_nomad import PATIENCE_S, expect

SUITE = lab.out() / f"suite-{programs.PY_CONSUL.replace('==', '-')}"
# With a gate, a run creates that file, and holds the lock until the file is gone.
MODULE = """
terraform {
  backend "consul" { path = "state/shop" }
}
variable "gate" { default = "" }
output "text" {
  value     = file("text")
  sensitive = true
}
resource "terraform_data" "gate" {
  for_each = toset(compact([var.gate]))
  provisioner "local-exec" {
    command = "touch ${each.key}; timeout 300 sh -c 'while test -e ${each.key}; do sleep 0.05; done'"
  }
}
"""
TEMPLATE = ('{{ keyOrDefault "app/limit" "none" }} {{ range tree "app/db" }}{{ .Key }}={{ .Value }} {{ end }}'
            '{{ range service "web" }}{{ .Address }}:{{ .Port }} {{ end }}{{ key "app/name" }}')


@cases.case("OpenTofu keeps large states, and one run at a time has the lock")
def opentofu(case):
    cluster = programs.Cluster(case, workers=1, has_tokens=True, is_local=True)
    programs.configuration(case, "main.tf", MODULE)
    os.environ["TF_CLI_CONFIG_FILE"] = str(programs.configuration(case, "tofurc", ""))
    tofu = [programs.path("opentofu"), f"-chdir={case.dir}"]
    apply = [*tofu, "apply", "-auto-approve", "-no-color"]

    def run(*argv):
        return suites.output(argv, PATIENCE_S)

    run(*tofu, "init")
    for kib, is_split in (700, False), (2500, True), (600, False):
        text = os.urandom(kib * 512).hex()
        programs.configuration(case, "text", text)
        said = run(*apply)
        if "Apply complete" not in said:
            raise lab.FellShort(f"a state of {kib} KiB: {said[:1500]}")
        case.must(run(*tofu, "output", "-raw", "text") == text, f"a state of {kib} KiB is read back")
        chunks = json.loads(base64.b64decode(cluster.entry("state/shop")["Value"])).get("chunks", [])
        keys = cluster.front.get("/v1/kv/state/?keys")
        case.must(bool(chunks) == is_split and set(keys) == {"state/shop", *chunks},
                  f"it has {len(chunks)} chunks, and {len(keys)} keys exist")

    ann, bo = case.dir / "ann", case.dir / "bo"
    first = case.spawn([*apply, "-var=gate=ann"], case.dir / "ann.log")
    expect(case, "the first run has the lock", ann.exists)
    second = case.spawn([*apply, "-var=gate=bo", "-lock-timeout=5m"], case.dir / "bo.log")
    said = run(*apply)
    case.must("Error acquiring the state lock" in said and "OperationTypeApply" in said,
              "a run that does not wait is refused, and learns who has the lock")
    case.must(not bo.exists(), "a run that waits has not begun")
    ann.unlink()
    expect(case, "it begins after the first", bo.exists)
    bo.unlink()
    case.must([first.wait(PATIENCE_S), second.wait(PATIENCE_S)] == [0, 0], "both succeed")
    case.must(run(*tofu, "state", "list").split() == ['terraform_data.gate["bo"]'], "the state is that of the second")


@cases.case("consul-template follows a key, a prefix and a service")
def consul_template(case):
    cluster = programs.Cluster(case, workers=1, has_tokens=True, is_local=True)
    front, file = cluster.front, programs.configuration(case, "rendered", "")
    # The agent renders nothing before it has logged in to a Vault.
    programs.spawn(case, "vault", "server", "-dev", "-dev-root-token-id=root", "-dev-no-store-token")
    login = {"type": "token_file", "config": {"token_file_path": str(programs.configuration(case, "root", "root"))}}
    settings = {"vault": {"address": "http://127.0.0.1:8200"}, "auto_auth": {"method": [login]},
                "template": [{"contents": TEMPLATE, "destination": str(file)}]}
    programs.spawn(case, "vault", "agent", "-config", programs.configuration(case, "agent.json", json.dumps(settings)))

    def renders(what, text):
        expect(case, f"{what}: {text}", lambda: file.read_text() == text)

    front.put("/v1/kv/app/name", "shop")
    renders("at first", "none shop")
    for limit in "80", "90":
        front.put("/v1/kv/app/limit", limit)
        renders("a put", f"{limit} shop")
    front.put("/v1/kv/app/db/host", "ann")
    front.put("/v1/kv/app/db/pool/size", "5")
    renders("a prefix", "90 host=ann pool/size=5 shop")
    front.answer("DELETE", "/v1/kv/app/db/host")
    renders("a delete in it", "90 pool/size=5 shop")
    front.answer("DELETE", "/v1/kv/app/db?recurse")
    renders("an empty prefix", "90 shop")
    cluster.at(0).put("/v1/agent/service/register", json.dumps({"Name": "web", "Port": 80}))
    renders("a service", f"90 {cluster.at(0).bind}:80 shop")
    cluster.at(0).put("/v1/agent/service/deregister/web", "")
    renders("its end", "90 shop")


@cases.case("Traefik's KV provider follows its routes")
def traefik(case):
    cluster = programs.Cluster(case, workers=1, has_tokens=True, is_local=True)
    front, servers = cluster.front, "/v1/kv/traefik/http/services/web/loadbalancer/servers"
    ann, bo = (Backend.in_thread(ip, programs.WEB_PORT).place for ip in ("127.0.2.1", "127.0.2.2"))

    def answers():
        with contextlib.suppress(*ERRORS):
            return through(programs.TRAEFIK)

    front.put("/v1/kv/traefik/http/routers/web/rule", "Host(`web`)")
    front.put("/v1/kv/traefik/http/routers/web/service", "web")
    front.put(f"{servers}/0/url", f"http://{ann}")
    programs.spawn(case, "traefik", f"--entryPoints.web.address={programs.TRAEFIK}", "--global.checkNewVersion=false",
                   f"--providers.consul.endpoints={front.ready['consul']}", f"--providers.consul.token={cluster.token}")
    expect(case, "it routes to the first server", lambda: answers() == {ann})
    front.put(f"{servers}/1/url", f"http://{bo}")
    expect(case, "it adds a server", lambda: answers() == {ann, bo})
    front.answer("DELETE", f"{servers}/0/url")
    expect(case, "it drops a server", lambda: answers() == {bo})
    front.answer("DELETE", "/v1/kv/traefik/http/routers?recurse")
    expect(case, "it drops the route", lambda: answers() == {"status 404"})


@cases.case("the tests of keys, sessions and transactions in py-consul's source package pass without tokens")
def py_consul_open(case):
    programs.Cluster(case, workers=1, is_local=True)
    run_suite(case, 22, "not test_agent_services")


@cases.case("they pass with tokens, except for the two of transactions, in which py-consul sends no token")
def py_consul(case):
    programs.Cluster(case, workers=1, has_tokens=True, is_local=True)
    run_suite(case, 20, "not test_agent_services and not test_transaction")


def run_suite(case, count, selection):
    """Some tests in `test_aio.py` expect answers within 20 ms. So they need a release build and an idle machine."""
    source = case.dir / "source"
    source.mkdir()
    net.sh("tar", "--extract", "--strip-components=1", "--directory", source, "--file", *SUITE.glob("*.tar.gz"))
    shutil.copy(pathlib.Path(__file__).with_name("py_consul_fixtures.py"), source / "conftest.py")
    files = [f"tests/{name}.py" for name in ("api/test_kv", "api/test_session", "api/test_txn", "test_aio")]
    said = suites.output([sys.executable, *suites.PYTEST, "--tb=short", "--override-ini=addopts=", "--timeout=30",
                          "-k", selection, *files], suites.SUITE_S, cwd=source,
                         env=os.environ | {"PYTHONPATH": str(SUITE)})
    (case.dir / "pytest.log").write_text(said)
    passed, failed, skipped = (re.findall(rf"^(?:{word}) (\S+)", said, re.M)
                               for word in ("PASSED", "FAILED|ERROR", "SKIPPED"))
    case.must((len(passed), failed, skipped) == (count, [], []),
              f"of {count}: {len(passed)} passed, {len(skipped)} skipped, {len(failed)} failed"
              + lab.listed(failed))


def install():
    programs.install("opentofu", "vault", "traefik")
    if not any(SUITE.glob("*.tar.gz")):
        lab.pip("install", "--target", SUITE, "aiohttp", "requests", "pytest", "pytest-asyncio", "pytest-timeout")
        lab.pip("download", "--no-deps", "--no-binary", "py-consul", "--dest", SUITE, programs.PY_CONSUL)
    verdict.peer("py-consul", "echo", *programs.PY_CONSUL.split("=="))


if __name__ == "__main__":
    cases.run("key-clients", __doc__, install)
