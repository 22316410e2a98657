"""Runs replicas of `serve` on a new database, for the benchmarks of mail."""

import asyncio
import os
import socket
import subprocess
import uuid
from contextlib import AsyncExitStack, suppress
from urllib.parse import urlsplit

CLUSTER: str = os.environ["POSTRIDER_TEST_DATABASE_URL"]


async def ask(psql: asyncio.subprocess.Process, query: str) -> int:
    assert psql.stdin
    assert psql.stdout
    psql.stdin.write(f"{query};\n".encode())
    return int(await psql.stdout.readline())


async def end(process: asyncio.subprocess.Process) -> None:
    with suppress(ProcessLookupError):
        process.terminate()
    await process.wait()


async def start(stack: AsyncExitStack, program: str, count: int, *flags: str) -> asyncio.subprocess.Process:
    """Starts the replicas, and returns a psql that is connected to their database."""
    silent_names = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    silent_names.bind(("127.0.0.1", 0))
    cluster, database = urlsplit(CLUSTER), f"relay_{uuid.uuid4().hex}"
    url = f"postgres://{cluster.netloc}/{database}?{cluster.query}"
    environment = {"DATABASE_URL": url, "POSTRIDER_NAME_SERVER": f"127.0.0.1:{silent_names.getsockname()[1]}"}
    await asyncio.to_thread(subprocess.run, ["psql", "-qX", CLUSTER, "-c", f"create database {database}"], check=True)
    stack.callback(subprocess.run, ["psql", "-qX", CLUSTER, "-c", f"drop database {database} (force)"])
    await asyncio.to_thread(subprocess.run, [program, "migrate"], env=environment, check=True, capture_output=True)
    mail = [*flags, "--mail-from", "post@idp.example"]
    for _ in range(count):
        serve = await asyncio.create_subprocess_exec(
            program, "serve", *mail, "--listen", "127.0.0.1:0", env=environment, stderr=subprocess.DEVNULL
        )
        stack.push_async_callback(end, serve)
    psql = await asyncio.create_subprocess_exec(
        "psql", "-qXAt", "-v", "ON_ERROR_STOP=1", url, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    stack.push_async_callback(end, psql)
    while await ask(psql, "select count(*) from postrider.replicas") < count:
        await asyncio.sleep(0.1)
    return psql
