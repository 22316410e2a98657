"""Starts and ends PostgreSQL and `serve`."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from meters import Session

WITH_POSTGRES = Path(__file__).resolve().parents[2] / "scripts" / "with-postgres.sh"
START_TIMEOUT_SECONDS = 60
# The checks and the cleanup at a replica's start are no part of a job.
SETTLE_SECONDS = 1


@contextmanager
def own_postgres() -> Iterator[str]:
    """Yields a URL. The benchmark accepts none from outside, because it must not stop a server that others use."""
    command = [str(WITH_POSTGRES), "sh", "-c", "printenv POSTRIDER_TEST_DATABASE_URL && exec cat"]
    env = os.environ | {"POSTRIDER_PG_DURABLE": "yes"}
    # The server ends with the input of `cat`. Its own session keeps Ctrl-C from ending it before its quota.
    with subprocess.Popen(
        command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as script:
        assert script.stdout
        if not (url := script.stdout.readline().strip()):
            sys.exit("PostgreSQL did not start.")
        yield url


def run_command(program: Path, env: dict[str, str], *arguments: str) -> None:
    done = subprocess.run([program.resolve(), *arguments], env=env, capture_output=True, text=True, timeout=120)
    if done.returncode != 0:
        sys.exit(f"`{program} {arguments[0]}` failed:\n{done.stdout}{done.stderr}")


@contextmanager
def serving(
    program: Path, env: dict[str, str], flags: Sequence[str], log: Path, session: Session
) -> Iterator[subprocess.Popen[bytes]]:
    command = [str(program.resolve()), "serve", "--allow-network-for-tests-and-demos", "127.0.0.1/32", *flags]
    with log.open("wb") as output:
        serve = subprocess.Popen(command, env=env, stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while session.number("select count(*) from postrider.replicas") == 0:
            if serve.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"`{program} serve` did not start:\n{log.read_text()}")
            time.sleep(0.1)
        time.sleep(SETTLE_SECONDS)
        yield serve
    finally:
        # The database is discarded, so a graceful shutdown would only take time.
        serve.kill()
        serve.wait()
