"""A PostgreSQL of the benchmark's own, which can run under Valgrind's callgrind."""

import os
import pwd
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

FIND_POSTGRES = Path(__file__).resolve().parents[2] / "scripts" / "find-postgres.sh"
TIMEOUT_SECONDS = 300
SUPERUSER = "postgres"
# It owns the databases. A superuser's statements would skip the checks of privileges.
HOST_ROLE = "host"
# Autovacuum would change tables and plans between two counts, and a checkpoint makes a statement log whole pages.
SETTINGS = ("listen_addresses=", "port=5432", "autovacuum=off", "full_page_writes=off", "fsync=off")


class Postgres:
    def __init__(self, folder: Path) -> None:
        self.socket = folder / ".s.PGSQL.5432"
        self._folder = folder
        self._binaries = Path(subprocess.check_output([FIND_POSTGRES], text=True).strip())
        self._process_options: dict[str, Any] = {"cwd": folder, "env": {"LC_ALL": "C"}}

        # PostgreSQL refuses to run as root.
        if os.geteuid() == 0:
            account = pwd.getpwnam("nobody")
            shutil.chown(folder, account.pw_uid, account.pw_gid)
            self._process_options |= {"user": account.pw_uid, "group": account.pw_gid, "extra_groups": []}

        flags = [f"--username={SUPERUSER}", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync"]
        command = [str(self._binaries / "initdb"), "--pgdata=data", *flags]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS, **self._process_options)
        with self.running(), self.connect("postgres", SUPERUSER) as admin:
            admin.execute(f"create role {HOST_ROLE} login")

    def version(self) -> str:
        return subprocess.check_output([self._binaries / "postgres", "--version"], text=True).strip()

    def url(self, database: str, role: str = HOST_ROLE) -> str:
        return f"postgresql:///{database}?host={self._folder}&port=5432&user={role}&sslmode=disable"

    def connect(self, database: str, role: str = HOST_ROLE) -> psycopg.Connection:
        """Each statement commits, and is prepared only on request."""
        return psycopg.connect(self.url(database, role), autocommit=True, prepare_threshold=sys.maxsize)

    @contextmanager
    def running(self, wrapper: Sequence[str] = ()) -> Iterator[None]:
        settings = [f"--{setting}" for setting in SETTINGS]
        command = [*wrapper, str(self._binaries / "postgres"), "-D", "data", "-k", str(self._folder), *settings]
        log = self._folder / "log"
        with log.open("wb") as output:
            server = subprocess.Popen(command, stdout=output, stderr=output, **self._process_options)

        try:
            deadline = time.monotonic() + TIMEOUT_SECONDS
            while "ready to accept connections" not in log.read_text():
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"PostgreSQL did not start:\n{log.read_text()}")
                time.sleep(0.1)
            yield
        finally:
            server.send_signal(signal.SIGINT)
            server.wait(TIMEOUT_SECONDS)

    @contextmanager
    def counting(self, valgrind: str) -> Iterator[None]:
        """A backend writes a profile before each message ReadyForQuery, so the profile is whole when that arrives."""
        flags = ["--dump-before=ReadyForQuery", f"--callgrind-out-file={self._folder}/profile-%p", "--dump-line=no"]
        with self.running([valgrind, "--tool=callgrind", "--quiet", "--vgdb=no", *flags]):
            yield

    def take_count(self, backend: int) -> int:
        """Returns the instructions of this process since the last call, or since its start."""
        profiles = list(self._folder.glob(f"profile-{backend}.*"))
        if not profiles:
            sys.exit(
                "Callgrind wrote no profile, so this build of PostgreSQL does not call ReadyForQuery by that name. "
                "Set POSTRIDER_PG_BIN to another build."
            )

        instructions = 0
        for profile in profiles:
            (summary,) = re.findall(rb"\nsummary: (\d+)", profile.read_bytes())
            instructions += int(summary)
            profile.unlink()
        return instructions
