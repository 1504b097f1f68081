"""Raft: the data and the answers of the managers after a kill at a bad moment.

`kill -9` and a copy of the data directory simulate a crash. The demotion of a manager
is the acknowledged record. The revision of the managers comes from a backup, because a
majority confirms a backup.
"""

import http.client
import json
import shutil
import signal
import threading
import time

from tests.harness import cases, lab, wire
from tests.harness.cases import case
from tests.harness.net import wait_for

# A restored cluster counts from the time since 2026.
REVISIONS_EPOCH_MS, REVISIONS_PER_MS = 1_767_225_600_000, 64
FLAGS = ("--expect", "3", "--voters-max", "3")


def three(stage, *options, **cluster):
    """Starts three managers with data directories, and a stand-by. The leader is the first one."""
    town = stage.cluster(data=True, **cluster)
    first = start(town, *FLAGS, *options)
    town.wait("the first is ready", lambda: first.ready, 10)
    for _ in range(2):
        start(town, *FLAGS, *options, "--join", first.peer)
    leader = town.wait("all name one leader", town.leader, 20)
    managers = sorted(town.live, key=lambda node: node.id != leader["id"])
    # This manager gets no vote. A later command decides whether it may vote.
    # That is a record, and changes nothing else.
    other = start(town, *FLAGS, *options, "--join", first.peer)
    town.wait_all_see_all(30)
    wait_for("three vote", lambda: len(voters(first)) == 3)
    wait_for("a confirmed read", lambda: confirmed(first))
    time.sleep(0.6)
    return town, managers, other


def start(town, *flags, of=None):
    """Starts a manager. With `of`, it replaces this one, with the same address and data."""
    place = {"slot": of.slot, "bind": of.bind} if of else {}
    return town.start(*flags, role="manager", **place)


def ask(node, method, path, body=None, timeout_s=20):
    """Status and body of a response, also if it is an error."""
    connection = http.client.HTTPConnection(node.client, timeout=timeout_s)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        text = answer.read()
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)
    finally:
        connection.close()
    try:
        return answer.status, json.loads(text)
    except ValueError:
        return answer.status, text


def voters(node):
    """The ids of the voters that a node reports."""
    status, answer = ask(node, "GET", "/v1/managers")
    managers = answer.get("managers", []) if status == 200 else []
    return [manager["id"] for manager in managers if manager["part"] in ("leader", "voter")]


def revision_of(backup):
    """The revision in a backup. It is field 4 of the body."""
    return wire.fields(backup[56:])[4]


def confirmed(node):
    """Reads the revision from this node. A majority confirms it. None if there is no majority."""
    status, backup = ask(node, "GET", "/v1/backup", timeout_s=5)
    return revision_of(backup) if status == 200 else None


def acknowledged(node, target, what):
    """Writes one record. Returns the confirmed revision before it, plus one."""
    before = wait_for("a confirmed read", lambda: confirmed(node))
    status, answer = ask(node, "POST", f"/v1/managers/{target.id}/{what}")
    if status != 200:
        raise lab.FellShort(f"{what}: {status} {answer}")
    return before + 1


def kill(town, *nodes):
    """Sends SIGKILL to all of these nodes, as fast as possible."""
    for node in nodes:
        node.process.signal(signal.SIGKILL)
    for node in nodes:
        node.process.wait(5)
        town.gone(node)


# --- entry 2 ---

