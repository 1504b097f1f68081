"""Stories of the files in deploy. They need neither Docker nor a cluster.

    files.py [TEST…]
"""

import base64
import itertools
import json
import pathlib
import re
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

import yaml

from tests.deploy import lookup
from xtask import charts

REPO = pathlib.Path(__file__).resolve().parents[2]
# Ten times as fast as the one in Python, where it is there.
Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def objects(**values):
    """The objects that these values give, by kind and name."""
    texts = charts.rendered(values).values()
    found = [one for text in texts for one in yaml.load_all(text, Loader) if one]
    named = {(one["kind"], one["metadata"]["name"]): one for one in found}
    assert len(named) == len(found), "two objects have one name"
    return named


def pod(found, kind, name):
    return found[kind, name]["spec"]["template"]["spec"]


def settings(spec):
    return {one["name"]: one.get("value") for one in spec["containers"][0]["env"]}


def secrets(running=None, **values):
    """The files of the chart's secrets, by their names. `running` has the files of the secret before an upgrade."""
    if running is None:
        text = charts.rendered(values)["secret.yaml"]
    else:
        data = {name: base64.b64encode(content.encode()).decode() for name, content in running.items()}
        with lookup.serving([{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "dui"}, "data": data}]) as flags:
            text = charts.rendered(values, *flags)["secret.yaml"]
    return {one["metadata"]["name"]: {name: base64.b64decode(content).decode() for name, content in one["data"].items()}
            for one in yaml.load_all(text, Loader)}


def mib(size):
    """The MiB of a size such as 1Gi, 256MiB or 8G."""
    number, unit = re.search(r"(\d+)([MG])", size).groups()
    return int(number) * {"M": 1, "G": 1024}[unit]


class Sizes(unittest.TestCase):
    """The rules of docs/production.md."""

    def sizes(self, **values):
        """The quota, the memory limit and the volume of the chart's managers."""
        spec = objects(**values)["StatefulSet", "dui-manager"]["spec"]
        manager = spec["template"]["spec"]
        limits = manager["containers"][0]["resources"].get("limits", {})
        volume = spec["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"]
        return settings(manager).get("DUI_QUOTA_BYTES"), limits.get("memory"), volume

    def test_every_memory_limit_and_volume_holds_its_quota(self):
        quota, memory, volume = self.sizes()
        self.assertGreaterEqual(mib(volume), 4 * mib(quota))
        compose = yaml.safe_load((REPO / "deploy/docker/compose.yaml").read_text())["services"]["m1"]
        swarm = yaml.safe_load((REPO / "deploy/swarm/stack.yml").read_text())["services"]["manager"]
        shipped = [(quota, memory), (compose["environment"]["DUI_QUOTA_BYTES"], compose["mem_limit"]),
                   (swarm["environment"]["DUI_QUOTA_BYTES"], swarm["deploy"]["resources"]["limits"]["memory"])]
        for quota, memory in shipped:
            self.assertGreaterEqual(mib(memory), 2 * mib(quota) + 816)

    def test_an_upgrade_sets_no_limit_on_a_release_that_runs_without_one(self):
        for size, is_limited in (("1Gi", True), ("20Gi", False)):
            running = objects(managers={"persistence": {"size": size}})
            with lookup.serving([running["StatefulSet", "dui-manager"]]) as flags:
                text = "".join(charts.rendered({}, *flags).values())
            self.assertEqual(("DUI_QUOTA_BYTES" in text, "memory: 1536Mi" in text), (is_limited, is_limited))

    def test_an_upgrade_keeps_the_volume_and_the_sizes_that_a_release_has_chosen(self):
        self.assertEqual(self.sizes(), ("256MiB", "1536Mi", "1Gi"))
        self.assertEqual(self.sizes(managers={"persistence": {"size": "20Gi"}}), (None, None, "20Gi"))
        self.assertEqual(self.sizes(settings={"DUI_QUOTA_BYTES": "1GiB"}), ("1GiB", None, "1Gi"))
        self.assertIsNone(self.sizes(settings={"DUI_SHARED_MEMORY": "4GiB"})[1])
        self.assertIsNone(self.sizes(managers={"resources": {"requests": {"memory": "4Gi"}}})[1])
        self.assertEqual(self.sizes(managers={"resources": {"limits": {"memory": "3Gi"}}})[1], "3Gi")


