"""Unchanged Vault and Nomad register at dui, and DNS has them only while they serve.

Nomad runs as nobody, with an empty /run, and looks for no cloud and no Docker.
"""

import argparse
import contextlib
import json
import os
import shutil

from tests.harness import lab, net, nodes, verdict
from tests.services import programs
from tests.services.consul_clients import dig_srv

VAULT, NOMAD, NOBODY = "127.0.0.1:8200", "127.0.0.1:4646", 65534
PATIENCE_S = 90


def call(place, method, path, body=None, token=""):
    with contextlib.suppress(ConnectionError):
        status, text = nodes.ask(place, method, f"/v1/{path}", body and json.dumps(body), {"X-Vault-Token": token})
        return (json.loads(text) if text else True) if status < 300 else None


def expect(show, what, condition):
    net.wait_for(what, condition, PATIENCE_S)
    show.must(True, what)


def vault(show, cluster, found):
    settings = {
        "storage": {"raft": {"path": str(show.dir)}}, "disable_mlock": True,
        "api_addr": f"http://{VAULT}", "cluster_addr": "http://127.0.0.1:8201",
        "listener": {"tcp": {"address": VAULT, "tls_disable": True}},
        "service_registration": {"consul": {"address": cluster.front.ready["consul"], "token": cluster.token}},
    }
    programs.spawn(show, "vault", "server", "-config", programs.configuration(show, "vault.json", json.dumps(settings)))
    expect(show, "Vault registers with a check", lambda: cluster.front.get("/v1/health/checks/vault"))
    show.must(not found("vault"), "a sealed Vault is not in DNS")
    keys = call(VAULT, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
    for _ in range(2):
        call(VAULT, "PUT", "sys/unseal", {"key": keys["keys"][0]})
        expect(show, "an unsealed Vault is in DNS", lambda: found("vault") == {VAULT})
        net.wait_for("Vault seals", lambda: call(VAULT, "PUT", "sys/seal", token=keys["root_token"]), PATIENCE_S)
        expect(show, "Vault leaves DNS when it is sealed", lambda: not found("vault"))


def start_nomad(show, cluster):
    home = show.dir / "nomad"
    home.mkdir()
    show.dir.chmod(0o711)
    os.chown(home, NOBODY, NOBODY)
    # The user nobody may not be able to reach the checkout.
    program = shutil.copy(programs.path("nomad"), home)
    (home / "nomad.hcl").write_text(f"""
data_dir = "{home}/data"
bind_addr = "127.0.0.1"
disable_update_check = true
advertise {{
  http = "127.0.0.1"
  rpc = "127.0.0.1"
  serf = "127.0.0.1"
}}
server {{
  enabled = true
  bootstrap_expect = 1
}}
client {{
  enabled = true
  network_interface = "lo"
  cpu_total_compute = 2000
  options = {{
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist" = "raw_exec"
  }}
}}
plugin "raw_exec" {{ config {{ enabled = true }} }}
plugin "docker" {{ config {{ endpoint = "unix://{home}/none" }} }}
consul {{
  address = "{cluster.front.ready["consul"]}"
  token = "{cluster.token}"
}}
""")
    script = f'mount -t tmpfs none /run && exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups "$@" >&2'
    return show.spawn([shutil.which("unshare"), "--mount", "sh", "-c", script, "sh", program, "agent", "-config",
                       home / "nomad.hcl"], show.dir / "nomad.log")


def nomad(show, cluster, found):
    agent = start_nomad(show, cluster)
    expect(show, "Nomad's server and client are in DNS", lambda: found("nomad") and found("nomad-client"))
    check = {"Name": "up", "Type": "http", "Path": "/", "Interval": 10**9, "Timeout": 10**9}
    # It ends by itself, even if Nomad is killed first.
    server = ["300", "/usr/bin/python3", "-m", "http.server", "--bind", "127.0.0.1", "${NOMAD_PORT_http}"]
    call(NOMAD, "PUT", "jobs", {"Job": {"ID": "shop", "Type": "service", "TaskGroups": [{
        "Name": "shop", "Count": 2, "Update": {"HealthCheck": "checks", "MinHealthyTime": 10**9},
        "Networks": [{"DynamicPorts": [{"Label": "http"}]}],
        "Services": [{"Name": "shop", "PortLabel": "http", "Tags": ["v1"], "Checks": [check]}],
        "Tasks": [{"Name": "shop", "Driver": "raw_exec", "Config": {"command": "/usr/bin/timeout", "args": server}}],
    }]}})
    try:
        expect(show, "Nomad places a job with a service and a check, and its deployment becomes healthy",
               lambda: (call(NOMAD, "GET", "job/shop/deployment") or {}).get("Status") == "successful")
        expect(show, "both instances of the job are in DNS", lambda: len(found("v1.shop")) == 2)
    finally:
        call(NOMAD, "DELETE", "job/shop")
    expect(show, "a stopped job leaves DNS and the catalog",
           lambda: not found("shop") and not cluster.front.get("/v1/catalog/service/shop"))
    net.wait_for("its tasks end",
                 lambda: {it["ClientStatus"] for it in call(NOMAD, "GET", "allocations")} == {"complete"})
    agent.kill()
    expect(show, "a killed Nomad leaves DNS", lambda: not found("nomad") and not found("nomad-client"))


def main(show):
    programs.install("vault", "nomad", "dig")
    show.binary = lab.binary()
    lab.enter_namespace()
    cluster = programs.Cluster(show, workers=1, has_tokens=True)

    def found(name):
        return dig_srv(cluster.front.ready["dns"], f"{name}.service.consul")

    vault(show, cluster, found)
    nomad(show, cluster, found)


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    verdict.run("vault-nomad", main, namespace=False, limits=[
        "Vault leaves DNS when it is sealed",
        "a deployment of Nomad with a service and a check becomes healthy, and a stopped job leaves DNS",
    ])
