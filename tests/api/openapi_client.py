"""A Python client generated from the OpenAPI document puts, gets and publishes.

The generator is openapi-python-client from PyPI, without any configuration.
"""

import base64
import importlib
import io
import os
import shutil
import subprocess
import sys

from tests.harness import lab, verdict

VALUE = b"\x00\xff bytes"


def main(show):
    # Do not use the directory of the show. It is in memory, where programs are often not allowed
    # to run.
    tools = lab.out() / "openapi"
    shutil.rmtree(tools, ignore_errors=True)
    lab.pip("install", "--target", tools, "openapi-python-client")
    show.binary = lab.binary()
    # Do this only after the installation, because the namespace cannot reach PyPI.
    lab.enter_namespace()
    cluster = show.cluster(own_addresses=False)
    node = cluster.start("--discovery", "none")
    cluster.wait("the node is ready", lambda: node.ready, 10)
    generate = subprocess.run(
        [tools / "bin" / "openapi-python-client", "generate", "--url", f"http://{node.client}/openapi.json",
         "--meta", "none"], capture_output=True, text=True, cwd=show.dir,
        env={**os.environ, "PYTHONPATH": str(tools), "PATH": f"{tools / 'bin'}:{os.environ['PATH']}"})
    for line in (generate.stdout + generate.stderr).splitlines():
        show.say(f"     {line}")
    show.must(generate.returncode == 0, f"a client is generated (exit {generate.returncode})")

    # The generated client needs libraries that were installed with the generator.
    sys.path[:0] = [str(show.dir), str(tools)]
    package = importlib.import_module("dui_client")
    types = importlib.import_module("dui_client.types")
    client = package.Client(base_url=f"http://{node.client}")

    def call(module, *args, body=None):
        """Calls a generated function with these parameters and this body."""
        function = importlib.import_module(f"dui_client.api.{module}").sync
        given = {"body": types.File(payload=io.BytesIO(body))} if body is not None else {}
        return function(*args, client=client, **given)

    show.must(call("members.get_self").cluster == "dui", "getSelf names the cluster")
    show.must(call("shared.put_shared", "text", body=b"v").acked == 1, "putShared stores text")
    show.must(call("shared.get_shared", "text").value == "v", "getShared returns it")
    call("shared.put_shared", "bytes", body=VALUE)
    found = call("shared.get_shared", "bytes").value_base64
    show.must(base64.b64decode(found) == VALUE, f"getShared returns other bytes as base64: {found}")
    show.must(call("events.publish_event", "deploy", body=b"v2").payload == "v2", "publishEvent returns the event")
    events = call("events.list_events").events
    show.must([event.name for event in events] == ["deploy"], "listEvents has it")


if __name__ == "__main__":
    verdict.run("openapi-client", main, namespace=False, limits=["a client is generated without configuration, and its calls work"])
