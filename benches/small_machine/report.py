"""Turns the runs of one program into a table, and compares them with the goals."""

from collections import Counter
from collections.abc import Iterable, Iterator

from tables import table

from jobs import DEFAULT_SLOTS_JOB, FEW_SLOTS_JOB, Job
from measurement import Run, Wait

MAX_RESET_SECONDS = 3
MAX_MIB = 200
MAX_SLOTS_RATIO = 1.25

Results = dict[Job, list[Run]]


def median_duration(runs: list[Run]) -> Wait:
    return sorted(run.duration for run in runs)[len(runs) // 2]


def by_error(counts: Iterable[Counter[str]]) -> str:
    total = sum(counts, Counter[str]())
    return ", ".join(f"{count:,} `{error}`" for error, count in total.most_common()) or "0"


def cells(job: Job, runs: list[Run]) -> dict[str, str]:
    fewest = min(run.arrived for run in runs)
    most = max(run.arrived for run in runs)
    arrived = f"{most:,}" if fewest == most else f"{fewest:,} to {most:,}"
    durations = [run.duration for run in runs]
    spread = f" ({min(durations)} to {max(durations)})" if len(runs) > 1 else ""
    seconds = sum(duration.seconds for duration in durations)
    return {
        "job": f"`{job.name}`",
        "runs": str(len(runs)),
        "arrived": f"{arrived} of {job.messages:,}",
        "seconds": f"{median_duration(runs)}{spread}",
        "repeats": f"{sum(run.repeats for run in runs):,}",
        "failed attempts": by_error(run.failed_attempts for run in runs),
        "deferrals": by_error(run.deferrals for run in runs),
        "slowest reset": f"{max(run.slowest_reset for run in runs)} s",
        "peak RSS": f"{max(run.peak_mib for run in runs):.0f} MiB",
        "cores of Postrider": f"{sum(run.program_cpu_seconds for run in runs) / seconds:.3f}",
        "cores of PostgreSQL": f"{sum(run.postgres_cpu_seconds for run in runs) / seconds:.3f}",
        "receiver's lag": f"{max(run.receiver_lag for run in runs):.2f} s",
    }


def slots_ratio(results: Results) -> float | None:
    """Compares the default slots with few slots, if both jobs have a median."""
    medians = {job.name: median_duration(runs) for job, runs in results.items()}
    default = medians.get(DEFAULT_SLOTS_JOB)
    few = medians.get(FEW_SLOTS_JOB)
    if not default or not few or default.is_unfinished or few.is_unfinished:
        return None
    return default.seconds / few.seconds


def faults(run: Run) -> Iterator[str]:
    if run.duration.is_unfinished:
        yield "did not end before the deadline"
    if run.repeats:
        yield "had repeats"
    if run.failed_attempts:
        yield "had failed attempts"
    if run.slowest_reset.seconds > MAX_RESET_SECONDS:
        yield f"delayed a reset by more than {MAX_RESET_SECONDS} s"
    if run.peak_mib >= MAX_MIB:
        yield f"used {MAX_MIB} MiB or more"


def missed_goals(results: Results) -> list[str]:
    missed = []
    for job, runs in results.items():
        counts = Counter(fault for run in runs for fault in faults(run))
        missed += [f"`{job.name}` {fault} in {count} of {len(runs)} runs." for fault, count in counts.items()]
    if (ratio := slots_ratio(results)) and ratio > MAX_SLOTS_RATIO:
        missed.append(f"`{DEFAULT_SLOTS_JOB}` took more than {MAX_SLOTS_RATIO} times as long as `{FEW_SLOTS_JOB}`.")
    return missed


def summary(results: Results) -> str:
    rows = [cells(job, runs) for job, runs in results.items()]
    parts = [table(list(rows[0]), (list(row.values()) for row in rows))]
    if ratio := slots_ratio(results):
        parts.append(f"`{DEFAULT_SLOTS_JOB}` took {ratio:.2f} times as long as `{FEW_SLOTS_JOB}`.")
    parts.append("\n".join(f"- Missed: {goal}" for goal in missed_goals(results)) or "No goal was missed.")
    return "\n\n".join(parts)
