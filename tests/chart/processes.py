"""Starts, awaits and ends the processes of the test."""

import socket
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
Words = Sequence[str | Path]
# Longer than anything takes that is not stuck, in seconds.
PATIENCE = 120


def eventually(what: str, condition: Callable[[], T | None]) -> T:
    """Returns the first true value of the condition."""
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.2)
    return value


def free_port() -> int:
    """The port stays bound, so the system gives it to no other socket. A server with SO_REUSEADDR can listen on it."""
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = int(reservation.getsockname()[1])
        reservation.detach()
        return port


def run(words: Words, env: Mapping[str, str] | None = None, cwd: Path | None = None, stdin: str = "") -> str:
    """Returns the output of a command that must succeed."""
    done = subprocess.run(words, env=env, cwd=cwd, input=stdin, text=True, capture_output=True, timeout=PATIENCE)
    assert done.returncode == 0, f"{words} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def start(words: Words, log: Path, env: Mapping[str, str]) -> subprocess.Popen[bytes]:
    """Starts a process that ends with this thread, even if the test is killed."""
    with log.open("wb") as output:
        command = ["setpriv", "--pdeathsig", "KILL", *words]
        return subprocess.Popen(command, env=env, cwd="/", stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def kill(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()
