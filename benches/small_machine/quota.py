"""Limits a process and its children to a share of a core, as a container's quota does.

Cgroups need privileges, so this stops and resumes the processes with signals. Each quota has a process of its own,
which never waits for the benchmark's interpreter lock. It resumes the others even if the benchmark is killed.
"""

import os
import random
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from meters import parent_of, process_ids
from receiver import raise_priority

PERIOD_SECONDS = 0.1
MIN_POLL_SECONDS = 0.001
CORES = len(os.sched_getaffinity(0))


@contextmanager
def limited(pid: int, share: float, exempt_children: Iterable[int] = ()) -> Iterator[None]:
    command = [sys.executable, "-B", __file__, str(share), str(pid), *map(str, exempt_children)]
    # In its own session, the limiter survives a signal to the benchmark's process group. It ends with its input.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as limiter:
        assert limiter.stdout
        if not limiter.stdout.readline():
            sys.exit("The quota did not start. It needs Linux 5.3 or later.")
        yield
        if limiter.poll() is not None:
            sys.exit("The quota ended during the run, so the figures would be wrong.")


def precise_cpu_seconds(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3). /proc counts in steps of 10 ms, which can be a period's whole time."""
    scheduler_clock = 2
    return time.clock_gettime((~pid << 3) | scheduler_clock)


@dataclass
class Member:
    # Unlike an id, a pidfd never refers to another process later.
    pidfd: int
    charged_seconds: float = 0


class Group:
    def __init__(self, parent: int, exempt_children: Iterable[int]) -> None:
        self._parent = parent
        self._members = {parent: Member(os.pidfd_open(parent))}
        self._seen = set(exempt_children)
        self._is_stopped = False

    def find_children(self) -> None:
        current = process_ids()
        for pid in current - self._seen:
            with suppress(FileNotFoundError, ProcessLookupError):
                if parent_of(pid) == self._parent:
                    self._members[pid] = Member(os.pidfd_open(pid))
        self._seen = current

    def charge(self) -> float:
        """Returns the CPU seconds since the last call."""
        seconds = 0.0
        for pid, member in list(self._members.items()):
            try:
                total = precise_cpu_seconds(pid)
            except OSError:
                os.close(self._members.pop(pid).pidfd)
                continue
            seconds += total - member.charged_seconds
            member.charged_seconds = total
        return seconds

    def stop(self) -> None:
        self._is_stopped = True
        self.find_children()
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        if self._is_stopped:
            self._signal(signal.SIGCONT)
            self._is_stopped = False

    def _signal(self, number: signal.Signals) -> None:
        for member in self._members.values():
            with suppress(ProcessLookupError):
                signal.pidfd_send_signal(member.pidfd, number)


def run_period(group: Group, budget: float, ends_at: float) -> float:
    """Lets the group run until the period or the budget ends, and returns the remaining CPU seconds."""
    group.find_children()
    while (budget := budget - group.charge()) > 0:
        group.resume()
        if (remaining := ends_at - time.monotonic()) <= 0:
            return budget
        # Even on all cores, the group cannot spend its budget sooner.
        time.sleep(min(remaining, max(budget / CORES, MIN_POLL_SECONDS)))
    group.stop()
    return budget


def input_ends_before(deadline: float) -> bool:
    readable, _, _ = select.select([sys.stdin], [], [], max(deadline - time.monotonic(), 0))
    return bool(readable)


def enforce(group: Group, share: float) -> None:
    # The periods of two containers are not aligned.
    time.sleep(random.uniform(0, PERIOD_SECONDS))
    group.find_children()
    # The time before the quota is free.
    group.charge()
    print("ready", flush=True)
    debt = 0.0
    ends_at = time.monotonic()
    try:
        while not input_ends_before(ends_at):
            ends_at += PERIOD_SECONDS
            debt = max(-run_period(group, share * PERIOD_SECONDS - debt, ends_at), 0)
    finally:
        group.resume()


def main() -> None:
    share, parent, *exempt_children = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    raise_priority()
    enforce(Group(int(parent), map(int, exempt_children)), float(share))


if __name__ == "__main__":
    main()
