"""The types in a crate's public items, from rustdoc's JSON. cargo-semver-checks does not compare them.

A type of another project is known by the whole path of its definition. One of ours is known by the paths under
which programs can name it. So it may move, also to another crate, if re-exports keep those paths.
"""

import collections
import dataclasses
import functools
import json
import pathlib
import re
from collections.abc import Iterator
from typing import Any, NamedTuple


@dataclasses.dataclass(frozen=True)
class Name:
    """A type or a trait in a signature."""

    last: str
    # Where another project defines it.
    foreign: str = ""
    # All public paths of one of ours, and those among them that the documentation shows.
    paths: frozenset[str] = frozenset()
    promised: frozenset[str] = frozenset()

    def __repr__(self) -> str:
        return self.last


class Public(NamedTuple):
    """An item at one of its public paths. `crate` defines it. A hidden item is not promised."""

    path: str
    crate: "Crate"
    item: Any
    is_hidden: bool


def changed(old: pathlib.Path, new: pathlib.Path) -> set[str]:
    """The paths of the promised items that both crates have, but with different types."""
    before, after, named = read(old, False), read(new, True), all_paths(new.parent)
    return {
        path
        for path in before.keys() & after.keys()
        if not all(any(fits(then, now, named) for now in after[path]) for then in before[path])
    }


def has_only_moved(old: pathlib.Path, new: pathlib.Path, path: str) -> bool:
    """Whether an item has the same members, types and traits, although it may come from another crate now."""
    promised, before, after = (
        {key for key in items if re.match(rf"{path}\b", key)}
        for items in (read(old, False), read(old, True), read(new, True))
    )
    # New methods and traits break nothing, but new fields and variants do.
    only_grew = all(re.search(r"\(\)$| as ", key) for key in after - before)
    return bool(promised) and promised <= after - changed(old, new) and only_grew


def fits(old: object, new: object, named: frozenset[str]) -> bool:
    """Whether a program that spells out the old type gets the new one. `named` has today's paths of all types."""
    if isinstance(old, Name) and isinstance(new, Name):
        if not old.promised:
            return (old.last, old.foreign) == (new.last, new.foreign)
        # A path that is gone is a break of its own, which cargo-semver-checks reports.
        kept = old.promised & named
        return bool(kept) and kept <= new.paths
    if isinstance(old, dict) and isinstance(new, dict):
        return old.keys() == new.keys() and all(fits(old[key], new[key], named) for key in old)
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(fits(then, now, named) for then, now in zip(old, new, strict=True))
    return old == new


@functools.cache
def read(file: pathlib.Path, with_hidden: bool) -> dict[str, list[object]]:
    """The types of each item of a crate. Two traits with one name share a path."""
    found = collections.defaultdict(list)
    for public in load(file).exports():
        if with_hidden or not public.is_hidden:
            for path, types in public.crate.signatures(public.item, public.path, with_hidden):
                found[path].append(types)
    return dict(found)


@functools.cache
def types_in(directory: pathlib.Path) -> "dict[tuple[Crate, int], dict[str, bool]]":
    """The public paths of each type and trait of a workspace, and whether they are hidden."""
    found: dict[tuple[Crate, int], dict[str, bool]] = collections.defaultdict(dict)
    for file in directory.glob("*.json"):
        for path, crate, item, is_hidden in load(file).exports():
            if item["inner"].keys() & {"struct", "enum", "union", "trait", "type_alias"}:
                found[crate, item["id"]][f"{file.stem}::{path}"] = is_hidden
    return dict(found)


@functools.cache
def all_paths(directory: pathlib.Path) -> frozenset[str]:
    return frozenset(path for paths in types_in(directory).values() for path in paths)


def has_doc(item: Any, word: str) -> bool:
    return {"other": f"#[doc({word})]"} in item["attrs"]


def unless_blanket(value: dict[str, Any]) -> dict[str, Any] | None:
    """Drops the implementations that every type has. They are most of a description, and would fill gigabytes."""
    return (
        None if isinstance(value.get("inner"), dict) and value["inner"].get("impl", {}).get("blanket_impl") else value
    )


