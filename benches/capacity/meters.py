"""Reads how much CPU time and WAL the processes on this machine have used."""

import contextlib
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path


class Session:
    """A connection that stays open, because a new one costs PostgreSQL as much as many messages."""

    def __init__(self, url: str) -> None:
        command = ["psql", "-qXAt", "--set", "ON_ERROR_STOP=1", url]
        self._psql = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.run("set statement_timeout = '60s'")

    def run(self, statements: str) -> str:
        assert self._psql.stdin and self._psql.stdout
        print(f"{statements};\n\\echo done", file=self._psql.stdin, flush=True)
        answer = ""
        while (line := self._psql.stdout.readline()) != "done\n":
            if not line:
                raise SystemExit(f"psql has ended at: {statements}")
            answer += line
        return answer.strip()

    def number(self, query: str) -> int:
        return int(self.run(query))

    def close(self) -> None:
        self._psql.communicate(timeout=60)


def _stat(pid: int) -> list[int]:
    """Returns the fields of /proc/PID/stat from the parent's id on. See proc_pid_stat(5)."""
    return [int(field) for field in Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1:]]


def process_ids() -> set[int]:
    return {int(name) for name in os.listdir("/proc") if name.isdigit()}


def parent_of(pid: int) -> int:
    return _stat(pid)[0]


def cpu_seconds(pid: int) -> float:
    """Returns the user and system time of a process and of its children that have ended."""
    return sum(_stat(pid)[10:14]) / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class Usage:
    postgres_seconds: float
    wal_bytes: float

    def __sub__(self, other: "Usage") -> "Usage":
        return Usage(self.postgres_seconds - other.postgres_seconds, self.wal_bytes - other.wal_bytes)


class Server:
    """A PostgreSQL on this machine, with all its processes."""

    def __init__(self, url: str) -> None:
        self.session = Session(url)
        self.postmaster = parent_of(self.session.number("select pg_backend_pid()"))

    def usage(self) -> Usage:
        wal = self.session.number("select pg_current_wal_insert_lsn() - '0/0'")
        # A child that ends during the count moves its time to the postmaster, so count again then.
        while True:
            own = cpu_seconds(self.postmaster)
            children = self._seconds_of_children()
            if own == cpu_seconds(self.postmaster):
                return Usage(own + children, wal)

    def _seconds_of_children(self) -> float:
        seconds = 0.0
        for pid in process_ids():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if parent_of(pid) == self.postmaster:
                    seconds += cpu_seconds(pid)
        return seconds
