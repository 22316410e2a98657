"""Lets `serve` send, and picks its statements out by what they do. So their text and parameters may change freely."""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from name_server import start_name_server
from psycopg import Connection
from receiver import Receiver
from relay import Relay

from calls import SENDER
from databases import OURS, run_command
from deliveries import BATCH, Delivery, have_succeeded, record_deliveries
from postgres import HOST_ROLE
from tap import Statement, Tap

TIMEOUT_SECONDS = 120
MAX_TRIES = 10
# Mail has fewer slots than a batch by default.
FLAGS = ("--allow-network-for-tests-and-demos", "127.0.0.1/32", "--slots-per-sender", f"email={2 * BATCH}")


@dataclass(frozen=True)
class Claim:
    # The search for owners before the claim, if there was one.
    find: Statement | None
    lease: Statement


@dataclass(frozen=True)
class Statements:
    """Those of one channel."""

    single: Claim
    batch: Claim
    outcome: Statement
    # The only delivery of `outcome`.
    delivered: UUID


@dataclass(frozen=True)
class Replica:
    process: subprocess.Popen[bytes]
    log: Path
    tap: Tap
    host: Connection

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            if self.process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"The benchmark waited in vain until {what}. The log of `serve`:\n{self.log.read_text()}")
            time.sleep(0.02)

    def capture(self, kind: str) -> Statements:
        single, delivery = self._capture_claim(kind, 1)
        outcome = next(each for each in reversed(self.tap.statements) if each.was_given(delivery.id.bytes))
        # A claim takes only the first delivery of an ordering key.
        batch = single if kind == "ordered" else self._capture_claim(kind, BATCH)[0]
        return Statements(single, batch, outcome, delivery.id)

    def _capture_claim(self, kind: str, size: int) -> tuple[Claim, Delivery]:
        """Tries again if a poll or a busy machine has made the claim take an unusual way."""
        # The notification of a lone webhook names its endpoint.
        needs_find = kind == "ordered" or (kind == "webhook" and size > 1)
        for _ in range(MAX_TRIES):
            deliveries = self._send(kind, size)
            claim = claim_of(deliveries, list(self.tap.statements))
            if claim and (claim.find is not None) == needs_find:
                return claim, deliveries[0]

        way = "after a search for their owners" if needs_find else "without a search for their owners"
        sys.exit(f"In {MAX_TRIES} tries, `serve` never claimed {size} of the kind {kind} in one statement, {way}.")

    def _send(self, kind: str, size: int) -> list[Delivery]:
        self.tap.statements.clear()
        deliveries = record_deliveries(self.host, kind, size)
        self.wait_until(f"each {kind} had succeeded at once", lambda: have_succeeded(self.host, deliveries))

        # The outcome commits before its response reaches the tap.
        first_id = deliveries[0].id.bytes
        self.wait_until("an outcome was seen", lambda: any(each.was_given(first_id) for each in self.tap.statements))
        return deliveries


def claim_of(deliveries: list[Delivery], statements: list[Statement]) -> Claim | None:
    """The lease returns the ids of all deliveries. `Find` returns all their owners before that."""
    find = None
    for statement in statements:
        if all(delivery.id.bytes in statement.rows for delivery in deliveries):
            return Claim(find, statement)
        if all(delivery.owner.encode() in statement.rows for delivery in deliveries):
            find = statement
    return None


@contextmanager
def serving(program: Path, folder: Path, tap: Tap, receiver: Receiver, host: Connection) -> Iterator[Replica]:
    env = {
        "DATABASE_URL": f"postgresql://{HOST_ROLE}@127.0.0.1:{tap.port}/{OURS}?sslmode=disable",
        "POSTRIDER_SETTINGS": os.devnull,
        "POSTRIDER_LISTEN": "127.0.0.1:0",
        "POSTRIDER_NAME_SERVER": f"127.0.0.1:{start_name_server()}",
        "POSTRIDER_EXTRA_ROOTS": str(receiver.roots),
        "POSTRIDER_WEBHOOK_KEY": str(folder / "webhook.key"),
        "POSTRIDER_SMTP_URLS": Relay(answer_seconds=0).start_in_thread(),
        "POSTRIDER_MAIL_FROM": SENDER,
    }
    run_command(program, "keys", "generate-secret", env["POSTRIDER_WEBHOOK_KEY"], env=env)

    log = folder / "serve.log"
    with log.open("wb") as output:
        process = subprocess.Popen([program, "serve", *FLAGS], env=env, stdout=output, stderr=output)

    try:
        replica = Replica(process, log, tap, host)
        replica.wait_until("`serve` ran", lambda: host.execute("select from postrider.replicas").rowcount > 0)
        yield replica
    finally:
        process.kill()
        process.wait()

    # The calls check a mail against the settings of the running replicas, so this one must seem to live on.
    host.execute("update postrider.replicas set seen_at = now() + interval '1 day'")
