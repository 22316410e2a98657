"""Measures the memory of `serve`, and the delay of small mail, while 200 messages with a file of 10 MB go out.

usage: make large-mail [PROGRAM=FILE]

`serve` has its default settings and a DKIM key. The relay answers each message after 100 ms.
"""

import asyncio
import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from relay import Relay

MESSAGES: int = 200
DATABASE: str = os.environ["POSTRIDER_TEST_DATABASE_URL"]
RECORD_LARGE: str = f"""
    select count(postrider.send_mail(array['large' || n || '@rcpt.example'], 'Bill', 'Text', attachments => files))
      from generate_series(1, {MESSAGES}) n,
           (select jsonb_build_array(jsonb_build_object(
                       'filename', 'invoice.pdf', 'content', encode(string_agg(sha256(int4send(b)), ''), 'base64')))
              from generate_series(1, 10000000 / 32) b) as f (files)"""


def sql(statement: str) -> None:
    subprocess.run(["psql", "-qX", DATABASE, "-c", statement], check=True, stdout=subprocess.DEVNULL)


async def delays_of_small_mail(relay: Relay) -> list[float]:
    """Records one small mail after another, until the large ones have arrived."""
    delays: list[float] = []
    async with asyncio.timeout(1200):
        while len(relay.arrivals) - len(delays) < MESSAGES:
            name, began = f"small{len(delays)}", time.monotonic()
            await asyncio.to_thread(sql, f"select postrider.send_mail('{{{name}@rcpt.example}}', 'Reset', 'Link')")
            while name not in relay.arrivals:
                await asyncio.sleep(0.01)
            # The relay's own time is no part of the delay.
            received = relay.arrivals[name] - relay.answer_seconds
            delays.append(received - began)
            await asyncio.sleep(received + 0.5 - time.monotonic())
    return delays


async def main(program: str, key: Path, silent_name_server: str) -> None:
    environment = os.environ | {"DATABASE_URL": DATABASE, "POSTRIDER_NAME_SERVER": silent_name_server}
    for command in (["migrate"], ["keys", "generate", "--algorithm", "RS256", str(key)]):
        await asyncio.to_thread(subprocess.run, [program, *command], env=environment, check=True, capture_output=True)
    sql(RECORD_LARGE)
    relay = Relay()
    mail = ["--smtp-url", await relay.start(), "--mail-from", "post@idp.example"]
    flags = [*mail, "--dkim-key", str(key), "--dkim-selector", "s1", "--listen", "127.0.0.1:0"]
    began = time.monotonic()
    serve = await asyncio.create_subprocess_exec(program, "serve", *flags, env=environment, stderr=subprocess.DEVNULL)
    try:
        delays = await delays_of_small_mail(relay)
        status = await asyncio.to_thread(Path(f"/proc/{serve.pid}/status").read_text)
    finally:
        serve.terminate()
        await serve.wait()
    peak = int(status.split("VmHWM:")[1].split()[0]) // 1024
    print(f"{MESSAGES} large messages in {time.monotonic() - began:.0f} s, with at most {peak} MiB")
    print(f"{len(delays)} small ones meanwhile: the slowest took {max(delays):.2f} s, with the start of psql")


with tempfile.TemporaryDirectory() as folder, socket.socket(type=socket.SOCK_DGRAM) as names:
    names.bind(("127.0.0.1", 0))
    asyncio.run(main(sys.argv[1], Path(folder, "dkim.pem"), f"127.0.0.1:{names.getsockname()[1]}"))
