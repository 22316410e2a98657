"""The recording calls, each with the content of the peer's job that it is compared with."""

import base64
import json
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

from postrider import Recorder, SealKey
from psycopg import Connection

# Makes call number `n` on a connection.
Action = Callable[[Connection, int], object]

# Prose compresses as a mail does, and this text never changes.
PROSE = " ".join((Path(__file__).resolve().parents[2] / "LICENSE-APACHE").read_text().split())
SHORT_TEXT = PROSE[:400]
LONG_TEXT = PROSE[:2000]
SUBJECT = "Welcome"
# Sealed content is as random as this.
SEALED = b"\x01" + random.Random(1).randbytes(1300)
SEAL_KEY = SealKey(random.Random(2).randbytes(32).hex())
SENDER = "post@idp.example"
EVENT_TYPE = "user.updated"
EVENT_DATA = {"user": 12}
LOGOUT_URI = "https://app.example/out"


@dataclass(frozen=True)
class Job:
    """A call of graphile-worker's `add_job`."""

    payload: str
    is_prepared: bool = True

    def add(self, connection: Connection, _: int) -> None:
        connection.execute("select graphile_worker.add_job('send', %s)", [self.payload], prepare=self.is_prepared)


@dataclass(frozen=True)
class Call:
    record: Action
    job: Job


def address(n: int) -> str:
    return f"user-{n}@rcpt.example"


def prepared(call: str, values: Callable[[int], list[Any]]) -> Action:
    return lambda connection, n: connection.execute(f"select postrider.{call}", values(n), prepare=True)


def webhook(customer: Callable[[int], str]) -> Action:
    return prepared("send_webhook(%s, %s, %s)", lambda n: [customer(n), EVENT_TYPE, json.dumps(EVENT_DATA)])


def mail(text: str, options: str = "", recipient: Callable[[int], str] = address) -> Action:
    return prepared(f"send_mail(array[%s], %s, %s{options})", lambda n: [recipient(n), SUBJECT, text])


def package_mail(**arguments: Any) -> Action:
    """The package builds the statement. Like Django, the connection does not prepare it."""

    def record(connection: Connection, n: int) -> None:
        Recorder(connection, seal_key=SEAL_KEY).send_mail(address(n), **arguments)

    return record


def mail_job(text: str, *, is_prepared: bool = True) -> Job:
    return Job(json.dumps({"to": address(0), "subject": SUBJECT, "text": text}), is_prepared)


WEBHOOK_JOB = Job(json.dumps({"customer": "customer-0", "type": EVENT_TYPE, "data": EVENT_DATA}))
LOGOUT_JOB = Job(json.dumps({"client": "app", "uri": LOGOUT_URI, "sub": "user-0", "sid": "0"}))
SEALED_JOB = Job(json.dumps({"to": address(0), "sealed": base64.b64encode(SEALED).decode()}))
SHORT_JOB = mail_job(SHORT_TEXT)
UNPREPARED_JOB = mail_job(SHORT_TEXT, is_prepared=False)

LOGOUT = prepared("log_out_client('app', %s, %s, %s)", lambda n: [LOGOUT_URI, f"user-{n}", str(n)])
SEALED_MAIL = prepared(
    "send_mail(array[%s], sealed => %s, max_age => interval '1 hour')", lambda n: [address(n), SEALED]
)
TWO_RECIPIENTS = prepared("send_mail(array[%s, %s], %s, %s)", lambda n: [address(n), address(-n), SUBJECT, SHORT_TEXT])
REPLACE = ", dedup_key => 'reset', replace => true"
SHORT_CONTENT = {"subject": SUBJECT, "text": SHORT_TEXT}
MAX_AGE = timedelta(hours=1)
RESET = package_mail(**SHORT_CONTENT, max_age=MAX_AGE, dedup_key="reset", replace=True)
# Django's backend passes a finished message and its sender.
FINISHED = package_mail(mime=f"From: {SENDER}\r\nSubject: {SUBJECT}\r\n\r\n{SHORT_TEXT}".encode(), sender=SENDER)

CALLS = {
    "webhook": Call(webhook(lambda n: f"customer-{n % 200}"), WEBHOOK_JOB),
    "logout": Call(LOGOUT, LOGOUT_JOB),
    "short-mail": Call(mail(SHORT_TEXT), SHORT_JOB),
    "2kb-mail": Call(mail(LONG_TEXT), mail_job(LONG_TEXT)),
    "sealed-mail": Call(SEALED_MAIL, SEALED_JOB),
    "replace-none": Call(mail(SHORT_TEXT, REPLACE), SHORT_JOB),
    "replace-one": Call(mail(SHORT_TEXT, REPLACE, lambda _: "again@rcpt.example"), SHORT_JOB),
    "package-mail": Call(package_mail(**SHORT_CONTENT, seal=False), UNPREPARED_JOB),
    "package-sealed": Call(package_mail(**SHORT_CONTENT, max_age=MAX_AGE), UNPREPARED_JOB),
    "package-mime": Call(FINISHED, UNPREPARED_JOB),
    "package-reset": Call(RESET, UNPREPARED_JOB),
    "two-endpoints": Call(webhook(lambda _: "twins"), WEBHOOK_JOB),
    "two-recipients": Call(TWO_RECIPIENTS, SHORT_JOB),
}
