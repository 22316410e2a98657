"""Measures mail through a provider's HTTP API: a backlog, resets at a rate limit, and the memory for large mail.

usage: make mail-api [PROGRAM=FILE]

Each case has its own database and one `serve` with default settings. The API answers as Resend does, after 100 ms.
"""

import asyncio
import math
import os
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

CLUSTER: str = os.environ["POSTRIDER_TEST_DATABASE_URL"]
DATABASE: str = f"postgres://{urlsplit(CLUSTER).netloc}/mail_api?{urlsplit(CLUSTER).query}"
RESPONSE_SECONDS: float = 0.1
# Both senders of the channel `email`, by default.
SLOTS: int = 32
FILE_OF_5_MB: str = """
    (select jsonb_build_array(jsonb_build_object(
                'filename', 'invoice.pdf', 'content', encode(string_agg(sha256(int4send(b)), ''), 'base64')))
       from generate_series(1, 5000000 / 32) b)"""


@dataclass
class Api:
    per_second: float = math.inf
    # The time at which the API accepted each mail, by the part before the @ of its recipient.
    arrivals: dict[str, float] = field(default_factory=dict)
    connections: int = 0
    # The times of the requests that it has admitted in the last second.
    admitted: list[float] = field(default_factory=list)

    async def handle(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            while True:
                length = re.search(rb"content-length: (\d+)", await reader.readuntil(b"\r\n\r\n"))
                status, body = await self.respond(await reader.readexactly(int(length[1]) if length else 0))
                writer.write(f"HTTP/1.1 {status}\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())

    async def respond(self, request: bytes) -> tuple[str, str]:
        recipient = re.search(rb'"to":\["(\w+)@', request)
        if not recipient:
            return "200 OK", '{"data": []}'
        self.admitted = [at for at in self.admitted if at > time.monotonic() - 1]
        if len(self.admitted) >= self.per_second:
            return "429 Too Many Requests", '{"name": "rate_limit_exceeded"}'
        self.admitted.append(time.monotonic())
        await asyncio.sleep(RESPONSE_SECONDS)
        self.arrivals[recipient[1].decode()] = time.monotonic()
        return "200 OK", '{"id": "1"}'

    async def wait_for(self, name: str, count: int) -> None:
        for number in range(1, count + 1):
            while f"{name}{number}" not in self.arrivals:
                await asyncio.sleep(0.02)


async def run(*command: str) -> None:
    await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)


async def record(name: str, count: int, option: str = "bulk => false") -> None:
    call = f"postrider.send_mail(array['{name}' || n || '@rcpt.example'], 'Subject', 'Text', {option})"
    await run("psql", "-X", DATABASE, "-c", f"select count({call}) from generate_series(1, {count}) n")


@asynccontextmanager
async def serving(program: str, api: Api) -> AsyncIterator[int]:
    """Runs the API and `serve` on a new database, and yields the id of that process."""
    await run("psql", "-X", CLUSTER, "-c", "drop database if exists mail_api (force)", "-c", "create database mail_api")
    await run(program, "migrate", "--database-url", DATABASE)
    with tempfile.TemporaryDirectory() as folder, socket.socket(type=socket.SOCK_DGRAM) as silent_names:
        silent_names.bind(("127.0.0.1", 0))
        certificate, key = f"{folder}/certificate.pem", f"{folder}/key.pem"
        names = ["-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1"]
        await run("openssl", "req", "-x509", "-nodes", *names, "-keyout", key, "-out", certificate)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        server = await asyncio.start_server(api.handle, "127.0.0.1", 0, ssl=tls)
        settings = {
            "DATABASE_URL": DATABASE,
            "POSTRIDER_SMTP_URLS": f"resend://api:key@127.0.0.1:{server.sockets[0].getsockname()[1]}",
            "POSTRIDER_MAIL_FROM": "post@idp.example",
            "POSTRIDER_EXTRA_ROOTS": certificate,
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{silent_names.getsockname()[1]}",
            "POSTRIDER_LISTEN": "127.0.0.1:0",
        }
        serve = await asyncio.create_subprocess_exec(program, "serve", env=settings, stderr=subprocess.DEVNULL)
        try:
            async with asyncio.timeout(600):
                yield serve.pid
        finally:
            serve.terminate()
            await serve.wait()
            server.close()


async def backlog(program: str) -> str:
    api, count = Api(), 5000
    async with serving(program, api):
        await record("person", count)
        await api.wait_for("person", count)
    rate = count / (max(api.arrivals.values()) - min(api.arrivals.values()) + RESPONSE_SECONDS)
    share = rate * RESPONSE_SECONDS / SLOTS
    return f"{count} mails: {rate:.0f} a second, {share:.0%} of what the slots allow, {api.connections} connections"


async def resets_at_a_limit(program: str) -> str:
    api, delays = Api(per_second=2), list[float]()
    async with serving(program, api):
        await record("reader", 1000, "bulk => true")
        for number in range(12):
            # Bulk mail takes over again, and each reset comes at another point of the API's second.
            await asyncio.sleep(3 + number / 12)
            began = time.monotonic()
            await record(f"reset{number}_", 1)
            await api.wait_for(f"reset{number}_", 1)
            delays.append(time.monotonic() - began)
    bulk = len(api.arrivals) - len(delays)
    return f"2 requests a second: the slowest of 12 resets took {max(delays):.1f} s; {bulk} of 1000 bulk mails went out"


async def large_mail(program: str) -> str:
    api = Api()
    async with serving(program, api) as process:
        await record("large", 200, f"attachments => {FILE_OF_5_MB}")
        await api.wait_for("large", 200)
        status = await asyncio.to_thread(Path(f"/proc/{process}/status").read_text)
    return f"200 mails with a file of 5 MB: at most {int(status.split('VmHWM:')[1].split()[0]) // 1024} MiB"


for case in (backlog, resets_at_a_limit, large_mail):
    print(asyncio.run(case(os.path.abspath(sys.argv[1]))), flush=True)
