"""Measures password resets beside a newsletter of 3,000 mails, at relays that have limits.

usage: make limited-relay [PROGRAM=FILE]

Each relay has a database and two replicas of `serve` with default settings. All run side by side, for about a minute.
"""

import asyncio
import math
import os
import sys
import time
from contextlib import AsyncExitStack

from relay import Relay
from replicas import ask, start

BULK: int = 3000
RESETS: int = 100
# In seconds: between resets, and for the last resets to arrive.
APART: float = 0.5
PATIENCE: float = 10


async def measure(program: str, limit: str, relay: Relay, recorded: asyncio.Barrier) -> str:
    async with AsyncExitStack() as stack:
        psql = await start(stack, program, 2, "--smtp-url", await relay.start())
        news = "postrider.send_mail(array['reader' || n || '@rcpt.example'], 'News', 'Text', bulk => true)"
        await ask(psql, f"begin; select count({news}) from generate_series(1, {BULK}) n")
        await recorded.wait()
        await ask(psql, "commit; select 1")
        began, asked = time.monotonic(), dict[str, float]()
        for number in range(1, RESETS + 1):
            await asyncio.sleep(began + number * APART - time.monotonic())
            asked[f"reset{number}"] = time.monotonic()
            await ask(psql, f"select count(postrider.send_mail('{{reset{number}@rcpt.example}}', 'Reset', 'Link'))")
        ended = time.monotonic()
        bulk = len(relay.arrivals.keys() - asked.keys()) / (ended - began)
        refused = relay.refusals / (relay.refusals + len(relay.arrivals))
        while asked.keys() - relay.arrivals.keys() and time.monotonic() < ended + PATIENCE:
            await asyncio.sleep(0.1)
        delays = sorted(relay.arrivals.get(name, math.inf) - at for name, at in asked.items())
    in_time = sum(delay <= 2 for delay in delays)
    median, p99 = (f"{delays[RESETS * rank // 100 - 1]:.2f} s".replace("inf s", "missing") for rank in (50, 99))
    resets = f"{in_time} of {RESETS} | {median} | {p99}"
    capacity = min(relay.per_second, min(relay.connections, relay.messages_at_once) / relay.answer_seconds)
    return f"| {limit} | {resets} | {bulk:.1f}/s | {bulk / capacity:.0%} | {refused:.1%} |"


async def main(program: str) -> None:
    relays = {
        "14 messages a second": Relay(per_second=14),
        "50 messages a second": Relay(per_second=50),
        "4 connections": Relay(connections=4),
        "3 messages at once": Relay(messages_at_once=3),
    }
    recorded = asyncio.Barrier(len(relays))
    async with asyncio.timeout(300), asyncio.TaskGroup() as group:
        rows = [group.create_task(measure(program, limit, relay, recorded)) for limit, relay in relays.items()]
    print("| limit | resets within 2 s | median | 99th percentile | bulk | of the capacity | attempts refused |")
    print("| --- " * 7 + "|", *(row.result() for row in rows), sep="\n")


asyncio.run(main(os.path.abspath(sys.argv[1])))
