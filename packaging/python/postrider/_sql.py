"""Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else."""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Generic, TypeVar
from uuid import UUID

from ._errors import Refusal

T = TypeVar("T")
# The SQL type and the value of each argument.
Arguments = Mapping[str, tuple[str, Any]]

# The forms of `postrider.call_with_texts` for each function, with their arguments in order. The cheapest comes first.
_FORMS = {
    "send_mail": {
        "mail": "recipients subject text html sender max_age",
        "sealed mail": "recipients sealed max_age sender headers account reference",
        "any mail": "recipients sealed max_age dedup_key replace sender headers account reference traceparent "
        "subject text html template fields language mime reply_to attachments bulk delay",
    },
    "send_webhook": {"webhook": "owner type data delay traceparent reference"},
    "log_out_client": {"client logout": "client uri subject session algorithm traceparent"},
    "log_out": {"logout": "subject session client traceparent"},
}


@dataclass(frozen=True)
class Kept:
    """A call through `postrider.call_with_texts`, which keeps its plans."""

    form: str
    # The parameters' positions in the form, counted from 1. There is at least one, and they ascend with gaps.
    positions: list[int]

    def sent(self, parameters: list[str | None], placeholder: str) -> tuple[str, list[str | None]]:
        values = [f"select postrider.call_with_texts('{self.form}', $1)", *parameters]

        statement, *marks = (placeholder.format(index + 1) for index in range(len(values)))
        mark_at = dict(zip(self.positions, marks, strict=True))
        array = ", ".join(mark_at.get(index + 1, "null") for index in range(self.positions[-1]))
        return f"select postrider.try_call({statement}, array[{array}])::text as result", values


@dataclass(frozen=True)
class Call(Generic[T]):
    """A statement that returns one `jsonb`, with `%s` for each parameter, and the function that reads its value."""

    statement: str
    parameters: list[str | None]
    read: Callable[[Any], T]
    # A mistake that was found before the database was asked. Only the driver can give it the right class.
    refusal: Refusal | None = None
    kept: Kept | None = None

    def sent(self, placeholder: str, *, tried: bool) -> tuple[str, list[str | None]]:
        """The statement and the values for a driver. In `placeholder`, `{}` stands for a parameter's number.

        If `tried`, the statement runs inside `postrider.try_call`, so that its error leaves the caller's transaction
        usable. The errors of an unknown driver cannot be rebuilt, so the server must raise those.
        """
        if self.refusal is not None:
            raise self.refusal
        if tried and self.kept is not None:
            return self.kept.sent(self.parameters, placeholder)

        count = len(self.parameters)
        # Not `::text`, because SQLAlchemy overlooks a parameter before a colon.
        marks = [f"cast({placeholder.format(index + 1)} as text)" for index in range(count + 1)]
        if not tried:
            value = "jsonb_build_object('value', (table called limit 1))"
            inner = self.statement % tuple(marks[:count])
            return f"with called as ({inner}) select {value}::text as result", self.parameters
        inner = self.statement % tuple(f"$1[{index + 1}]" for index in range(count))
        call = f"postrider.try_call({marks[0]}, array[{', '.join(marks[1:])}]::text[])"
        return f"select {call}::text as result", [inner, *self.parameters]

    def result(self, answer: str) -> T:
        """Reads the only column of the sent statement, or raises its `Refusal`."""
        tried = json.loads(answer)
        if "error" in tried:
            raise Refusal(*(tried["error"][name] for name in ("code", "message", "detail", "hint")))
        return self.read(tried["value"])


def value_of(function: str, read: Callable[[Any], T], /, **arguments: tuple[str, Any]) -> Call[T]:
    """Calls a function that returns one value. Each argument is its SQL type and its value."""
    kept, ordered = _in_cheapest_form(function, _given(arguments))
    call, parameters = _invocation(function, ordered)
    return Call(f"select to_jsonb({call})", parameters, read, kept=kept)


def rows_of(function: str, read: Callable[[Any], T], /, **arguments: tuple[str, Any]) -> Call[list[T]]:
    """Calls a function that returns a table."""
    call, parameters = _invocation(function, arguments)
    statement = f"select coalesce(jsonb_agg(r), '[]') from {call} r"
    return Call(statement, parameters, lambda rows: [read(row) for row in rows])


def values_of(
    function: str, read: Callable[[Any], T], each: Sequence[Arguments], /, **shared: tuple[str, Any]
) -> Call[T]:
    """Calls a function once with each set of arguments, and reads the list of its values.

    All calls are one statement, so they succeed or fail together, even outside a transaction.
    """
    own = [f"{name} => (c.given ->> '{name}')::{kind}" for name, (kind, _) in each[0].items()]
    call, parameters = _invocation(function, shared, own)
    given = to_json([{name: _as_text(*argument) for name, argument in arguments.items()} for arguments in each])
    calls = "jsonb_array_elements(%s::text::jsonb) with ordinality as c (given, nth)"
    return Call(f"select jsonb_agg({call} order by c.nth) from {calls}", [*parameters, given], read)


def _in_cheapest_form(function: str, given: Arguments) -> tuple[Kept | None, Arguments]:
    """Finds the first form that has all these arguments, and returns them in its order."""
    for form, names in _FORMS.get(function, {}).items():
        position_of = {name: index + 1 for index, name in enumerate(names.split()) if name in given}
        if len(position_of) == len(given):
            return Kept(form, list(position_of.values())), {name: given[name] for name in position_of}
    return None, given


def _given(arguments: Arguments) -> Arguments:
    # An argument that is None is left out, so that the function's own default applies. One whose type ends in ! is
    # passed as null, because it has no default or because null differs from its default.
    return {name: (kind, value) for name, (kind, value) in arguments.items() if value is not None or "!" in kind}


def _invocation(function: str, arguments: Arguments, further: Sequence[str] = ()) -> tuple[str, list[str | None]]:
    given = _given(arguments)
    named = [f"{name} => %s::text::{kind.rstrip('!')}" for name, (kind, _) in given.items()]
    parameters = [None if value is None else _as_text(kind.rstrip("!"), value) for kind, value in given.values()]
    return f"postrider.{function}({', '.join([*named, *further])})", parameters


def _as_text(kind: str, value: Any) -> str:
    if kind == "jsonb":
        return to_json(value)
    if kind == "bytea":
        return f"\\x{value.hex()}"
    if kind == "interval":
        return f"{value.total_seconds() if isinstance(value, timedelta) else value:f} seconds"
    if kind.endswith("[]"):
        # A text is iterable too, and would become a list of its letters.
        items = [value] if isinstance(value, str) else value
        return "{" + ",".join('"' + re.sub(r'["\\]', r"\\\g<0>", str(item)) + '"' for item in items) + "}"
    return _well_formed(str(value))


def to_json(value: Any) -> str:
    """Like `json.dumps`, but UUIDs, decimals, dates and times become strings."""
    text = json.dumps(value, default=_json_value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    return _well_formed(text)


def _well_formed(text: str) -> str:
    """Replaces half a surrogate pair, which `json.loads` keeps from a browser's shortened text. UTF-8 has none."""
    return text if text.isascii() else text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _json_value(value: Any) -> Any:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, UUID | Decimal):
        return str(value)
    if isinstance(value, date):
        return value.isoformat()
    raise TypeError(f"A value of type {type(value).__name__} has no form in JSON. Convert it, for example with str().")
