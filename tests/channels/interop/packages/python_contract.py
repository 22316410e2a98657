"""The rules of docs/guarantees.md, for each way to hold a connection. Each has a pool of two.

A rule is written once, as a coroutine. On a blocking driver it never suspends, so it runs without an event loop.
"""

import asyncio
import inspect
import sqlite3
import threading
import unittest
from collections.abc import AsyncIterator, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from typing import Any
from uuid import uuid4

import asyncpg
import django.conf
import django.db
import psycopg
import psycopg2.extras
import psycopg2.pool
import psycopg_pool
import sqlalchemy
from postrider import AsyncRecorder, Recorder
from postrider.testing import forget_mail, forget_mail_async, recorded_mail, recorded_mail_async
from python_inbox import GIVEN, IS_NEWEST, KEY, PLAIN, URL, arrived, committed, new_address, observed
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as sqlalchemy_async
from stage import PATIENCE

# The placeholders and escapes of every driver.
TEXT = "Grüße: 100% %s %(a)s :p1 $1 {} ? \\ ' \""


class Undo(Exception):
    pass


async def settled(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


def to_the_end(work: Coroutine[Any, Any, Any]) -> Any:
    try:
        work.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a blocking driver has suspended")


class Contract:
    """A subclass has `open`, `close`, `transaction`, the `error` of a refusal, and `unusable` objects."""

    is_async = False
    error: type[Exception]

    @classmethod
    def setUpClass(cls) -> None:
        cls.name = uuid4().hex
        cls.runner = cls.enterClassContext(asyncio.Runner())
        cls.complete(cls.open())
        cls.addClassCleanup(lambda: cls.complete(cls.close()))

    @classmethod
    def complete(cls, *works: Coroutine[Any, Any, Any]) -> list[Any]:
        """Runs all at once."""

        async def together() -> list[Any]:
            return await asyncio.wait_for(asyncio.gather(*works), PATIENCE)

        if cls.is_async:
            return cls.runner.run(together())
        if len(works) == 1:
            return [to_the_end(*works)]
        with ThreadPoolExecutor(len(works)) as threads:
            return list(threads.map(to_the_end, works, timeout=PATIENCE))

    @asynccontextmanager
    async def entered(self) -> AsyncIterator[Any]:
        if self.is_async:
            async with self.transaction() as connection:
                yield connection
        else:
            with self.transaction() as connection:
                yield connection

    async def take_from_the_pool(self, connection: Any) -> None:
        """Most transactions have their connection from the start."""

    def recorder(self, connection: Any) -> Any:
        return (AsyncRecorder if self.is_async else Recorder)(connection, seal_key=KEY)

    async def send(self, connection: Any, to: Any, **arguments: Any) -> Any:
        return await settled(self.recorder(connection).send_mail(to, **{"subject": "Hi", "text": TEXT} | arguments))

    async def recorded(self, connection: Any, to: str) -> Any:
        return await settled((recorded_mail_async if self.is_async else recorded_mail)(connection, KEY, to=to))

    def test_a_commit_sends(self) -> None:
        async def work(address: str) -> None:
            async with self.entered() as connection:
                await self.send(connection, address)
                self.assertEqual(committed(address), 0)

        self.complete(work(address := new_address()))
        self.assertEqual(arrived(address)["text"].strip(), TEXT)

    def test_a_rollback_sends_nothing(self) -> None:
        async def work(address: str) -> None:
            with suppress(Undo):
                async with self.entered() as connection:
                    ids = await self.send(connection, address) + await self.send(connection, address, seal=False)
                    recorder = self.recorder(connection)
                    self.assertEqual({result.id for result in await settled(recorder.results(ids))}, set(ids))
                    self.assertEqual([mail.text for mail in await self.recorded(connection, address)], [TEXT, TEXT])
                    # One call without parameters, and one with a null.
                    self.assertIsInstance(await settled(recorder.last_delivery_ids()), list)
                    self.assertEqual(await settled(recorder.log_out(None, session=7)), 0)
                    raise Undo

        self.complete(work(address := new_address()))
        self.assertEqual(committed(address), 0)

    def test_a_call_that_raises_has_recorded_nothing_and_the_transaction_goes_on(self) -> None:
        async def work(before: str, refused: str, after: str) -> None:
            async with self.entered() as connection:
                await self.send(connection, before, delay=3600)
                for to, arguments, error, message in (
                    ([refused, "eve"], {}, self.error, "(?s)recipient number 2.*HINT"),
                    (refused, {"subject": "a\nb"}, self.error, "(?s)line break.*HINT"),
                    (refused, {"subject": "a\nb", "seal": False}, self.error, "(?s)line break.*HINT"),
                    (refused, {"headers": {"X-A": object()}}, TypeError, "JSON"),
                ):
                    with self.assertRaisesRegex(error, message) as raised:
                        await self.send(connection, to, **arguments)
                    self.assertNotIn("Grüße", str(raised.exception))
                    if error is self.error:
                        cause = getattr(raised.exception, "orig", raised.exception.__cause__ or raised.exception)
                        self.assertEqual(getattr(cause, "diag", cause).sqlstate, "22023")
                await self.send(connection, after, delay=3600)

        self.complete(work(*(addresses := [new_address() for _ in range(3)])))
        self.assertEqual([committed(address) for address in addresses], [1, 0, 1])

    def test_an_unknown_object_is_refused_before_any_statement(self) -> None:
        def last_statement() -> Any:
            return observed("select max(query_start) from pg_stat_activity where application_name = %s", self.name)

        async def work(address: str) -> None:
            async with self.entered() as connection:
                await self.recorded(connection, address)
                before = last_statement()
                self.assertIsNotNone(before)
                for unknown in (*self.unusable(), None, URL, type(connection)):
                    with self.assertRaisesRegex(TypeError, "no connection or session") as raised:
                        await self.send(unknown, address)
                    self.assertNotIn(GIVEN["dbname"], str(raised.exception))
                other = Recorder if self.is_async else AsyncRecorder
                with self.assertRaisesRegex(TypeError, f"Use {type(self.recorder(connection)).__name__}"):
                    await settled(other(connection, seal_key=KEY).send_mail(address, subject="a", text="b"))
                self.assertEqual(last_statement(), before)

        self.complete(work(address := new_address()))
        self.assertEqual(committed(address), 0)

    def test_fifty_calls_at_once_finish_on_a_pool_of_two(self) -> None:
        async def work(address: str) -> None:
            async with self.entered() as connection:
                await self.take_from_the_pool(connection)
                await self.send(connection, address, delay=3600)

        async def forget() -> None:
            async with self.entered() as connection:
                await settled((forget_mail_async if self.is_async else forget_mail)(connection))

        address = new_address()
        self.complete(*(work(address) for _ in range(50)))
        self.assertEqual(committed(address), 50)
        self.assertEqual(observed("select count(*) from pg_stat_activity where application_name = %s", self.name), 2)
        self.complete(forget())
        self.assertEqual(committed(address), 0)


class Psycopg(Contract, unittest.TestCase):
    error = psycopg.errors.InvalidParameterValue

    @classmethod
    async def open(cls) -> None:
        # No row of Postrider's fits this factory.
        options = {"application_name": cls.name, "row_factory": psycopg.rows.class_row(Undo)}
        if IS_NEWEST:
            options["cursor_factory"] = psycopg.AsyncRawCursor if cls.is_async else psycopg.RawCursor
        kind = psycopg_pool.AsyncConnectionPool if cls.is_async else psycopg_pool.ConnectionPool
        cls.pool = kind(URL, kwargs=options, min_size=2, max_size=2, open=False)
        await settled(cls.pool.open(wait=True))

    @classmethod
    async def close(cls) -> None:
        await settled(cls.pool.close())

    def transaction(self) -> Any:
        return self.pool.connection()

    def unusable(self) -> list[Any]:
        return [self.pool, self.pool.connection()]


class PsycopgAsync(Psycopg):
    is_async = True


class Psycopg2(Contract, unittest.TestCase):
    error = psycopg2.errors.InvalidParameterValue

    @classmethod
    async def open(cls) -> None:
        options = {"application_name": cls.name, "cursor_factory": psycopg2.extras.DictCursor}
        # This pool raises when it is empty, so its users wait elsewhere.
        cls.pool, cls.free = psycopg2.pool.ThreadedConnectionPool(2, 2, URL, **options), threading.Semaphore(2)

    @classmethod
    async def close(cls) -> None:
        cls.pool.closeall()

    @contextmanager
    def transaction(self) -> Iterator[Any]:
        with self.free:
            connection = self.pool.getconn()
            try:
                with connection:
                    yield connection
            finally:
                self.pool.putconn(connection)

    def unusable(self) -> list[Any]:
        return [self.pool]

    def test_a_connection_that_would_send_and_then_raise_is_refused(self) -> None:
        with closing(psycopg2.connect(URL, async_=True)) as connection:
            psycopg2.extras.wait_select(connection)
            self.assertRaisesRegex(TypeError, "async_", Recorder(connection).last_delivery_ids)


class Asyncpg(Contract, unittest.TestCase):
    is_async, error = True, asyncpg.InvalidParameterValueError

    @classmethod
    async def open(cls) -> None:
        named = {"application_name": cls.name}
        cls.pool = await asyncpg.create_pool(**PLAIN, server_settings=named, min_size=2, max_size=2)

    @classmethod
    async def close(cls) -> None:
        await cls.pool.close()

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Any]:
        async with self.pool.acquire() as connection, connection.transaction():
            yield connection

    def unusable(self) -> list[Any]:
        return [self.pool, self.pool.acquire()]


