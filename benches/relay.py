"""The SMTP relay of the benchmarks in Python. It offers PIPELINING, and has no limits by default."""

import asyncio
import math
import re
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field

LARGEST_MESSAGE: int = 32 << 20
EHLO_REPLY: bytes = b"250-relay\r\n250-AUTH PLAIN XOAUTH2\r\n250 PIPELINING\r\n"


@dataclass
class Relay:
    """Its refusals at a limit are from tests/data/smtp_limits.csv."""

    answer_seconds: float = 0.1
    per_second: float = math.inf
    connections: float = math.inf
    messages_at_once: float = math.inf
    # Judges a line with AUTH.
    accepts_login: Callable[[str], bool] = lambda _: True
    is_suspended: bool = False
    # It hangs up after each message, so that each needs a login.
    hangs_up: bool = False
    # The time at which the relay accepted each message, by the part before the @ of its recipient.
    arrivals: dict[str, float] = field(default_factory=dict)
    last_message: bytes = b""
    refusals: int = 0
    open: int = 0
    busy: int = 0
    # The time at which the rate has paid for all messages so far. It may be one second ahead.
    paid_at: float = 0

    async def start(self) -> str:
        """Returns the URL of the relay, which runs until the event loop ends."""
        server = await asyncio.start_server(self.admit, "127.0.0.1", 0, limit=LARGEST_MESSAGE)
        return f"smtp+plain://127.0.0.1:{server.sockets[0].getsockname()[1]}"

    def start_in_thread(self) -> str:
        loop = asyncio.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()
        return asyncio.run_coroutine_threadsafe(self.start(), loop).result()

    async def admit(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            if self.open >= self.connections:
                writer.write(self.refuse(b"421 Too many concurrent SMTP connections\r\n"))
                return
            self.open += 1
            with suppress(ConnectionError, asyncio.IncompleteReadError):
                await self.talk(reader, writer)
            self.open -= 1

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 relay\r\n")
        recipient = ""
        while (line := (await reader.readline()).decode()) and not line.startswith("QUIT"):
            reply = EHLO_REPLY if line.startswith("EHLO") else b"250 ok\r\n"
            if line.startswith("RCPT"):
                recipient = re.split("[<@]", line)[1]
            elif line.startswith("AUTH"):
                reply = b"235 ok\r\n" if self.accepts_login(line) else self.refuse(b"535 5.7.3 no\r\n")
            elif line.startswith("DATA"):
                writer.write(b"354 go on\r\n")
                self.last_message = await reader.readuntil(b"\r\n.\r\n")
                reply = await self.take(recipient)
            writer.write(reply)
            if self.hangs_up and line.startswith("DATA"):
                return
        writer.write(b"221 bye\r\n")

    async def take(self, recipient: str) -> bytes:
        if self.is_suspended:
            return self.refuse(b"554 Account suspended\r\n")
        now = time.monotonic()
        paid_at = max(self.paid_at, now) + 1 / self.per_second
        if paid_at > now + 1:
            return self.refuse(b"454 Throttling failure: Maximum sending rate exceeded\r\n")
        if self.busy >= self.messages_at_once:
            return self.refuse(b"432 4.3.2 Concurrent connections limit exceeded.\r\n")
        self.paid_at = paid_at
        self.busy += 1
        await asyncio.sleep(self.answer_seconds)
        self.busy -= 1
        self.arrivals.setdefault(recipient, time.monotonic())
        return b"250 ok\r\n"

    def refuse(self, reply: bytes) -> bytes:
        self.refusals += 1
        return reply
