"""Programs: installs, configures and starts the programs that were made for Consul, and a cluster for them.

Install them before entering a network namespace. No proxy checks its backends or repeats a request. So a proxy avoids
a backend only if dui says so.
"""

import fcntl
import importlib
import json
import os
import pathlib
import shutil
import sys

from tests.harness import lab, net, verdict

CONDA = {"consul": "1.7", "coredns": "1.8", "nomad": "1.11", "opentofu": "1.11", "prometheus": "2.34",
         "rabbitmq-server": "4.2", "traefik": "3.7", "vault": "2.0"}
COMMANDS = {"opentofu": "tofu"}
DEBIAN = {"dig": "bind9-dnsutils", "haproxy": "haproxy", "nginx": "nginx"}
LUA_MODULE = pathlib.Path("/usr/lib/nginx/modules/ngx_http_lua_module.so")
PY_CONSUL = "py-consul==1.8.0"
MANAGERS = ("127.0.1.1", "127.0.1.2", "127.0.1.3")
TRAEFIK, HAPROXY, NGINX, PROMETHEUS = (f"127.0.0.1:{port}" for port in (9001, 9002, 9003, 9004))
# A records have no port, so nginx is told this one.
WEB_PORT = 8080
START_S = 30


def install(*names):
    """Fetches these programs if necessary. Their versions go into the result."""
    for name in names:
        if name in DEBIAN:
            lab.need(name, f"apt-get install {DEBIAN[name]} (no daemon needs to run)")
            verdict.peer(name, "sh", "-c", f"{name} -v 2>&1")
        else:
            fetch_from_conda(name)
            # This build of Prometheus does not know its version.
            package = json.loads(next(conda_prefix(name).glob(f"conda-meta/{name}-*.json")).read_text())
            verdict.peer(name, "echo", name, package["version"])


def path(name):
    return shutil.which(name) if name in DEBIAN else conda_prefix(name) / "bin" / COMMANDS.get(name, name)


def conda_prefix(name):
    return lab.target().resolve() / "services" / name