class Django(Contract, unittest.TestCase):
    error = django.db.DataError

    @classmethod
    async def open(cls) -> None:
        options = GIVEN | {"application_name": cls.name, "pool": {"min_size": 2, "max_size": 2}}
        database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
        django.conf.settings.configure(
            DATABASES={"default": database, "other": {"ENGINE": "django.db.backends.sqlite3"}}
        )
        django.setup()
        django.db.connection.pool.open(wait=True)

    @classmethod
    async def close(cls) -> None:
        django.db.connection.close_pool()

    @contextmanager
    def transaction(self) -> Iterator[Any]:
        with closing(django.db.connection), django.db.transaction.atomic():
            yield django.db.connection

    def unusable(self) -> list[Any]:
        return [django.db.connections, django.db.connection.pool]

    def test_another_database_is_refused(self) -> None:
        self.assertRaisesRegex(TypeError, "PostgreSQL", Recorder(django.db.connections["other"]).last_delivery_ids)


class Sqlalchemy(Contract):
    driver = "psycopg"
    error = sqlalchemy.exc.DataError

    @classmethod
    async def open(cls) -> None:
        named = {"application_name": cls.name}
        options = PLAIN | {"server_settings": named} if cls.driver == "asyncpg" else GIVEN | named
        create = sqlalchemy_async.create_async_engine if cls.is_async else sqlalchemy.create_engine
        cls.engine = create(f"postgresql+{cls.driver}://", connect_args=options, pool_size=2, max_overflow=0)
        cls.sessions = (sqlalchemy_async.async_sessionmaker if cls.is_async else orm.sessionmaker)(cls.engine)

    @classmethod
    async def close(cls) -> None:
        await settled(cls.engine.dispose())

    def transaction(self) -> Any:
        return self.sessions.begin()

    async def take_from_the_pool(self, connection: Any) -> None:
        await settled(connection.execute(sqlalchemy.select(1)))

    def unusable(self) -> list[Any]:
        return [self.engine, self.engine.pool, self.sessions]


