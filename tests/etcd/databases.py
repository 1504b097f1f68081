"""Databases: PostgreSQL on several hosts. Patroni makes one of them the primary.

    with databases.Databases(show, hosts, directory, packages, store) as town:
        primary, timeline = town.primary(), town.timeline()
        primary.kill(); town.wait_for_next(timeline); primary.start()

`packages` is a directory with a newer Patroni than the one in Debian. `store` has Patroni's
section `etcd3` or `consul`. The show must be able to reach the hosts. `beat.py` records
when each PostgreSQL accepts writes.
"""

import contextlib
import json
import math
import os
import pathlib
import shutil
import signal
import time
import typing

from tests.harness import lab, net, nodes

PROGRAMS = pathlib.Path("/usr/lib/postgresql/15/bin")
# PostgreSQL refuses to run as root.
USER = "postgres"
API_PORT = 8_008
ASK_S, ASK_EVERY_S = 30, 0.2
# The shortest times that Patroni allows.
TTL_S, LOOP_S, RETRY_S = 20, 1, 3
# A primary that is cut off cannot shut down before it has given up its standbys. If this takes
# long, Patroni stops and starts it in two threads at once, and then loses track of it.
SENDER_S = 4
WHOLE_S = 120


class Beat(typing.NamedTuple):
    """A moment at which a PostgreSQL accepted writes."""

    at: int
    timeline: int
    name: str


