"""An SQLAlchemy session that is closed without a commit loses no message in silence.

As in python_contract.py, each rule is written once, as a coroutine.
"""

import asyncio
import unittest
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

import flask
import sqlalchemy
from postrider import AsyncRecorder, Recorder
from postrider.testing import recorded_mail, recorded_mail_async
from python_contract import Undo, settled
from python_inbox import GIVEN, KEY, PLAIN, committed, new_address
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as sqlalchemy_async


class Base(orm.DeclarativeBase):
    pass


class Note(Base):
    __tablename__, __table_args__ = "notes", {"prefixes": ["temporary"]}
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)


class Session(unittest.IsolatedAsyncioTestCase):
    driver, is_async = "psycopg2", False

    async def asyncSetUp(self) -> None:
        create = sqlalchemy_async.create_async_engine if self.is_async else sqlalchemy.create_engine
        options = PLAIN if self.driver == "asyncpg" else GIVEN
        self.engine = create(f"postgresql+{self.driver}://", connect_args=options, pool_size=1, max_overflow=0)
        self.sessions = (sqlalchemy_async.async_sessionmaker if self.is_async else orm.sessionmaker)(self.engine)
        self.address = new_address()

    async def asyncTearDown(self) -> None:
        self.assertEqual(self.engine.pool.checkedout(), 0)
        await settled(self.engine.dispose())

    @asynccontextmanager
    async def entered(self, manager: Any) -> AsyncIterator[Any]:
        async with AsyncExitStack() as stack:
            yield await stack.enter_async_context(manager) if self.is_async else stack.enter_context(manager)

    @asynccontextmanager
    async def with_a_mail(self, **options: Any) -> AsyncIterator[Any]:
        async with self.entered(self.sessions(**options)) as session:
            await self.send(session)
            yield session

    async def send(self, session: Any) -> None:
        recorder = (AsyncRecorder if self.is_async else Recorder)(session, seal_key=KEY)
        await settled(recorder.send_mail(self.address, subject="Reset", text="Your link", delay=3600))

    def raises(self) -> Any:
        return self.assertRaisesRegex(RuntimeError, r"without a commit.*session\.rollback")

    async def test_closing_a_session_that_has_only_read_and_recorded_raises(self) -> None:
        with self.raises():
            async with self.with_a_mail() as session:
                await settled(session.execute(sqlalchemy.text("select from pg_class")))
        self.assertEqual(committed(self.address), 0)

        await settled(session.close())
        await self.send(session)
        await settled(session.commit())
        self.assertEqual(committed(self.address), 1)

    async def test_a_commit_covers_only_the_mail_before_it(self) -> None:
        with self.raises():
            async with self.with_a_mail() as session:
                await settled(session.commit())
                await self.send(session)
        self.assertEqual(committed(self.address), 1)

    async def test_a_commit_or_a_rollback_raises_nothing_and_costs_no_statement(self) -> None:
        statements = []
        engine = self.engine.sync_engine if self.is_async else self.engine
        sqlalchemy.event.listen(engine, "before_cursor_execute", lambda *arguments: statements.append(arguments[2]))
        for end in ("commit", "rollback"):
            async with self.with_a_mail() as session:
                await settled(getattr(session, end)())
                await settled(session.execute(sqlalchemy.text("select 1")))
            self.assertEqual(statements[-1], "select 1")
        self.assertEqual(committed(self.address), 1)

    async def test_the_hosts_exception_is_not_hidden(self) -> None:
        with self.assertRaises(Undo):
            async with self.with_a_mail():
                raise Undo
        session = self.sessions()
        with self.assertRaises(Undo):
            try:
                await self.send(session)
                raise Undo
            finally:
                await settled(session.close())

    async def test_a_transaction_that_has_failed_closes_quietly(self) -> None:
        async with self.with_a_mail() as session:
            with suppress(sqlalchemy.exc.DBAPIError):
                await settled(session.execute(sqlalchemy.text("select 1 / 0")))

    async def test_closing_discards_the_mail_with_a_change_of_the_host(self) -> None:
        async with self.entered(self.engine.begin()) as connection:
            await settled(connection.execute(sqlalchemy.schema.CreateTable(Note.__table__)))
        async with self.with_a_mail() as session:
            await settled(session.execute(sqlalchemy.text("insert into notes values (1)")))
        async with self.with_a_mail() as session:
            session.add(Note(id=1))
        self.assertEqual(committed(self.address), 0)

    async def test_only_mail_that_outlives_its_savepoint_counts(self) -> None:
        async with self.entered(self.sessions()) as session:
            with suppress(Undo):
                async with self.entered(session.begin_nested()):
                    await self.send(session)
                    raise Undo
        with self.raises():
            async with self.entered(self.sessions()) as session, self.entered(session.begin_nested()):
                await self.send(session)

    async def test_a_connection_in_autocommit_mode_has_lost_nothing(self) -> None:
        async with self.with_a_mail(bind=self.engine.execution_options(isolation_level="AUTOCOMMIT")):
            pass
        self.assertEqual(committed(self.address), 1)

    async def test_a_fixture_may_close_its_session_before_it_rolls_its_connection_back(self) -> None:
        for mode in ("conditional_savepoint", "create_savepoint"):
            async with self.entered(self.engine.connect()) as connection:
                transaction = await settled(connection.begin())
                async with self.with_a_mail(bind=connection, join_transaction_mode=mode):
                    pass
                await settled(transaction.rollback())
        self.assertEqual(committed(self.address), 0)

    async def test_a_test_that_has_read_its_mail_may_leave_the_rollback_to_close(self) -> None:
        async with self.with_a_mail() as session:
            read = recorded_mail_async if self.is_async else recorded_mail
            self.assertEqual(len(await settled(read(session, KEY, to=self.address))), 1)

    async def test_removing_a_scoped_session_raises_too(self) -> None:
        if self.is_async:
            scoped = sqlalchemy_async.async_scoped_session(self.sessions, asyncio.current_task)
        else:
            scoped = orm.scoped_session(self.sessions)
        await self.send(scoped)
        with self.raises():
            await settled(scoped.remove())


