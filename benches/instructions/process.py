"""Counts the instructions and allocations of `serve` itself for each message of a backlog."""

import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from name_server import DOMAIN, start_name_server
from psycopg import Connection
from receiver import Receiver
from relay import Relay

from calls import SENDER
from databases import run_command
from postgres import HOST_ROLE, SUPERUSER, TIMEOUT_SECONDS, Postgres

DATABASE = "process"
# More would need so many handshakes that connections become idle under Valgrind, and then need further ones.
# They share a server, so that no window gets an extension.
RECEIVERS = 2
# Longer than `serve` needs for a full window under Valgrind, so that every connection stays in use.
ANSWER_SECONDS = 0.8
# A round counts only if it has opened no connection. The first one always does.
MAX_ROUNDS = 6
ENDPOINTS = f"""
    insert into postrider.webhook_endpoints (id, owner, url, event_types)
    select md5(n::text)::uuid, 'customer-' || n, 'https://hooks.{DOMAIN}:' || %s || '/' || n, array['*']
      from generate_series(0, {RECEIVERS - 1}) as n"""
ADVICE = "Use a release build, on a less busy machine."
UNFINISHED = "select from postrider.deliveries where status = 'pending' limit 1"
REPEATED = "select from postrider.deliveries where status <> 'succeeded' or history is not null limit 1"
# The entry points of Rust's allocator, and that of the C library for aws-lc. A profile names each only once.
ALLOCATORS = re.compile(rb"fn=\((\d+)\) (?:__rustc::__rust_(?:alloc|alloc_zeroed|realloc)|malloc)\n")
CALLS = re.compile(rb"\ncfn=\((\d+)\).*\ncalls=(\d+)")


@dataclass(frozen=True)
class Backlog:
    messages: int
    # Records message number `n`. It can read the receiver's `port`.
    call: str


BACKLOGS = {
    "serve-webhook": Backlog(
        1000,
        f"""postrider.send_webhook('customer-' || mod(n, {RECEIVERS}), 'user.updated',
                                   jsonb_build_object('user', n, 'note', repeat('x', 200)))""",
    ),
    "serve-logout": Backlog(
        1000,
        f"""postrider.log_out_client('client-' || mod(n, {RECEIVERS}),
                                     'https://apps.{DOMAIN}:' || port || '/' || mod(n, {RECEIVERS}),
                                     'user-' || n, n::text, 'ES256')""",
    ),
    "serve-mail": Backlog(
        500, "postrider.send_mail(array[gen_random_uuid() || '@rcpt.example'], 'Welcome', repeat('word ', 80))"
    ),
}


@dataclass(frozen=True)
class CountedServe:
    process: subprocess.Popen[bytes]
    # It holds the log and the profiles.
    folder: Path
    host: Connection
    receiver: Receiver

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            if self.process.poll() is not None or time.monotonic() > deadline:
                log = (self.folder / "process.log").read_text()
                sys.exit(f"The benchmark waited in vain until {what}. The log of `serve`:\n{log}")
            time.sleep(0.05)

    def count(self, row: str, keep_in: Path | None) -> dict[str, int]:
        """The counts for one message. The profile that has them goes into the folder `keep_in`."""
        backlog = BACKLOGS[row]
        profile = self._profile_steady_round(backlog)
        if self.host.execute(REPEATED).rowcount > 0:
            sys.exit(f"In the row {row}, a message needed a second attempt. {ADVICE}")
        if keep_in:
            keep_in.mkdir(parents=True, exist_ok=True)
            (keep_in / f"{row}.callgrind").write_bytes(profile)

        totals = {"instructions": instructions_in(profile), "allocations": allocations_in(profile)}
        return {name: round(total / backlog.messages) for name, total in totals.items()}

    def _profile_steady_round(self, backlog: Backlog) -> bytes:
        self._profile_round(backlog)
        for _ in range(MAX_ROUNDS - 1):
            connections_before = self.receiver.connections
            profile = self._profile_round(backlog)
            if self.receiver.connections == connections_before:
                return profile
        sys.exit(f"`serve` opened connections in each of {MAX_ROUNDS} rounds. {ADVICE}")

    def _profile_round(self, backlog: Backlog) -> bytes:
        rows = f"generate_series(1, {backlog.messages}) as n, (select {self.receiver.port} as port) receiver"
        self.host.execute(f"select count({backlog.call}) from {rows}")
        self.wait_until("the backlog was sent", lambda: self.host.execute(UNFINISHED).rowcount == 0)

        # Each dump has the counts since the last one.
        run_command("vgdb", f"--pid={self.process.pid}", "dump")
        (file,) = self.folder.glob("process-profile.*")
        profile = file.read_bytes()
        file.unlink()
        return profile


def instructions_in(profile: bytes) -> int:
    (total,) = re.findall(rb"\ntotals: (\d+)", profile)
    return int(total)


def allocations_in(profile: bytes) -> int:
    allocators = set(ALLOCATORS.findall(profile))
    return sum(int(count) for function, count in CALLS.findall(profile) if function in allocators)


@contextmanager
def counted_serve(postgres: Postgres, program: Path, valgrind: str, folder: Path) -> Iterator[CountedServe]:
    """Runs `serve` with its default settings under callgrind, on a database of its own."""
    receiver = Receiver(folder)
    receiver.answer_seconds = ANSWER_SECONDS
    env = {
        "DATABASE_URL": postgres.url(DATABASE),
        "POSTRIDER_SETTINGS": os.devnull,
        "POSTRIDER_LISTEN": "127.0.0.1:0",
        "POSTRIDER_NAME_SERVER": f"127.0.0.1:{start_name_server()}",
        "POSTRIDER_EXTRA_ROOTS": str(receiver.roots),
        "POSTRIDER_WEBHOOK_KEY": str(folder / "process.key"),
        "POSTRIDER_SIGNING_KEYS": str(folder / "process.pem"),
        "POSTRIDER_ISSUER": "https://idp.example",
        "POSTRIDER_SMTP_URLS": Relay(answer_seconds=0).start_in_thread(),
        "POSTRIDER_MAIL_FROM": SENDER,
        # Valgrind runs one thread at a time, so a second worker would only add its search for work.
        "TOKIO_WORKER_THREADS": "1",
    }
    with postgres.connect("postgres", SUPERUSER) as admin:
        admin.execute(f"create database {DATABASE} owner {HOST_ROLE}")
    run_command(program, "migrate", env=env)
    run_command(program, "keys", "generate-secret", env["POSTRIDER_WEBHOOK_KEY"], env=env)
    run_command(program, "keys", "generate", "--algorithm", "ES256", env["POSTRIDER_SIGNING_KEYS"], env=env)

    flags = [f"--callgrind-out-file={folder}/process-profile", "--dump-line=no"]
    serve = [str(program), "serve", "--allow-network-for-tests-and-demos", "127.0.0.1/32"]
    with (folder / "process.log").open("wb") as log:
        process = subprocess.Popen([valgrind, "--tool=callgrind", *flags, *serve], env=env, stdout=log, stderr=log)

    try:
        with postgres.connect(DATABASE) as host:
            host.execute(ENDPOINTS, [str(receiver.port)])
            counted = CountedServe(process, folder, host, receiver)
            counted.wait_until("`serve` ran", lambda: host.execute("select from postrider.replicas").rowcount > 0)
            yield counted
    finally:
        # After a kill, Valgrind would leave its pipes behind.
        process.terminate()
        process.wait(TIMEOUT_SECONDS)
