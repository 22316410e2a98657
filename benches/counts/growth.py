"""Decides whether a job's counts have grown more than they may."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum

# The large database has so many times the rows of the small one, and so has the input of a bulk job.
FACTOR = 5
# A larger index is one level deeper.
TOLERANCE = 1.6
LINEAR = FACTOR * TOLERANCE
# The planner rightly scans a table of a few pages, such as the endpoints.
SPARE_ROWS = 1200


@dataclass(frozen=True)
class Bound:
    """The most that a count may be on the large database, from the count on the small one."""

    factor: float
    spare: int

    def above(self, small: int) -> int:
        return round(small * self.factor) + self.spare


class Growth(Enum):
    """How a job may grow with the database: its statements, and the buffers and rows that they read."""

    FLAT = Bound(1, 15), Bound(TOLERANCE, 300)
    # It reads a growing set with a fixed number of statements.
    READS = Bound(1, 15), Bound(LINEAR, 200)
    # It works through a growing set in batches. A loop over the smallest of these sets would add 4,000 statements.
    BATCHES = Bound(1, 1500), Bound(LINEAR, 200)
    # It works through a growing set with statements for each row, or for each piece of a scan. Between the two
    # sizes the planner changes some of these plans, which can double the reads for a row.
    LOOP = Bound(LINEAR, 5), Bound(FACTOR * 2.5, 200)
    # It is flat, but a sender's polls and claims depend on timing. One scan of the deliveries would exceed the spare.
    TIMED = Bound(TOLERANCE, 400), Bound(TOLERANCE, 5000)


@dataclass(frozen=True)
class Counts:
    """The keys are the ids of statements, which hold only within one database."""

    calls: Counter[int]
    buffers: Counter[int]
    texts: dict[int, str]
    rows: int
    seconds: float

    def lowest_with(self, other: "Counts") -> "Counts":
        calls = self.calls & other.calls
        buffers = self.buffers & other.buffers
        return Counts(calls, buffers, self.texts, min(self.rows, other.rows), min(self.seconds, other.seconds))

    def describe_top(self, counter: Counter[int]) -> str:
        ((statement, count),) = counter.most_common(1)
        return f"{count:,} are of: {' '.join(self.texts[statement].replace('pg_catalog.', '').split()):.160}"


def find_faults(growth: Growth, small: Counts, large: Counts) -> Iterator[str]:
    statements, reads = growth.value
    if large.calls.total() > (most := statements.above(small.calls.total())):
        yield f"over {most:,} statements; {large.describe_top(large.calls)}"
    if large.buffers.total() > (most := reads.above(small.buffers.total())):
        yield f"over {most:,} buffers; {large.describe_top(large.buffers)}"
    if large.rows > (most := reads.above(small.rows) + SPARE_ROWS):
        yield f"over {most:,} rows read"