class Chart(unittest.TestCase):
    def test_the_files_for_kubectl_are_what_the_chart_gives(self):
        done = subprocess.run(["python3", "-m", "xtask.chart", "--check"], cwd=REPO, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_every_combination_of_values_gives_valid_objects(self):
        choices = {
            "managers": [{"persistence": {"enabled": on, "storageClass": kind}} for on in (True, False)
                         for kind in ("", "fast")],
            "workers": [{"kind": "Deployment"}, {"replicas": 0},
                        {"kind": "DaemonSet", "nodeSelector": {"disk": "ssd"}}],
            "secrets": [{"existing": ""}, {"existing": "mine", "workers": "theirs"}],
            "settings": [{}, {"DUI_LOG_FORMAT": "json", "DUI_VOTERS_MAX": 3}],
            "serviceMonitor": [{"enabled": False}, {"enabled": True, "labels": {"team": "a"}}],
            "networkPolicy": [{"enabled": True}, {"enabled": False}],
        }
        combinations = [dict(zip(choices, values)) for values in itertools.product(*choices.values())]
        with ThreadPoolExecutor(2) as pool:
            results = [pool.submit(objects, **values) for values in combinations]
        for values, result in zip(combinations, results):
            with self.subTest(values):
                found = result.result()
                self.assertIn(("StatefulSet", "dui-manager"), found)
                secret = values["secrets"]["existing"]
                self.assertEqual(("Secret", "dui") in found, not secret)
                volumes = pod(found, "StatefulSet", "dui-manager")["volumes"]
                self.assertEqual(volumes[0]["secret"]["secretName"], secret or "dui")

    def test_a_pod_is_killed_only_after_it_has_had_time_to_leave(self):
        for stop, fits in ({"drain": 5, "leave": 40, "gracePeriod": 46}, True), \
                          ({"drain": 5, "leave": 40, "gracePeriod": 45}, False), \
                          ({"drain": 30}, False):
            if fits:
                spec = pod(objects(stop=stop), "StatefulSet", "dui-manager")
                self.assertEqual(spec["terminationGracePeriodSeconds"], 46)
                self.assertEqual(settings(spec)["DUI_DRAIN"], "5s")
            else:
                with self.assertRaisesRegex(charts.Refused, "Raise stop.gracePeriod"):
                    objects(stop=stop)

    def test_a_large_number_reaches_the_node_as_it_was_written(self):
        chart = objects(settings={"DUI_QUOTA_BYTES": 536870912})
        found = settings(pod(chart, "StatefulSet", "dui-manager"))
        self.assertEqual(found["DUI_QUOTA_BYTES"], "536870912")

    def test_the_managers_can_hold_the_cluster_version(self) -> None:
        chart = objects(settings={"DUI_HOLD_VERSION": True})
        self.assertEqual(settings(pod(chart, "StatefulSet", "dui-manager"))["DUI_HOLD_VERSION"], "true")

    def test_settings_cannot_make_a_stop_longer_than_the_grace_period(self):
        for name in "DUI_DRAIN", "DUI_LEAVE_TIMEOUT":
            with self.assertRaisesRegex(charts.Refused, f"settings.{name} .* Set stop.drain or stop.leave"):
                objects(settings={name: "2m"})

    def test_managers_without_a_volume_must_all_be_able_to_vote(self):
        def managers(replicas, volumes):
            return {"replicas": replicas, "persistence": {"enabled": volumes}}
        objects(managers=managers(5, False))
        objects(managers=managers(7, True))
        objects(managers=managers(7, False), settings={"DUI_VOTERS_MAX": "7"})
        for replicas, given in (7, {}), (5, {"DUI_VOTERS_MAX": 3}):
            with self.assertRaisesRegex(charts.Refused, f"settings.DUI_VOTERS_MAX={replicas}"):
                objects(managers=managers(replicas, False), settings=given)

    def test_managers_without_a_volume_are_ephemeral(self):
        found = objects(managers={"persistence": {"enabled": False}})
        self.assertNotIn("volumeClaimTemplates", found["StatefulSet", "dui-manager"]["spec"])
        given = settings(pod(found, "StatefulSet", "dui-manager"))
        self.assertEqual((given["DUI_EPHEMERAL"], given.get("DUI_DATA_DIR")), ("true", None))

    def test_managers_prefer_different_zones_and_each_node_is_told_its_own(self) -> None:
        label = "topology.kubernetes.io/zone"
        from_label = {"valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{label}']"}}}
        for given, source in (None, from_label), ({"DUI_ZONE": ""}, {"value": ""}):
            found = objects(settings=given)
            manager = pod(found, "StatefulSet", "dui-manager")
            for spec in manager, pod(found, "Deployment", "dui-worker"):
                zones = [one for one in spec["containers"][0]["env"] if one["name"] == "DUI_ZONE"]
                self.assertEqual(zones, [{"name": "DUI_ZONE", **source}])
            [rule] = manager["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
            selector = found["StatefulSet", "dui-manager"]["spec"]["selector"]
            self.assertEqual(rule["podAffinityTerm"], {"topologyKey": label, "labelSelector": selector})

    def test_nodes_that_are_not_ready_can_be_found(self):
        service = objects()["Service", "dui-nodes"]["spec"]
        self.assertTrue(service["publishNotReadyAddresses"])
        self.assertEqual({(port["port"], port["protocol"]) for port in service["ports"]},
                         {(7781, "TCP"), (7781, "UDP"), (8888, "TCP")})

    def test_a_release_with_another_name_finds_its_own_nodes_only(self):
        found = charts.rendered({}, release="blue")
        self.assertIn("value: dns:blue-dui-nodes", found["managers.yaml"])
        self.assertIn("app.kubernetes.io/instance: blue", found["services.yaml"])


class Secrets(unittest.TestCase):
    """Workers get neither the admin token nor the private half of the managers' key."""

    OLD = {"cluster.key": "key", "tokens": "hashes", "admin.token": "token", "server.pem": "certificate"}

    def test_a_new_release_demands_the_proof_and_its_workers_have_a_secret_of_their_own(self):
        made = secrets()
        shared = ("cluster.key", "tokens", "managers.pub")
        self.assertEqual(made["dui-workers"], {name: made["dui"][name] for name in shared})
        self.assertRegex(made["dui"]["managers.key"], r"\Aprivate \S+\n\Z")
        self.assertRegex(made["dui"]["managers.pub"], r"\Apublic \S+\n\Z")
        for values, name in ({}, "dui-workers"), ({"existing": "mine", "workers": "theirs"}, "theirs"):
            worker = pod(objects(secrets=values), "Deployment", "dui-worker")
            self.assertEqual([volume["secret"]["secretName"] for volume in worker["volumes"]], [name])
            self.assertEqual(settings(worker)["DUI_MANAGERS_KEY_FILE"], "/secrets/managers.pub")
            self.assertNotIn("DUI_TOKEN_FILE", settings(worker))

    def test_an_upgrade_keeps_all_files_and_demands_the_proof_only_when_told(self):
        with self.assertRaisesRegex(charts.Refused, "Upgrade without it first"):
            secrets(self.OLD, secrets={"demandProof": True})
        adopting = secrets(self.OLD)
        self.assertLessEqual(self.OLD.items(), adopting["dui"].items())
        self.assertEqual(set(adopting["dui-workers"]), {"cluster.key", "tokens", "managers.pub", "server.pem"})
        self.assertEqual(json.dumps(adopting).count("\\nproof optional\\n"), 3)
        self.assertEqual(secrets(adopting["dui"]), adopting)
        demanding = secrets(adopting["dui"], secrets={"demandProof": True})
        self.assertEqual(json.dumps(demanding), json.dumps(adopting).replace("proof optional\\n", ""))
        self.assertEqual(secrets(demanding["dui"]), demanding)

    def test_prepared_secrets_stay_as_they_are_and_a_release_keeps_its_kind(self):
        prepared, manager = {"secrets": {"prepared": True}}, ("StatefulSet", "dui-manager")
        found = objects(**prepared)
        self.assertNotIn("Secret", [kind for kind, _ in found])
        self.assertNotIn("dui.secrets", str(found["Deployment", "dui-worker"]))
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "dui"}, "data": {"dui.secrets": ""}}
        for existing in secret, found[manager]:
            with lookup.serving([existing]) as flags:
                self.assertEqual(charts.rendered({}, *flags), charts.rendered(prepared))
        with lookup.serving([objects()[manager]]) as flags, self.assertRaisesRegex(charts.Refused, "has key files"):
            charts.rendered(prepared, *flags)
        with self.assertRaisesRegex(charts.Refused, "must not get dui.secrets"):
            objects(secrets={"prepared": True, "existing": "mine"})

    def test_an_existing_secret_alone_works_as_before(self):
        found = objects(secrets={"existing": "mine"})
        for spec in pod(found, "Deployment", "dui-worker"), pod(found, "StatefulSet", "dui-manager"):
            self.assertEqual(spec["volumes"][0]["secret"]["secretName"], "mine")
            self.assertNotIn("DUI_MANAGERS_KEY_FILE", settings(spec))

    def test_values_that_cannot_work_are_refused(self):
        for values, remedy in (({"workers": "theirs"}, "Set both"), ({"existing": "a", "workers": "a"}, "must differ"),
                               ({"existing": "a", "workers": "b", "demandProof": True}, "delete the line")):
            with self.assertRaisesRegex(charts.Refused, remedy):
                objects(secrets=values)

    def test_no_worker_and_no_program_of_the_other_files_has_them(self):
        compose, swarm = (yaml.safe_load((REPO / "deploy" / name).read_text())["services"]["worker"]["secrets"]
                          for name in ("docker/compose.yaml", "swarm/stack.yml"))
        for names in compose, [secret["source"] for secret in swarm]:
            self.assertEqual(names, ["cluster_key", "tokens", "managers_pub"])
        programs = yaml.safe_load((REPO / "deploy/programs/compose.yaml").read_text())["secrets"]
        self.assertEqual(programs, {"token": {"file": "../docker/secrets/programs.token"}})
        mounted = re.findall(r"secretName: (\S+)", (REPO / "deploy/programs/kubernetes.yaml").read_text())
        self.assertEqual(set(mounted), {"programs"})


