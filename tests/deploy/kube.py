"""Kube: a real Kubernetes cluster with one host.

The host is a container without a network. It has the programs of this machine, and those
of Kubernetes from conda-forge. Its API server stores all objects in a node of dui. The
host also has a Docker Engine, and a registry with the name registry.example.
"""

import contextlib
import io
import json
import os
import pathlib
import subprocess
import tarfile
import time

from tests.deploy import machines
from tests.harness import lab
from tests.harness.containers import docker

PACKAGES = ["kubernetes-server=1.34", "kubernetes-node=1.34", "kubernetes-client=1.34", "kubernetes-helm", "coredns"]
HOST, ADDRESS, PODS, SERVICES = "host", "10.244.0.1", "10.244.0.0/24", "10.96.0.0/24"
# Each volume is used once.
VOLUMES = 45
PATIENCE_S = 120

KUBECONFIG = {
    "apiVersion": "v1", "kind": "Config", "current-context": "show",
    "clusters": [{"name": "show", "cluster": {"server": f"https://{ADDRESS}:6443", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "admin", "user": {"token": "show"}}],
    "contexts": [{"name": "show", "context": {"cluster": "show", "user": "admin"}}],
}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "clusterDomain": "cluster.local", "clusterDNS": [ADDRESS],
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "resolvConf": "",
    # A container cannot manage the resources of the whole machine.
    "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failCgroupV1": False, "failSwapOn": False,
    "evictionHard": {"nodefs.available": "0%"}, "imageGCHighThresholdPercent": 100, "oomScoreAdj": 0,
    # A changed secret reaches the pods after this time.
    "syncFrequency": "5s",
}
NETWORK = {
    "cniVersion": "0.4.0", "name": "pods", "type": "bridge", "bridge": "pods", "isDefaultGateway": True,
    "hairpinMode": True, "ipam": {"type": "host-local", "subnet": PODS},
}
FILES = {
    "/etc/kubeconfig": json.dumps(KUBECONFIG),
    "/etc/kubelet.json": json.dumps(KUBELET),
    "/etc/cni/net.d/pods.conf": json.dumps(NETWORK),
    "/etc/tokens.csv": "show,admin,admin,system:masters\n",
    "/etc/passwd": "root:x:0:0::/root:/bin/bash\n",
    "/etc/group": "root:x:0:\n",
    "/etc/Corefile": f".:53 {{\n bind {ADDRESS}\n kubernetes cluster.local {{\n  kubeconfig /etc/kubeconfig show\n }}\n}}\n",
    "/etc/registry.yml": json.dumps({"version": 0.1, "http": {"addr": "127.0.0.1:80"},
                                     "storage": {"filesystem": {"rootdirectory": "/var/lib/registry"}}}),
    "/etc/containerd/config.toml": """version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example/pause:1"
restrict_oom_score_adj = true
disable_hugetlb_controller = true
cni.bin_dir = "/usr/lib/cni"
registry.mirrors."registry.example".endpoint = ["http://registry.example"]
""",
    # The first process of each pod.
    "/root/pause.c": "#include <signal.h>\n#include <unistd.h>\nint main() { signal(SIGTERM, _exit); pause(); }\n",
}
PREPARE = f"""mount --make-rshared /
ip link add pods type bridge; ip address add {ADDRESS}/24 dev pods; ip link set pods up; ip route add default dev pods
echo 1 >/proc/sys/net/ipv4/ip_forward
openssl genrsa -out /etc/accounts.key 2048
gcc -static -o /root/pause /root/pause.c"""
KUBE = "--kubeconfig /etc/kubeconfig"
# The programs of the host in the order of their starts, and a command that succeeds when each one works.
DAEMONS = [
    ("dui run --cluster store --etcd-port 2379 --compaction off", "dui leader"),
    ("docker-registry serve /etc/registry.yml", "curl --fail registry.example/v2/"),
    ("containerd", "ctr version"),
    ("dockerd --bridge none --iptables=false --storage-driver vfs", "docker info"),
    (f"kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {ADDRESS} --cert-dir /etc/api "
     f"--service-cluster-ip-range {SERVICES} --token-auth-file /etc/tokens.csv --service-account-issuer show "
     "--service-account-key-file /etc/accounts.key --service-account-signing-key-file /etc/accounts.key "
     "--kubelet-preferred-address-types InternalIP", "kubectl get --raw /readyz"),
    (f"kube-controller-manager {KUBE} --leader-elect=false --root-ca-file /etc/api/apiserver.crt",
     "kubectl get serviceaccount default"),
    (f"kube-scheduler {KUBE} --leader-elect=false", "true"),
    (f"kubelet {KUBE} --config /etc/kubelet.json --node-ip {ADDRESS}", f"kubectl wait --for condition=Ready node/{HOST}"),
    # These limits and settings belong to the whole machine, so they must stay as they are.
    (f"kube-proxy {KUBE} --masquerade-all --oom-score-adj 0 --conntrack-max-per-core 0 "
     "--conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0", "true"),
    ("coredns -conf /etc/Corefile", "true"),
]


