"""Stories of the tokens that a cluster keeps, and of logins."""

from tests.harness import joined, lab
from tests.joining.base import Story


class Tokens(Story):
    def test_one_line_gives_a_laptop_a_context(self) -> None:
        manager, worker = self.begin()
        made = self.town.attempt(manager.host, "token", "create", "--role", "write", "--name", "shop",
                                 "--prefix", "shop/")
        self.town.dui(self.laptop, *made.stderr.splitlines()[-1].split()[1:])
        self.assertIn(worker.name, self.town.dui(self.laptop, "members"))
        self.town.dui(self.laptop, "put", "shop/open", "yes", "--consistent")
        self.assertEqual(self.town.dui(manager.host, "get", "shop/open", "--consistent").strip(), "yes")
        self.fails("do not allow", self.laptop, "put", "bank/open", "yes", "--consistent")

    def test_a_revocation_ends_open_watches_and_names_a_node_that_is_cut_off(self) -> None:
        manager, worker, far = self.begin(workers=2)
        town = self.town
        env = [f"DUI_TOKEN={town.token}"]
        watches = [self.background(self.laptop, town.argv(self.laptop, "watch", kind, "news", env=env + self.at(node)))
                   for node in (manager, worker) for kind in ("--shared", "--consistent")]

        def are_open() -> bool:
            town.dui(manager.host, "put", "news", "hello")
            town.dui(manager.host, "put", "news", "hello", "--consistent")
            return all("hello" in out.read_text() for _, out in watches)

        town.until("the watches are open", are_open)
        others = [node for node in town.live if node is not far]
        far.host.nft(("input", f"ip saddr {{ {', '.join(node.host.ip for node in others)} }} drop"))
        done = town.attempt(manager.host, "token", "revoke", "app")
        self.assertIn(far.name, done.stdout + done.stderr)
        self.assertNotIn(worker.name, done.stdout + done.stderr)
        self.assertEqual([town.status(node.host, town.token) for node in (*others, far)], [401] * len(others) + [200])
        for process, out in watches:
            self.assertTrue(process.wait(joined.PATIENCE), out.read_text())
            self.assertIn("token", out.read_text())
        far.host.nft()
        self.answers(401, far, town.token)

    def test_a_restarted_worker_judges_tokens_without_a_manager(self) -> None:
        manager, worker = self.begin()
        town = self.town
        brief = town.new_token(manager.host, "brief", "--ttl", "5s")
        self.answers(200, worker, brief)
        town.until("it is stored", lambda: b"brief" in (town.data_dir(worker.host) / "bulletin").read_bytes())
        town.kill(manager, worker)
        town.launch(worker.host, *worker.words)
        self.answers(200, worker, town.token)
        self.answers(401, worker, brief)

    def test_a_cluster_with_its_own_files_keeps_tokens_beside_its_token_file(self) -> None:
        self.network()
        tokens, clients = self.stage.tokens()
        own, admin = self.cluster([self.host(), self.host()], data=True), ("--token-file", clients["admin"])
        host = own.start("--expect", 1, "--token-file", tokens, role="manager").host
        worker = own.start("--join", host.ip, "--token-file", tokens)
        own.wait("all know the leader", own.leader, joined.PATIENCE)
        kept = {"Authorization": f"Bearer {self.town.new_token(host, 'app', *admin)}"}

        def status(headers: dict[str, str]) -> int:
            worker.headers = headers
            return int(worker.answer("PUT", "/v1/consistent/a", b"1")[0])

        self.town.until("the worker takes the token", lambda: status(kept) == 200)
        self.assertEqual(status(lab.bearer(clients["write"])), 200)
        self.town.dui(host, "token", "revoke", "app", *admin)
        self.assertEqual((status(kept), status(lab.bearer(clients["write"]))), (401, 200))
        self.fails("remove its line", host, "token", "revoke", "write", *admin)
        for command in ("invite",), ("expel", worker.name):
            self.fails('not made by "dui init"', host, *command, *admin)

    def test_a_command_logs_in_as_a_user(self) -> None:
        manager, worker = self.begin()
        town, file = self.town, self.stage.dir / "password"
        admin = town.dui(manager.host, "token", "create", "--role", "admin", "--name", "boss").strip()
        for line in ("user add root:toor", "user grant-role root root", "user add ann:sesame", "role add shop",
                     "role grant-permission shop --prefix readwrite shop/", "user grant-role ann shop", "auth enable"):
            self.etcdctl(manager, f"boss:{admin}", *line.split())
        file.write_text("sesame\n")
        file.chmod(0o600)
        ann, right = ("--consistent", "--user", "ann"), ["DUI_PASSWORD=sesame"]
        town.dui(self.laptop, "put", "shop/a", "1", *ann, "--password-file", file, env=self.at(manager))
        self.assertEqual(town.dui(worker.host, "get", "shop/a", *ann, env=right).strip(), "1")
        self.fails("do not allow", manager.host, "put", "bank/a", "1", *ann, env=right)
        self.fails("password", manager.host, "get", "shop/a", *ann, env=["DUI_PASSWORD=wrong"])
