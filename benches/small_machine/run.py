"""Sends backlogs while the program and PostgreSQL each have a small share of a core. Fails if a goal is missed.

`make small-machine` runs this. benches/README.md describes the jobs, the quota and the goals.
"""

import argparse
import itertools
import os
import signal
import sys
import tempfile
from pathlib import Path

import report
from jobs import Job, all_jobs
from measurement import Bench
from servers import own_postgres


def parse_arguments() -> tuple[argparse.Namespace, list[Job]]:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("programs", type=Path, nargs="+", help="release builds of postrider")
    parser.add_argument("--only", help="the jobs to run, with commas between them")
    parser.add_argument("--rounds", type=int, default=5, help="the runs of each job")
    parser.add_argument("--share", type=float, default=0.1, help="the cores of the program, and again of PostgreSQL")
    parser.add_argument("--deadline", type=float, default=180, help="the seconds after which an unfinished run ends")
    parser.add_argument("--file-bytes", type=int, default=700_000, help="the size of each mail's file")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the number of messages")
    parser.add_argument("--logs", type=Path, help="a folder that keeps the log of `serve` from each run")
    arguments = parser.parse_args()
    for program in arguments.programs:
        if not program.is_file():
            parser.error(f"the program {program} is not a file")
    if min(arguments.rounds, arguments.share, arguments.deadline, arguments.file_bytes, arguments.scale) <= 0:
        parser.error("all numbers must be above 0")
    jobs = {job.name: job for job in all_jobs(arguments.scale, arguments.file_bytes)}
    names = arguments.only.split(",") if arguments.only else list(jobs)
    for name in names:
        if name not in jobs:
            parser.error(f"there is no job {name}: choose from {', '.join(jobs)}")
    return arguments, [jobs[name] for name in names]


def main() -> None:
    arguments, jobs = parse_arguments()
    for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))

    results: dict[Path, report.Results] = {program: {job: [] for job in jobs} for program in arguments.programs}
    with tempfile.TemporaryDirectory() as folder, own_postgres() as url:
        logs = arguments.logs or Path(folder)
        logs.mkdir(parents=True, exist_ok=True)
        bench = Bench(url, Path(folder), arguments.share, arguments.deadline)
        bench.generate_keys(arguments.programs[0])
        # The programs take turns, so that a slow phase of the machine affects all of them.
        turns = itertools.product(range(arguments.rounds), jobs, arguments.programs)
        for number, (_, job, program) in enumerate(turns, 1):
            # The process id lets several benchmarks share a folder.
            log = logs / f"{program.name}-{job.name}-{os.getpid()}-{number}.log"
            run = bench.measure(program, job, log)
            results[program][job].append(run)
            print(f"run {number}", program, *report.cells(job, [run]).values(), sep=" | ", file=sys.stderr)

    for program, result in results.items():
        print(f"`{program}` and PostgreSQL, each with {arguments.share:g} of a core:\n\n{report.summary(result)}\n")
    if any(report.missed_goals(result) for result in results.values()):
        sys.exit(1)


if __name__ == "__main__":
    main()