class Cluster:
    """The cluster. It ends with the context. Commands run in a directory that has `deploy`."""

    def __init__(self, binary):
        self.binary, self.ends = pathlib.Path(binary).resolve(), contextlib.ExitStack()

    def __enter__(self):
        with contextlib.ExitStack() as self.ends:
            self._start()
            self.ends = self.ends.pop_all()
        return self

    def __exit__(self, *_):
        self.ends.close()

    def tries(self, command, stdin=b""):
        """Runs a command of bash on the host. Returns its exit code and its output."""
        done = subprocess.run(["docker", "exec", "--interactive", self.machine.container, "bash", "-euo", "pipefail",
                               "-c", command], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=2 * PATIENCE_S)
        return done.returncode, done.stdout.decode(errors="replace").strip()

    def sh(self, command, stdin=b""):
        """Runs a command that must succeed. Returns its output."""
        code, output = self.tries(command, stdin)
        if code:
            raise lab.FellShort(f"{command}: exit code {code}: {output[-1_000:]}")
        return output

    def until(self, command, holds=lambda output: True):
        """Repeats a command until it succeeds, and its output is right. Returns the output."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            code, output = self.tries(command)
            if code == 0 and holds(output):
                return output
            if time.monotonic() > deadline:
                events = self.tries("kubectl get events | tail -n 15; tail -n 3 /var/log/*.log")[1]
                raise lab.FellShort(f"not within {PATIENCE_S} s: {command}: {output[-1_000:]}\n{events}")
            time.sleep(1)

    def load(self, image):
        """Copies an image of this machine to the Docker Engine and to Kubernetes."""
        saved = subprocess.run(["docker", "save", image], capture_output=True, check=True).stdout
        for command in ("docker load", "ctr --namespace k8s.io images import -"):
            self.sh(command, saved)

    def _start(self):
        for program, package in (("/usr/lib/cni/bridge", "containernetworking-plugins"),
                                 ("docker-registry", "docker-registry"), ("iptables", "iptables")):
            lab.need(program, f"apt-get install {package}")
        image = import_root(f"dui-kube-{os.getpid()}")
        self.ends.callback(docker, "image", "rm", "--force", image)
        shared = {"/usr": "/usr", "/etc/alternatives": "/etc/alternatives", programs(): "/opt/kubernetes",
                  self.binary: "/opt/dui/dui", lab.REPO / "deploy": "/root/deploy"}
        flags = ["--network", "none", "--hostname", HOST, "--add-host", "registry.example:127.0.0.1",
                 "--volume", "/var/lib", "--tmpfs", "/run", "--workdir", "/root", "--device", "/dev/kmsg",
                 "--env", "PATH=/opt/dui:/opt/kubernetes:/usr/sbin:/usr/bin", "--env", "KUBECONFIG=/etc/kubeconfig",
                 *(f"--volume={outer}:{inner}:ro" for outer, inner in shared.items())]
        self.machine = machines.Machine(image, "bash", "-c", "sleep 3600 & wait", flags=flags)
        self.ends.callback(self._end)
        self.sh(PREPARE)
        for command, works in DAEMONS:
            self.sh(f"setsid {command} >/var/log/{command.split()[0]}.log 2>&1 </dev/null &")
            self.until(works)
        self.sh("tar --create pause | docker import --change 'ENTRYPOINT [\"/pause\"]' - registry.example/pause:1; "
                "docker push registry.example/pause:1")
        self.sh(f"mkdir -p /var/lib/volumes/{{1..{VOLUMES}}}; kubectl create --filename -",
                "".join(json.dumps(volume(number + 1)) for number in range(VOLUMES)).encode())

    def _end(self):
        """Removes the host, and the control groups of its pods."""
        containers = self.tries("ctr --namespace k8s.io containers list --quiet 2>/dev/null")[1].split()
        self.machine.end()
        root = pathlib.Path("/sys/fs/cgroup")
        for name in (*(f"k8s.io/{container}" for container in containers), "k8s.io"):
            for group in (root / name, *root.glob(f"*/{name}")):
                # The kernel refuses to remove a group that is in use.
                with contextlib.suppress(OSError):
                    group.rmdir()


def programs():
    """Installs the programs of Kubernetes, if they are missing. Returns their directory."""
    place = lab.target().resolve() / "kubernetes"
    if not (place / "bin" / "kubelet").exists():
        lab.need("micromamba", "install it: https://mamba.readthedocs.io")
        machines.run("micromamba", "create", "--quiet", "--yes", "--prefix", place, "--channel", "conda-forge",
                     *PACKAGES)
    return place / "bin"


def import_root(name):
    """Creates the image of the host. It has the settings, and links into /usr. Returns its id."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        def add(path, content=b"", **fields):
            member = tarfile.TarInfo(path.lstrip("/"))
            for field, value in {"size": len(content), "mode": 0o700, **fields}.items():
                setattr(member, field, value)
            archive.addfile(member, io.BytesIO(content))

        for path in ("bin", "sbin", "lib", "lib64"):
            add(path, type=tarfile.SYMTYPE, linkname=f"usr/{path}")
        for path in ("tmp", "var/log"):
            add(path, type=tarfile.DIRTYPE)
        add("var/run", type=tarfile.SYMTYPE, linkname="/run")
        for path, text in FILES.items():
            add(path, text.encode())
    done = subprocess.run(["docker", "import", "-", name], input=packed.getvalue(), capture_output=True, check=True)
    return done.stdout.decode().strip()


def volume(number):
    """A volume in a directory of the host."""
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [HOST]}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume-{number}"}, "spec": {
        "capacity": {"storage": "8Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": f"/var/lib/volumes/{number}"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}}}
