"""The quick starts and examples of the manual, as they are printed, up to the inbox of `postrider dev`."""

import asyncio
import json
import os
import re
import sys
import unittest
import urllib.error
import urllib.request
from contextlib import asynccontextmanager
from importlib.metadata import version
from pathlib import Path
from typing import Any
from unittest import mock

import asyncpg
import sqlalchemy
from python_inbox import DIRECT, IS_NEWEST, PLAIN, URL, arrived, committed, new_address
from stage import ROOT, SEAL_KEY, eventually, example, run, running

PAGE = "docs/python.md"


@mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=SEAL_KEY)
class Guides(unittest.TestCase):
    def test_the_manual_names_the_releases_that_are_tested(self) -> None:
        page = (ROOT / PAGE).read_text()
        rows = re.findall(r"^\| (\w+)[^|]* \| ([\d.]+) to ([\d.]+) \|", page, re.MULTILINE)
        self.assertEqual(len(rows), 5)
        for library, oldest, newest in rows:
            self.assertEqual(version(library.replace("2", "2-binary")), newest if IS_NEWEST else oldest)

    def test_the_quick_start_of_django_sends_a_mail_and_uses_nothing_deprecated(self) -> None:
        address = new_address()
        for command in example(PAGE, "sh", "sendtestemail").replace("ada@example.com", address).splitlines()[1:]:
            run(sys.executable, "-W", "error", *command.split()[1:])
        self.assertIn("no-reply@example.com", arrived(address, "Test email")["from"])

    def test_the_quick_start_of_fastapi_sends_one_mail_for_one_member(self) -> None:
        start, requests = example(PAGE, "sh", "uvicorn main:app"), example(PAGE, "console", "/members")
        path, body = re.match(r"\$ curl http://127.0.0.1:8000(\S+) --json '(.*)'\n", requests).groups()
        uvicorn = (*start.splitlines()[-1].split(), "--port", "0", "--no-access-log")
        Path("main.py").write_text(example(PAGE, "python", "app = FastAPI"))
        with running(sys.executable, "-m", *uvicorn, log="app.log") as server:

            def listens() -> re.Match[str] | None:
                self.assertIsNone(server.poll())
                return re.search(r"running on (http://\S+)", Path("app.log").read_text())

            def status(address: str) -> int:
                data, headers = body.replace("ada@example.com", address).encode(), {"Content-Type": "application/json"}
                try:
                    answer = DIRECT.open(urllib.request.Request(base + path, data, headers))
                except urllib.error.HTTPError as error:
                    answer = error
                with answer:
                    json.load(answer)
                    return answer.status

            base, address = eventually("uvicorn listens", listens)[1], new_address()
            self.assertEqual([status(address), status(address), status("eve")], [201, 409, 422])
        self.assertEqual((arrived(address)["subject"], committed(address)), ("Welcome", 1))

    def test_the_examples_for_sqlalchemy_and_asyncpg_send_a_mail_each(self) -> None:
        async def with_asyncpg() -> None:
            async with asyncpg.create_pool(**PLAIN, min_size=1) as pool:
                await names["send_code"](pool)

        address = new_address()
        names = {"engine": sqlalchemy.create_engine(sqlalchemy.make_url(URL).set(drivername="postgresql+psycopg"))}
        self.addCleanup(names["engine"].dispose)
        for part in ("with Session(engine)", "def send_code"):
            exec(example(PAGE, "python", part).replace("ada@example.com", address), names)
        asyncio.run(with_asyncpg())
        self.assertEqual((arrived(address)["subject"], committed(address)), ("Your code", 2))

    # It needs SQLAlchemy 2.0.
    if not IS_NEWEST:

        @mock.patch.dict(os.environ, RESET_SECRET="a secret of thirty-two bytes, or more")
        def test_the_hook_for_fastapi_users_sends_a_token_that_works_and_needs_its_commit(self) -> None:
            from fastapi_users.db import SQLAlchemyBaseUserTableUUID, SQLAlchemyUserDatabase

            app, hook = example(PAGE, "python", "app = FastAPI"), example(PAGE, "python", "class UserManager")
            names: dict[str, Any] = {"__name__": __name__}
            exec(app, names)

            class User(SQLAlchemyBaseUserTableUUID, names["Base"]):
                pass

            async def forgets(source: str, address: str) -> None:
                exec(source, names)
                async with names["lifespan"](None), asynccontextmanager(names["get_session"])() as session:
                    manager = names["UserManager"](SQLAlchemyUserDatabase(session, User))
                    await manager.forgot_password(
                        await manager.user_db.create({"email": address, "hashed_password": "old"})
                    )
                    if source == hook:
                        token = arrived(address)["text"].strip().partition("token=")[2]
                        self.assertEqual((await manager.reset_password(token, "new")).email, address)

            asyncio.run(forgets(hook, new_address()))
            with self.assertRaisesRegex(RuntimeError, "without a commit"):
                asyncio.run(forgets(hook.replace("await session.commit()", ""), lost := new_address()))
            self.assertEqual(committed(lost), 0)