@case("a leader that is killed and comes back in its own term is elected anew before it confirms a read")
def reads_nothing_old(stage):
    town, (leader, *others), other = three(stage)
    stale, reads, terms = 0, 0, []
    for number in range(6):
        term = ask(leader, "GET", "/v1/leader")[1]["term"]
        target = "promote" if number % 2 else "demote"
        expected = acknowledged(leader, other, target)
        # Stop the other nodes until the leader returns. So none of them can
        # start an election or answer.
        for node in others:
            node.process.signal(signal.SIGSTOP)
        kill(town, leader)
        leader = start(town, *FLAGS, "--join", others[0].peer, of=leader)
        town.wait("the leader is back", lambda: leader.ready, 10)
        time.sleep(0.2)
        answers = []

        def read(node):
            for _ in range(200):
                answers.append(confirmed(node))
                if answers[-1]:
                    break
        askers = [threading.Thread(target=read, args=(node,)) for node in (leader, *others)]
        for asker in askers:
            asker.start()
        time.sleep(0.1)
        for node in others:
            node.process.signal(signal.SIGCONT)
        for asker in askers:
            asker.join()
        read_back = [answer for answer in answers if answer]
        reads += len(read_back)
        stale += sum(answer < expected for answer in read_back)
        elected = wait_for("somebody leads", lambda: town.read() or ask(leader, "GET", "/v1/leader")[1].get("name")
                        and confirmed(leader) and ask(leader, "GET", "/v1/leader")[1])
        terms.append((term, elected["term"]))
        by_id = {node.id: node for node in (leader, *others)}
        leader, *others = sorted(by_id.values(), key=lambda node: node.id != elected["id"])
    stage.say(f"{stale} of {reads} confirmed reads were older than what was acknowledged")
    stage.say(f"terms before and after: {terms}")
    stage.must(stale == 0, f"{reads} reads confirmed right after a restart, {stale} of them old")
    stage.must(all(before < after for before, after in terms), "every restart of a leader is an election")


# --- entry 4 ---

@case("recover --quorum begins from the whole own log: what was acknowledged before kill -9 is there")
def recovers_the_whole_log(stage):
    town, managers, other = three(stage)
    survivor = managers[1]
    expected = acknowledged(managers[0], other, "demote")
    # This is a copy of the disk at this moment. It lacks later news of the leader.
    disk, copy = stage.dir / f"data-{survivor.slot}", stage.dir / "copy"
    shutil.copytree(disk, copy)
    kill(town, *managers, other)
    shutil.rmtree(disk)
    copy.rename(disk)
    back = start(town, *FLAGS, of=survivor)
    town.wait("the survivor is back", lambda: back.ready, 10)
    status, answer = wait_for("it recovers", lambda: recovered(back))
    stage.say(f"acknowledged up to revision {expected}: {status} {answer}")
    stage.must(status == 200 and answer["revision_before"] >= expected,
               f"the new cluster goes on from revision {answer.get('revision_before')}, {expected} was acknowledged")
    stage.must(answer.get("records_unknown", -1) >= 1, "it says of how many records the fate is unknown")
    line = wait_for("it is logged", lambda: back.read() or back.events("cluster_recovered"))[-1]
    stage.must(line.get("records_unknown", -1) >= 1, "and logs that")


def recovered(node):
    """The answer of `recover --quorum`. None if the node still asks to wait."""
    status, answer = ask(node, "POST", "/v1/recover?quorum=true")
    return None if status in (0, 503) or answer.get("code") in ("busy", "has_quorum") else (status, answer)


# --- entry 5 ---

