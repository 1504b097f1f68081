"""Manifests: the crates can be packaged, and all packages have one version. Nothing is compiled."""

import os
import pathlib
import re
import subprocess
import tarfile
import tempfile
import tomllib
import unittest

import yaml

from tests.harness.lab import REPO

WORKSPACE = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]
VERSION = WORKSPACE["package"]["version"]
CRATE_BYTES_MAX = 1 << 20


def tracked(*patterns):
    return subprocess.check_output(["git", "ls-files", *patterns], cwd=REPO, text=True).splitlines()


def toml(path):
    return tomllib.loads((REPO / path).read_text())


class Crates(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        target = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        flags = ["--quiet", "--workspace", "--locked", "--no-verify", "--allow-dirty", "--target-dir", target]
        # Online, cargo would update the index once for each crate.
        subprocess.run(["cargo", "fetch", "--quiet", "--locked"], cwd=REPO, check=True)
        subprocess.run(["cargo", "package", "--offline", *flags], cwd=REPO, check=True)
        cls.crates = []
        for path in target.glob("package/*.crate"):
            with tarfile.open(path) as archive:
                files = {file.name.partition("/")[2]: archive.extractfile(file).read() for file in archive}
            package = tomllib.loads(files["Cargo.toml"].decode())["package"]
            if package.get("publish", True):
                cls.crates.append((path, package, files))
        assert {"dui", "dui-cli", "dui-node"} <= {package["name"] for _, package, _ in cls.crates}

    def test_a_crate_is_small_and_has_a_full_manifest_and_the_licence(self):
        wanted = {"description", "license", "readme", "keywords", "categories", "rust-version"}
        for path, package, files in self.crates:
            with self.subTest(path.name):
                self.assertEqual({field for field in wanted if not package.get(field)}, set())
                self.assertEqual(package["version"], VERSION)
                self.assertEqual(files.get("LICENSE"), (REPO / "LICENSE").read_bytes())
                self.assertLess(path.stat().st_size, CRATE_BYTES_MAX)

    def test_a_crate_has_every_file_that_it_includes(self):
        for path, _, files in self.crates:
            for name, content in files.items():
                for included in re.findall(rb'include(?:_str|_bytes)?!\(\s*"([^"]+)"', content):
                    wanted = os.path.normpath(f"{name}/../{included.decode()}")
                    self.assertTrue(wanted in files, f"{path.name}: {name} needs {wanted}: link it into testdata")


class Repository(unittest.TestCase):
    def test_no_library_is_copied(self):
        self.assertEqual(tracked(":(glob)**/vendor/**", ":(glob)**/third_party/**"), [])

    def test_no_library_is_replaced_since_programs_that_use_our_crates_would_get_the_original(self):
        for path in tracked("*Cargo.toml", "*.cargo/config.toml"):
            self.assertEqual(toml(path).keys() & {"patch", "replace", "source", "paths"}, set(), path)

    def test_every_prerelease_is_pinned_for_programs_without_our_lock_file(self):
        locked = toml("Cargo.lock")["package"]
        direct = {name for one in locked if "source" not in one for name in one.get("dependencies", [])}
        for one in locked:
            if "source" in one and re.match(r"[\d.]+-", one["version"]):
                self.assertIn(one["name"], direct)
                self.assertEqual(WORKSPACE["dependencies"][one["name"]]["version"], f"={one['version']}")

    def test_all_packages_have_one_version(self):
        chart = yaml.safe_load((REPO / "deploy/helm/dui/Chart.yaml").read_text())
        found = [("chart", chart["version"]), ("image of the chart", chart["appVersion"])]
        found += [("wheel", toml("clients/python/pyproject.toml")["project"]["version"])]
        found += [(name, one["version"]) for name, one in WORKSPACE["dependencies"].items() if "path" in one]
        pages = ("install", "production", "containers", "kubernetes", "key-files", "upgrade")
        for path in tracked("deploy", *(f"docs/{page}.md" for page in pages)):
            names = re.findall(r"\bdui(?:_client|_bin)?[-_:](\d+\.\d+\.\d+)", (REPO / path).read_text())
            found += [(path, version) for version in names]
        self.assertEqual([(where, version) for where, version in found if version != VERSION], [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
