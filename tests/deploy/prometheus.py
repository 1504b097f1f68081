"""Debian's Prometheus scrapes three managers: the dashboard has data, and each alert fires when its cause is played.

`promtool` checks the metrics and the alerts. Then Prometheus loads the file of
alerts as it is, and answers every query of the dashboard. The causes: a second
cluster under the same job, a slow disk, entries that fill their memory, a manager
without the managers' key, a member that is killed, and then a second one of the three.
"""

import itertools
import json
import math
import subprocess
import time
import urllib.parse

from tests.harness import lab, managers_key, nodes, verdict

MANAGERS = 3
OBSERVABILITY = lab.REPO / "deploy/observability"
PROMETHEUS = "127.0.0.1:9090"
# What Grafana puts in place of its variables.
VARIABLES = {"$job": "dui", "$instance": ".*", "$__rate_interval": "20s"}
LOAD_S = 25
# An alert that waits a minute, and then a scrape and an evaluation.
MINUTE_S_MAX = 90
NO_LEADER_S_MAX = 25
FULL = 0.85
SLOW_SYNC_US = 60_000
# etcd gave a gauge this name, and alerts that were made for etcd ask for it.
NAME_OF_ETCD = 'etcd_debugging_mvcc_keys_total non-counter metrics should not have "_total" suffix'


def main(show):
    for program, package in (("prometheus", "prometheus"), ("promtool", "prometheus"), ("strace", "strace")):
        lab.need(program, f"apt install {package} (no service of it need run)")
    cluster = show.cluster(data=True, key=show.key_file())
    key = managers_key.write(show.dir / "managers.key", managers_key.generate(show.binary))
    flags = "--expect", MANAGERS, "--shared-memory", "1MiB", managers_key.FLAG, key
    first = cluster.start(*flags, role="manager")
    cluster.wait("the first is ready", lambda: first.ready, 10)
    for _ in range(MANAGERS - 1):
        cluster.start(*flags, "--join", first.peer, role="manager")
    cluster.wait_all_see_all(30)
    leader = cluster.wait("all know a leader", cluster.leader, 30)["id"]
    tool(show, "metrics", stdin=page(first))
    tool(show, "rules", OBSERVABILITY / "alerts.yaml")

    targets = start_prometheus(show)
    scrape(targets, cluster.live)
    load(cluster.live, LOAD_S)
    dashboard(show, cluster.live)
    show.must(not alerts(), f"no alert is about to fire{lab.listed(sorted(alerts()))}")

    # One disk is slow, the entries take most of their memory, and a node that should
    # have joined has created a cluster of its own.
    slow = next(node for node in cluster.live if node.id != leader)
    strace = delay_syncs(show, slow.process)
    fill(first)
    first.answer("PUT", "/v1/agent/service/register", b'{"Name": "web", "Port": 80, "Check": {"TTL": "1s"}}')
    other = show.cluster(name="other", data=True)
    stray = other.start("--discovery", "none", slot=MANAGERS, bind="127.0.9.1", role="manager")
    other.wait("the other cluster has a leader", other.leader, 30)
    scrape(targets, [*cluster.live, stray])
    began = time.monotonic()
    for alert in ("DuiTwoLeaders", "DuiEntriesFull", "DuiDiskSlow", "DuiServiceDown"):
        fires(show, alert, began, MINUTE_S_MAX, meanwhile=lambda: load([slow], 1))
    strace.signal(lab.signal.SIGINT)
    strace.wait(10)
    stray.process.kill()
    scrape(targets, cluster.live)

    impostor = cluster.start("--expect", MANAGERS, "--join", first.peer, slot=MANAGERS + 1, role="manager")
    fires(show, "DuiProofRefused", time.monotonic(), NO_LEADER_S_MAX)
    kill(cluster, impostor)

    kill(cluster, slow)
    fires(show, "DuiMemberFailed", time.monotonic(), MINUTE_S_MAX)
    kill(cluster, next(node for node in cluster.live if node.id == leader))
    fires(show, "DuiNoLeader", time.monotonic(), NO_LEADER_S_MAX)
    fires(show, "DuiUnhealthy", began, 5 * MINUTE_S_MAX)
    show.must("DuiTwoLeaders" not in alerts(), "DuiTwoLeaders has ended with its cause")


def page(node):
    """The metrics of a node, as text."""
    status, text = nodes.ask(node.ready["health"], "GET", "/metrics")
    if status != 200:
        raise lab.FellShort(f"/metrics at {node.name}: {status}")
    return text


def tool(show, what, *files, stdin=None):
    """Has `promtool` check something; it must find nothing."""
    done = subprocess.run(["promtool", "check", what, *map(str, files)], input=stdin, capture_output=True)
    said = (done.stdout + done.stderr).decode().splitlines()
    is_clean = done.returncode == 0 or said == [NAME_OF_ETCD]
    wrong = "" if is_clean else lab.listed([line.strip() for line in said])
    show.must(is_clean, f"promtool check {what}{wrong}")


