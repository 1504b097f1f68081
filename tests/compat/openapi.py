"""The routes, parameters and JSON fields in an OpenAPI document.

A field is named by its way from the route, because a client never sees the name of a schema.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

Json = dict[str, Any]


class Field(NamedTuple):
    place: str
    parent: str
    required: bool
    # Its types, and the values of an enumeration.
    forms: list[str]


def body_schema(media: str, content: Json) -> Json:
    """A body that is not JSON is a string of bytes, however the document spells that."""
    return content.get("schema", {}) if media.endswith("json") else {"type": "string"}


class Document:
    def __init__(self, document: Json) -> None:
        self.schemas = document["components"]["schemas"]
        self.routes: list[str] = []
        self.inputs: list[Field] = []
        self.outputs: list[Field] = []
        for path, methods in document["paths"].items():
            for method, operation in methods.items():
                self._add(f"{method.upper()} {path}", operation)

    def facts(self) -> Iterator[str]:
        """What a client can rely on."""
        yield from (f"route {route}" for route in self.routes)
        for field in self.inputs:
            yield from (f"input {field.place}: {form}" for form in field.forms)
        for field in self.outputs:
            yield from (f"output {field.place}: {form}" for form in field.forms if form != "null")
            if field.required and "null" not in field.forms:
                yield f"output {field.place} is always there"

    def demands_beyond(self, old: "Document") -> set[str]:
        """The inputs that are required here, and that a client of `old` may leave out."""
        known = {*old.routes, *(field.place for field in old.inputs)}
        required = {field.place for field in self.inputs if field.required and field.parent in known}
        required -= {field.place for field in old.inputs if field.required}
        return {f"input {place} can be left out" for place in required}

    def _add(self, route: str, operation: Json) -> None:
        self.routes.append(route)
        for parameter in operation.get("parameters", []):
            place = f"{route} {parameter['in']} {parameter['name']}"
            self.inputs += self._fields(parameter["schema"], place, route, parameter.get("required", False))
        body = operation.get("requestBody", {})
        for media, content in body.get("content", {}).items():
            self.inputs += self._fields(body_schema(media, content), f"{route} {media} ", route, body.get("required"))
        for status, response in operation["responses"].items():
            # A route need not keep failing in a certain way, but its errors keep their form.
            outcome = status if status < "400" else "error"
            for media, content in response.get("content", {}).items():
                self.outputs += self._fields(body_schema(media, content), f"{route} {outcome} {media} ", route, False)

    def _fields(self, schema: Json, place: str, parent: str, required: bool) -> Iterator[Field]:
        forms: list[str] = []
        for part, is_certain in self._parts(schema, True):
            kinds = part.get("type", [])
            forms += [kinds] if isinstance(kinds, str) else kinds
            forms += [f'"{value}"' for value in part.get("enum", [])]
            for name, inner in part.get("properties", {}).items():
                yield from self._fields(
                    inner, f"{place}.{name}", place, is_certain and name in part.get("required", [])
                )
            for key in ("items", "additionalProperties"):
                if isinstance(part.get(key), dict):
                    yield from self._fields(part[key], f"{place}[]", place, False)
        yield Field(place, parent, required, forms)

    def _parts(self, schema: Json, is_certain: bool) -> Iterator[tuple[Json, bool]]:
        """The schemas that make up this one. A part is not certain if it is one of several choices."""
        yield schema, is_certain
        if "$ref" in schema:
            yield from self._parts(self.schemas[schema["$ref"].rpartition("/")[2]], is_certain)
        for part in schema.get("allOf", []):
            yield from self._parts(part, is_certain)
        choices = schema.get("oneOf", []) + schema.get("anyOf", [])
        is_alone = sum(choice.get("type") != "null" for choice in choices) == 1
        for choice in choices:
            yield from self._parts(choice, is_certain and is_alone)