class AsyncSession(Session):
    driver, is_async = "psycopg", True

    async def test_a_call_in_run_sync_or_an_event_counts_for_the_asynchronous_session(self) -> None:
        def send(session: orm.Session) -> None:
            Recorder(session, seal_key=KEY).send_mail(self.address, subject="Reset", text="Your link")

        with self.raises():
            async with self.sessions() as session:
                await session.run_sync(send)
        with self.assertRaises(Undo):
            async with self.sessions() as session:
                await session.run_sync(send)
                raise Undo


class AsyncSessionOnAsyncpg(AsyncSession):
    driver = "asyncpg"


class FlaskTeardown(unittest.TestCase):
    def test_only_a_request_that_succeeds_without_a_commit_raises(self) -> None:
        engine = sqlalchemy.create_engine("postgresql+psycopg2://", connect_args=GIVEN)
        self.addCleanup(engine.dispose)
        app, session, address = flask.Flask(__name__), orm.scoped_session(orm.sessionmaker(engine)), new_address()
        app.teardown_appcontext(lambda _: session.remove())
        app.logger.disabled = True

        @app.post("/<end>")
        def reset(end: str) -> str:
            Recorder(session, seal_key=KEY).send_mail(address, subject="Reset", text="Your link")
            if end == "abort":
                flask.abort(409)
            return {"succeed": "sent"}[end]

        self.assertEqual([app.test_client().post(path).status_code for path in ("/abort", "/crash")], [409, 500])
        with self.assertRaisesRegex(RuntimeError, "without a commit"):
            app.test_client().post("/succeed")
        self.assertEqual(committed(address), 0)
