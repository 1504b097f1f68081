"""The types in a crate's public items, from rustdoc's JSON. cargo-semver-checks does not compare them."""

import json
import pathlib
from collections.abc import Iterator
from typing import Any


def changed(old: pathlib.Path, new: pathlib.Path) -> set[str]:
    """The paths of the items that both crates have, but with different types."""
    before, after = read(old), read(new)
    return {path for path in before.keys() & after.keys() if before[path] != after[path]}


def read(file: pathlib.Path) -> dict[str, object]:
    crate = json.loads(file.read_text())

    def plain(value: Any) -> object:
        """Names a type without its module, so that it may move."""
        if isinstance(value, list):
            return [plain(inner) for inner in value]
        if not isinstance(value, dict):
            return value
        if "id" in value:
            return crate["paths"].get(str(value["id"]), {"path": [value["path"]]})["path"][-1], plain(value["args"])
        return {key: plain(inner) for key, inner in value.items()}

    def walk(number: int | None, parent: str, is_public: bool, alias: str | None = None) -> Iterator[tuple[str, Any]]:
        item = crate["index"].get(str(number))
        if not item or not (is_public or item["visibility"] == "public"):
            return
        ((kind, inner),) = item["inner"].items()
        path = "::".join(filter(None, [parent, item["name"] if alias is None else alias]))
        if kind == "use":
            yield from walk(inner["id"], parent, True, "" if inner["is_glob"] else inner["name"])
        elif kind == "function":
            inputs = [given for _, given in inner["sig"]["inputs"]]
            yield f"{path}()", [inputs, inner["sig"]["output"], inner["header"]["is_async"]]
        elif kind == "struct_field":
            yield path, inner
        elif kind in ("constant", "static", "type_alias", "assoc_const", "assoc_type"):
            yield path, inner["type"]
        elif kind in ("module", "struct", "enum", "variant", "trait") or (kind == "impl" and not inner["trait"]):
            for member in members(inner):
                yield from walk(member, path, kind in ("enum", "variant", "trait"))
            for block in inner.get("impls", []):
                yield from walk(block, path, True)

    return {path: plain(types) for path, types in walk(crate["root"], "", True, "")}


def members(inner: Any) -> Iterator[int]:
    """The items, variants or fields of an item."""
    if isinstance(inner, dict):
        for key in ("items", "variants", "fields", "tuple"):
            yield from inner.get(key, [])
        for key in ("kind", "plain", "struct"):
            yield from members(inner.get(key))
