"""Valid and invalid requests, made from the OpenAPI document. No answer may be a 5xx
status or undocumented.

Schemathesis (from PyPI) reads /openapi.json of a running node, and creates requests
from it. It does not send `POST /v1/leave`, because that would end the node.
"""

import os
import shutil
import subprocess

from tests.harness import lab, verdict

EXAMPLES = 60
# Some requests ask the node to wait for a change, at most for 60 s.
ANSWER_S = 70


def main(show):
    tools = lab.out() / "schemathesis"
    shutil.rmtree(tools, ignore_errors=True)
    lab.pip("install", "--target", tools, "schemathesis")
    show.binary = lab.binary()
    lab.enter_namespace()
    cluster = show.cluster(own_addresses=False)
    node = cluster.start("--discovery", "none")
    cluster.wait("the node is ready", lambda: node.ready, 10)
    # 504 is the documented answer to a write that waits for more members than there are.
    config = show.dir / "schemathesis.toml"
    config.write_text('[checks.not_a_server_error]\nexpected-statuses = ["2xx", "3xx", "4xx", 504]\n'
                      # No query comes, so each valid request would wait for its whole timeout.
                      '[[operations]]\ninclude-path = "/v1/queries/{name}/next"\nparameters = { timeout = "10ms" }\n')
    checks = ",".join([
        "not_a_server_error", "status_code_conformance", "content_type_conformance",
        "response_schema_conformance", "negative_data_rejection",
    ])
    run = subprocess.run(
        [tools / "bin/schemathesis", "--config-file", config, "run", f"http://{node.client}/openapi.json",
         "--url", f"http://{node.client}", "--checks", checks, "--max-examples", str(EXAMPLES),
         "--exclude-path", "/v1/leave", "--exclude-path", "/v1/watch", "--exclude-path", "/v1/services:hold",
         "--exclude-path", "/v1/leases:watch",
         "--exclude-tag", "health", "--request-timeout", str(ANSWER_S), "--seed", "7"],
        capture_output=True, text=True, cwd=show.dir, env=os.environ | {"PYTHONPATH": str(tools)})
    for line in run.stdout.splitlines():
        show.say(f"     {line}")
    show.must(run.returncode == 0, f"schemathesis is content (exit {run.returncode})")
    show.must(bool(node.get("/v1/self")), "the node answers afterwards")


if __name__ == "__main__":
    verdict.run("schemathesis", main, namespace=False, limits=["no 5xx, no answer that the document does not describe"])
