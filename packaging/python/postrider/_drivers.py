"""Runs a call on the host's own connection. It imports no library that the host has not imported."""

import inspect
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from importlib import import_module
from typing import Any, Protocol, TypeVar

from ._errors import DRIVERS, Refusal, as_driver_error, as_sqlalchemy_error, missing_schema_explained
from ._sql import Call

T = TypeVar("T")


class _WithCursor(Protocol):
    def cursor(self, *arguments: Any, **named: Any) -> Any: ...


class _WithExecute(Protocol):
    def execute(self, *arguments: Any, **named: Any) -> Any: ...


# A connection of psycopg 3, psycopg2, asyncpg, Django or SQLAlchemy, a session of SQLAlchemy, or another connection
# whose cursors take `%s` for a parameter.
Connection = _WithCursor | _WithExecute

_SESSIONS = ("sqlalchemy.orm.Session", "sqlalchemy.orm.scoped_session")
_ASYNC_SESSIONS = ("sqlalchemy.ext.asyncio.AsyncSession", "sqlalchemy.ext.asyncio.async_scoped_session")
_SQLALCHEMY = "sqlalchemy.engine.Connection"
_ASYNC_SQLALCHEMY = "sqlalchemy.ext.asyncio.AsyncConnection"
_DJANGO = ("django.utils.connection.ConnectionProxy", "django.db.backends.base.base.BaseDatabaseWrapper")

_NO_CONNECTION = (
    "is no connection or session. Pass the one that makes your change: on a pool or an engine, the messages would "
    "commit without it"
)
_ASYNCHRONOUS = "is asynchronous. Use AsyncRecorder, or the function that ends in _async"
_BLOCKING = "is not asynchronous. Use Recorder, or the function without _async"
_NOT_POSTGRESQL = "is not connected to PostgreSQL. Pass a connection to the database that has Postrider's schema"


def run(call: Call[T], connection: Any) -> T:
    if _is(connection, *_SESSIONS):
        # Unlike the session's own `execute`, this flushes in no release of SQLAlchemy, so it works in a flush's events.
        connection = connection.connection()
    if _is(connection, _SQLALCHEMY):
        return _on_sqlalchemy(connection, call)
    if _is(connection, *_ASYNC_SESSIONS, _ASYNC_SQLALCHEMY, "asyncpg.Connection"):
        raise _unusable(connection, _ASYNCHRONOUS)
    _check_for_cursors(connection)
    with given_back(connection) if _is(connection, *_DJANGO) else nullcontext():
        return _on_cursor(connection, call)


def session_in(connection: Any) -> Any:
    """The blocking `Session` behind any kind of SQLAlchemy's sessions. `None` for other connections."""
    if not _is(connection, *_SESSIONS, *_ASYNC_SESSIONS):
        return None
    # A scoped session returns the present one when it is called.
    session = connection() if callable(connection) else connection
    return getattr(session, "sync_session", session)


@contextmanager
def given_back(connection: Any) -> Iterator[None]:
    """Closes Django's connection, or returns it to its pool, if the block has opened it.

    Django does that only at the end of a request, so any other thread would keep the connection for ever.
    """
    was_closed = connection.connection is None
    try:
        yield
    finally:
        # Without autocommit, the block has begun a transaction that the host will end.
        if was_closed and connection.connection is not None and connection.autocommit:
            connection.close()


def _on_cursor(connection: Any, call: Call[T]) -> T:
    cursor = connection.cursor()
    if hasattr(cursor, "__aenter__") and not hasattr(cursor, "__enter__"):
        raise _unusable(connection, _ASYNCHRONOUS)
    try:
        with missing_schema_explained():
            cursor.execute(*_for_cursor(call, cursor))
            return call.result(_text_in(cursor.fetchone()))
    except Refusal as refusal:
        error = as_driver_error(refusal, _driver_of(cursor))
    finally:
        cursor.close()
    # Django's cursors turn the driver's errors into Django's.
    with getattr(getattr(cursor, "db", None), "wrap_database_errors", nullcontext()):
        raise error