class SqlalchemySession(Sqlalchemy, unittest.TestCase):
    def test_a_savepoint_and_the_events_of_a_flush_work(self) -> None:
        class Base(orm.DeclarativeBase):
            pass

        class Guest(Base):
            __tablename__, __table_args__ = "guests", {"prefixes": ["temporary"]}
            email: orm.Mapped[str] = orm.mapped_column(primary_key=True)

        def greet(session: orm.Session, _: object) -> None:
            to_the_end(self.send(session, [guest.email for guest in session.new], delay=3600))

        kept, undone = new_address(), new_address()
        with self.transaction() as session:
            Base.metadata.create_all(session.connection())
            sqlalchemy.event.listen(session, "after_flush", greet)
            with suppress(Undo), session.begin_nested():
                to_the_end(self.send(session, undone))
                raise Undo
            session.add(Guest(email=kept))
            self.assertEqual(recorded_mail(session, KEY, to=kept), [])
        self.assertEqual((committed(kept), committed(undone)), (1, 0))


class SqlalchemyScopedSessionOnPsycopg2(Sqlalchemy, unittest.TestCase):
    driver = "psycopg2"

    @contextmanager
    def transaction(self) -> Iterator[Any]:
        # Without `begin`, so the call must start the transaction.
        with closing(orm.scoped_session(self.sessions)) as session:
            yield session
            session.commit()