@case("one backup that is restored twice issues no token twice")
def restores_twice(stage):
    lone = stage.cluster(data=True, tag="-old")
    node = start(lone, "--expect", "1")
    wait_for("it leads", lambda: node.read() or (node.ready and confirmed(node)))
    copy = ask(node, "GET", "/v1/backup")[1]
    kill(lone, node)
    copies = [copy]
    # The second round restores the backup of the cluster from the first round.
    for number in range(2):
        tokens = []
        for again in range(2):
            town = stage.cluster(data=True, tag=f"-{number}{again}")
            shutil.rmtree(stage.dir / "data-0")
            new = start(town, "--expect", "3")
            town.wait("it is ready", lambda: new.ready, 10)
            status, answer = ask(new, "PUT", "/v1/restore", copies[-1])
            if status != 200:
                raise lab.FellShort(f"restore: {status} {answer}")
            tokens.append((answer["revision"], answer["revision"] + issued(new)))
            saved = ask(new, "GET", "/v1/backup")[1]
            kill(town, new)
        copies.append(saved)
        (first, last), (second, _) = tokens
        stage.say(f"the first restore issued {first} to {last}, the second begins at {second}")
        stage.must(second > last, f"tokens of restore 2 are above those of restore 1 by {second - last}")
        clock = (time.time_ns() // 1_000_000 - REVISIONS_EPOCH_MS) * REVISIONS_PER_MS
        stage.must(abs(first - clock) < 60_000 * REVISIONS_PER_MS, "and within a minute of the clock")


def issued(node):
    """An upper limit for the number of revisions after the first token."""
    return wait_for("a confirmed read", lambda: confirmed(node)) - ask(node, "GET", "/v1/leader")[1]["revision"] + 100


# --- entry 6 ---

@case("a change that another leader may have made is said to be of unknown outcome, never 'busy'")
def says_unknown(stage):
    town, (leader, *others), other = three(stage)
    kill(town, *others)
    answers = []
    asker = threading.Thread(target=lambda: answers.append(ask(leader, "PUT", "/v1/consistent/open", b"1")))
    asker.start()
    time.sleep(0.3)
    # Only this node has the record. The other nodes elect another leader.
    leader.process.signal(signal.SIGSTOP)
    back = [start(town, *FLAGS, "--join", other.peer, of=node) for node in others]
    elected = wait_for("the others elect", lambda: town.read() or [
        node for node in back for line in node.events("lead_taken")], 8)
    leader.process.signal(signal.SIGCONT)
    asker.join()
    status, answer = answers[0]
    stage.say(f"{elected[0].name} leads; the old leader says {status} {answer}")
    stage.must(isinstance(answer, dict) and answer.get("code") == "outcome_unknown",
               f"the code is {answer.get('code') if isinstance(answer, dict) else answer}")


# --- entry 7 ---

@case("managers with and without a data directory create no cluster together, and say so")
def mixed_at_first_start(stage):
    for disks in (2, 1):
        town = stage.cluster(data=False, tag=f"-mixed{disks}")
        for number in range(3):
            flags = ["--expect", "3"]
            if number < disks:
                flags += ["--data-dir", stage.dir / f"mixed-{disks}-{number}"]
            if number:
                flags += ["--join", town.all[0].peer]
            node = start(town, *flags)
            town.wait("it is ready", lambda: node.ready, 10)
        town.wait_all_see_all(20)
        time.sleep(2.5)
        said = [ask(node, "GET", "/v1/leader")[1] for node in town.live]
        states = [answer["state"] for answer in said]
        stage.must(states == ["unformed"] * 3, f"{disks} with a disk, {3 - disks} without: {', '.join(states)}")
        why = {answer.get("why") or "" for answer in said}
        stage.say(sorted(why)[-1])
        stage.must(all("--data-dir" in word and "--ephemeral" in word for word in why), "each says why")
        kill(town, *town.live)


@case("of three managers, one with a fast and one with a slow disk elect a leader when the third has died")
def fast_and_slow(stage):
    lab.need("strace", "apt-get install strace")
    town, (leader, fast, slow), other = three(stage)
    kill(town, other, slow)
    # From now on, every sync of the log takes 0.9 s. The tracer must not be the
    # parent of the node, so that signals reach the node.
    strace = ["/usr/bin/env", "strace", "-D", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
              "-e", "inject=fsync,fdatasync:delay_exit=900000"]
    plain, stage.binary = stage.binary, wrapped(stage, strace)
    back = start(town, *FLAGS, "--join", leader.peer, of=slow)
    stage.binary = plain
    town.wait("the slow one is back", lambda: back.ready, 30)
    wait_for("it has caught up", lambda: ask(back, "GET", "/v1/leader")[1].get("name"), 30)
    time.sleep(3)
    kill(town, leader)
    began = time.monotonic()
    led = None
    while time.monotonic() - began < 25 and not led:
        time.sleep(0.2)
        answer = ask(fast, "GET", "/v1/leader")[1]
        led = answer.get("name") if isinstance(answer, dict) else None
    longer = [line for node in (fast, back) for line in node.read() or node.events("elections_wait_longer")]
    stage.say(f"leader {led} after {time.monotonic() - began:.1f} s; waited longer {len(longer)} times")
    stage.must(led, "they elect one of them within 25 s")


def wrapped(stage, before):
    """Creates a program that runs the binary under another program. Both end together."""
    path = stage.dir / "wrapped"
    command = " ".join([*before, str(stage.binary)])
    path.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    path.chmod(0o700)
    return str(path)


if __name__ == "__main__":
    cases.run("raft", __doc__)
