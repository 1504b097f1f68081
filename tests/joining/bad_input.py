"""Stories of joins that must fail with a cause and a remedy, and of secrets that must not show.

`join_kills` has the crashes and the wrong clocks.
"""

import base64
import io
import pathlib
import shutil

from tests.harness import net
from tests.joining.base import Story

WRONG_TOKENS = 30


def field(message: bytes, *path: int) -> bytes:
    """The bytes at this path of tags in a message of Protobuf."""
    stream = io.BytesIO(message)

    def number() -> int:
        byte = stream.read(1)[0]
        return byte if byte < 128 else byte - 128 + 128 * number()

    while path:
        key, size = number(), number()
        value = stream.read(size) if key & 7 == 2 else b""
        if key >> 3 == path[0]:
            return field(value, *path[1:])
    return message


class BadInput(Story):
    def cannot_join(self, pattern: str, host: net.Host, *words: object) -> None:
        self.fails(pattern, host, "join", *words)
        self.assertFalse((self.town.data_dir(host) / "host.papers").exists())

    def test_a_bad_token_is_explained_and_leaves_nothing(self) -> None:
        (manager,) = self.begin(workers=0)
        town, host, good = self.town, self.host(), self.town.for_workers
        expired = town.report(manager.host, "invite", "--ttl", "1s")
        used, revoked = town.invite(manager.host, "--uses", 1), town.report(manager.host, "invite")
        town.run(self.host(), "join", used)
        town.dui(manager.host, "invite", "revoke", revoked["id"])
        town.until("it expires", lambda: expired["id"] not in town.dui(manager.host, "invite", "list"))
        mistyped = good[:30] + ("B" if good[30] == "A" else "A") + good[31:]
        for token, cause in ((good[:-7], "cut off"), (mistyped, "mistyped"), (expired["token"], "expired"),
                             (used, "used up"), (revoked["token"], "revoked"), ("", "no token")):
            with self.subTest(cause):
                self.cannot_join(f"{cause}.*dui invite", host, token)
        self.cannot_join("only be a worker.*dui invite --role", host, good, "--role", "manager")
        self.serve(town.run(host, "join", good))
        self.assertEqual(len(town.report(manager.host, "invite", "hosts")["hosts"]), len(town.live))

    def test_many_wrong_tokens_fill_no_log_and_keep_no_host_out(self) -> None:
        (manager,) = self.begin(workers=0)
        town, host, leader = self.town, self.host(), self.town.settle()
        revoked = town.report(manager.host, "invite")
        town.dui(manager.host, "invite", "revoke", revoked["id"])

        def sizes() -> tuple[int, int]:
            return manager.logged().count("\n"), town.report(leader.host, "managers")["managers"][0]["matched"]

        before = sizes()
        for number in range(WRONG_TOKENS):
            self.cannot_join("revoked", host, revoked["token"])
            self.assertEqual(town.status(manager.host, f"duit.{number}"), 401)
        for what, old, new in zip(("lines", "records of Raft"), before, sizes(), strict=True):
            self.assertLess(new - old, WRONG_TOKENS // 2, what)
        self.serve(manager, town.run(host, "join", town.for_workers))

    def test_a_token_or_a_directory_of_another_cluster_is_refused(self) -> None:
        old, worker = self.begin()
        town = self.town
        town.kill(old, worker)
        shutil.rmtree(town.data_dir(old.host))
        new = town.run(old.host, "init")
        self.cannot_join("(another|other|this) cluster.*dui invite", self.host(), town.for_workers)
        papers = town.data_dir(worker.host) / "host.papers"
        before = papers.read_bytes()
        self.fails("another cluster.*--data-dir", worker.host, "join", new.tickets()[1])
        self.fails("has joined a cluster.*--data-dir", worker.host, "init")
        self.assertEqual(papers.read_bytes(), before)

    def test_init_twice_makes_no_second_cluster(self) -> None:
        manager, worker = self.begin()
        self.fails("in use.*stop that node", manager.host, "init")
        self.town.kill(manager)
        again = self.town.run(manager.host, "init")
        self.town.until("it says so", lambda: "exists already" in again.out.read_text())
        self.serve(again, worker)

    def test_the_same_line_works_when_the_managers_are_back(self) -> None:
        *lost, last = self.begin(3, 0)
        town = self.town
        # The line of `dui init` names only the first manager.
        tokens = {"no manager answers": town.for_workers, "majority": town.invite(last.host, "--uses", 1)}
        town.kill(*lost)
        joiners = {cause: town.launch(self.host(), "join", token, "--join-timeout", "0s")
                   for cause, token in tokens.items()}
        for cause, node in joiners.items():
            town.until("the join ends", lambda node=node: node.process.wait(0))
            self.assertRegex(node.logged(), f"(?s){cause}.*same line again")
        back = [town.run(node.host, *node.words) for node in lost]
        self.serve(*back, *[town.run(node.host, *node.words[:2]) for node in joiners.values()])

    def test_no_secret_is_in_a_log_a_process_list_or_a_backup(self) -> None:
        self.network()
        town, trace, backup = self.town, ("--log-level", "trace"), self.stage.dir / "backup"
        (manager,) = town.found([self.host()], [], *trace)
        town.run(self.host(), "join", town.for_managers, *trace)
        self.serve(town.run(self.host(), "join", *trace, env=[f"DUI_JOIN_TOKEN={town.for_workers}"]))
        town.dui(manager.host, "backup", backup)
        places = [backup]
        secrets = {"API token": base64.urlsafe_b64decode(town.token[5:] + "==")}
        for role, ticket in ("manager", town.for_managers), ("worker", town.for_workers):
            secrets[f"line of a {role}"] = ticket.encode()
            secrets[f"invitation of a {role}"] = base64.urlsafe_b64decode(ticket[5:] + "==")[17:37]
        for node in town.live:
            process, data = pathlib.Path(f"/proc/{node.process.pid}"), town.data_dir(node.host)
            places += [pathlib.Path(node.log), process / "cmdline", process / "environ"]
            tags = {"secret": (1,), "TLS key": (2,), "cluster key": (4, 4)}
            if node is manager:
                tags |= {"managers' key": (4, 5), "root": (4, 10, 1), "key of the CA": (4, 10, 2)}
            papers = (data / "host.papers").read_bytes()[24:]
            secrets |= {f"{name} of {node.name}": field(papers, *path).strip() for name, path in tags.items()}
            secrets[f"token of {node.name}"] = (data / "local.token").read_bytes().strip()
        for place in places:
            content = place.read_bytes()
            for name, secret in secrets.items():
                forms = (secret, secret.hex().encode(), str(list(secret)).encode(),
                         base64.b64encode(secret).rstrip(b"="), base64.urlsafe_b64encode(secret).rstrip(b"="))
                self.assertFalse(any(form in content for form in forms), f"{name} in {place}")
