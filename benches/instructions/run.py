"""Counts the instructions of PostgreSQL and of `serve` for recording and sending. Fails if a count is above its bound.

`make instructions` runs this. benches/README.md describes the rows.
"""

import argparse
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from receiver import Receiver

from bounds import BOUNDS, PROCESS_BOUNDS
from calls import CALLS, WEBHOOK_JOB
from capture import Statements, serving
from databases import OURS, PEER, create_databases
from deliveries import BATCH
from postgres import Postgres
from process import BACKLOGS, counted_serve
from recording import CallCounter
from sending import count_handover, count_sending
from tap import Tap

# The kind and the number of deliveries.
SENDING = {
    "send-1-webhook": ("webhook", 1),
    "send-100-webhooks": ("webhook", BATCH),
    "send-1-ordered": ("ordered", 1),
    "send-1-mail": ("mail", 1),
    "send-100-mails": ("mail", BATCH),
}
LINE = "{:<18} {:<8} {:>12} {:>12} {:>6} {:>6}  {}"
PROCESS_LINE = "{:<18} {:<12} {:>12} {:>12}  {}"


@dataclass(frozen=True)
class Count:
    row: str
    step: str
    instructions: int
    peer_instructions: int

    @property
    def ratio(self) -> float:
        return self.instructions / self.peer_instructions

    @property
    def bound(self) -> float:
        return BOUNDS[self.row][self.step]

    @property
    def is_too_high(self) -> bool:
        return self.ratio > self.bound

    def __str__(self) -> str:
        figures = (f"{self.instructions:,}", f"{self.peer_instructions:,}", f"{self.ratio:.3f}", f"{self.bound:.2f}")
        return LINE.format(self.row, self.step, *figures, "too high" if self.is_too_high else "").rstrip()


def parse_arguments() -> tuple[Path, list[str], Path | None]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a build of postrider; the rows of `serve` need a release build")
    parser.add_argument("--only", help="the rows to count, with commas between them")
    parser.add_argument("--profiles", type=Path, help="a folder that keeps the profiles of `serve`")
    arguments = parser.parse_args()
    if not arguments.program.is_file():
        parser.error(f"the program {arguments.program} is not a file")

    rows = [*CALLS, *SENDING, *BACKLOGS]
    chosen = arguments.only.split(",") if arguments.only else rows
    for row in chosen:
        if row not in rows:
            parser.error(f"there is no row {row}: choose from {', '.join(rows)}")
    return arguments.program.resolve(), [row for row in rows if row in chosen], arguments.profiles


def prepare(postgres: Postgres, program: Path, folder: Path, rows: list[str]) -> dict[str, Statements]:
    """Creates the databases, and returns the statements of each kind of delivery that the rows send."""
    receiver = Receiver(folder)
    create_databases(postgres, program, receiver.url)

    kinds = sorted({kind for row, (kind, _) in SENDING.items() if row in rows})
    with postgres.connect(OURS) as host:
        with serving(program, folder, Tap(postgres.socket), receiver, host) as replica:
            statements = {kind: replica.capture(kind) for kind in kinds}
        host.execute("vacuum postrider.deliveries")
    return statements


def count_rows(postgres: Postgres, rows: list[str], statements: dict[str, Statements]) -> Iterator[Count]:
    counter = CallCounter(postgres)
    counter.fill_buffers(PEER, [WEBHOOK_JOB.add])
    unit = counter.count_job(WEBHOOK_JOB)["warm"]

    # Sending comes first, because the calls leave their deliveries pending.
    for row in filter(SENDING.__contains__, rows):
        kind, size = SENDING[row]
        with postgres.connect(OURS) as host:
            if kind == "ordered":
                counts = count_handover(postgres, host, statements[kind])
            else:
                counts = count_sending(postgres, host, kind, size, statements[kind])
        for step, instructions in counts.items():
            yield Count(row, step, instructions, unit)

    calls = {row: call for row, call in CALLS.items() if row in rows}
    counter.fill_buffers(OURS, [call.record for call in calls.values()])
    for row, call in calls.items():
        peer = counter.count_job(call.job)
        for step, instructions in counter.count_call(call.record).items():
            yield Count(row, step, instructions, peer[step])


def report_postgres(postgres: Postgres, program: Path, valgrind: str, folder: Path, rows: list[str]) -> list[str]:
    """Prints the rows of PostgreSQL, and returns the counts that are too high."""
    with postgres.running():
        statements = prepare(postgres, program, folder, rows)

    too_high = []
    print(postgres.version())
    print(LINE.format("row", "count", "instructions", "add_job", "ratio", "bound", "").rstrip(), flush=True)
    with postgres.counting(valgrind):
        for count in count_rows(postgres, rows, statements):
            print(count, flush=True)
            if count.is_too_high:
                too_high.append(f"{count.row} ({count.step})")
    return too_high


def report_process(
    postgres: Postgres, program: Path, valgrind: str, folder: Path, rows: list[str], profiles: Path | None
) -> list[str]:
    """Prints the rows of `serve`, and returns the counts that are too high."""
    too_high = []
    print(PROCESS_LINE.format("row", "count", "a message", "bound", "").rstrip(), flush=True)
    with postgres.running(), counted_serve(postgres, program, valgrind, folder) as serve:
        for row in rows:
            for name, count in serve.count(row, profiles).items():
                bound = PROCESS_BOUNDS[row][name]
                verdict = "too high" if count > bound else ""
                print(PROCESS_LINE.format(row, name, f"{count:,}", f"{bound:,}", verdict).rstrip(), flush=True)
                if verdict:
                    too_high.append(f"{row} ({name})")
    return too_high


def main() -> None:
    program, rows, profiles = parse_arguments()
    if not (valgrind := shutil.which("valgrind")):
        sys.exit("Valgrind is not installed. Run `make instructions`, which installs it.")
    for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))

    too_high = []
    # A socket's path must be short, and another user may have to reach it.
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory(dir="/tmp") as server_folder:
        postgres = Postgres(Path(server_folder))
        if of_postgres := [row for row in rows if row not in BACKLOGS]:
            too_high += report_postgres(postgres, program, valgrind, Path(folder), of_postgres)
        if of_process := [row for row in rows if row in BACKLOGS]:
            too_high += report_process(postgres, program, valgrind, Path(folder), of_process, profiles)

    if too_high:
        sys.exit(f"These counts are above their bounds in benches/instructions/bounds.py: {', '.join(too_high)}.")


if __name__ == "__main__":
    main()
