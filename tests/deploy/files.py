"""Stories of the files in deploy. They need neither Docker nor a cluster.

    files.py [TEST…]
"""

import base64
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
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
        self.assertIn('value: "dns:blue-dui-nodes"', found["managers.yaml"])
        self.assertIn("app.kubernetes.io/instance: blue", found["services.yaml"])


class OtherPeoplesClusters(unittest.TestCase):
    PREPARED = {"secrets": {"prepared": True}}

    def pods(self, found):
        return pod(found, "StatefulSet", "dui-manager"), pod(found, "Deployment", "dui-worker")

    def test_each_variable_stands_once_and_the_nearest_value_wins(self):
        for kind in {}, self.PREPARED:
            names = {name for spec in self.pods(objects(**kind)) for name in settings(spec) if name.startswith("DUI")}
            given = dict.fromkeys(names - {"DUI_DRAIN", "DUI_LEAVE_TIMEOUT", "DUI_ROLE"}, "5")
            extra = [{"name": name, "value": "extra"} for name in ("POD_IP", "DUI_BIND", "DUI_BIND")]
            manager, worker = self.pods(objects(settings=given, extraEnv=extra, **kind,
                                                workers={"settings": {"DUI_NAME": "own"}}))
            for spec in manager, worker:
                self.assertEqual(len(spec["containers"][0]["env"]), len(settings(spec)))
            self.assertLessEqual((given | {"DUI_BIND": "extra"}).items(), settings(manager).items())
            self.assertEqual(settings(worker)["DUI_NAME"], "own")
            self.assertFalse({"DUI_EXPECT", "DUI_BACKUP_DIR"} & settings(worker).keys())

    def test_ports_follow_the_settings(self):
        ports = {"CLIENT": 1001, "PEER": 1002, "HEALTH": 1003, "ETCD": 1004, "CONSUL": 1005, "DNS": 1006}
        found = objects(settings={f"DUI_{name}_PORT": port for name, port in ports.items()}, dns={"enabled": True},
                        service={"port": 443}, **self.PREPARED)
        self.assertNotRegex(str(found), "7777|7781|8888|8600")
        inner, outer = ({(it["port"], it["protocol"]) for it in rule["ports"]}
                        for rule in found["NetworkPolicy", "dui"]["spec"]["ingress"])
        self.assertEqual(inner, {(1002, "TCP"), (1002, "UDP")})
        declared = self.pods(found)[0]["containers"][0]["ports"]
        self.assertEqual(inner | outer, {(it["containerPort"], it["protocol"]) for it in declared})
        served = [it for (kind, _), one in found.items() if kind == "Service" for it in one["spec"]["ports"]]
        self.assertEqual({it["targetPort"] for it in served}, {it["name"] for it in declared})
        with self.assertRaisesRegex(charts.Refused, "DUI_PEER_PORT must be a fixed port"):
            objects(settings={"DUI_PEER_PORT": 0})
        with self.assertRaisesRegex(charts.Refused, "DUI_PEER_PORT under settings"):
            objects(extraEnv=[{"name": "DUI_PEER_PORT", "value": "1"}])

    def test_a_volume_moves_to_its_directory_but_never_away_from_its_files(self):
        for data, backups, right in (("/var/dui", "/saved/", ["/var/dui", "/saved"]),
                                     ("/data/dui", "/data/saved", ["/data", "/backups"]),
                                     ("/database", "/nfs/dui", ["/database", "/backups"])):
            found = objects(settings={"DUI_DATA_DIR": data, "DUI_BACKUP_DIR": backups}, **self.PREPARED,
                            extraVolumeMounts=[{"name": "nfs", "mountPath": "/nfs"}])
            mounts = {it["name"]: it["mountPath"] for it in self.pods(found)[0]["containers"][0]["volumeMounts"]}
            self.assertEqual([mounts["data"], mounts["backups"]], right)
        found = objects(extraVolumeMounts=[{"name": "nfs", "mountPath": "/backups"}], **self.PREPARED)
        self.assertEqual([it["name"] for it in self.pods(found)[0]["containers"][0]["volumeMounts"]],
                         ["secrets", "data", "nfs"])

    def test_the_platform_can_choose_the_user(self):
        removed = dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"])
        for files in (charts.rendered({}, "--api-versions", "security.openshift.io/v1"),
                      charts.rendered({"podSecurityContext": removed}),
                      charts.rendered({"podSecurityContext": dict.fromkeys(removed, "")})):
            self.assertNotRegex(str(files), "runAsUser|runAsGroup|fsGroup")
            self.assertEqual(str(files).count("runAsNonRoot: true"), 3)
        found = objects(podSecurityContext={"runAsUser": 1000680000}, containerSecurityContext={"privileged": False})
        for spec in *self.pods(found), found["Pod", "dui-test"]["spec"]:
            self.assertEqual(repr(spec["securityContext"]["runAsUser"]), "1000680000")
            self.assertLessEqual({"privileged", "capabilities"}, spec["containers"][0]["securityContext"].keys())

    def test_the_usual_values_reach_their_places_and_change_no_selector(self):
        found = objects(commonLabels={"team": "a", "app.kubernetes.io/name": "x"}, commonAnnotations={"owner": "b"},
                        podAnnotations={"mesh": "on"}, priorityClassName="usual", extraVolumes=[{"name": "tools"}],
                        managers={"priorityClassName": "high", "extraContainers": [{"name": "upload"}],
                                  "extraVolumes": [{"name": "remote"}], "podLabels": {"tier": "0"}})
        for one in found.values():
            self.assertEqual((one["metadata"]["labels"]["team"], one["metadata"]["annotations"]["owner"]), ("a", "b"))
        spec, (manager, worker) = found["StatefulSet", "dui-manager"]["spec"], self.pods(found)
        self.assertLessEqual((spec["selector"]["matchLabels"] | {"tier": "0"}).items(),
                             spec["template"]["metadata"]["labels"].items())
        self.assertEqual(spec["template"]["metadata"]["annotations"], {"owner": "b", "mesh": "on"})
        self.assertEqual([it["priorityClassName"] for it in (manager, worker)], ["high", "usual"])
        self.assertEqual([it["name"] for it in manager["containers"] + manager["volumes"]],
                         ["dui", "upload", "secrets", "tools", "remote"])
        self.assertEqual([it["name"] for it in worker["containers"] + worker["volumes"]], ["dui", "secrets", "tools"])

    def test_a_parent_chart_switches_it_on_and_off(self):
        parent = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(charts.CHART, parent / "charts/dui")
        (parent / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        for enabled in "true", "false":
            text = subprocess.check_output([charts.installed_helm(), "template", parent, "--kubeconfig", os.devnull,
                                            "--set", f"dui.enabled={enabled}"], text=True)
            self.assertEqual({"kind: StatefulSet" in text, "kind:" in text}, {enabled == "true"})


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
        programs = yaml.safe_load((REPO / "deploy/example/compose.yaml").read_text())["x-program"]["secrets"]
        self.assertEqual(programs, ["ca", "token"])
        mounted = re.findall(r"secretName: (\w+)", (REPO / "deploy/example/kubernetes.yaml").read_text())
        self.assertEqual(set(mounted), {"app"})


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

    def test_the_programs_of_the_example_use_the_same_commands_and_can_reach_the_nodes(self):
        compose = yaml.safe_load((REPO / "deploy/example/compose.yaml").read_text())["services"]
        service = objects(**yaml.safe_load((REPO / "deploy/example/values.yaml").read_text()))["Service", "dui"]
        address = f"https://{service['metadata']['name']}:{service['spec']['ports'][0]['port']}"
        found = yaml.safe_load((REPO / "deploy/example/kubernetes.yaml").read_text())["items"]
        self.assertEqual({one["metadata"]["name"] for one in found}, {it for it in compose if "build" in compose[it]})
        for one in found:
            name, spec = one["metadata"]["name"], one["spec"].get("jobTemplate", one)["spec"]["template"]["spec"]
            for command in spec["containers"][0]["command"], compose[name]["command"]:
                self.assertRegex(" ".join(command), rf"dui (lock app/|elect app/|service run ){name}\b.* -- ")
            self.assertEqual({settings(spec)["DUI_ADDR"], compose[name]["environment"]["DUI_ADDR"]}, {address})


if __name__ == "__main__":
    unittest.main(verbosity=2)
