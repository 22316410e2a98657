#!/usr/bin/env python3
"""Prints what an OpenAPI document promises, as lines for compare.py.

usage: openapi.py DOCUMENT.json
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
METHODS = ("get", "put", "post", "delete", "options", "head", "patch", "trace")


class Document:
    def __init__(self, root: Json) -> None:
        self.root = root

    def resolved(self, node: Json) -> Json:
        if "$ref" not in node:
            return node
        target = self.root
        for step in node["$ref"].split("/")[1:]:
            target = target[step]
        return self.resolved(target)

    def lines(self) -> Iterator[str]:
        for path, item in self.root["paths"].items():
            for method in filter(item.__contains__, METHODS):
                yield from self.operation(f"{method.upper()} {path}", item[method], item.get("parameters", []))
        # Generated clients name their types after these.
        yield from (f"schema {name}" for name in self.root["components"]["schemas"])
        for name, response in self.root["components"].get("responses", {}).items():
            yield from self.content(f"response {name}", response, is_input=False)

    def operation(self, route: str, operation: Json, shared: list[Json]) -> Iterator[str]:
        yield route
        yield f"{route} > (named {operation['operationId']})"
        for parameter in map(self.resolved, shared + operation.get("parameters", [])):
            at = f"{route} > {parameter['in']} {parameter['name']}"
            yield from self.value(at, parameter["schema"], is_input=True)
            if parameter.get("required"):
                yield f"{at} > (required)"
        if body := self.resolved(operation.get("requestBody", {})):
            yield from self.content(f"{route} > body", body, is_input=True)
            if body.get("required"):
                yield f"{route} > body > (required)"
        for status, response in operation["responses"].items():
            # All routes share their errors, so the fields of those are listed once.
            if "$ref" in response:
                yield f"{route} > {status} {response['$ref'].rpartition('/')[2]}"
            else:
                yield from self.content(f"{route} > {status}", response, is_input=False)

    def content(self, at: str, message: Json, *, is_input: bool) -> Iterator[str]:
        yield at
        yield from (f"{at} > header {name}" for name in message.get("headers", {}))
        for media_type, content in message.get("content", {}).items():
            yield f"{at} > (as {media_type})"
            yield from self.value(at, content["schema"], is_input=is_input)

    def parts(self, schema: Json, is_certain: bool = True) -> Iterator[tuple[Json, bool]]:
        """A schema and those that it combines, and whether each applies to every value that is not null."""
        schema = self.resolved(schema)
        yield schema, is_certain
        for part in schema.get("allOf", []):
            yield from self.parts(part, is_certain)
        choices = schema.get("oneOf", []) + schema.get("anyOf", [])
        is_only = sum(choice.get("type") != "null" for choice in choices) == 1
        for choice in choices:
            yield from self.parts(choice, is_certain and is_only)

    def value(self, at: str, schema: Json, *, is_input: bool, within: tuple[Json, ...] = ()) -> Iterator[str]:
        yield at
        if schema in within:
            return
        parts = list(self.parts(schema))
        types = {name for part, _ in parts for name in listed(part.get("type", []))}
        # An input may take more than before, and an answer may hold less.
        if is_input:
            yield from (f"{at} > (takes {name})" for name in types)
        elif types:
            yield f"{at} > (is {' or '.join(sorted(types - {'null'}))})"
            if "null" not in types:
                yield f"{at} > (never null)"
        for part, is_certain in parts:
            yield from (f"{at} > (may be {json.dumps(word)})" for word in part.get("enum", []))
            members = {"[]": part.get("items"), "*": part.get("additionalProperties"), **part.get("properties", {})}
            for name, member in members.items():
                if isinstance(member, dict):
                    yield from self.value(f"{at} > {name}", member, is_input=is_input, within=(*within, schema))
            for name in part.get("required", []) if is_certain else []:
                yield f"{at} > {name} > ({'required' if is_input else 'always there'})"


def listed(types: str | list[str]) -> list[str]:
    return [types] if isinstance(types, str) else types


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print(*sorted(set(Document(json.loads(Path(sys.argv[1]).read_text())).lines())), sep="\n")
