"""Nginx: a proxy that serves one node under the path /dui/."""

import pathlib
import re
import shutil
import socket
import ssl
import tempfile

from tests.harness import lab, net, nodes

PATIENCE = 60


def documented(node: nodes.Node, authority: pathlib.Path | None) -> str:
    """The block of the manual, changed as its reader would. Without an authority, the node has no TLS."""
    [block] = re.findall(r"```nginx\n(.*?)```", (lab.REPO / "docs/monitor.md").read_text(), re.DOTALL)
    block = block.replace("127.0.0.1:7777", node.client)
    if authority:
        return block.replace("/etc/nginx/dui-ca.pem", str(authority))
    return "\n".join(line for line in block.replace("https:", "http:").splitlines() if "proxy_ssl" not in line)


class Nginx:
    """One process with `block` in its only server. It ends with the stage."""

    def __init__(self, stage: lab.Stage, block: str, scheme: str = "https") -> None:
        program = shutil.which("nginx") or lab.target() / "nginx/usr/sbin/nginx"
        lab.need(program, "make tools")
        home = pathlib.Path(tempfile.mkdtemp(prefix="nginx-", dir=stage.dir))
        self.port = 8400 + len(stage.processes)
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"{scheme}://{self.address}/dui"
        net.sh(stage.binary, "tls", "self-signed", "--name", "127.0.0.1", "--out", str(home / "tls"))
        self.tls = ssl.create_default_context(cafile=home / "tls/ca.pem")
        (home / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log off; client_body_temp_path body; proxy_temp_path proxy;
                fastcgi_temp_path unused; scgi_temp_path unused; uwsgi_temp_path unused;
                server {{
                    listen {self.address} {"ssl" if scheme == "https" else ""};
                    ssl_certificate tls/server.pem; ssl_certificate_key tls/server.key;
                    {block}
                }}
            }}""")
        process = stage.spawn([program, "-p", home, "-e", "stderr", "-c", "nginx.conf"], home / "log")

        def listens() -> bool:
            if process.wait(0) is not None:
                raise lab.FellShort(f"nginx has ended: {nodes.tail(home / 'log')}")
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0
        net.wait_for("nginx listens", listens, PATIENCE)