class Crate:
    def __init__(self, file: pathlib.Path) -> None:
        self.file, self.json = file, json.loads(file.read_text(), object_hook=unless_blanket)
        self.numbers = {(*it["path"], it["kind"]): number for number, it in self.json["paths"].items()}

    def exports(self) -> Iterator[Public]:
        """All that the modules of this crate define or re-export."""
        return inside(Public("", self, self.json["index"][str(self.json["root"])], False), ())

    def signatures(self, item: Any, path: str, with_hidden: bool) -> Iterator[tuple[str, object]]:
        """The paths of an item and of its members, each with its types."""
        ((kind, inner),) = item["inner"].items()
        if kind == "function":
            inputs = [given for _, given in inner["sig"]["inputs"]]
            yield f"{path}()", self.plain([inputs, inner["sig"]["output"], inner["header"]["is_async"]])
        elif kind == "struct_field":
            yield path, self.plain(inner)
        elif kind in ("constant", "static", "type_alias", "assoc_const", "assoc_type"):
            yield path, self.plain(inner["type"])
        elif kind == "impl" and inner["trait"]:
            # rustdoc also lists `impl From<This> for Private`, which no program can use.
            target = self.find(inner["for"].get("resolved_path", {}).get("id"))
            if not inner["is_negative"] and (not target or target[1]["visibility"] == "public"):
                trait = self.plain(inner["trait"])
                yield f"{path} as {trait}", trait
        elif kind in ("struct", "enum", "variant", "trait", "impl"):
            if kind == "variant":
                yield path, None
            for number in [*members(inner), *inner.get("impls", [])]:
                member = self.json["index"].get(str(number))
                if not member or has_doc(member, "hidden") and not with_hidden:
                    continue
                if "impl" in member["inner"]:
                    yield from self.signatures(member, path, with_hidden)
                elif kind in ("enum", "variant", "trait") or member["visibility"] == "public":
                    yield from self.signatures(member, f"{path}::{member['name']}", with_hidden)

    def plain(self, value: Any) -> object:
        """A part of a signature, with names in place of ids. An alias without parameters stands for its type."""
        if isinstance(value, list):
            return [self.plain(inner) for inner in value]
        if not isinstance(value, dict):
            return value
        if "id" in value:
            return [self.name(value), self.plain(value["args"])]
        if "resolved_path" in value and (found := self.find(value["resolved_path"]["id"])):
            alias = found[1]["inner"].get("type_alias")
            if alias and not alias["generics"]["params"]:
                return found[0].plain(alias["type"])
        return {key: self.plain(inner) for key, inner in value.items()}

    def name(self, mention: Any) -> Name:
        if found := self.find(mention["id"]):
            crate, item = found
            paths = types_in(self.file.parent).get((crate, item["id"]), {})
            return Name(item["name"], "", frozenset(paths), frozenset(path for path in paths if not paths[path]))
        whole = self.json["paths"].get(str(mention["id"]), {"path": [mention["path"]]})["path"]
        return Name(whole[-1], "::".join(whole))

    def find(self, number: object) -> "tuple[Crate, Any] | None":
        """An item and the crate that defines it, if that crate is in the workspace."""
        if (item := self.json["index"].get(str(number))) and item["crate_id"] == 0:
            return self, item
        wanted = self.json["paths"].get(str(number), {"path": [""], "kind": ""})
        file = self.file.with_name(f"{wanted['path'][0]}.json")
        if file != self.file and file.exists():
            other = load(file)
            return other.find(other.numbers.get((*wanted["path"], wanted["kind"])))
        return None


def inside(module: Public, around: tuple[object, ...]) -> Iterator[Public]:
    """The public items of a module, and of the modules in it. A glob can also name the variants of an enum."""
    # Modules can re-export each other.
    if (identity := (module.crate, module.item["id"])) in around:
        return
    for number in members(*module.item["inner"].values()):
        crate, item = module.crate, module.crate.json["index"].get(str(number))
        if not item or item["visibility"] != "public" and "variant" not in item["inner"]:
            continue
        name, is_hidden = item["name"], module.is_hidden or has_doc(item, "hidden")
        if use := item["inner"].get("use"):
            if not (found := crate.find(use["id"])):
                continue
            name = None if use["is_glob"] else use["name"]
            is_hidden |= bool(name) and has_doc(found[1], "hidden") and not has_doc(item, "inline")
            crate, item = found
        public = Public("::".join(filter(None, [module.path, name])), crate, item, is_hidden)
        if not name or "module" in item["inner"]:
            yield from inside(public, (*around, identity))
        else:
            yield public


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
