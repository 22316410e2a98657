"""Measures recovery after an outage, round trips and connections, at a database that is 25 ms away.

usage: make distant-database [PROGRAM=FILE]

benches/README.md describes the three parts. Each has a database of its own.
"""

import asyncio
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import AsyncExitStack, closing, suppress
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from database_proxy import Proxy
from relay import Relay

CLUSTER: str = os.environ["POSTRIDER_TEST_DATABASE_URL"]
ENDPOINTS: int = 100
EVENTS: int = 4
SAMPLES: int = 9
# In seconds: the longest wait for a condition, and the period of one row of connections.
PATIENCE: float = 90
PERIOD: float = 5
WEBHOOK: str = "postrider.send_webhook('acme', 'invoice.paid', '{}')"
MAIL: str = "postrider.send_mail(array[gen_random_uuid() || '@rcpt.example'], 'Reset', 'Link')"
ALL_RECORDED: str = "select bool_and(status = 'succeeded') from postrider.deliveries"


async def run(*command: str, env: dict[str, str] | None = None) -> None:
    await asyncio.to_thread(subprocess.run, command, env=env, check=True, capture_output=True)


async def end(process: asyncio.subprocess.Process) -> None:
    with suppress(ProcessLookupError):
        process.kill()
    await process.wait()


