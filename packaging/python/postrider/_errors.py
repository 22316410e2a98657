"""Turns a refusal into the error that the driver would have raised for it."""

from dataclasses import dataclass
from importlib import import_module
from types import SimpleNamespace
from typing import Any

# The drivers whose errors can be rebuilt.
DRIVERS = ("psycopg", "psycopg2", "asyncpg")
ONE_ADDRESS = "Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @."


@dataclass
class Refusal(Exception):
    """An error that `postrider.try_call` has returned, or that `send_mail` would raise if it could look into a seal."""

    code: str
    message: str
    detail: str = ""
    hint: str = ""

    def __str__(self) -> str:
        further = (("DETAIL", self.detail), ("HINT", self.hint))
        return self.message + "".join(f"\n{name}:  {text}" for name, text in further if text)


def invalid(message: str, hint: str, detail: str = "") -> Refusal:
    return Refusal("22023", f"postrider: {message}", detail, hint)


def too_large(message: str, hint: str) -> Refusal:
    return Refusal("54000", f"postrider: {message}", "", hint)


def as_driver_error(refusal: Refusal, driver: str | None) -> Exception:
    # By their letters in PostgreSQL's protocol.
    fields = {"C": refusal.code, "M": refusal.message, "D": refusal.detail, "H": refusal.hint}
    fields = {letter: text for letter, text in fields.items() if text}
    error: Exception
    if driver == "asyncpg":
        error = import_module(driver).PostgresError.new(fields)
    elif driver == "psycopg":
        info = {ord(letter): text.encode() for letter, text in fields.items()}
        error = _class_of(refusal, driver)(str(refusal), info=info)
    elif driver == "psycopg2":
        # psycopg2 lets no caller set these attributes, so a subclass has them.
        names = {"sqlstate": "C", "message_primary": "M", "message_detail": "D", "message_hint": "H"}
        diag = SimpleNamespace(**{name: fields.get(letter) for name, letter in names.items()})
        kind = _class_of(refusal, driver)
        attributes = {"pgcode": refusal.code, "pgerror": str(refusal), "diag": diag}
        error = type(kind.__name__, (kind,), attributes)(str(refusal))
    else:
        error = ValueError(str(refusal))
    return error


def as_sqlalchemy_error(refusal: Refusal, dialect: Any) -> Exception:
    """A `DBAPIError` whose `orig` is the driver's error. It has no parameters, because they hold the content."""
    kind, original = import_module("sqlalchemy.exc").DBAPIError, as_driver_error(refusal, dialect.driver)
    base = dialect.loaded_dbapi.Error
    error: Exception = (
        kind.instance(None, None, original, base, dialect=dialect)
        if isinstance(original, base)
        else kind(None, None, original)
    )
    return error


def _class_of(refusal: Refusal, driver: str) -> Any:
    try:
        return import_module(f"{driver}.errors").lookup(refusal.code)
    except KeyError:
        return import_module(driver).DatabaseError
