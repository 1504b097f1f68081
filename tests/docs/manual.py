"""Manual: its generated tables are current, and the paths that releases print still lead somewhere.

`DUI_BLESS=1` writes the tables of commands and routes anew.
"""

import os
import re
import unittest

from tests.compat.releases import RELEASES
from tests.docs.commands import PAGES, POINTERS, REPO, blocks, help_of
from tests.harness import story

# The pages that the messages, alerts, help texts and deploy files of a release name.
RELEASED = {REPO / f"docs/{name}.md" for name in (
    "clients", "config", "doctor", "errors", "health", "metrics", "protocol", "security", "services", "sizing",
    "tuning", "operating/compose", "operating/kubernetes", "operating/leader", "operating/swarm", "operating/systemd",
    "api", "consul", "containers", "kubernetes", "locks", "production", "troubleshooting", "upgrade",
    "internals/protocol", "internals/tuning",
)}
TESTED = ("clients/go/examples/service/main.go", "clients/go/examples/service/main_test.go",
          "clients/python/examples/service.py", "clients/python/tests/test_service.py",
          "crates/api/tests/api/functions.rs")


def setUpModule() -> None:
    story.setUpModule()


class Tables(story.Story):
    def test_the_tables_have_the_commands_and_the_routes_of_the_binary(self) -> None:
        [node] = self.together(self.hosts(1)).live
        self.compare("docs/cli.md", "commands", commands(help_of()))
        self.compare("docs/api.md", "routes", routes(node.get("/openapi.json")))

    def compare(self, page: str, name: str, rows: list[str]) -> None:
        text = (REPO / page).read_text(encoding="utf-8")
        before, _, after = re.split(f"<!-- /?{name} -->", text)
        wanted = "\n".join([f"{before}<!-- {name} -->", "", *rows, "", f"<!-- /{name} -->{after}"])
        if os.environ.get("DUI_BLESS") == "1":
            (REPO / page).write_text(wanted, encoding="utf-8")
        else:
            self.assertTrue(text == wanted, f"{page} is stale: DUI_BLESS=1 python3 -m tests.docs.manual")


class Programs(unittest.TestCase):
    def test_each_program_of_the_page_about_services_is_part_of_a_tested_one(self) -> None:
        def flat(text: str) -> str:
            return "\n".join(line.strip() for line in text.splitlines())

        tested = [flat((REPO / path).read_text(encoding="utf-8")) for path in TESTED]
        found = list(blocks(REPO / "docs/write-a-service.md"))
        self.assertEqual({it.language for it in found}, {"go", "python", "rust"})
        for block in found:
            self.assertTrue(any(flat("\n".join(block.lines)) in it for it in tested), f"line {block.line} is stale")

    def test_the_service_in_go_has_no_loop(self) -> None:
        self.assertNotRegex((REPO / TESTED[0]).read_text(encoding="utf-8"), r"(?m)^\s*(for|goto)\b")


class Releases(unittest.TestCase):
    def test_each_page_that_a_release_names_is_there(self) -> None:
        self.assertEqual(RELEASED - POINTERS - set(PAGES), set())

    def test_a_pointer_is_one_line_for_a_path_that_a_release_names(self) -> None:
        self.assertEqual(POINTERS - RELEASED, set())
        for path in POINTERS:
            self.assertRegex(path.read_text(encoding="utf-8"), r"\A# Moved\nSee \[.*\)\.\n\Z")

    def test_only_the_page_about_upgrades_and_the_changelog_name_the_commit_of_a_release(self) -> None:
        naming = {path.relative_to(REPO).as_posix() for path in (*PAGES, *REPO.glob("*.md"), *REPO.glob("*/README.md"))
                  if any(release.commit[:7] in path.read_text(encoding="utf-8") for release in RELEASES)}
        self.assertEqual(naming, {"CHANGELOG.md", "docs/upgrade.md"})


def commands(text: str) -> list[str]:
    """The table of the commands in `dui --help`, under the titles of their groups."""
    rows = ["| command | what it does |", "|---|---|"]
    for title, group in re.findall(r"(?m)^(\S.*):\n((?:  [a-z-]+  +.*\n)+)", text):
        rows.append(f"| | **{title}** |")
        rows += [f"| `dui {name}` | {about} |" for name, about in re.findall(r"  (\S+) +(.*)", group)]
    return rows


def routes(document: dict) -> list[str]:
    """The table of the operations in an OpenAPI document."""
    rows = ["| route | role | what it does |", "|---|---|---|"]
    for path, methods in sorted(document["paths"].items()):
        for method, operation in methods.items():
            role, summary = operation.get("x-dui-role", "none"), " ".join(operation["summary"].split())
            rows.append(f"| `{method.upper()} {path}` | {role} | {summary} |")
    return rows


if __name__ == "__main__":
    unittest.main(verbosity=2)