def start_prometheus(show, rules=OBSERVABILITY / "alerts.yaml", **job):
    """Starts it with a file of alerts, and further settings of the scrape job; returns the file with its targets."""
    targets, config = show.dir / "targets.json", show.dir / "prometheus.json"
    targets.write_text("[]")
    # JSON is YAML, too.
    config.write_text(json.dumps({
        "global": {"scrape_interval": "1s"},
        "rule_files": [str(rules)],
        "scrape_configs": [{"job_name": "dui", "file_sd_configs": [{"files": [str(targets)], "refresh_interval": "1s"}],
                            **job}],
    }))
    show.spawn([lab.shutil.which("prometheus"), f"--config.file={config}", f"--storage.tsdb.path={show.dir / 'tsdb'}",
                f"--web.listen-address={PROMETHEUS}", "--log.level=warn"], log=str(show.dir / "prometheus.log"))
    until("Prometheus is ready", lambda: answer("/-/ready"), 30)
    return targets


def scrape(targets, live):
    """Makes Prometheus scrape these nodes alone; returns when it has scraped each."""
    places = sorted(node.ready["health"] for node in live)
    targets.write_text(json.dumps([{"targets": places}]))
    until("all nodes are scraped", lambda: sorted(
        one["metric"]["instance"] for one in query("up == 1")) == places, 30)


def answer(path, **parameters):
    """The answer of Prometheus; None: it does not answer, or not with 200."""
    try:
        status, text = nodes.ask(PROMETHEUS, "GET", f"{path}?{urllib.parse.urlencode(parameters)}")
    except OSError:
        return None
    return text if status == 200 else None


def query(expression):
    """The series of an expression; none if Prometheus refuses it."""
    text = answer("/api/v1/query", query=expression)
    return json.loads(text)["data"]["result"] if text else []


def alerts(*states):
    """The alerts in these states, or in any, each with its summary."""
    text = answer("/api/v1/alerts")
    found = json.loads(text)["data"]["alerts"] if text else []
    return {one["labels"]["alertname"]: one["annotations"]["summary"] for one in found if not states or one["state"] in states}


def load(live, seconds):
    """Puts and gets at these nodes, about a hundred a second."""
    end = time.monotonic() + seconds
    for number, node in zip(itertools.count(), itertools.cycle(live)):
        if time.monotonic() > end:
            return
        node.put(f"/v1/shared/load/{number % 10}", b"v")
        node.get(f"/v1/shared/load/{number % 10}")
        time.sleep(0.01)


def dashboard(show, live):
    """Every query of the dashboard has data, and where it names nodes, of all of them."""
    places = {node.ready["health"] for node in live}
    panels = json.loads((OBSERVABILITY / "dashboard.json").read_text())["panels"]
    count, lacking = 0, []
    for panel in panels:
        for target in panel.get("targets", []):
            expression = target["expr"]
            for name, value in VARIABLES.items():
                expression = expression.replace(name, value)
            series = query(expression)
            named = {one["metric"]["instance"] for one in series if "instance" in one["metric"]}
            finite = any(math.isfinite(float(one["value"][1])) for one in series)
            count += 1
            show.say(f"     {panel['title']}: {len(series)} series")
            if not finite or (named and named != places):
                lacking.append(f"{panel['title']} ({expression})")
    show.must(count > 0 and not lacking,
              f"{count - len(lacking)} of {count} queries of the dashboard have data{lab.listed(lacking)}")


def delay_syncs(show, process, delay_us=SLOW_SYNC_US):
    """Makes each sync of a process take longer, until the returned process ends."""
    log = show.dir / "strace.log"
    strace = show.spawn([lab.shutil.which("strace"), "-f", "-p", process.pid, "-o", "/dev/null",
                         "-e", "trace=fsync,fdatasync", "-e", f"inject=fsync,fdatasync:delay_exit={delay_us}"],
                        log=str(log))
    until("strace is attached", lambda: log.exists() and "attached" in log.read_text(), 10)
    return strace


def fill(node):
    """Puts entries until they take most of their memory."""
    for number in range(40):
        node.put(f"/v1/shared/fill/{number}", bytes(25_000))
        samples = dict(line.rsplit(" ", 1) for line in page(node).decode().splitlines() if line[0] != "#")
        if float(samples["dui_shared_bytes"]) > FULL * float(samples["dui_shared_bytes_max"]):
            return
    raise lab.FellShort("40 entries of 25 kB do not fill 1 MiB")


def fires(show, alert, began, limit_s, meanwhile=lambda: time.sleep(0.5)):
    """Waits until an alert fires."""
    while alert not in (firing := alerts("firing")) and time.monotonic() - began <= limit_s:
        meanwhile()
    took = time.monotonic() - began
    show.must(alert in firing, f"{alert} fires after {took:.0f} s, at most {limit_s}: {firing.get(alert, 'it does not')}")


def kill(cluster, node):
    cluster.gone(node)
    node.process.kill()


def until(what, condition, timeout_s):
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            raise lab.FellShort(f"not within {timeout_s} s: {what}")
        time.sleep(0.2)


if __name__ == "__main__":
    verdict.run("prometheus", main, limits=[
        "promtool finds nothing wrong in the metrics and the alerts",
        f"every query of the dashboard has data from {MANAGERS} nodes",
        f"no alert without its cause; with it, each fires within {MINUTE_S_MAX} s, and DuiNoLeader within {NO_LEADER_S_MAX} s",
        f"DuiUnhealthy, which waits for five minutes, within {5 * MINUTE_S_MAX} s",
    ])
