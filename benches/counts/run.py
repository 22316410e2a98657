"""Counts the statements and buffers of each job on two sizes of database. Fails if a count grows more than it may.

`make counts` runs this. benches/README.md describes it.
"""

import argparse
import signal
import sys
from pathlib import Path

from scim_sync import CLUSTER, psql

from bulk import count_bulk_commands
from calls import count_calls
from commands import count_commands
from growth import FACTOR, find_faults
from installation import installed
from messages import find_loops
from meter import Job
from served import count_routes, count_senders
from surface import find_omissions

# Bulk commands come last, because they make the backlog due.
PARTS = {
    "commands": count_commands,
    "calls": count_calls,
    "messages": count_senders,
    "routes": count_routes,
    "bulk": count_bulk_commands,
}
LINE = "{:<72.72} {:<7} {:>13} {:>19} {:>19} {:>15}"


def measure(program: Path, scale: int, parts: list[str]) -> dict[str, Job]:
    with installed(program, scale) as installation:
        for name, count in PARTS.items():
            if name in parts:
                print(f"Counting {name} at scale {scale}", file=sys.stderr)
                count(installation)
        return installation.meter.jobs


def format_line(name: str, small: Job, large: Job) -> str:
    def figures(job: Job) -> tuple[int, ...]:
        return job.counts.calls.total(), job.counts.buffers.total(), job.counts.rows, round(job.counts.seconds * 1000)

    cells = (f"{a:,} → {b:,}" if a or b else "" for a, b in zip(figures(small), figures(large), strict=True))
    return LINE.format(name, small.growth.name.lower(), *cells)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--only", default=",".join(PARTS), help=f"some of {', '.join(PARTS)}, with commas")
    parser.add_argument("--scale", type=int, default=1, help="multiplies both sizes")
    arguments = parser.parse_args()
    program, parts = arguments.program.resolve(), arguments.only.split(",")
    if unknown := set(parts) - PARTS.keys():
        parser.error(f"there is no part {', '.join(sorted(unknown))}; choose from {', '.join(PARTS)}")
    if arguments.scale < 1:
        parser.error("--scale must be 1 or more")
    # This lets the `with` blocks end `serve`.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    psql(CLUSTER, "alter system set autovacuum = off")
    psql(CLUSTER, "do $$ begin perform pg_reload_conf(); end $$")
    small = measure(program, arguments.scale, parts)
    large = measure(program, arguments.scale * FACTOR, parts)

    faults = list(find_omissions(program, small)) if set(parts) == PARTS.keys() else []
    print(LINE.format("job", "growth", "statements", "buffers", "rows read", "ms"))
    for name, job in small.items():
        print(format_line(name, job, large[name]))
        faults += (f"{name}: {fault}" for fault in find_faults(job.growth, job.counts, large[name].counts))
    faults += find_loops(large)
    if faults:
        sys.exit("\n".join(["", *faults]))


if __name__ == "__main__":
    main()
