"""Counts a recording call, and the peer's `add_job`."""

import itertools
from statistics import median_low

from calls import Action, Job
from databases import OURS, PEER
from postgres import Postgres

# PostgreSQL plans a prepared statement five times before it keeps the plan, also inside a function.
WARM_UP_CALLS = 8
# The median leaves out a call that splits a page or extends a file.
WARM_CALLS = 7


class CallCounter:
    """Its counts have the keys `first` and `warm`."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres
        # Each call has a recipient of its own.
        self._numbers = itertools.count(1)
        self._jobs: dict[Job, dict[str, int]] = {}

    def fill_buffers(self, database: str, actions: list[Action]) -> None:
        """Afterwards, a first call pays for its new connection, but not for a server that has just started."""
        with self._postgres.connect(database) as connection:
            for action in actions:
                action(connection, next(self._numbers))

    def count_call(self, action: Action) -> dict[str, int]:
        return self._count(OURS, action)

    def count_job(self, job: Job) -> dict[str, int]:
        if job not in self._jobs:
            self._jobs[job] = self._count(PEER, job.add)
        return self._jobs[job]

    def _count(self, database: str, action: Action) -> dict[str, int]:
        counts = []
        with self._postgres.connect(database) as connection:
            backend = connection.info.backend_pid
            # Connecting is no part of the call.
            self._postgres.take_count(backend)
            for _ in range(WARM_UP_CALLS + WARM_CALLS):
                action(connection, next(self._numbers))
                counts.append(self._postgres.take_count(backend))

            # The kept plan of add_job reads all jobs, so they would add to the next count.
            if database == PEER:
                connection.execute("truncate graphile_worker._private_jobs")

        return {"first": counts[0], "warm": median_low(counts[WARM_UP_CALLS:])}
