"""Repeats the captured statements of `serve` on new deliveries, and counts them.

`serve` itself would give no steady counts under callgrind: the time decides how it groups outcomes, and when it plans.
"""

import socket
import struct
import sys
from collections import defaultdict
from contextlib import ExitStack, closing
from uuid import UUID

from psycopg import Connection

from capture import Statements
from deliveries import have_succeeded, record_deliveries
from postgres import TIMEOUT_SECONDS, Postgres
from protocol import BACKEND_KEY, ERROR, QUERY, READY, SYNC, Message, map_parameters, read_message, with_length
from tap import Statement

# The lowest count of these rounds is taken. The first makes the plans, and many split pages of an index by chance.
ROUNDS = 10
# Dimensions, whether it has nulls, the type of its elements, length, lower bound.
ARRAY_HEADER = struct.Struct("!5i")
UUID_TYPE = 2950
LEASES = "select id, claim_token from postrider.deliveries where id = any (%s) and claim_token is not null order by id"


class Replay:
    """A connection that has the settings of the captured one, and has prepared its statement."""

    def __init__(self, postgres: Postgres, statement: Statement) -> None:
        self._postgres = postgres
        self._backend = 0
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(TIMEOUT_SECONDS)
        self._socket.connect(str(postgres.socket))
        self._stream = self._socket.makefile("rb")

        for message in statement.setup:
            self.count([message])
        # Callgrind is too slow for the program's own limit.
        self.count([Message(QUERY, f"set statement_timeout = '{TIMEOUT_SECONDS}s'\0".encode())])
        self.count([statement.parse, Message(SYNC, b"")])

    def count(self, request: list[Message]) -> int:
        self._socket.sendall(b"".join(map(bytes, request)))
        while (message := read_message(self._stream)).kind != READY:
            if message.kind == BACKEND_KEY:
                self._backend = int.from_bytes(message.body[:4])
            elif message.kind == ERROR:
                sys.exit("A repeated statement failed: " + message.body.decode().replace("\0", " "))
        return self._postgres.take_count(self._backend)

    def close(self) -> None:
        self._stream.close()
        self._socket.close()


def outcome_for(leases: list[tuple[UUID, UUID]], statements: Statements) -> list[Message]:
    """The outcome has an array for each column. Its only row is repeated for each lease, with that id and token."""

    def widen(parameter: bytes) -> bytes:
        if len(parameter) <= ARRAY_HEADER.size:
            return parameter
        dimensions, has_nulls, element_type, length, lower_bound = ARRAY_HEADER.unpack_from(parameter)
        if (dimensions, length) != (1, 1):
            return parameter

        element = parameter[ARRAY_HEADER.size :]
        if element == with_length(statements.delivered.bytes):
            elements = [with_length(delivery.bytes) for delivery, _ in leases]
        elif element_type == UUID_TYPE:
            elements = [with_length(token.bytes) for _, token in leases]
        else:
            elements = [element] * len(leases)
        return ARRAY_HEADER.pack(dimensions, has_nulls, element_type, len(leases), lower_bound) + b"".join(elements)

    bind, *rest = statements.outcome.execution
    return [map_parameters(bind, widen), *rest]


def count_sending(postgres: Postgres, host: Connection, kind: str, size: int, statements: Statements) -> dict[str, int]:
    """The counts have the keys `claim` and `outcome`, and `find` if a search for the owners came first."""
    claim = statements.single if size == 1 else statements.batch
    find = claim.find
    counts = defaultdict(list)

    with ExitStack() as ends:
        finding = ends.enter_context(closing(Replay(postgres, find))) if find else None
        claiming = ends.enter_context(closing(Replay(postgres, claim.lease)))
        storing = ends.enter_context(closing(Replay(postgres, statements.outcome)))

        for _ in range(ROUNDS):
            deliveries = record_deliveries(host, kind, size)
            if find and finding:
                counts["find"].append(finding.count(find.execution))
            counts["claim"].append(claiming.count(claim.lease.execution))

            leases = host.execute(LEASES, [[delivery.id for delivery in deliveries]]).fetchall()
            if len(leases) != size:
                sys.exit(f"The repeated claim took {len(leases)} of {size} deliveries of the kind {kind}.")
            counts["outcome"].append(storing.count(outcome_for(leases, statements)))
            if not have_succeeded(host, deliveries):
                sys.exit(f"The repeated outcome did not store the success of each {kind}.")

    return {step: min(rounds) for step, rounds in counts.items()}


def count_handover(postgres: Postgres, host: Connection, statements: Statements) -> dict[str, int]:
    """Counts the outcome of an ordered webhook, which also claims the next one."""
    deliveries = record_deliveries(host, "ordered", ROUNDS + 1)
    ids = [delivery.id for delivery in deliveries]
    counts = []

    with closing(Replay(postgres, statements.single.lease)) as claiming:
        claiming.count(statements.single.lease.execution)
    with closing(Replay(postgres, statements.outcome)) as storing:
        for _ in deliveries:
            counts.append(storing.count(outcome_for(host.execute(LEASES, [ids]).fetchall(), statements)))

    if not have_succeeded(host, deliveries):
        sys.exit("The repeated outcome did not hand each ordered webhook's slot over to the next.")
    # The last one has no successor.
    return {"handover": min(counts[:-1])}
