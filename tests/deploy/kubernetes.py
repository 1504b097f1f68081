"""The commands of docs/kubernetes.md work in a real Kubernetes cluster, with key files.

The show takes the commands from the page, and does between them what the text says.
After each section, it checks the result. `tests/deploy/kube.py` has the cluster.
"""

import contextlib
import json
import os
import time

from tests.deploy import holdings, kube, release
from tests.docs.commands import PAGES, blocks
from tests.harness import lab, verdict
from tests.harness.containers import need_image

PAGE = lab.REPO / "docs/kubernetes.md"
ASK = "kubectl exec dui-manager-0 -- /dui"


class Reader:
    """Follows the page, and the blocks of other pages that name this test."""

    def __init__(self, show, cluster):
        self.show, self.cluster = show, cluster
        self.unread = [block for page in [PAGE, *(it for it in PAGES if it != PAGE)] for block in blocks(page)
                        if "tests/deploy/kubernetes.py" in block.reason]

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

    def proof_is(self, state):
        """Waits for this state of the adoption. No secret that a worker mounts may have what only managers get."""
        self.wait(f"the proof is {state}", "keys", lambda answer: holdings.proof_in(json.dumps(answer)) == state)
        files = "kubectl get secret {} --output go-template='{{{{range .data}}}}{{{{base64decode . | println}}}}{{{{end}}}}'"
        token = self.cluster.sh("""kubectl get secret dui -o go-template='{{index .data "admin.token" | base64decode}}'""")
        held = []
        for kind in "statefulset/dui-manager", "deployment/dui-worker":
            names = self.cluster.sh(f"kubectl get {kind} --output jsonpath={{..secretName}}").split()
            held.append(holdings.among("\n".join(self.cluster.sh(files.format(name)) for name in names), token))
        self.show.must(held == [holdings.BOTH, set()], "only managers mount the admin token and the private half")

    def replace(self, *numbers):
        """Deletes these managers with their volumes."""
        self.type(f"kubectl delete pvc {' '.join(f'data-dui-manager-{number}' for number in numbers)} --wait=false",
                  f"kubectl delete pod {' '.join(f'dui-manager-{number}' for number in numbers)}")


def main(show):
    need_image()
    if os.getuid() != 0:
        raise lab.CannotRun("a Kubernetes host needs root")
    with contextlib.ExitStack() as ends:
        old = release.image(f"dui-release-{os.getpid()}", ends.callback)
        cluster = ends.enter_context(kube.Cluster(lab.binary()))
        show.say(f"     {cluster.sh('kubelet --version')}; its API server stores everything in dui")
        reader = Reader(show, cluster)
        for section in (install, add_client, upgrade, scale, change_key, lose_node, lose_quorum, uninstall, without_helm):
            section(reader)
        adopt(reader, old)
        show.must(not reader.unread, "every block of commands has run"
                  + lab.listed([f"line {block.line}" for block in reader.unread]))


def install(reader):
    # The first command builds the image. This machine has done that.
    _, *commands = reader.commands("make image") + reader.commands("helm install")
    reader.cluster.load(commands[0].split()[2])
    reader.type(*commands)
    reader.members(5)
    reader.type(f"{ASK} put kept yes --consistent")
    reader.proof_is("demanded")


def add_client(reader):
    reader.type(*reader.commands("--name programs"))
    ask = "kubectl exec deployment/dui-worker --"
    put = 'dui put by programs --consistent --token-file programs.token --addr "$(kubectl get pods --output ' \
          'jsonpath={.items[0].status.podIP} --selector app.kubernetes.io/component=worker)"'
    reader.cluster.until(put)
    reader.show.must(reader.cluster.tries(f"{ask} /dui get by --consistent")[0], "a worker serves only with a token")
    reader.type("kubectl delete secret programs")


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
    *first, patch, ask = reader.commands("dui keys generate >> keys")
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
    reader.voters(5)
    reader.show.must(reader.cluster.until(f"{ASK} get kept --consistent") == "yes", "the entries are recovered")


def uninstall(reader):
    reader.type(*reader.commands("helm uninstall"))
    reader.cluster.until("kubectl get pods,pvc,secrets,statefulsets --output name", lambda names: not names)
    reader.show.say("     nothing is left")


def without_helm(reader):
    reader.type(*reader.commands("--out admin.token"))
    reader.members(5)
    reader.voters(3)
    reader.proof_is("demanded")
    plain = next(block for block in blocks(PAGE.with_name("key-files.md")) if "kind: Deployment" in block.lines)
    reader.cluster.sh("kubectl apply --filename -", "\n".join(plain.lines).encode())
    reader.type("kubectl rollout status deployment/small", "kubectl exec deployment/small -- /dui leader")
    reader.type("kubectl delete deployment/small service/small", "kubectl delete --filename deploy/kubernetes")


def adopt(reader, old):
    """Installs the release, first with its chart and then with its manifests. Upgrades each installation."""
    cluster = reader.cluster
    cluster.load(old)
    cluster.machine.copy(release.files(), "/root/release")
    cluster.sh(f"docker tag {old} registry.example/dui:old; docker push registry.example/dui:old; "
               "sed --in-place 's|image: dui:.*|image: registry.example/dui:old|' release/kubernetes/*.yaml")
    installations = {
        "secrets.demandProof": ["helm install dui release/helm/dui --set image.repository=registry.example/dui,image.tag=old"],
        "--optional": ["kubectl create secret generic dui --from-file=cluster.key,tokens,admin.token",
                       "kubectl apply --filename release/kubernetes"],
    }
    for text, commands in installations.items():
        reader.type("helm uninstall dui --ignore-not-found", "kubectl delete pvc,secret --all", "rm -f managers.*")
        cluster.until("kubectl get pods --output name", lambda names: not names)
        reader.type(*commands)
        reader.members(5)
        before = reader.voters(3)
        reader.type(f"{ASK} put kept yes --consistent")
        for command in reader.commands(text):
            if "/dui keys" in command:
                reader.type("kubectl rollout status statefulset/dui-manager", "kubectl rollout status deployment/dui-worker")
                reader.proof_is("optional")
                cluster.until(command, lambda said: "it is safe to demand the proof" in said)
            reader.type(command.replace("=TAG", "=0.5.0"))
        reader.proof_is("demanded")
        reader.show.must((reader.voters(3), cluster.sh(f"{ASK} get kept --consistent")) == (before, "yes"),
                         "after the adoption, the cluster has the same voters and entries")


if __name__ == "__main__":
    verdict.run("kubernetes", main, namespace=False, limits=[
        f"every command of {PAGE.relative_to(lab.REPO)} works in a real cluster, with the result that the page describes"])
