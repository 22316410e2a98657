"""Runs the calls on a blocking or an asynchronous connection."""

from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any, Concatenate, ParamSpec, TypeVar

from ._calls import Calls
from ._drivers import run, run_async
from ._sessions import expect_commit
from ._sql import Call

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(
    build: Callable[Concatenate[Calls, P], Call[T]], *, writes: bool = True
) -> Callable[Concatenate[Calls, P], T]:
    @wraps(build)
    def method(self: Calls, /, *arguments: P.args, **named: P.kwargs) -> T:
        result = run(build(self, *arguments, **named), self._connection)
        if writes:
            expect_commit(self._connection)
        return result

    return method


def _awaited(
    build: Callable[Concatenate[Calls, P], Call[T]], *, writes: bool = True
) -> Callable[Concatenate[Calls, P], Coroutine[Any, Any, T]]:
    @wraps(build)
    async def method(self: Calls, /, *arguments: P.args, **named: P.kwargs) -> T:
        result = await run_async(build(self, *arguments, **named), self._connection)
        if writes:
            expect_commit(self._connection)
        return result

    return method


class Recorder(Calls):
    """Records on a connection of psycopg 3, psycopg2, Django or SQLAlchemy, or on a `Session`. It never commits.

    A refused call raises the driver's error. It has recorded nothing and leaves the transaction usable.

    A session that has only recorded raises `RuntimeError` if it is closed without a commit or a rollback.

    A `scoped_session` works too, and so does a call in an event such as `after_flush`, because a call does not flush.
    If a session has several engines, pass `session.connection(bind_arguments={"mapper": User})`.

    As `mime`, pass a message of `email` itself. Its `as_bytes()` would encode a long word of a header, and break it.
    """

    send_mail = _blocking(Calls._send_mail)
    send_webhook = _blocking(Calls._send_webhook)
    log_out = _blocking(Calls._log_out)
    log_out_client = _blocking(Calls._log_out_client)
    tell_streams = _blocking(Calls._tell_streams)
    results = _blocking(Calls._results, writes=False)
    last_delivery_ids = _blocking(Calls._last_delivery_ids, writes=False)
    erase = _blocking(Calls._erase)
    put_account = _blocking(Calls._put_account)
    remove_account = _blocking(Calls._remove_account)
    set_announcements = _blocking(Calls._set_announcements)
    wants_announcements = _blocking(Calls._wants_announcements, writes=False)
    put_group = _blocking(Calls._put_group)
    remove_group = _blocking(Calls._remove_group)
    put_member = _blocking(Calls._put_member)
    remove_member = _blocking(Calls._remove_member)


class AsyncRecorder(Calls):
    """Like `Recorder`, on an asynchronous connection of psycopg 3, asyncpg or SQLAlchemy, or on an `AsyncSession`."""

    send_mail = _awaited(Calls._send_mail)
    send_webhook = _awaited(Calls._send_webhook)
    log_out = _awaited(Calls._log_out)
    log_out_client = _awaited(Calls._log_out_client)
    tell_streams = _awaited(Calls._tell_streams)
    results = _awaited(Calls._results, writes=False)
    last_delivery_ids = _awaited(Calls._last_delivery_ids, writes=False)
    erase = _awaited(Calls._erase)
    put_account = _awaited(Calls._put_account)
    remove_account = _awaited(Calls._remove_account)
    set_announcements = _awaited(Calls._set_announcements)
    wants_announcements = _awaited(Calls._wants_announcements, writes=False)
    put_group = _awaited(Calls._put_group)
    remove_group = _awaited(Calls._remove_group)
    put_member = _awaited(Calls._put_member)
    remove_member = _awaited(Calls._remove_member)
