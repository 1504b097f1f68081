"""The commands of docs/operating/kubernetes.md work in a real Kubernetes cluster.

The show takes the commands from the page, and does between them what the text says.
After each section, it checks the result. `tests/deploy/kube.py` has the cluster.
"""

import json
import os
import subprocess
import time

from tests.deploy import kube
from tests.docs.commands import blocks
from tests.harness import lab, verdict

PAGE = lab.REPO / "docs/operating/kubernetes.md"
ASK = "kubectl exec dui-manager-0 -- /dui"


class Reader:
    """Follows the page."""

    def __init__(self, show, cluster):
        self.show, self.cluster = show, cluster
        self.unread = [block for block in blocks(PAGE) if block.language == "sh"]

    def commands(self, text):
        """The commands of the next unread block that has this text."""
        block = next(block for block in self.unread if text in "\n".join(block.lines))
        self.unread.remove(block)
        return [command for command, _ in block.steps()]

    def type(self, *commands):
        """Runs commands that must succeed at the first attempt, and prints their output."""
        for command in commands:
            began = time.monotonic()
            output = self.cluster.sh(command)
            self.show.say(f"     $ {command}  ({time.monotonic() - began:.1f} s)")
            # Helm prints the same notes each time.
            for line in output.partition("\nNOTES:")[0].splitlines():
                self.show.say(f"       {line[:150]}")

    def wait(self, what, question, holds):
        """Waits until the answer of the first manager is right. Returns the answer."""
        began = time.monotonic()
        output = self.cluster.until(f"{ASK} {question} --json 2>/dev/null", lambda text: holds(json.loads(text)))
        self.show.say(f"     {what}, after {time.monotonic() - began:.1f} s")
        return json.loads(output)

    def members(self, count):
        """Waits until this many members are alive. Returns the members."""
        def alive(answer):
            return sum(member["state"] == "alive" for member in answer["members"]) == count
        return self.wait(f"{count} members are alive", "members", alive)["members"]

    def voters(self, count):
        """Waits until this many managers vote, and all of them are alive. Returns their ids by name."""
        def of(answer):
            return [manager for manager in answer["managers"] if manager["part"] in ("leader", "voter")]

        def vote(answer):
            return not answer["changing"] and [voter["state"] for voter in of(answer)] == ["alive"] * count
        return {voter["name"]: voter["id"] for voter in of(self.wait(f"{count} managers vote", "managers", vote))}

    def replace(self, *numbers):
        """Deletes these managers with their volumes."""
        self.type(f"kubectl delete pvc {' '.join(f'data-dui-manager-{number}' for number in numbers)} --wait=false",
                  f"kubectl delete pod {' '.join(f'dui-manager-{number}' for number in numbers)}")


def main(show):
    lab.need("docker", "apt-get install docker.io")
    if os.getuid() != 0:
        raise lab.CannotRun("a Kubernetes host needs root")
    with kube.Cluster(lab.binary()) as cluster:
        show.say(f"     {cluster.sh('kubelet --version')}; its API server stores everything in dui")
        reader = Reader(show, cluster)
        for section in (install, upgrade, scale, change_key, lose_node, lose_quorum, uninstall, without_helm):
            section(reader)
        show.must(not reader.unread, "every block of commands has run"
                  + lab.listed([f"line {block.line}" for block in reader.unread]))


def install(reader):
    build, *commands = reader.commands("helm install")
    # The host has no compiler for Rust.
    subprocess.run(build, shell=True, cwd=lab.REPO, check=True, capture_output=True)
    reader.cluster.load(commands[0].split()[2])
    reader.type(*commands)
    reader.members(5)
    reader.type(f"{ASK} put kept yes --consistent")


def upgrade(reader):
    before = reader.voters(3)
    reader.type("kubectl rollout restart statefulset/dui-manager", "kubectl rollout status statefulset/dui-manager")
    reader.show.must(reader.voters(3) == before, "after a restart, the managers have their ids")
    failed = reader.cluster.sh("kubectl logs --selector app.kubernetes.io/component=worker --tail -1")
    reader.show.must("member_left" in failed and "member_failed" not in failed, "the workers saw them leave, not fail")


def scale(reader):
    reader.type(*reader.commands("workers.replicas=10"))
    reader.members(13)
    reader.type("helm upgrade dui deploy/helm/dui --reuse-values --set workers.replicas=2,managers.replicas=5 --wait")
    five = reader.voters(5)
    reader.type(*reader.commands("managers demote"))
    reader.members(5)
    reader.voters(3)
    reader.type(*reader.commands("managers promote"))
    reader.show.must(reader.voters(5) == five, "the removed managers are back with their ids")


def change_key(reader):
    *first, patch, ask = reader.commands("kubectl patch secret")
    reader.type(*first)
    used = []
    for step, edit in (("add", "true"), ("swap", "tac keys >edited; mv edited keys"), ("remove", "sed -i 2d keys")):
        reader.type(edit, patch)

        def agree(answer):
            lists = {tuple(member["keys"] or ()) for member in answer["members"] if member["state"] == "alive"}
            return len(lists) == 1 and not lists & set(used) and len(min(lists)) == (1 if step == "remove" else 2)
        answer = reader.wait(f"{step}: all members have the same keys", "keys", agree)
        used += [tuple(member["keys"] or ()) for member in answer["members"] if member["state"] == "alive"]
        reader.type(ask)
    reader.members(7)


def lose_node(reader):
    lost = reader.voters(5)["dui-manager-2"]
    reader.type(*(command.replace("forget ID", f"forget {lost}") for command in reader.commands("/dui forget")))
    reader.show.must(reader.voters(5)["dui-manager-2"] != lost, "a new manager votes in place of the lost one")


def lose_quorum(reader):
    reader.replace(2, 3, 4)
    reader.cluster.until(f"! {ASK} leader")
    reader.type(*reader.commands("recover --quorum"))
    reader.replace(1, 2, 3, 4)
    reader.voters(5)
    reader.show.must(reader.cluster.until(f"{ASK} get kept --consistent") == "yes", "the entries are recovered")


def uninstall(reader):
    reader.type(*reader.commands("helm uninstall"))
    reader.cluster.until("kubectl get pods,pvc,secrets,statefulsets --output name", lambda names: not names)
    reader.show.say("     nothing is left")


def without_helm(reader):
    reader.type(*reader.commands("kubectl apply"))
    reader.members(5)
    reader.voters(3)
    plain = next(block for block in blocks(PAGE) if "kind: Deployment" in block.lines)
    reader.cluster.sh("kubectl apply --filename -", "\n".join(plain.lines).encode())
    reader.type("kubectl rollout status deployment/small", "kubectl exec deployment/small -- /dui leader")


if __name__ == "__main__":
    verdict.run("kubernetes", main, namespace=False, limits=[
        f"every command of {PAGE.relative_to(lab.REPO)} works in a real cluster, with the result that the page describes"])
