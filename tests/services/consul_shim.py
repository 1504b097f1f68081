"""Stands in for `consul agent -config-file FILE` in Consul's own tests: becomes a node of `dui init`.

The flags before `agent` are for dui.
"""

import json
import os
import pathlib
import sys

if __name__ == "__main__":
    settings = json.loads(pathlib.Path(sys.argv[-1]).read_text())
    os.execve(os.environ["DUI_BIN"], [
        "dui", "init", "--name", settings["node_name"], "--data-dir", settings["data_dir"],
        "--consul-port", str(settings["ports"]["http"]), *sys.argv[1:sys.argv.index("agent")],
    ], {"HOME": os.environ["TMPDIR"]})