class SqlalchemyConnection(Sqlalchemy, unittest.TestCase):
    def transaction(self) -> Any:
        return self.engine.begin()


class SqlalchemyAsyncSession(Sqlalchemy, unittest.TestCase):
    is_async = True


class SqlalchemyAsyncSessionOnAsyncpg(Sqlalchemy, unittest.TestCase):
    is_async, driver, error = True, "asyncpg", sqlalchemy.exc.DBAPIError


class SqlalchemyAsyncConnectionOnAsyncpg(SqlalchemyAsyncSessionOnAsyncpg):
    def transaction(self) -> Any:
        return self.engine.begin()


class SqlalchemyAsyncScopedSessionOnAsyncpg(SqlalchemyAsyncSessionOnAsyncpg):
    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Any]:
        session = sqlalchemy_async.async_scoped_session(self.sessions, asyncio.current_task)
        async with session():
            yield session
            await session.commit()


class OtherDrivers(unittest.TestCase):
    def test_another_database_is_refused_before_any_statement(self) -> None:
        statements: list[str] = []
        with closing(sqlite3.connect(":memory:")) as connection:
            with orm.Session(sqlalchemy.create_engine("sqlite://", creator=lambda: connection)) as session:
                session.connection()
                connection.set_trace_callback(statements.append)
                self.assertRaisesRegex(TypeError, "unknown driver", Recorder(connection).last_delivery_ids)
                self.assertRaisesRegex(TypeError, "PostgreSQL", Recorder(session).last_delivery_ids)
            self.assertEqual(statements, [])

    if IS_NEWEST:

        def test_pg8000_records_directly_and_through_sqlalchemy_and_raises_its_own_errors(self) -> None:
            options = PLAIN.copy()
            if options["host"].startswith("/"):
                options["unix_sock"] = f"{options.pop('host')}/.s.PGSQL.{options['port']}"
            engine = sqlalchemy.create_engine("postgresql+pg8000://", connect_args=options)
            self.addCleanup(engine.dispose)
            dbapi = engine.dialect.loaded_dbapi
            for opened, error in (
                (dbapi.connect(**options), dbapi.Error),
                (engine.connect(), sqlalchemy.exc.DBAPIError),
            ):
                with closing(opened) as connection:
                    recorder, address = Recorder(connection, seal_key=KEY), new_address()
                    recorder.send_mail([address, new_address()], subject="a", text=TEXT, delay=3600)
                    forget_mail(connection)
                    self.assertEqual(recorded_mail(connection, KEY), [])
                    recorder.send_mail(address, subject="a", text=TEXT)
                    connection.commit()
                    self.assertEqual(arrived(address)["text"].strip(), TEXT)
                    with self.assertRaisesRegex(Exception, "line break"):
                        recorder.send_mail(address, subject="a\nb", text="b")
                    self.assertRaises(error, recorder.send_mail, "eve", subject="a", text="b")
