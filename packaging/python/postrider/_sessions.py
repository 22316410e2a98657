"""Raises if an SQLAlchemy session is closed while its transaction has nothing but Postrider's changes.

A framework closes its session after a hook, and SQLAlchemy then rolls back in silence. So a hook that only records a
reset would lose it, and the request would succeed. A commit in the host's place is no remedy, because the request may
have failed.

The check takes the place of one session's `close`. SQLAlchemy's events cannot do it: an asynchronous session closes in
a task of its own, where the host's exception is unknown, and a second error would hide that one.
"""

import sys
from collections.abc import Coroutine
from http import HTTPStatus
from importlib import import_module
from typing import Any

from ._drivers import session_in

# A write locks its table until its transaction ends or its savepoint is rolled back. Null if nothing was written.
_HAS_ONLY_OUR_WRITES = """
select pg_catalog.bool_and(n.nspname in ('postrider', 'postrider_identity'))
  from pg_catalog.pg_locks l
  join pg_catalog.pg_class c on c.oid = l.relation
  join pg_catalog.pg_namespace n on n.oid = c.relnamespace
 where l.pid = pg_catalog.pg_backend_pid() and l.mode not in ('AccessShareLock', 'RowShareLock')
   and c.relkind in ('r', 'p', 'f', 'v', 'm')
"""
_LOST = (
    "The messages for Postrider were rolled back, because the session was closed without a commit. "
    "Call session.commit() after you record them, or session.rollback() to discard them."
)


def expect_commit(connection: Any) -> None:
    """Call it after a call has recorded. It does nothing unless `connection` is a session."""
    if (session := session_in(connection)) is None:
        return
    # The owner of a connection ends its transaction, as a test's fixture does.
    if isinstance(session.get_bind(), import_module("sqlalchemy.engine").Connection):
        return

    outer = _outer(session)
    if not isinstance(outer.close, _CheckedClose):
        outer.close = _CheckedClose(session, outer)
    outer.close.transaction = session.get_transaction()
    _allow_close_if_flask_fails(outer.close)


def _allow_close_if_flask_fails(close: "_CheckedClose") -> None:
    """Flask has already turned the host's exception into a response when its teardown closes the session."""
    flask = sys.modules.get("flask")
    if flask is None or not flask.has_request_context():
        return

    def check_status(response: Any) -> Any:
        if response.status_code >= HTTPStatus.BAD_REQUEST:
            close.transaction = None
        return response

    flask.after_this_request(check_status)


def allow_close(connection: Any) -> None:
    """A test that reads its mail back before the commit may leave the rollback to `close`."""
    session = session_in(connection)
    if session is not None and isinstance(close := _outer(session).close, _CheckedClose):
        close.transaction = None


def _outer(session: Any) -> Any:
    """The object that the host closes: the `AsyncSession` around this `Session`, if there is one."""
    asyncio = sys.modules.get("sqlalchemy.ext.asyncio")
    proxy = asyncio.async_session(session) if asyncio else None
    return session if proxy is None else proxy


class _CheckedClose:
    """Closes the session in any case, and raises only afterwards."""

    def __init__(self, session: Any, outer: Any) -> None:
        self._session = session
        self._outer = outer
        self._close = outer.close
        # The last transaction that has recorded.
        self.transaction: object | None = None

    def __call__(self) -> Coroutine[Any, Any, None] | None:
        is_open = self.transaction is not None and self.transaction is self._session.get_transaction()
        self.transaction = None
        if not is_open or sys.exception() is not None:
            closed: Coroutine[Any, Any, None] | None = self._close()
            return closed
        if self._outer is not self._session:
            return self._check_and_close_async()
        self._check_and_close()
        return None

    def _check_and_close(self) -> None:
        try:
            is_lost = _has_only_messages(self._session)
        finally:
            self._close()
        if is_lost:
            raise RuntimeError(_LOST)

    async def _check_and_close_async(self) -> None:
        try:
            is_lost = await self._outer.run_sync(_has_only_messages)
        finally:
            await self._close()
        if is_lost:
            raise RuntimeError(_LOST)


def _has_only_messages(session: Any) -> bool:
    """A host that discards changes of its own means to discard their messages too."""
    if session.new or session.dirty or session.deleted:
        return False
    sqlalchemy = import_module("sqlalchemy")
    try:
        return bool(session.connection().scalar(sqlalchemy.text(_HAS_ONLY_OUR_WRITES)))
    except sqlalchemy.exc.SQLAlchemyError:
        # The transaction has failed, and the host has had that error. Or the connection is gone.
        return False
