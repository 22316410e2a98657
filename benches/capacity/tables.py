"""Turns measurements into the table of costs, and the estimate of docs/scaling.md."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

DAY = 86_400
MILLION = 1_000_000
# The default of --keep-succeeded.
DAYS_KEPT = 7


@dataclass(frozen=True)
class Case:
    databases: int
    replicas_of_each: int
    messages_a_day: int


# The estimates come from these two. Both have two replicas, as a database should in production.
QUIET = Case(1, 2, MILLION)
BUSY = Case(1, 2, 50 * MILLION)
# QUIET comes last, because it takes the cost of cleanup and vacuum from the case before it.
CASES = [Case(1, 1, 100 * MILLION), Case(1, 4, 50 * MILLION), Case(2, 1, 50 * MILLION), BUSY, QUIET]


@dataclass(frozen=True)
class Cost:
    """All but the rate are for one message."""

    per_second: float
    postgres_seconds: float
    postrider_seconds: float
    wal_bytes: float
    stored_bytes: float


def rounded(value: float) -> str:
    """Writes two significant digits, because a second run does not repeat more."""
    short = float(f"{value:.2g}")
    return f"{short:,.{max(0, 1 - math.floor(math.log10(short))) if short > 0 else 0}f}"


def size(count: float) -> str:
    power = min(max(math.floor(math.log10(max(count, 1)) / 3), 1), 4)
    return f"{rounded(count / 1000**power)} {' kMGT'[power]}B"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in [head, ["---"] * len(head), *rows])


def measured(costs: dict[Case, Cost]) -> str:
    head = ["messages a second", "databases", "replicas of each", "CPU of PostgreSQL", "CPU of Postrider", "WAL"]
    rows = (
        [
            rounded(cost.per_second),
            str(case.databases),
            str(case.replicas_of_each),
            f"{rounded(cost.postgres_seconds * 1000)} ms",
            f"{rounded(cost.postrider_seconds * 1000)} ms",
            size(cost.wal_bytes),
            size(cost.stored_bytes),
        ]
        for case, cost in costs.items()
    )
    return table([*head, "storage"], rows)


def estimated(costs: dict[Case, Cost]) -> str:
    def column(case: Case, messages: int, databases: int) -> list[str]:
        cost = costs[case]
        return [
            rounded(messages / DAY),
            str(databases),
            str(databases * case.replicas_of_each),
            rounded(cost.postgres_seconds * messages / DAY),
            rounded(cost.postrider_seconds * messages / DAY),
            size(cost.wal_bytes * messages),
            # The quiet case fills too few pages to show the size of a row.
            size(costs[BUSY].stored_bytes * messages * DAYS_KEPT),
        ]

    names = [
        "messages a second, on average",
        "databases",
        "replicas in all",
        "cores of PostgreSQL in all",
        "cores of Postrider in all",
        "WAL a day",
        f"storage for {DAYS_KEPT} days",
    ]
    head = ["estimate for a day with", "a million", "a hundred million", "a billion"]
    columns = column(QUIET, MILLION, 1), column(BUSY, 100 * MILLION, 1), column(BUSY, 1000 * MILLION, 10)
    return table(head, zip(names, *columns, strict=True))