class Database:
    """Patroni and PostgreSQL on one host."""

    def __init__(self, show, host, directory, packages, store):
        self.show, self.host, self.packages = show, host, packages
        self.name = f"h{host.number:02}"
        self.home = directory / self.name
        self.home.mkdir(parents=True)
        shutil.chown(self.home, USER, USER)
        self._config = self.home / "patroni.yml"
        # JSON is also valid YAML.
        self._config.write_text(json.dumps(self._settings(store)))
        self.start()
        file = directory / f"{self.name}.beats"
        file.touch()
        self.beat = show.spawn(host.inside(lab.DEBIAN_PYTHON, lab.REPO / "tests/etcd/beat.py", host.ip, file))
        self._file, self._beats = open(file, encoding="ascii"), []

    def start(self):
        """Starts Patroni. Patroni then starts PostgreSQL."""
        user = ["/usr/bin/setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
        environment = ["/usr/bin/env", f"--chdir={self.home}", f"HOME={self.home}", f"PYTHONPATH={self.packages}"]
        argv = [*user, *environment, lab.DEBIAN_PYTHON, "-m", "patroni", self._config]
        self.process = self.show.spawn(self.host.inside(*argv), self.show.dir / f"{self.name}-patroni.log")

    def kill(self):
        """Kills Patroni and PostgreSQL. These are all processes that work in this directory."""
        for link in pathlib.Path("/proc").glob("[0-9]*/cwd"):
            with contextlib.suppress(OSError):
                if link.readlink().is_relative_to(self.home):
                    os.kill(int(link.parent.name), signal.SIGKILL)
        self.process.wait(5)

    def ask(self, method, path, request=None):
        """Status and text of a response from Patroni."""
        connection = nodes.connection_to(f"{self.host.ip}:{API_PORT}", ASK_S)
        try:
            connection.request(method, path, request and json.dumps(request))
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def standbys(self):
        """How many standbys get the changes of this primary. The store may list one that is being copied anew."""
        try:
            standbys = json.loads(self.ask("GET", "/patroni")[1]).get("replication", [])
        except (OSError, ValueError):
            return 0
        return sum(standby.get("state") == "streaming" and standby.get("application_name") != "pg_basebackup"
                   for standby in standbys)

    def beats(self):
        """All moments until now at which this database accepted writes."""
        self._beats += [Beat(*map(int, line.split()), self.name) for line in self._file.readlines()]
        return self._beats

    def _settings(self, store):
        api, database = f"{self.host.ip}:{API_PORT}", f"{self.host.ip}:5432"
        passwords = {"superuser": {"username": USER, "password": "show"},
                     "replication": {"username": "replicator", "password": "show"}}
        return {
            "scope": "show", "name": self.name, **store,
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {
                "dcs": {"ttl": TTL_S, "loop_wait": LOOP_S, "retry_timeout": RETRY_S,
                        "postgresql": {"use_pg_rewind": True}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
            },
            "postgresql": {
                "listen": database, "connect_address": database, "bin_dir": str(PROGRAMS),
                "data_dir": str(self.home / "data"), "pgpass": str(self.home / "pgpass"), "authentication": passwords,
                # `beat.py` causes an error each time it asks a standby. So log only fatal errors.
                "parameters": {"unix_socket_directories": str(self.home), "log_min_messages": "fatal",
                               "wal_sender_timeout": f"{SENDER_S}s"},
                "pg_hba": ["host all all 0.0.0.0/0 trust", "host replication all 0.0.0.0/0 trust"],
                # A killed primary may have writes that no other database has.
                "remove_data_directory_on_rewind_failure": True, "remove_data_directory_on_diverged_timelines": True,
            },
        }


class Databases:
    """One database on each host. All of them end with the context."""

    def __init__(self, show, hosts, directory, packages, store):
        self.all = []
        # When the primary of a timeline was cut off.
        self._cut_at: dict[int, int] = {}
        self._arguments = show, hosts, directory, packages, store

    def __enter__(self):
        show, hosts, *others = self._arguments
        for host in hosts:
            self.all.append(Database(show, host, *others))
        return self

    def __exit__(self, *_):
        for database in self.all:
            database.beat.kill()
            database.kill()

    def primary(self):
        """Waits until all other databases follow the primary. Returns the primary."""
        return net.wait_for("there is a primary, and all others follow it", self._whole, WHOLE_S)

    def _whole(self):
        # Do not ask more often, because each request takes some CPU time of Patroni.
        lab.pause(ASK_EVERY_S)
        try:
            answers = [json.loads(database.ask("GET", "/cluster")[1]) for database in self.all]
        except (OSError, ValueError):
            return None
        for answer in answers:
            members = answer.get("members", [])
            if (len(members) < len(self.all) or len({member.get("timeline") for member in members}) > 1
                    or any(member.get("state") not in ("running", "streaming") for member in members)):
                return None
        leaders = {member["name"] for answer in answers for member in answer["members"] if member["role"] == "leader"}
        primary = next((database for database in self.all if leaders == {database.name}), None)
        return primary if primary and primary.standbys() == len(self.all) - 1 else None

    def timeline(self):
        """The timeline of the latest primary."""
        return max(beat.timeline for database in self.all for beat in database.beats()[-1:])

    def cut_off(self, primary: Database) -> None:
        """Cuts the host of the primary off from the others, until `net.heal(primary.name)`."""
        self._cut_at[self.timeline()] = time.monotonic_ns()
        net.partition([primary.host], [other.host for other in self.all if other is not primary], primary.name)

    def wait_for_next(self, timeline):
        """Waits for the next primary after the one with this timeline."""
        net.wait_for("there is another primary", lambda: self.timeline() > timeline, WHOLE_S)

    def beats(self):
        """All beats of all databases, sorted by time."""
        return sorted(beat for database in self.all for beat in database.beats())

    def longest_pause_s(self, since):
        """The longest time since then without a primary that clients can reach."""
        times = [beat.at for beat in self.beats() if beat.at >= since and self._is_reachable(beat)]
        return max(later - earlier for earlier, later in zip(times, times[1:])) / 1e9

    def _is_reachable(self, beat: Beat) -> bool:
        return beat.at < self._cut_at.get(beat.timeline, math.inf)

    def late(self):
        """The beats of a primary after a newer primary had begun. If there are
        any, two primaries accepted writes.
        """
        found, latest, owners = [], 0, {}
        for beat in self.beats():
            # Two databases can begin timelines with the same number.
            if beat.timeline < latest or owners.setdefault(beat.timeline, beat.name) != beat.name:
                found.append(f"{beat.name}, timeline {beat.timeline} after {latest}")
            latest = max(latest, beat.timeline)
        return found
