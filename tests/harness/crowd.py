"""Crowd: starts processes as fast as possible, and measures what each start costs the others.

While the processes join, nothing reads their logs or sends them requests. Their metrics
are read afterwards. An *arrival* means that one node learns of another node. So `n`
nodes have `n * (n - 1)` arrivals.
"""

import http.client
import socket
import time

from tests.harness import lab, peers

ASK_S = 10
SERF_HANDSHAKE = b"\x82\xa7Command\xa9handshake\xa3Seq\x00\x81\xa7Version\x01"


class Crowd:
    """Many processes of one kind. A subclass defines how a process starts, and
    how many others it sees.
    """

    def __init__(self, stage):
        self.stage = stage
        self.processes = []
        self.began = None

    def start(self, count, *flags):
        """Starts the processes one after another, without a pause."""
        self.began = time.monotonic()
        for place in range(count):
            self.processes.append(self.stage.spawn(self.command(place, *flags)))

    def address(self, place):
        """Each process has its own loopback address. So all of them can use the same ports."""
        return f"127.0.{1 + place // 250}.{1 + place % 250}"

    def wait_all_see_all(self, limit_s):
        """Returns the seconds from the first start until the last process sees all others.

        Fails if that takes longer than the limit. This asks one process after
        another. It only repeats the question if a process does not see all
        others yet.
        """
        count = len(self.processes)
        for place in range(count):
            while True:
                seen = self.seen(place)
                if time.monotonic() > self.began + limit_s:
                    raise lab.FellShort(f"{limit_s} s after the first start node {place} sees {seen} of {count}")
                if seen == count:
                    break
                time.sleep(0.02)
        return self.since_start()

    def since_start(self):
        """Seconds since the start of the first process."""
        return time.monotonic() - self.began

    def cpu_s(self):
        """CPU time of each process since its start. It includes threads that have ended."""
        return [time.clock_gettime(cpu_clock(process.pid)) for process in self.processes]

    def end(self):
        """Ends all processes. Returns how many remain, which must be 0."""
        for process in self.processes:
            process.signal(9)
        return sum(process.wait(10) is None for process in self.processes)


class Workers(Crowd):
    """Workers of dui."""

    def command(self, place, *flags):
        bind = self.address(place)
        return [self.stage.binary, "run", "--role", "worker", "--bind", bind, "--log-format", "json", *flags]

    def seen(self, place):
        return int(self.metrics(place).get('dui_members{state="alive"}', 0))

    def metrics(self, place):
        """The metrics of a node. Empty if the node does not answer yet."""
        try:
            text = self._get(place, 8888, "/metrics").decode()
        except (OSError, http.client.HTTPException):
            return {}
        lines = [line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#")]
        return {name: float(value) for name, value in lines}

    def counted(self, names):
        """The sum of these counters over all nodes, divided by the number of arrivals."""
        count = len(self.processes)
        scraped = [self.metrics(place) for place in range(count)]
        return {name: sum(node.get(f"dui_{name}_total", 0) for node in scraped) / (count * (count - 1))
                for name in names}

    def called_failed(self, place):
        """How often a node has reported a member as failed since its start."""
        run = self._get(place, 7777, "/v1/self").decode().split('"run":"')[1].split('"')[0]
        connection = http.client.HTTPConnection(self.address(place), 7777, timeout=0.3)
        told = b""
        try:
            connection.request("GET", "/v1/watch?members", headers={"Last-Event-ID": f"{run}-0"})
            answer = connection.getresponse()
            # The node sends all past events at once, and then nothing.
            while part := answer.read1(1 << 16):
                told += part
        except TimeoutError:
            pass
        finally:
            connection.close()
        if b"event: member_alive" not in told or b"event: reset" in told:
            raise lab.FellShort(f"node {place} does not tell what it has seen since its start")
        return told.count(b"event: member_failed")

    def _get(self, place, port, path):
        connection = http.client.HTTPConnection(self.address(place), port, timeout=ASK_S)
        try:
            connection.request("GET", path)
            return connection.getresponse().read()
        finally:
            connection.close()


class Serfs(Crowd):
    """Agents of Serf. The first one must run before the others join it."""

    def start(self, count, *flags):
        super().start(1, *flags)
        while not self.seen(0):
            time.sleep(0.01)
        for place in range(1, count):
            self.processes.append(self.stage.spawn(self.command(place, *flags)))

    def command(self, place, *flags):
        bind = self.address(place)
        argv = [peers.installed("serf"), "agent", f"-node=n{place}", f"-bind={bind}:7946",
                f"-rpc-addr={bind}:7373"]
        return [*argv, f"-retry-join={self.address(0)}:7946", "-retry-interval=1s", *flags]

    def seen(self, place):
        """The number of members that an agent sees. This reads only the
        necessary parts of its MessagePack.
        """
        stats = b"\x82\xa7Command\xa5stats\xa3Seq\x01"
        try:
            with socket.create_connection((self.address(place), 7373), timeout=ASK_S) as agent:
                agent.sendall(SERF_HANDSHAKE + stats)
                told = b""
                while not (number := text_after(b"members", told)):
                    told += agent.recv(1 << 16)
        except OSError:
            return 0
        return int(number)


def text_after(name, told):
    """The short text after a name in MessagePack, if the text is complete."""
    text = told.partition(name)[2]
    length = text[0] - 0xA0 if text else 0
    return text[1:1 + length] if len(text) > length else b""


def cpu_clock(pid):
    """The clock that counts the CPU time of a process (`clock_getcpuclockid`)."""
    return (~pid << 3) | 2
