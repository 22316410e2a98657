"""Raises an error that `postrider.try_call` has returned as the driver would have raised it."""

from collections.abc import Mapping
from contextlib import nullcontext
from importlib import import_module
from types import SimpleNamespace
from typing import Any, NoReturn

# The name of each field in the drivers' `diag`, its key in the result, and its letter in PostgreSQL's protocol.
_FIELDS = (
    ("sqlstate", "code", "C"),
    ("message_primary", "message", "M"),
    ("message_detail", "detail", "D"),
    ("message_hint", "hint", "H"),
)


def driver_of(cursor: Any) -> str | None:
    """The package of the cursor's driver, if it is psycopg 3 or psycopg2."""
    packages = (kind.__module__.partition(".")[0] for kind in type(getattr(cursor, "connection", None)).__mro__)
    return next((package for package in packages if package in ("psycopg", "psycopg2")), None)


def raise_on(cursor: Any, error: Mapping[str, str]) -> NoReturn:
    driver = driver_of(cursor)
    try:
        kind = import_module(f"{driver}.errors").lookup(error["code"])
    except KeyError:
        kind = cursor.connection.DatabaseError
    further = (f"\n{name.upper()}:  {error[name]}" for name in ("detail", "hint") if error[name])
    text = error["message"] + "".join(further)
    if driver == "psycopg":
        raised = kind(text, info={ord(letter): error[key].encode() for _, key, letter in _FIELDS if error[key]})
    else:
        # psycopg2 lets no caller set these attributes, so a subclass has them.
        diag = SimpleNamespace(**{name: error[key] or None for name, key, _ in _FIELDS})
        raised = type(kind.__name__, (kind,), {"pgcode": error["code"], "pgerror": text, "diag": diag})(text)
    # Django's cursors turn the driver's errors into Django's.
    with getattr(getattr(cursor, "db", None), "wrap_database_errors", nullcontext()):
        raise raised
