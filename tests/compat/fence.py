"""Fence: only the crates `dui` and `dui-client` get new promised items, and their new types can grow.

An item is promised if the documentation shows it: it is public, and not `#[doc(hidden)]`. Fields, variants and
methods are items too. Implementations of traits are not, because a derived one cannot be hidden.
"""

import pathlib
import typing
from collections.abc import Iterator
from typing import Any

from tests.compat import build, signatures
from tests.compat.releases import RELEASES
from tests.compat.signatures import has_doc
from tests.harness import lab, verdict

FRONT = ("dui", "dui_client")


class Shown(typing.NamedTuple):
    """An item at one of its public paths. `crate` defines it."""

    path: str
    crate: signatures.Crate
    item: Any

    @property
    def kind(self) -> str:
        return str(*self.item["inner"])

    @property
    def name(self) -> str:
        """A method may have the path of a field."""
        return f"{self.path}()" if self.kind == "function" else self.path

    @property
    def shown_by(self) -> str:
        return self.path.partition("::")[0]

    @property
    def identity(self) -> tuple[signatures.Crate, int]:
        return self.crate, self.item["id"]


def fields(crate: signatures.Crate, item: Any) -> list[Any]:
    return [crate.json["index"][str(number)] for number in signatures.members(item["inner"].get("struct"))]


def is_hidden_accessor(block: Shown, item: Any) -> bool:
    """Whether a macro has generated this method for a hidden field. prost does so, and cannot hide the method."""
    if block.kind != "impl" or item["span"] != block.item["span"]:
        return False
    owners = mentions(block.crate, block.item["inner"]["impl"]["for"])
    hidden = [it["name"] for owner in owners for it in fields(owner.crate, owner.item) if has_doc(it, "hidden")]
    return item["name"].removeprefix("set_") in hidden


def walk(shown: Shown, around: tuple[object, ...] = ()) -> Iterator[Shown]:
    """An item, and all that the documentation shows inside it."""
    yield shown
    # Modules can re-export each other.
    if shown.identity in around:
        return
    inner = shown.item["inner"][shown.kind]
    if shown.kind not in ("module", "struct", "union", "enum", "variant", "trait", "impl") or inner.get("trait"):
        return
    for number in [*signatures.members(inner), *inner.get("impls", [])]:
        item = shown.crate.json["index"][str(number)]
        if not item or has_doc(item, "hidden") or is_hidden_accessor(shown, item):
            continue
        inherits = shown.kind in ("enum", "variant", "trait") or "impl" in item["inner"]
        if (inherits or item["visibility"] == "public") and (found := member(shown, item)):
            yield from walk(found, (*around, shown.identity))


def member(parent: Shown, item: Any) -> Shown | None:
    """Follows a re-export, unless it leads out of the workspace."""
    crate, name, target = parent.crate, item["name"], item
    if use := item["inner"].get("use"):
        crate, target = crate.find(use["id"]) or (crate, item)
        name = use["name"] if target is item or not use["is_glob"] else None
        if name and has_doc(target, "hidden") and not has_doc(item, "inline"):
            return None
    return Shown(f"{parent.path}::{name}" if name else parent.path, crate, target)


def promised(directory: pathlib.Path) -> list[Shown]:
    crates = map(signatures.load, sorted(directory.glob("*.json")))
    roots = [Shown(crate.file.stem, crate, crate.json["index"][str(crate.json["root"])]) for crate in crates]
    return [shown for root in roots for shown in walk(root)]


def can_grow(shown: Shown) -> bool:
    has_private = any(field["visibility"] != "public" for field in fields(shown.crate, shown.item))
    return has_private or "non_exhaustive" in shown.item["attrs"]


def mentions(crate: signatures.Crate, value: Any) -> Iterator[Shown]:
    """The types and traits of the workspace in a part of a description."""
    if isinstance(value, dict):
        if "path" in value and (found := crate.find(value["id"])):
            yield Shown(f"{found[0].file.stem}::{found[1]['name']}", *found)
        value = list(value.values())
    if isinstance(value, list):
        for inner in value:
            yield from mentions(crate, inner)


def unexported(shown: Shown, exported: set[object]) -> list[Shown]:
    """What the signature of an item needs beyond `exported`."""

    def lacking(value: Any) -> list[Shown]:
        return [it for it in mentions(shown.crate, value) if it.identity not in exported]

    inner = shown.item["inner"][shown.kind]
    found = lacking(inner)
    if shown.kind == "impl" and inner["trait"]:
        # The documentation omits an implementation that involves a private type or trait.
        if inner["is_synthetic"] or any(it.crate is shown.crate for it in found):
            return []
        found += lacking([shown.crate.json["index"][str(number)]["inner"] for number in inner["items"]])
    return found


def crossings(today: pathlib.Path, releases: list[pathlib.Path]) -> set[str]:
    """Compares directories with descriptions of crates."""
    released = {shown.name for directory in releases for shown in promised(directory)}
    items = promised(today)
    old = {shown.identity for shown in items if shown.name in released}
    exported: set[object] = {shown.identity for shown in items if shown.shown_by == "dui"}
    released_types = {shown.path for shown in items if shown.identity in old and shown.kind in ("struct", "enum")}
    found = set()
    for shown in items:
        if shown.shown_by not in FRONT:
            # A method that `dui` adds to one of its released types cannot be hidden at that type's other path.
            is_of_dui = shown.identity in exported and shown.path.rpartition("::")[0] in released_types
            if shown.name not in released and "::" in shown.path and not is_of_dui:
                found.add(f"{shown.name} is new: make it pub(crate) or #[doc(hidden)]")
        elif shown.kind in ("struct", "enum") and shown.identity not in old and not can_grow(shown):
            found.add(f"{shown.name} cannot grow: make it #[non_exhaustive]")
        if shown.crate.file.stem == "dui":
            found |= {f"{shown.name} names {it.path}: re-export that from dui" for it in unexported(shown, exported)}
    return found


def main(show: verdict.Show) -> None:
    today = build.rustdoc("today", lab.REPO)
    crates = [shown.shown_by for shown in promised(today) if shown.kind != "impl" and "::" in shown.path]
    for name in FRONT:
        show.must(name in crates, f"{name} has {crates.count(name)} promised items")
    found = crossings(today, [build.released_api(release.commit) for release in RELEASES])
    for crossing in sorted(found):
        show.say(f"     {crossing}")
    show.must(not found, f"{len(found)} items cross the fence")


if __name__ == "__main__":
    limits = ["only dui and dui-client have new items; new types can grow; dui re-exports what its signatures name"]
    verdict.run("fence", main, limits, namespace=False)
