"""Measures password resets alone, and beside 3,000 bulk mails whose own relay has blocked the account.

usage: make blocked-bulk [PROGRAM=FILE]

The cases take turns, so that a change of the machine's speed meets them all. Each run has a new database and one
`serve` with default settings. Its resets come in the two seconds after the newsletter's commit, the busiest time.
"""

import asyncio
import os
import statistics
import sys
import time
from contextlib import AsyncExitStack

from relay import Relay
from replicas import ask, start

ROUNDS: int = 5
RESETS: int = 20
BULK: int = 3000


async def measure(program: str, bulk_relay: Relay, bulk_mails: int) -> list[float]:
    """Returns the seconds from each reset's call until its relay has accepted it."""
    relay = Relay()
    async with asyncio.timeout(120), AsyncExitStack() as stack:
        bulk_url = (await bulk_relay.start()).replace("://", "://news:secret@")
        psql = await start(stack, program, 1, "--smtp-url", f"{await relay.start()},{bulk_url}?bulk=only")
        news = "postrider.send_mail(array['reader' || n || '@rcpt.example'], 'News', 'Text', bulk => true)"
        await ask(psql, f"select count({news}) from generate_series(1, {bulk_mails}) n")
        tried = "select count(*) from postrider.deliveries where last_error is not null"
        while bulk_mails and not await ask(psql, tried):
            await asyncio.sleep(0.02)
        asked = dict[str, float]()
        for number in range(RESETS):
            asked[f"reset{number}"] = time.monotonic()
            await ask(psql, f"select count(postrider.send_mail('{{reset{number}@rcpt.example}}', 'Reset', 'Link'))")
            await asyncio.sleep(0.1)
        while asked.keys() - relay.arrivals.keys():
            await asyncio.sleep(0.1)
    assert relay.arrivals.keys() == asked.keys(), "bulk mail has reached the relay of resets"
    return [relay.arrivals[name] - at for name, at in asked.items()]


async def main(program: str) -> None:
    cases = {
        "alone": (Relay(), 0),
        "the bulk relay refuses the login": (Relay(accepts_login=lambda _: False), BULK),
        "it refuses each message at once": (Relay(is_suspended=True), BULK),
    }
    delays: dict[str, list[float]] = {name: [] for name in cases}
    for _ in range(ROUNDS):
        for name, (bulk_relay, bulk_mails) in cases.items():
            delays[name] += await measure(program, bulk_relay, bulk_mails)
    print("| resets | median | 95th percentile |", "| --- " * 3 + "|", sep="\n")
    alone = statistics.quantiles(delays["alone"], n=100)
    for name, samples in delays.items():
        own = statistics.quantiles(samples, n=100)
        cells = [f"{own[rank - 1] * 1000:.0f} ms ({own[rank - 1] / alone[rank - 1]:.2f} times)" for rank in (50, 95)]
        print(f"| {name} | {' | '.join(cells)} |")


asyncio.run(main(os.path.abspath(sys.argv[1])))
