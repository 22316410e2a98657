"""Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else."""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Generic, Protocol, TypeVar
from uuid import UUID

T = TypeVar("T")


class Connection(Protocol):
    """A connection of psycopg 3, psycopg2 or Django, or another whose cursors take `%s` for a parameter."""

    def cursor(self) -> Any: ...


@dataclass(frozen=True)
class Call(Generic[T]):
    """A statement that returns one JSON text, and the function that reads its value."""

    statement: str
    parameters: list[str | None]
    read: Callable[[Any], T]

    def run(self, connection: Connection) -> T:
        cursor = connection.cursor()
        try:
            cursor.execute(self.statement, self.parameters)
            return self._result(cursor.fetchone())
        finally:
            cursor.close()

    async def run_async(self, connection: Connection) -> T:
        async with connection.cursor() as cursor:
            await cursor.execute(self.statement, self.parameters)
            return self._result(await cursor.fetchone())

    def _result(self, row: Any) -> T:
        return self.read(json.loads(row["result"] if isinstance(row, Mapping) else row[0]))


def value_of(function: str, read: Callable[[Any], T], /, **arguments: tuple[str, Any]) -> Call[T]:
    """Calls a function that returns one value. Each argument is its SQL type and its value."""
    call, parameters = _invocation(function, arguments)
    return Call(f"select coalesce(to_jsonb({call}), 'null')::text as result", parameters, read)


def rows_of(function: str, read: Callable[[Any], T], /, **arguments: tuple[str, Any]) -> Call[list[T]]:
    """Calls a function that returns a table."""
    call, parameters = _invocation(function, arguments)
    statement = f"select coalesce(jsonb_agg(r), '[]')::text as result from {call} r"
    return Call(statement, parameters, lambda rows: [read(row) for row in rows])


def _invocation(function: str, arguments: Mapping[str, tuple[str, Any]]) -> tuple[str, list[str | None]]:
    # An argument that is None is left out, so that the function's own default applies. One whose type ends in ! has no
    # default, so it is passed as null and the function says what is wrong.
    given = {name: (kind, value) for name, (kind, value) in arguments.items() if value is not None or "!" in kind}
    named = ", ".join(f"{name} => %s::text::{kind.rstrip('!')}" for name, (kind, _) in given.items())
    parameters = [None if value is None else _as_text(kind.rstrip("!"), value) for kind, value in given.values()]
    return f"postrider.{function}({named})", parameters


def _as_text(kind: str, value: Any) -> str:
    if kind == "jsonb":
        return to_json(value)
    if kind == "bytea":
        return f"\\x{value.hex()}"
    if kind == "interval":
        return f"{value.total_seconds() if isinstance(value, timedelta) else value:f} seconds"
    if kind.endswith("[]"):
        return "{" + ",".join('"' + re.sub(r'["\\]', r"\\\g<0>", str(item)) + '"' for item in value) + "}"
    return str(value)


def to_json(value: Any) -> str:
    """Like `json.dumps`, but UUIDs, decimals, dates and times become strings."""
    return json.dumps(value, default=_json_value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def _json_value(value: Any) -> Any:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, UUID | Decimal):
        return str(value)
    if isinstance(value, date):
        return value.isoformat()
    raise TypeError(f"A value of type {type(value).__name__} has no form in JSON. Convert it, for example with str().")
