"""The Debian package on a fresh machine: a running service, upgrades, the README's example, and a clean purge.

The machine is a container with systemd as PID 1, made by debootstrap. `make deb` builds
the package.
"""

import json
import os
import subprocess

from tests.deploy import machines, systemd
from tests.docs import readme
from tests.harness import lab, net, verdict

IMAGE = f"dui-deb-{os.getpid()}"


def main(show):
    lab.need("docker", "install Docker Engine")
    lab.need("debootstrap", "apt-get install debootstrap")
    lab.need("cargo", "install Rust from https://rustup.rs")
    show.say("     `make deb` builds the package")
    show.binary = lab.binary()
    subprocess.run(["make", "--old-file=static", "deb", f"PACKED={show.binary}"], cwd=lab.REPO, check=True,
                   stdout=subprocess.DEVNULL)
    built = (lab.target() / "dist").glob("dui_*.deb")
    package = max(built, key=lambda path: path.stat().st_mtime)
    show.say(f"     {package.name}: {package.stat().st_size / 1e6:.1f} MB")
    machines.image(IMAGE, "bookworm", ["systemd", "systemd-sysv", "dbus", "etcd-client", "python3-venv"])
    machine = machines.Machine(IMAGE, "/lib/systemd/systemd", flags=systemd.SYSTEMD)
    try:
        ready = ["systemctl", "is-system-running"]
        net.wait_for("systemd runs", lambda: machine.tries(*ready)[1] in ("running", "degraded"), 60)
        machine.copy(package, "/dui.deb")
        life(show, machine)
    finally:
        machine.end()
        subprocess.run(["docker", "image", "rm", "--force", IMAGE], capture_output=True)


def life(show, machine):
    machine.sh("dpkg", "--install", "/dui.deb")
    first = net.wait_for("the service answers", lambda: node(machine), 20)
    show.must(first is not None, f"installed: {first['name']} is {first['state']}")
    show.must(machine.tries("systemctl", "is-enabled", "dui")[1] == "enabled", "it starts with the machine")
    upgrade(show, machine, first["id"])
    for page in "/usr/share/man/man1/dui.1.gz", "/usr/share/bash-completion/completions/dui":
        show.must(machine.tries("test", "-s", page)[0] == 0, f"it has {page}")
    machine.sh("systemctl", "disable", "--now", "dui")
    machine.sh("dpkg", "--install", "/next.deb")
    state = [machine.tries("systemctl", question, "dui")[1] for question in ("is-enabled", "is-active")]
    show.must(state == ["disabled", "inactive"], f"an upgrade leaves a disabled service {' and '.join(state)}")
    readme_example(show, machine)
    machine.sh("systemctl", "enable", "--now", "dui")
    machine.sh("dpkg", "--purge", "dui")
    show.must(node(machine) is None, "a purge stops the service")
    left = machine.tries("find", "/etc/dui", "/var/lib/dui", "/usr/bin/dui", "/usr/lib/systemd/system/dui.service",
                         "/etc/systemd/system/multi-user.target.wants/dui.service")[1]
    show.must(not left, f"after a purge nothing is left {left}")


def readme_example(show: verdict.Show, machine: machines.Machine) -> None:
    """A user without root types the example beside `dui up`. The machine gets the client as wheels."""
    lab.pip("wheel", "--wheel-dir", show.dir / "wheels", lab.REPO / readme.CLIENT)
    machine.copy(show.dir / "wheels", "/wheels")
    machine.sh("chmod", "--recursive", "a+rX", "/wheels")
    machine.sh("useradd", "--create-home", "reader")
    reader = readme.Reader("/home/reader", {"PATH": readme.SYSTEM_PATH},
                           ["docker", "exec", "--interactive", "--user", "reader", machine.container])
    reader.install_client("--no-index --find-links /wheels dui-client")
    with reader.up():
        readme.check_example(show, "the package", reader)


def upgrade(show, machine, own):
    """Makes the service a voter, and installs a package with a higher version."""
    machine.sh("sed", "--in-place", 's/^role = "worker"/role = "manager"/', "/etc/dui/dui.toml")
    machine.sh("systemctl", "restart", "dui")
    net.wait_for("the service leads", lambda: machine.tries("dui", "leader")[0] == 0, 20)
    # The last manager stands by. It would get the vote if the service lost it.
    for name in "bo", "cy", "di":
        machine.sh("systemd-run", "--unit", name, "dui", "run", "--name", name, "--data-dir", f"/srv/{name}")
    before = net.wait_for("three managers vote, and one stands by", lambda: votes(machine), 30)
    first, cluster = node(machine, own), json.loads(machine.sh("dui", "managers", "--json"))["cluster_id"]

    machine.sh("dpkg-deb", "--raw-extract", "/dui.deb", "/next")
    machine.sh("sed", "--in-place", "s/^Version: .*/&+next/", "/next/DEBIAN/control")
    machine.sh("dpkg-deb", "-Znone", "--build", "/next", "/next.deb")
    machine.sh("dpkg", "--install", "/next.deb")
    version = machine.sh("dpkg-query", "--show", "--showformat", "${Version}", "dui")
    again = net.wait_for("the service answers again", lambda: node(machine, own), 20)
    show.must(version.endswith("+next") and again["state"] == "alive" and again["incarnation"] > first["incarnation"],
              f"after an upgrade to {version} it was restarted, and is the same member")
    after = net.wait_for("three managers vote again", lambda: votes(machine), 30)
    same = json.loads(machine.sh("dui", "managers", "--json"))["cluster_id"] == cluster
    show.must(own in after and after == before and same, "it has kept its vote, although another manager stands by")
    machine.sh("systemctl", "stop", "bo", "cy", "di")


def node(machine, member_id=None):
    """The member with this id, or the only member. `None` if the service does not answer."""
    code, text = machine.tries("dui", "members", "--json")
    members = json.loads(text)["members"] if code == 0 else []
    return next((one for one in members if member_id in (None, one["id"])), None)


def votes(machine):
    """The ids of the voters. `None` until one manager leads, two others vote, and one stands by."""
    code, text = machine.tries("dui", "managers", "--json")
    alive = [one for one in json.loads(text)["managers"] if one["state"] == "alive"] if code == 0 else []
    if sorted(one["part"] for one in alive) != ["leader", "standby", "voter", "voter"]:
        return None
    return {one["id"] for one in alive if one["part"] != "standby"}


if __name__ == "__main__":
    verdict.run("deb", main, namespace=False, limits=[
        "a fresh machine: installed, it answers; upgraded, it keeps its id and its vote; purged, nothing is left",
        "a user without root runs the README's example with it",
    ])