async def run_async(call: Call[T], connection: Any) -> T:
    if _is(connection, *_ASYNC_SESSIONS):
        connection = await connection.connection()
    if _is(connection, _ASYNC_SQLALCHEMY):
        result: T = await connection.run_sync(_on_sqlalchemy, call)
        return result
    if _is(connection, "asyncpg.Connection"):
        return await _on_asyncpg(connection, call)
    if _is(connection, *_DJANGO):
        raise _unusable(connection, f"{_BLOCKING}, inside Django's sync_to_async")
    if _is(connection, *_SESSIONS, _SQLALCHEMY):
        raise _unusable(connection, _BLOCKING)
    _check_for_cursors(connection)
    opened = connection.cursor()
    if not hasattr(opened, "__aenter__"):
        raise _unusable(connection, _BLOCKING)
    async with opened as cursor:
        try:
            with missing_schema_explained():
                await cursor.execute(*_for_cursor(call, cursor))
                return call.result(_text_in(await cursor.fetchone()))
        except Refusal as refusal:
            raise as_driver_error(refusal, _driver_of(cursor)) from None


def _on_sqlalchemy(connection: Any, call: Call[T]) -> T:
    dialect = connection.dialect
    if dialect.name != "postgresql":
        raise _unusable(connection, _NOT_POSTGRESQL)
    try:
        statement, values = call.sent(":p{}", tried=dialect.driver in DRIVERS)
        named = {f"p{number}": value for number, value in enumerate(values, start=1)}
        with missing_schema_explained():
            return call.result(connection.execute(import_module("sqlalchemy").text(statement), named).scalar_one())
    except Refusal as refusal:
        raise as_sqlalchemy_error(refusal, dialect) from None


async def _on_asyncpg(connection: Any, call: Call[T]) -> T:
    try:
        statement, values = call.sent("${}", tried=True)
        with missing_schema_explained():
            return call.result(await connection.fetchval(statement, *values))
    except Refusal as refusal:
        raise as_driver_error(refusal, "asyncpg") from None


def _check_for_cursors(connection: Any) -> None:
    if inspect.isclass(connection) or not callable(getattr(connection, "cursor", None)):
        raise _unusable(connection, _NO_CONNECTION)
    if _is(connection, *_DJANGO) and connection.vendor != "postgresql":
        raise _unusable(connection, _NOT_POSTGRESQL)
    # There, `execute` sends the statement and `fetchone` raises.
    if _is(connection, "psycopg2.extensions.connection") and connection.async_:
        raise _unusable(connection, "is in the asynchronous mode of psycopg2. Connect without async_")
    package = sys.modules.get(type(connection).__module__.partition(".")[0])
    if getattr(package, "paramstyle", "format") not in ("format", "pyformat"):
        raise _unusable(connection, "belongs to an unknown driver. Use psycopg, psycopg2 or asyncpg")


def _for_cursor(call: Call[T], cursor: Any) -> tuple[str, list[str | None]]:
    if _is(cursor, "psycopg.Cursor", "psycopg.AsyncCursor"):
        # The connection's own factory may raise for this row, after the call has recorded.
        cursor.row_factory = import_module("psycopg.rows").tuple_row
    placeholder = "${}" if _is(cursor, "psycopg.RawCursor", "psycopg.AsyncRawCursor") else "%s"
    return call.sent(placeholder, tried=_driver_of(cursor) is not None)


def _text_in(row: Any) -> Any:
    """The only column, in whichever form the connection gives its rows."""
    if isinstance(row, str):
        return row
    if hasattr(row, "keys"):
        return row["result"]
    return row.result if hasattr(row, "result") else row[0]


def _driver_of(cursor: Any) -> str | None:
    packages = (kind.__module__.partition(".")[0] for kind in type(getattr(cursor, "connection", None)).__mro__)
    return next((package for package in packages if package in DRIVERS), None)


def _is(value: Any, *classes: str) -> bool:
    """Whether the value has one of these classes. No value has a class whose module was never imported."""
    paths = (path.rpartition(".") for path in classes)
    return any(isinstance(value, getattr(sys.modules.get(module), name, ())) for module, _, name in paths)


def _unusable(connection: Any, why: str) -> TypeError:
    # Only the type, because the value may be a URL with a password.
    kind = type(connection)
    return TypeError(f"Postrider ran no statement, because this {kind.__module__}.{kind.__qualname__} {why}.")