class Files(unittest.TestCase):
    def test_an_image_is_the_same_however_it_is_built(self):
        def settings_of(name):
            lines = (REPO / "deploy/docker" / name).read_text().split("FROM scratch\n")[1].splitlines()
            return [line for line in lines if not line.startswith("COPY")]
        self.assertEqual(settings_of("Dockerfile"), settings_of("Dockerfile.build"))

    def test_docker_gets_every_crate_that_the_image_is_built_from(self):
        folders = re.findall(r'path = "(\w+)/', (REPO / "Cargo.toml").read_text())
        kept = (REPO / ".dockerignore").read_text().splitlines()
        self.assertLessEqual({f"!{folder}" for folder in folders}, set(kept))

    def test_every_script_can_be_parsed_and_run(self):
        scripts = [*(REPO / "deploy").rglob("*.sh"), *(REPO / "deploy/debian").glob("p*")]
        self.assertGreater(len(scripts), 5)
        for script in scripts:
            shell = script.read_text().splitlines()[0].removeprefix("#!").split()[-1]
            subprocess.run([shell, "-n", script], check=True)
            self.assertTrue(script.stat().st_mode & 0o100, script)

    def test_the_objects_in_the_documents_are_valid(self):
        for path in (REPO / "docs").glob("*.md"):
            for block in path.read_text().split("```yaml\n")[1:]:
                self.assertTrue(list(yaml.load_all(block.split("```")[0], Loader)), path)

    def test_the_dashboard_is_valid_and_every_alert_has_its_remedy(self):
        folder = REPO / "deploy/observability"
        self.assertTrue(json.loads((folder / "dashboard.json").read_text())["panels"])
        [group] = yaml.safe_load((folder / "alerts.yaml").read_text())["groups"]
        alerts = [rule["alert"] for rule in group["rules"]]
        documented = re.findall(r"^\| `(Dui\w+)` \|", (REPO / "docs/metrics.md").read_text(), re.MULTILINE)
        self.assertEqual(alerts, documented)

    def test_managers_are_told_how_many_create_the_cluster(self):
        compose = yaml.safe_load((REPO / "deploy/docker/compose.yaml").read_text())["services"]
        managers = [name for name, one in compose.items() if "DUI_EXPECT" in one["environment"]]
        self.assertEqual([compose[name]["environment"]["DUI_EXPECT"] for name in managers], ["3"] * 3)
        self.assertEqual([compose[name]["volumes"] for name in managers], [[f"{name}:/data"] for name in managers])

    def test_the_programs_run_by_a_lock_or_an_election_and_can_reach_the_nodes(self):
        compose = yaml.safe_load((REPO / "deploy/programs/compose.yaml").read_text())["services"]
        managers = yaml.safe_load((REPO / "deploy/docker/compose.yaml").read_text())["services"]
        for name, one in compose.items():
            self.assertRegex(" ".join(one["command"]), rf"dui (lock|elect) {name}\b.* -- ", name)
            nodes = one["environment"]["DUI_ADDR"].split(",")
            self.assertLessEqual({node.removesuffix(":7777") for node in nodes}, set(managers), name)
        found = list(yaml.safe_load_all((REPO / "deploy/programs/kubernetes.yaml").read_text()))
        service = objects()["Service", "dui"]
        address = f"http://{service['metadata']['name']}:{service['spec']['ports'][0]['port']}"
        names = set()
        for one in found:
            template = one["spec"].get("jobTemplate", one)["spec"].get("template")
            for container in template["spec"]["containers"] if template else []:
                command = " ".join(container["command"])
                if held := re.match(r"dui (?:lock|elect) (\w+) .*-- ", command):
                    names.add(held[1])
                    self.assertEqual(settings({"containers": [container]})["DUI_ADDR"], address)
        self.assertEqual(names, set(compose))


if __name__ == "__main__":
    unittest.main(verbosity=2)
