"""A proxy that puts PostgreSQL 25 ms away, counts its connections, and notes each round trip."""

import asyncio
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field

ROUND_TRIP_SECONDS: float = 0.025


@dataclass
class RoundTrip:
    at: float
    connection: int
    statements: list[str] = field(default_factory=list)


@dataclass
class Conversation:
    """Reads the messages of one client. A round trip is everything that the client sends before the next answer."""

    number: int
    trips: list[RoundTrip]
    unanswered: RoundTrip | None = None
    prepared: dict[bytes, str] = field(default_factory=dict)
    # The first message has no type, so it gets one here.
    unread: bytes = b"^"

    def asked(self, data: bytes) -> None:
        if not self.unanswered:
            self.unanswered = RoundTrip(time.monotonic(), self.number)
            self.trips.append(self.unanswered)
        self.unread += data
        while len(self.unread) >= 5 and len(self.unread) >= (end := 1 + int.from_bytes(self.unread[1:5])):
            if statement := self.read(self.unread[:1], self.unread[5:end].split(b"\0", 2)):
                self.unanswered.statements.append(" ".join(statement.split()))
            self.unread = self.unread[end:]

    def answered(self, _: bytes) -> None:
        self.unanswered = None

    def read(self, kind: bytes, fields: list[bytes]) -> str | None:
        if kind == b"P":
            self.prepared[fields[0]] = fields[1].decode()
            return f"(prepare) {fields[1].decode()}"
        if kind == b"B":
            return self.prepared[fields[1]]
        if kind == b"Q":
            return fields[0].decode()
        return {b"^": "(connect)", b"X": "(disconnect)"}.get(kind)


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, note: Callable[[bytes], None]) -> None:
    """Delays each chunk from its own arrival, so that the delays do not add up."""

    def write(data: bytes) -> None:
        if not writer.is_closing():
            writer.write(data)

    with closing(writer), suppress(ConnectionError):
        while data := await reader.read(1 << 16):
            note(data)
            asyncio.get_running_loop().call_later(ROUND_TRIP_SECONDS / 2, write, data)
        await asyncio.sleep(ROUND_TRIP_SECONDS / 2)


@dataclass
class Proxy:
    socket: str
    trips: list[RoundTrip] = field(default_factory=list)
    open: int = 0
    opened: int = 0

    async def start(self) -> int:
        """Returns the port of the proxy, which runs until the event loop ends. Clients must not ask for TLS."""
        server = await asyncio.start_server(self.admit, "127.0.0.1", 0)
        return int(server.sockets[0].getsockname()[1])

    async def admit(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_unix_connection(self.socket)
        self.open += 1
        self.opened += 1
        talk = Conversation(self.opened, self.trips)
        await asyncio.gather(
            forward(from_client, to_server, talk.asked), forward(from_server, to_client, talk.answered)
        )
        self.open -= 1