@dataclass
class Receiver:
    is_down: bool = False
    # How often each webhook was accepted, by its request line and id.
    accepted: Counter[tuple[str, str]] = field(default_factory=Counter)
    last_new_at: float = 0

    async def start(self, certificate: str, key: str) -> str:
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=receiver"
        extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        await run(*request.split(), *extensions.split(), "-keyout", key, "-out", certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        server = await asyncio.start_server(self.talk, "127.0.0.1", 0, ssl=context, backlog=1024)
        return f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            while True:
                request, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().strip().splitlines()
                headers = dict(line.split(": ", 1) for line in lines)
                await reader.readexactly(int(headers["content-length"]))
                if not self.is_down:
                    webhook = (request, headers["webhook-id"])
                    if webhook not in self.accepted:
                        self.last_new_at = time.monotonic()
                    self.accepted[webhook] += 1
                writer.write(b"HTTP/1.1 %b\r\ncontent-length: 0\r\n\r\n" % (b"503 Down" if self.is_down else b"200 OK"))


class Site:
    """A database with its receivers and replicas. Only the replicas are far from the database."""

    def __init__(self, stack: AsyncExitStack, program: str, database: str) -> None:
        self.stack, self.program, self.database = stack, program, database
        self.receiver, self.relay = Receiver(), Relay(answer_seconds=0)

    async def create(self, endpoints: int) -> None:
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        silent_names = self.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        silent_names.bind(("127.0.0.1", 0))
        roots, key = f"{folder}/receiver.pem", f"{folder}/webhook.key"
        receiver = await self.receiver.start(roots, f"{folder}/receiver.key")
        self.environment = {"POSTRIDER_NAME_SERVER": f"127.0.0.1:{silent_names.getsockname()[1]}"}
        self.flags = ["--smtp-url", await self.relay.start(), "--mail-from", "post@idp.example"]
        self.flags += ["--webhook-key", key, "--extra-roots", roots, "--listen", "127.0.0.1:0"]
        self.flags += ["--allow-network-for-tests-and-demos", "127.0.0.1/32"]

        cluster = urlsplit(CLUSTER)
        url = f"postgres://{cluster.netloc}/{self.database}?{cluster.query}"
        await run("psql", "-qX", CLUSTER, "-c", f"create database {self.database}")
        self.stack.push_async_callback(run, "psql", "-qX", CLUSTER, "-c", f"drop database {self.database} (force)")
        await run(self.program, "keys", "generate-secret", key, env=self.environment)
        await run(self.program, "migrate", "--database-url", url, env=self.environment)
        self.psql = await asyncio.create_subprocess_exec(
            "psql", "-qXAt", "-v", "ON_ERROR_STOP=1", url, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self.stack.push_async_callback(end, self.psql)
        await self.ask(
            f"""insert into postrider.webhook_endpoints (id, owner, url, event_types)
                select gen_random_uuid(), 'acme', '{receiver}/' || n, array['*'] from generate_series(1, {endpoints}) n;
                select 1"""
        )

    async def serve(self, replicas: int, *flags: str) -> list[Proxy]:
        """Starts each replica behind a proxy of its own."""
        folder, port = await self.ask("show unix_socket_directories"), await self.ask("show port")
        user = await self.ask("select current_user")
        proxies = [Proxy(f"{folder}/.s.PGSQL.{port}") for _ in range(replicas)]
        for proxy in proxies:
            url = f"postgres://{user}@127.0.0.1:{await proxy.start()}/{self.database}?sslmode=disable"
            command = [self.program, "serve", "--database-url", url, *self.flags, *flags]
            serve = await asyncio.create_subprocess_exec(*command, env=self.environment, stderr=subprocess.DEVNULL)
            self.stack.push_async_callback(end, serve)
        await self.until(f"select count(*) = {replicas} from postrider.replicas")
        return proxies

    async def ask(self, query: str) -> str:
        assert self.psql.stdin
        assert self.psql.stdout
        self.psql.stdin.write(f"{query};\n".encode())
        return (await self.psql.stdout.readuntil()).decode().strip()

    async def record(self, call: str, times: int) -> None:
        await self.ask(f"select count({call}) from generate_series(1, {times})")

    async def until(self, query: str) -> None:
        deadline = time.monotonic() + PATIENCE
        while await self.ask(query) != "t":
            if time.monotonic() > deadline:
                raise TimeoutError(f"still false after {PATIENCE} s: {query}")
            await asyncio.sleep(0.1)


async def recovery(site: Site) -> None:
    await site.create(ENDPOINTS)
    site.receiver.is_down = True
    [proxy] = await site.serve(1, "--backoff", "webhook=1s..2s")
    await site.record(WEBHOOK, EVENTS)
    await site.until("select count(failing_since) = count(*) from postrider.webhook_endpoints")
    site.receiver.is_down = False
    began = time.monotonic()
    proxy.trips.clear()
    with suppress(TimeoutError):
        await site.until(ALL_RECORDED)
    recorded = await site.ask("select count(*) from postrider.deliveries where status = 'succeeded'")
    accepted = site.receiver.accepted
    print(f"Recovery of {ENDPOINTS} endpoints with {ENDPOINTS * EVENTS} webhooks:")
    print(f"  {len(accepted)} arrived in {max(site.receiver.last_new_at - began, 0):.1f} s")
    print(f"  {recorded} were recorded in {time.monotonic() - began:.1f} s")
    print(f"  {accepted.total() - len(accepted)} repeats, {len(proxy.trips)} round trips")


async def round_trips(site: Site) -> None:
    await site.create(1)
    [proxy] = await site.serve(1, "--poll-interval", "10s")
    for name, call in ("webhook", WEBHOOK), ("mail", MAIL):
        samples = []
        for _ in range(SAMPLES):
            proxy.trips.clear()
            await site.record(call, 1)
            began = time.monotonic()
            await site.until(ALL_RECORDED)
            await asyncio.sleep(1)
            arrived = max([site.receiver.last_new_at, *site.relay.arrivals.values()])
            samples.append((len(proxy.trips), began, arrived, proxy.trips.copy()))
        samples.sort()
        count, began, arrived, trips = samples[SAMPLES // 2]
        print(f"\nOne {name}: {count} round trips (least {samples[0][0]}, most {samples[-1][0]})")
        lines = [(trip.at, f"connection {trip.connection}: {'; '.join(trip.statements) or '(ping)'}") for trip in trips]
        for at, line in sorted([*lines, (arrived, f"the {name} arrives")]):
            print(f"  {(at - began) * 1000:4.0f} ms  {line:.150}")


async def connections(site: Site) -> None:
    await site.create(ENDPOINTS)
    proxies = await site.serve(3)
    began = time.monotonic()

    async def watch(phase: str, periods: int) -> None:
        for _ in range(periods):
            most, until = [0] * len(proxies), time.monotonic() + PERIOD
            while time.monotonic() < until:
                most = [max(before, proxy.open) for before, proxy in zip(most, proxies, strict=True)]
                await asyncio.sleep(0.05)
            opened = sum(proxy.opened for proxy in proxies)
            print(f"| {until - began:.0f} s | {phase} | {' + '.join(map(str, most))} = {sum(most)} | {opened} |")

    print("\n| until | phase | most connections of three replicas | opened so far |", "| --- " * 4 + "|", sep="\n")
    await watch("idle", 5)
    await site.record(WEBHOOK, 10)
    await site.record(MAIL, 200)
    async with asyncio.timeout(PATIENCE):
        while await site.ask(ALL_RECORDED) != "t":
            await watch("burst", 1)
    await watch("afterwards", 10)


async def main(program: str) -> None:
    for part in recovery, round_trips, connections:
        async with AsyncExitStack() as stack:
            await part(Site(stack, program, f"{part.__name__}_{os.getpid()}"))


asyncio.run(main(os.path.abspath(sys.argv[1])))
