"""The types in a crate's public items, from rustdoc's JSON. cargo-semver-checks does not compare them."""

import functools
import json
import pathlib
import re
from collections.abc import Iterator
from typing import Any

# The paths of items, each with its types.
Items = Iterator[tuple[str, object]]


def changed(old: pathlib.Path, new: pathlib.Path) -> set[str]:
    """The paths of the items that both crates have, but with different types."""
    before, after = read(old), read(new)
    return {path for path in before.keys() & after.keys() if before[path] != after[path]}


def has_only_moved(old: pathlib.Path, new: pathlib.Path, path: str) -> bool:
    """Whether an item has the same members, types and traits, although it may come from another crate now."""
    before, after = (
        {key: types for key, types in read(file).items() if re.match(rf"{path}\b", key)} for file in (old, new)
    )
    added = after.keys() - before.keys()
    # New methods and traits break nothing, but new fields and variants do.
    return bool(before) and before.items() <= after.items() and all(re.search(r"\(\)$| as ", key) for key in added)


@functools.cache
def read(file: pathlib.Path) -> dict[str, object]:
    crate = load(file)
    return dict(crate.walk(crate.json["root"], "", True, ""))


def unless_blanket(value: dict[str, Any]) -> dict[str, Any] | None:
    """Drops the implementations that every type has. They are most of a description, and would fill gigabytes."""
    return (
        None if isinstance(value.get("inner"), dict) and value["inner"].get("impl", {}).get("blanket_impl") else value
    )


class Crate:
    def __init__(self, file: pathlib.Path) -> None:
        self.file, self.json = file, json.loads(file.read_text(), object_hook=unless_blanket)

    def plain(self, value: Any) -> object:
        """Names a type without its module, so that it may move."""
        if isinstance(value, list):
            return [self.plain(inner) for inner in value]
        if not isinstance(value, dict):
            return value
        if "id" in value:
            name = self.json["paths"].get(str(value["id"]), {"path": [value["path"]]})["path"][-1]
            return name, self.plain(value["args"])
        return {key: self.plain(inner) for key, inner in value.items()}

    def walk(self, number: object, parent: str, is_public: bool, alias: str | None = None) -> Items:
        item = self.json["index"].get(str(number))
        if not item:
            if found := self.find(number):
                other, item = found
                yield from other.walk(item["id"], parent, True, alias)
            return
        if not (is_public or item["visibility"] == "public"):
            return
        ((kind, inner),) = item["inner"].items()
        path = "::".join(filter(None, [parent, item["name"] if alias is None else alias]))
        if kind == "use":
            yield from self.walk(inner["id"], parent, True, "" if inner["is_glob"] else inner["name"])
        elif kind == "function":
            inputs = [given for _, given in inner["sig"]["inputs"]]
            yield f"{path}()", self.plain([inputs, inner["sig"]["output"], inner["header"]["is_async"]])
        elif kind == "struct_field":
            yield path, self.plain(inner)
        elif kind in ("constant", "static", "type_alias", "assoc_const", "assoc_type"):
            yield path, self.plain(inner["type"])
        elif kind == "impl" and inner["trait"]:
            if not inner["is_negative"]:
                yield f"{path} as {self.plain(inner['trait'])}", None
        elif kind in ("module", "struct", "enum", "variant", "trait", "impl"):
            if kind == "variant":
                yield path, None
            for member in members(inner):
                yield from self.walk(member, path, kind in ("enum", "variant", "trait"))
            for block in inner.get("impls", []):
                yield from self.walk(block, path, True)

    def find(self, number: object) -> "tuple[Crate, Any] | None":
        """An item and the crate that defines it, if that crate is in the workspace."""
        if (item := self.json["index"].get(str(number))) and item["crate_id"] == 0:
            return self, item
        wanted = self.json["paths"].get(str(number), {"path": [""], "kind": ""})
        file = self.file.with_name(f"{wanted['path'][0]}.json")
        if file != self.file and file.exists():
            other = load(file)
            for there, found in other.json["paths"].items():
                if (found["path"], found["kind"]) == (wanted["path"], wanted["kind"]):
                    return other.find(there)
        return None


@functools.cache
def load(file: pathlib.Path) -> Crate:
    return Crate(file)


def members(inner: Any) -> Iterator[int]:
    """The items, variants or fields of an item."""
    if isinstance(inner, dict):
        for key in ("items", "variants", "fields", "tuple"):
            yield from inner.get(key, [])
        for key in ("kind", "plain", "struct"):
            yield from members(inner.get(key))