def fetch_from_conda(name):
    # Several tests may start at once.
    with open(lab.out() / "services.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path(name).exists():
            lab.need("micromamba", "install it: https://mamba.readthedocs.io")
            net.sh("micromamba", "create", "--quiet", "--yes", "--prefix", conda_prefix(name), "--override-channels",
                   "--channel", "conda-forge", f"{name}={CONDA[name]}")


def py_consul():
    """Fetches py-consul if necessary, and returns its module."""
    packages = lab.out() / PY_CONSUL.replace("==", "-")
    if not packages.exists():
        lab.pip("install", "--target", packages, PY_CONSUL)
    sys.path.insert(0, str(packages))
    module = importlib.import_module("consul")
    verdict.peer("py-consul", "echo", "py-consul", module.__version__)
    return module


class Cluster(lab.Cluster):
    """Three managers, and workers. The programs ask the first worker, `front`, at Consul's ports.

    With tokens, the programs that are started afterwards find theirs in the environment.
    With `is_local`, the front is at 127.0.0.1, where programs look for Consul by default.
    """

    def __init__(self, show, workers, has_tokens=False, is_local=False):
        super().__init__(show, key=show.key_file(), data=True)
        self.flags, self.login, self.token = [], [], ""
        self.binds = {len(MANAGERS): "127.0.0.1"} if is_local else {}
        if has_tokens:
            file, clients = show.tokens()
            self.flags, self.login = ["--token-file", file], ["--token-file", clients["write"]]
            self.token = clients["write"].read_text().strip()
        os.environ.update(CONSUL_HTTP_TOKEN=self.token, CHECKPOINT_DISABLE="1")
        for _ in range(len(MANAGERS) + workers):
            self.start_slot(len(self.all))
        self.wait_all_see_all(START_S)
        self.wait("all know the leader", self.leader, START_S)

    @property
    def front(self):
        return self.at(len(MANAGERS))

    def at(self, slot):
        """The latest node with this name, address and data directory."""
        return next(node for node in reversed(self.all) if node.slot == slot)

    def start_slot(self, slot):
        flags = ["--discovery", "none", "--join", ",".join(MANAGERS), *self.flags]
        if slot < len(MANAGERS):
            flags += ["--expect", len(MANAGERS)]
        elif slot == len(MANAGERS):
            flags += ["--consul-port", 8500, "--dns-port", 8600]
        node = self.start(*flags, slot=slot, bind=self.binds.get(slot, f"127.0.1.{slot + 1}"),
                          role="manager" if slot < len(MANAGERS) else "worker")
        node.headers = {"X-Consul-Token": self.token}
        return node

    def entry(self, key):
        """The key as Consul's API shows it. Empty if it does not exist."""
        status, text = self.front.answer("GET", f"/v1/kv/{key}")
        if status not in (200, 404):
            raise lab.FellShort(f"GET {key}: {status} {text[:300]!r}")
        return json.loads(text)[0] if status == 200 else {}

    def register(self, node, name, backend, *flags):
        net.sh(self.show.binary, "service", "register", name, "--addr", node.client, "--port", backend.port,
               *(() if backend.ip == node.bind else ("--address", backend.ip)), *self.login, *flags)


def spawn(show, name, *arguments):
    """Starts a program. Returns the file with its stdout."""
    out = show.dir / f"{name}.out"
    out.touch()
    show.spawn([path(name), *arguments], show.dir / f"{name}.log", out)
    return out


def configuration(show, name, text):
    file = show.dir / name
    file.write_text(text)
    return file


def traefik(show, consul):
    """Routes the host NAME to the service NAME. With `watch`, it does not poll."""
    spawn(show, "traefik", f"--entryPoints.web.address={TRAEFIK}", "--global.checkNewVersion=false",
          f"--providers.consulCatalog.endpoint.address={consul}", "--providers.consulCatalog.watch=true",
          "--providers.consulCatalog.refreshInterval=1h")


def haproxy(show, dns):
    spawn(show, "haproxy", "-db", "-f", configuration(show, "haproxy.cfg", f"""
global
    maxconn 100
resolvers dui
    nameserver dui {dns}
    accepted_payload_size 8192
listen web
    bind {HAPROXY}
    mode http
    balance roundrobin
    retries 0
    timeout connect 5s
    timeout client 30s
    timeout server 30s
    server-template web 8 _web._tcp.service.consul resolvers dui resolve-prefer ipv4 init-addr none
"""))


def nginx(show, dns, consul):
    """It also follows the service `crowd` in Lua as APISIX does, and takes only an answer with a greater index."""
    temporary = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    spawn(show, "nginx", "-p", show.dir, "-e", "stderr", "-c", configuration(show, "nginx.conf", f"""
load_module {LUA_MODULE.with_name("ndk_http_module.so")};
load_module {LUA_MODULE};
env CONSUL_HTTP_TOKEN;
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    {temporary}
    resolver {dns} valid=1s;
    lua_shared_dict seen 1m;
    init_worker_by_lua_block {{
        local function ask(path, index)
            local socket = ngx.socket.tcp()
            socket:settimeout(600000)
            assert(socket:connect("{consul.replace(':', '", ')}))
            local query = "?token=" .. (os.getenv("CONSUL_HTTP_TOKEN") or "") .. "&index=" .. index
            socket:send("GET /v1/" .. path .. query .. " HTTP/1.0\\r\\nHost: {consul}\\r\\n\\r\\n")
            local answer = assert(socket:receive("*a"))
            return tonumber(answer:match("x%-consul%-index: (%d+)")), answer:match("\\r\\n\\r\\n(.*)")
        end
        ngx.timer.at(0, function()
            local last = 0
            while true do
                local index = ask("catalog/services", last)
                if index > last then
                    last = index
                    ngx.shared.seen:set("crowd", select(2, ask("health/service/crowd", 0)))
                end
            end
        end)
    }}
    server {{
        listen {NGINX};
        location /lua {{
            content_by_lua_block {{ ngx.print(ngx.shared.seen:get("crowd") or "[]") }}
        }}
        location / {{
            # Only a name in a variable is resolved again.
            set $service web.service.consul;
            proxy_pass http://$service:{WEB_PORT};
            proxy_next_upstream off;
        }}
    }}
}}
"""))


def prometheus(show, consul, http_sd, token):
    """Scrapes the passing instances of `web` twice: in the jobs `consul_sd` and `http_sd`."""
    def job(name, source, *labels):
        return {"job_name": name, f"{name}_configs": [source | {"refresh_interval": "1s"}],
                "relabel_configs": [{"source_labels": labels, "regex": "web;passing", "action": "keep"}]}

    login = {"authorization": {"type": "Bearer", "credentials": token}} if token else {}
    settings = {"global": {"scrape_interval": "1s"}, "scrape_configs": [
        job("consul_sd", {"server": consul, "token": token}, "__meta_consul_service", "__meta_consul_health"),
        job("http_sd", {"url": http_sd} | login, "__meta_dui_service", "__meta_dui_status"),
    ]}
    spawn(show, "prometheus", "--config.file", configuration(show, "prometheus.yml", json.dumps(settings)),
          "--storage.tsdb.path", show.dir / "prometheus", "--web.listen-address", PROMETHEUS)
