"""Jobs: `dui lock` records runs and hands out slot numbers, also with a limited token."""

import json
import re
import signal
import time
from typing import Any

from tests.joining.base import Story

# No run is skipped.
ALWAYS = ("--cooldown", "0s")


class Jobs(Story):
    def setUp(self) -> None:
        super().setUp()
        (self.node,) = self.begin(1, 0)
        self.ann = self.node.host

    def limited(self, name: str, *flags: object) -> list[str]:
        token = self.town.new_token(self.ann, name, *flags)
        self.answers(200, self.node, token)
        return [f"DUI_TOKEN={token}", *self.at(self.node)]

    def results(self, name: str) -> list[Any]:
        runs = self.town.report(self.ann, "locks", name).get("runs", [])
        return [it["exit_code"] if it["state"] == "exited" else it["state"] for it in runs]

    def successes(self) -> dict[str, int]:
        page = self.ann.sh("curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:8888/metrics")
        found = re.findall(r'^dui_job_last_success_timestamp_seconds\{name=(".*")\} (\d+)$', page, re.MULTILINE)
        return {json.loads(name): int(seconds) for name, seconds in found}

    def test_ten_runs_are_kept_with_their_ends_and_the_last_success_outlasts_them(self) -> None:
        town, name, began = self.town, 'job "1"\n', int(time.time())
        env, line = self.limited("cron", "--prefix", "job"), ("lock", name, *ALWAYS)
        town.dui(self.laptop, *line, "--", "true", env=env)
        town.dui(self.laptop, "lock", name, "--", "true", env=env)
        self.assertEqual(self.results(name), [0])
        success = self.successes()[name]
        self.assertTrue(began <= success <= time.time(), success)
        lease = town.report(self.ann, "get", f"{name}.runs", "--consistent")["lease"]
        for code in range(1, 9):
            done = town.attempt(self.laptop, *line, "--", "sh", "-c", f"exit {code}", env=env)
            self.assertEqual((done.returncode, done.stderr), (code, ""))
        self.fails("--timeout", self.ann, *line, "--timeout", "50ms", "--", "sleep", 600)
        process, _ = self.background(self.ann, town.argv(self.ann, *line, "--ttl", "3s", "--", "sleep", 600))
        town.until("it runs", lambda: self.results(name)[0] == "running")
        process.signal(signal.SIGKILL)
        town.until("it is lost", lambda: self.results(name) == ["lost", "timeout", *range(8, 0, -1)])
        self.assertRegex(town.dui(self.laptop, "locks", name, env=env), r"(?s)lost.*exit code 8.*last success: \d")
        self.assertEqual(self.successes(), {name: success})
        self.assertEqual(town.report(self.ann, "get", f"{name}.runs", "--consistent")["lease"], lease)

        town.dui(self.laptop, *line, "--", "true", env=[*env, *self.set_clock(self.laptop, "+2h")])
        self.assertEqual(self.successes(), {name: 0}, "a success in the future silences no alert")
        town.dui(self.laptop, *line, "--", "true", env=env)
        self.assertGreaterEqual(self.successes()[name], success)

    def test_a_run_is_recorded_although_the_question_for_the_cluster_version_breaks_once(self) -> None:
        request = b"GET /v1/health"
        begins = f"tcp dport 7777 @ih,0,{8 * len(request)} 0x{request.hex()}"
        self.ann.nft(("input", f"{begins} limit rate 1/day burst 1 packets counter reject with tcp reset"))
        env = [*self.limited("cron", "--prefix", "jobs/"), "DUI_ADDR=http://127.0.0.1:7777"]
        self.town.dui(self.ann, "lock", "jobs/x", *ALWAYS, "--", "true", env=env)
        self.assertIn("counter packets 1 ", self.ann.sh("nft", "list", "table", "inet", "show"))
        self.assertEqual(self.results("jobs/x"), [0])

    def test_a_job_runs_although_its_record_or_its_number_is_refused(self) -> None:
        town = self.town
        small = self.limited("small", "--prefix", "c", "--quota", 400)
        narrow = self.limited("narrow", "--prefix", "a/", "--prefix", "a.cooldown")
        town.dui(self.ann, "put", "b.runs", "mine", "--consistent")
        for words, env, warning in (
            (("a", "--slots", 2), [*narrow, "DUI_SLOT=7"], "DUI_SLOT is not set.*'a.slot."),
            (("a", *ALWAYS), narrow, "cannot record.*'a.runs'"),
            (("b", *ALWAYS), [], "another entry"),
            (("c", *ALWAYS, "--value", "x"), small, "cannot record.*quota"),
        ):
            done = town.attempt(self.ann, "lock", *words, "--", "sh", "-c", "echo ran$DUI_SLOT", env=env)
            self.assertEqual((done.returncode, done.stdout), (0, "ran\n"), done.stderr)
            self.assertRegex(done.stderr, warning)
            self.assertNotIn("RESULT", town.dui(self.ann, "locks", words[0], env=env))
        self.assertEqual(town.dui(self.ann, "get", "b.runs", "--consistent").strip(), "mine")
        town.until("no lease is left", lambda: not town.report(self.ann, "lease", "list")["leases"])

    def test_holders_have_different_numbers_and_a_stand_by_gets_the_one_that_is_free(self) -> None:
        town, env = self.town, self.limited("shards", "--prefix", "shard")
        script = "echo $DUI_SLOT; sleep 600"
        argv = town.argv(self.laptop, "lock", "shard", "--slots", 5, "--", "sh", "-c", script, env=env)
        holders = [self.background(self.laptop, argv) for _ in range(5)]
        town.until("all run", lambda: all(out.read_text() for _, out in holders))
        numbers = {int(out.read_text()): process for process, out in holders}
        self.assertEqual(sorted(numbers), [0, 1, 2, 3, 4])
        _, out = self.background(self.ann, town.argv(self.ann, "lock", "shard", "--slots", 5, "--json"))
        numbers[3].signal(signal.SIGTERM)
        town.until("the stand-by holds", out.read_text)
        self.assertEqual(json.loads(out.read_text())["slot"], 3)
        for flags, seen in ((), "7"), (("--slots", 1), "0"):
            inner = town.dui(self.ann, "lock", "inner", *flags, "--", "printenv", "DUI_SLOT", env=["DUI_SLOT=7"])
            self.assertEqual(inner.strip(), seen)
