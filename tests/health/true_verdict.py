"""The verdict is bad and names the host while programs fail there, and it is healthy soon after the faults.

Three managers and two workers of `dui init` get random faults, singly and in pairs. Probes on each host put, lock,
resolve a name, verify TLS and look for a fresh backup. `dui status` is asked on each host that has no fault.
SOAK_SEED selects other faults.
"""

import contextlib
import os
import random
import signal
import time

from tests.harness import faults, lab, net, verdict
from tests.health import probes
from tests.health.ward import Ward, blocked, frozen, unrenewed
from tests.robustness.fleet import binary, eventually, name, require

MINUTES = verdict.amount("SOAK_MINUTES", 30)
FAILING_S, HEALED_S, FAULT_S, CERTIFICATE_S = 30, 60, 50, 60


def clock(host):
    return host.show.dir / f"clock-{host.number}"


def set_clock(host, offset):
    new = clock(host).with_suffix(".new")
    new.write_text(f"{offset:+}\n")
    new.rename(clock(host))


@contextlib.contextmanager
def between(begin, end):
    begin()
    yield
    end()


def catalog(ward, host, leader):
    """The faults that this host can have, by name."""
    process, port = ward.node(host).process, f'iifname "{host.port}"'
    found = {
        "narrow link": lambda: faults.narrowed(host),
        "no packet leaves": lambda: faults.dropping(f"mute{host.number}", f"{port} drop"),
        "no stream leaves": lambda: faults.dropping(f"tcp{host.number}", f"{port} tcp dport 7781 drop"),
        "full disk": lambda: faults.filled(ward.directory(host)),
        "hung disk": lambda: frozen(ward.directory(host)),
        "slow disk": lambda: faults.slow_syncs(ward.show, [process.pid], 1_800_000),
        "clock ahead": lambda: between(lambda: set_clock(host, 7_200), lambda: set_clock(host, 0)),
        "clock behind": lambda: between(lambda: set_clock(host, -7_200), lambda: set_clock(host, 0)),
        "pause": lambda: between(lambda: process.signal(signal.SIGSTOP), lambda: process.signal(signal.SIGCONT)),
        "starved": lambda: faults.starved(process),
        "crash": lambda: between(lambda: ward.crash(host), lambda: ward.start(host)),
    }
    if host is not leader:
        found["no link to the leader"] = lambda: faults.severed(host, leader)
    if host in ward.voters:
        return found | {"no backups": lambda: blocked(probes.backups(host))}
    return found | {"no renewal": lambda: unrenewed(host)}


def untruths(ward, victims, failing, lie=None):
    """What is wrong with the verdicts while these probes fail. `lie` replaces a part of each verdict."""
    for observer in set(ward.hosts) - victims:
        # A manager with a wrong clock can have spoiled the certificate of a sound host.
        if any(it.host is observer and it.attempt is probes.verify_tls and it.failing_s for it in ward.probes):
            continue
        status = ward.status(observer) | (lie or {})
        text = " ".join(it["node"] + " " + it["cause"] for it in status["conditions"] if it["severity"] != "info")
        for probe in failing:
            # If sound hosts fail too, the verdict may name the cause instead of each host that suffers.
            sound = (it for it in ward.probes if it.attempt is probe.attempt and it.host not in victims)
            is_general = any(it.failing_s for it in sound)
            is_named = any(name(it) in text for it in [probe.host, *(victims if is_general else [])])
            if probe.failing_s >= FAILING_S and (status["verdict"] == "healthy" or not is_named):
                yield f"{probe.name} fails, and {name(observer)} says {status['verdict']}: {text}"


def heal(ward):
    """Returns the seconds until all probes pass and all verdicts are healthy."""
    began = time.monotonic()

    def is_healed():
        late = [it.name for it in ward.probes if it.passed < began or it.failing_s]
        require(not late, f"these probes fail: {late}")
        return ward.check_healthy()

    eventually("the cluster heals by itself", is_healed, 3 * HEALED_S)
    return time.monotonic() - began


def episode(show, ward, chance, kinds):
    """Returns the probes that have failed for long."""
    leader, victims, seen, wrong = ward.leader(), {}, set(), set()
    with contextlib.ExitStack() as active:
        for kind in kinds:
            able = [it for it in [*ward.hosts, leader] if it not in victims and kind in catalog(ward, it, leader)]
            host = chance.choice(able)
            victims[host] = f"{kind} at {name(host)}" + (", the leader" if host is leader else "")
            active.enter_context(catalog(ward, host, leader)[kind]())
        end = time.monotonic() + FAULT_S + CERTIFICATE_S * ("no renewal" in kinds)
        while time.monotonic() < end:
            lab.pause(2)
            if failing := [it for it in ward.probes if it.failing_s >= FAILING_S]:
                seen.update(failing)
                wrong.update(untruths(ward, set(victims), failing))
                ward.lies = [it for it in ward.lies if not any(untruths(ward, set(victims), failing, it))]
    what = "; ".join(victims.values())
    show.must(not wrong, f"{what}: {len(seen)} probes fail, and the verdict tells" + lab.listed(sorted(wrong)))
    took = heal(ward)
    show.must(took <= HEALED_S, f"{what}: healthy {took:.0f} s after the end")
    return seen


def flags(host):
    backups = ["--backup-dir", probes.backups(host), "--backup-interval", f"{probes.BACKUP_EVERY_S}s"]
    of_manager = [*backups, "--certificate-life", f"{CERTIFICATE_S}s"]
    return ["--dns-port", probes.DNS_PORT, *(of_manager if host.number <= 3 else [])]


def with_clock(host):
    return ["/usr/bin/env", f"LD_PRELOAD={faults.faketime()}", f"FAKETIME_TIMESTAMP_FILE={clock(host)}",
            "FAKETIME_CACHE_DURATION=1", "FAKETIME_DONT_FAKE_MONOTONIC=1"]


def play(show, minutes):
    show.binary = lab.dynamic(binary())
    lab.enter_namespace()
    hosts, chance = net.hosts(show, 5), random.Random(os.environ.get("SOAK_SEED", "1"))
    with faults.disks(show, hosts, faults.ext4):
        for host in hosts:
            set_clock(host, 0)
        ward = Ward(show, hosts, flags, with_clock)
        ward.begin()
        for host in hosts:
            ward.succeed(host, "service", "register", "web", "--port", "80")
        ward.probes, ward.lies = probes.start(ward), [{"verdict": "healthy"}, {"conditions": []}]
        heal(ward)
        kinds = sorted({kind for host in hosts for kind in catalog(ward, host, None)})
        end, left, seen = time.monotonic() + minutes * 60, [], set()
        while time.monotonic() < end:
            left = left or chance.sample(kinds, len(kinds))
            count = chance.choice([1, 2, 2])
            seen |= {it.attempt.__name__ for it in episode(show, ward, chance, left[:count])}
            del left[:count]
        for probe in ward.probes:
            probe.over.set()
        show.must(not ward.lies, "the check finds a planted verdict that is healthy, and one that names no host")
        show.must(seen, f"these probes have put the verdict to the test: {sorted(seen)}")


def limits(minutes):
    return [f"{minutes:g} minutes of faults: if a probe fails for {FAILING_S} s, the verdict is bad and names the host",
            f"within {HEALED_S} s after the faults, all probes pass and the verdict is healthy"]


if __name__ == "__main__":
    verdict.run("true-verdict", lambda show: play(show, MINUTES), limits(MINUTES), namespace=False)
