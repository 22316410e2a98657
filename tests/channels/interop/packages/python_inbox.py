"""The `postrider dev` that try_wheel.py has started: its database and its inbox."""

import atexit
import json
import os
import urllib.request
from typing import Any
from uuid import uuid4

import psycopg
from postrider import SealKey
from stage import SEAL_KEY, eventually

URL = os.environ["DATABASE_URL"]
GIVEN = psycopg.conninfo.conninfo_to_dict(URL)
# For the drivers that do not use libpq.
PLAIN = {"host": GIVEN["host"], "port": int(GIVEN.get("port", 5432)), "user": GIVEN["user"]}
PLAIN |= {"password": GIVEN.get("password"), "database": GIVEN["dbname"]}
KEY = SealKey.from_file(SEAL_KEY)
IS_NEWEST = os.environ["TEST_LIBRARIES"] == "newest"
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))

_observer = psycopg.connect(URL, autocommit=True)
atexit.register(_observer.close)


def new_address() -> str:
    return f"{uuid4().hex}@club.test"


def observed(query: str, *parameters: object) -> Any:
    """The first value of a query, as another session sees it."""
    return _observer.execute(query, parameters).fetchone()[0]


def committed(address: str) -> int:
    return observed("select count(*) from postrider.deliveries where payload #>> '{message,address}' = %s", address)


def arrived(address: str, subject: str = "") -> dict[str, Any]:
    """Waits for a mail in the inbox."""

    def get(path: str) -> Any:
        with DIRECT.open(f"{os.environ['TEST_INBOX']}inbox/messages{path}") as answer:
            return json.load(answer)

    def find() -> list[str]:
        return [mail["id"] for mail in get("") if mail["to"] == address and subject in mail["subject"]]

    return get(f"/{eventually(f'a mail to {address} arrives', find)[0]}")
