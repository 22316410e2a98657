"""Turns a refusal into the error that the driver would have raised for it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module
from types import SimpleNamespace
from typing import Any

# The drivers whose errors can be rebuilt.
DRIVERS = ("psycopg", "psycopg2", "asyncpg")
ONE_ADDRESS = "Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @."
# The SQLSTATEs `invalid_schema_name` and `undefined_function`.
_MISSING_CODES = ("3F000", "42883")
_NOT_MIGRATED = "postrider: the database's schema is missing, or too old for this package: run `postrider migrate`"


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


@contextmanager
def missing_schema_explained() -> Iterator[None]:
    """Turns the server's error about a missing schema or function of Postrider into a refusal that says what to do."""
    try:
        yield
    except Refusal as refusal:
        if _is_about_missing_schema(refusal.code, refusal.message):
            raise Refusal(refusal.code, _NOT_MIGRATED, refusal.message) from None
        raise
    except Exception as error:
        # SQLAlchemy and Django wrap the driver's error.
        original = getattr(error, "orig", None) or error.__cause__ or error
        code = getattr(original, "sqlstate", None) or getattr(original, "pgcode", "")
        # The later lines can quote the statement with its values.
        message = str(original).partition("\n")[0]
        if _is_about_missing_schema(code, message):
            raise Refusal(code, _NOT_MIGRATED, message) from None
        raise


def _is_about_missing_schema(code: str, message: str) -> bool:
    # The server may translate its message, but not the names in it.
    return code in _MISSING_CODES and "postrider" in message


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
