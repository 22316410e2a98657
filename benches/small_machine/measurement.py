"""Measures one run of a job."""

import os
import random
import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

from meters import Server, Session, cpu_seconds
from name_server import start_name_server
from receiver import Receiver

from arrivals import RESET_PREFIX, Arrivals, CountingRelay
from jobs import Job, endpoints_statement
from quota import PERIOD_SECONDS, limited
from servers import run_command, serving

RESET_INTERVAL_SECONDS = 2
POLL_SECONDS = 0.1
PENDING = "select exists (select from postrider.deliveries where status = 'pending')::int"


@dataclass(frozen=True, order=True)
class Wait:
    seconds: float
    # The run ended first, so the real wait is longer.
    is_unfinished: bool = False

    def __str__(self) -> str:
        return f"{'> ' if self.is_unfinished else ''}{self.seconds:.1f}"


@dataclass(frozen=True)
class Run:
    duration: Wait
    arrived: int
    repeats: int
    slowest_reset: Wait
    peak_mib: float
    program_cpu_seconds: float
    postgres_cpu_seconds: float
    receiver_lag: float
    failed_attempts: Counter[str]
    deferrals: Counter[str]


def peak_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


def errors_in_history(host: Session, *outcomes: str) -> Counter[str]:
    """Reads the entries that `postrider.with_attempt` writes."""
    query = f"""select coalesce(nullif(split_part(entry, ' ', 6), ''), 'unknown')
                  from postrider.deliveries, unnest(history) as entry
                 where split_part(entry, ' ', 4) = any (array{list(outcomes)})"""
    return Counter(host.run(query).splitlines())


def commit(host: Session) -> float:
    """Returns the start of the commit, because a message can arrive before psql reports the end."""
    started_at = time.monotonic()
    host.run("commit")
    return started_at


class Bench:
    def __init__(self, url: str, folder: Path, share: float, max_seconds: float) -> None:
        self._share = share
        self._max_seconds = max_seconds
        self._server = Server(url)
        self._server.session.run("set client_min_messages = warning")
        self._arrivals = Arrivals()
        self._receiver = Receiver(folder, self._arrivals.add_request)
        self._env = {
            "DATABASE_URL": url.replace("/postgres?", "/measured?"),
            "POSTRIDER_SETTINGS": os.devnull,
            "POSTRIDER_LISTEN": "127.0.0.1:0",
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{start_name_server()}",
            "POSTRIDER_EXTRA_ROOTS": str(self._receiver.roots),
            "POSTRIDER_WEBHOOK_KEY": str(folder / "webhook.key"),
            "POSTRIDER_SIGNING_KEYS": str(folder / "signing.pem"),
            "POSTRIDER_ISSUER": "https://idp.example",
            "POSTRIDER_SMTP_URLS": CountingRelay(self._arrivals).start_in_thread(),
            "POSTRIDER_MAIL_FROM": "post@idp.example",
            # In a container, tokio derives this number from the quota.
            "TOKIO_WORKER_THREADS": str(max(int(share), 1)),
        }

    def generate_keys(self, program: Path) -> None:
        run_command(program, self._env, "keys", "generate-secret", self._env["POSTRIDER_WEBHOOK_KEY"])
        run_command(program, self._env, "keys", "generate", "--algorithm", "ES256", self._env["POSTRIDER_SIGNING_KEYS"])

    def measure(self, program: Path, job: Job, log: Path) -> Run:
        self._server.session.run("drop database if exists measured with (force); create database measured")
        run_command(program, self._env, "migrate")
        with ExitStack() as ends:
            host = ends.enter_context(closing(Session(self._env["DATABASE_URL"])))
            own_backends = [session.number("select pg_backend_pid()") for session in (host, self._server.session)]
            host.run(endpoints_statement(self._receiver.port))
            serve = ends.enter_context(serving(program, self._env, job.flags, log, host))
            # The backlog stays invisible until both quotas apply.
            host.run(f"set statement_timeout = '10min'; begin; {job.statement(self._receiver.port)}")
            ends.enter_context(limited(serve.pid, self._share))
            ends.enter_context(limited(self._server.postmaster, self._share, own_backends))

            self._arrivals.clear()
            self._receiver.max_lag = 0
            postgres_before = self._postgres_seconds(own_backends)
            program_before = cpu_seconds(serve.pid)
            duration, resets = self._deliver(job, host, serve)
            if serve.poll() is not None:
                sys.exit(f"`{program} serve` ended with status {serve.returncode}:\n{log.read_text()[-4000:]}")
            return Run(
                duration=duration,
                arrived=len(self._arrivals.backlog),
                repeats=self._arrivals.repeats,
                slowest_reset=max(resets, default=Wait(0, is_unfinished=True)),
                peak_mib=peak_mib(serve.pid),
                program_cpu_seconds=cpu_seconds(serve.pid) - program_before,
                postgres_cpu_seconds=self._postgres_seconds(own_backends) - postgres_before,
                receiver_lag=self._receiver.max_lag,
                failed_attempts=errors_in_history(host, "retried", "failed", "cancelled"),
                deferrals=errors_in_history(host, "deferred"),
            )

    def _postgres_seconds(self, own_backends: list[int]) -> float:
        return self._server.usage().postgres_seconds - sum(map(cpu_seconds, own_backends))

    def _deliver(self, job: Job, host: Session, serve: subprocess.Popen[bytes]) -> tuple[Wait, list[Wait]]:
        """Commits the backlog, and records resets until it has arrived. Returns its time, and that of each reset."""
        started_at = commit(host)
        next_reset_at = started_at
        resets: dict[str, float] = {}
        is_finished = False
        while not is_finished and time.monotonic() < started_at + self._max_seconds and serve.poll() is None:
            time.sleep(POLL_SECONDS)
            if len(self._arrivals.backlog) >= job.messages:
                is_finished = len(self._arrivals.resets) == len(resets) and host.number(PENDING) == 0
            elif time.monotonic() >= next_reset_at:
                # Without jitter, all resets would fall into the same part of the quota's period.
                time.sleep(random.uniform(0, PERIOD_SECONDS))
                name = f"{RESET_PREFIX}{len(resets)}"
                host.run(f"begin; select postrider.send_mail(array['{name}@rcpt.example'], 'Reset', 'Link')")
                resets[name] = commit(host)
                next_reset_at += RESET_INTERVAL_SECONDS
        duration = Wait(time.monotonic() - started_at, is_unfinished=not is_finished)
        return duration, [self._wait_of_reset(name, committed_at) for name, committed_at in resets.items()]

    def _wait_of_reset(self, name: str, committed_at: float) -> Wait:
        if name in self._arrivals.resets:
            return Wait(self._arrivals.resets[name] - committed_at)
        return Wait(time.monotonic() - committed_at, is_unfinished=True)
