"""Counts what PostgreSQL does for one job."""

import json
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from meters import Session

from growth import Counts, Growth

TIMEOUT_SECONDS = 300
# Statements with this comment are the benchmark's own, and do not count.
OWN = "/* benchmark */"
THIS_DATABASE = "(select oid from pg_database where datname = current_database())"
STATEMENTS = f"""
    select {OWN} coalesce(json_agg(json_build_array(queryid, query, calls, shared_blks_hit + shared_blks_read)), '[]')
      from pg_stat_statements where dbid = {THIS_DATABASE} and strpos(query, '{OWN}') = 0"""
ROWS_READ = f"""
    select {OWN} (select sum(seq_tup_read) from pg_stat_user_tables)
                 + (select sum(idx_tup_read) from pg_stat_user_indexes)"""
OTHER_SESSIONS = f"""
    select {OWN} count(*) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()"""


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"waited {TIMEOUT_SECONDS} s in vain for {what}")
        time.sleep(0.01)


@dataclass(frozen=True)
class Job:
    growth: Growth
    counts: Counts


class Meter:
    def __init__(self, session: Session) -> None:
        self.jobs: dict[str, Job] = {}
        # A session reports its rows late, unless it ends. So they cannot be counted while `serve` runs.
        self.counts_rows = True
        self._session = session

    @contextmanager
    def counting(self, name: str, growth: Growth = Growth.FLAT) -> Iterator[None]:
        """If a job is repeated, each statement's lowest count stands. That removes the background work of `serve`."""
        rows_before = self._rows_read()
        self._session.run(f"select {OWN} pg_stat_statements_reset(0, {THIS_DATABASE}, 0)")
        start = time.monotonic()
        yield
        seconds = time.monotonic() - start

        statements = json.loads(self._session.run(STATEMENTS))
        counts = Counts(
            calls=Counter({key: calls for key, _, calls, _ in statements}),
            buffers=Counter({key: buffers for key, _, _, buffers in statements}),
            texts={key: text for key, text, _, _ in statements},
            rows=self._rows_read() - rows_before,
            seconds=seconds,
        )
        earlier = self.jobs.get(name)
        self.jobs[name] = Job(growth, counts.lowest_with(earlier.counts) if earlier else counts)

    def _rows_read(self) -> int:
        if not self.counts_rows:
            return 0
        wait_until(lambda: self._session.number(OTHER_SESSIONS) == 0, "the end of the program's sessions")
        self._session.run(f"select {OWN} pg_stat_force_next_flush()")
        return self._session.number(ROWS_READ)
