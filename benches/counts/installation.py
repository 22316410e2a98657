"""A database of one size with its keys and receivers, and the program that runs on it."""

import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from meters import Session
from name_server import start_name_server
from relay import Relay
from scim_sync import CLUSTER, fill, psql

from growth import Growth
from meter import OWN, TIMEOUT_SECONDS, Meter, wait_until
from peers import Peers

HERE = Path(__file__).resolve().parent
ACCOUNTS = 1000
PASSWORD = "only for this benchmark"
# 8 means that a check has found a problem, such as the backlog.
EXIT_CODES = (0, 8)
KEYS = ("generate es.pem", "generate rs.pem --algorithm RS256", "generate-secret secret.key")


class Installation:
    def __init__(self, program: Path, scale: int, folder: Path, url: str) -> None:
        self.program = program
        self.scale = scale
        self.folder = folder
        self.url = url
        self.session = Session(url)
        self.meter = Meter(self.session)
        self.peers = Peers(ACCOUNTS * scale, folder)
        self.relay = Relay(answer_seconds=0)
        # The values of the placeholders in the names of jobs.
        self.values = {"peer": self.peers.url, "here": "--allow-network-for-tests-and-demos 127.0.0.1/32"}

        settings = {
            "SETTINGS": os.devnull,
            "OPERATOR": "bench",
            "NAME_SERVER": f"127.0.0.1:{start_name_server()}",
            "EXTRA_ROOTS": "roots",
            "LISTEN": "127.0.0.1:0",
            "API_PER_SECOND": "10000",
            "ISSUER": self.peers.url,
            "SIGNING_KEYS": "es.pem,rs.pem",
            "WEBHOOK_KEY": "secret.key",
            "LINK_KEY": "secret.key",
            "SEAL_KEY": "secret.key",
            "SECRET_PEER": "Bearer only-for-this-benchmark-0123456789",
            "SMTP_URLS": self.relay.start_in_thread(),
            "MAIL_FROM": "post@idp.example",
            "SCIM": "true",
            "SSF": "true",
            "SSF_MANAGEMENT": self.peers.url,
            "SSF_KEY": "secret.key",
            "SSF_TOKEN_KEYS": f"{self.peers.url}/jwks",
        }
        self.environment = {f"POSTRIDER_{name}": value for name, value in settings.items()} | {"DATABASE_URL": url}

    def fill(self) -> None:
        self.session.run(f"set statement_timeout = '{TIMEOUT_SECONDS}s'; create extension pg_stat_statements")
        (self.folder / "text").write_text("We have moved.\n")
        for key in KEYS:
            self.run(f"keys {key}")
        self.peers.jwks = self.run("keys jwks rs.pem")
        (self.folder / "admins").write_text(self.run("keys hash-password --name admin", PASSWORD))

        self.run("migrate")
        self.values["destination"] = self.run("scim add --name app --url {peer}/v2 --authorization env:PEER {here}")
        self.values["stream"] = self.run("streams add --name siem --audience siem --url {peer}/events {here}")
        self.values["polled"] = self.run("streams add --name poller --audience poller --poll --authorization env:PEER")
        # A sender declares the channels.
        with self.serving():
            pass

        fill(self.url, self.values["destination"], self.peers.users)
        variables = ["--set=ON_ERROR_STOP=1", f"--set=scale={self.scale}", f"--set=receiver={self.peers.url}"]
        files = [f"--file={HERE.parent / 'history' / 'load.sql'}", f"--file={HERE / 'contents.sql'}"]
        subprocess.run(["psql", "-qX", *variables, *files, self.url], check=True, stdout=subprocess.DEVNULL)
        self.vacuum()

        for name in ("deep", "bulk", "quiet"):
            self.values[name] = self.select(f"id from postrider.webhook_endpoints where owner = '{name}'")
        for status in ("failed", "succeeded"):
            query = f"id from postrider.deliveries where subject = 'quiet' and status = '{status}' order by id limit 1"
            self.values[status] = self.select(query)

    def vacuum(self) -> None:
        """Autovacuum is off, so that it changes no plan between two counts."""
        self.session.run("vacuum analyze")

    def select(self, query: str) -> str:
        """Runs a query that no job counts."""
        return self.session.run(f"select {OWN} {query}")

    def run(self, line: str, typed: str = "") -> str:
        command = [str(self.program), *shlex.split(line.format_map(self.values))]
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment,
            input=typed,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
        )
        if done.returncode not in EXIT_CODES:
            raise SystemExit(f"postrider {line} has failed with {done.returncode}: {done.stderr}")
        return done.stdout.strip()

    def command(self, line: str, growth: Growth = Growth.FLAT) -> str:
        with self.meter.counting(f"postrider {line.removesuffix(' {here}')}", growth):
            return self.run(line)

    @contextmanager
    def serving(self, flags: str = "") -> Iterator[None]:
        """Sets the value `listen` to the address of `serve`."""
        command = [str(self.program), "serve", *flags.split(), *self.values["here"].split()]
        log = self.folder / "log"
        with log.open("w") as output:
            serve = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=output, stderr=output)

        def is_listening() -> bool:
            if serve.poll() is not None:
                raise SystemExit(f"serve has ended:\n{log.read_text()}")
            found = re.search(r"listening.*?(127\.0\.0\.1:\d+)", log.read_text())
            self.values["listen"] = found[1] if found else ""
            return bool(found)

        def is_ready() -> bool:
            health = [str(self.program), "health", "--listen", self.values["listen"]]
            return subprocess.run(health, env=self.environment, capture_output=True).returncode == 0

        self.meter.counts_rows = False
        try:
            wait_until(lambda: is_listening() and is_ready(), "the start of serve")
            yield
        finally:
            serve.terminate()
            serve.wait(TIMEOUT_SECONDS)
            self.meter.counts_rows = True


@contextmanager
def installed(program: Path, scale: int) -> Iterator[Installation]:
    cluster = urlsplit(CLUSTER)
    name = f"counts_{scale}"
    url = f"{cluster.scheme}://{cluster.netloc}/{name}?{cluster.query}"
    psql(CLUSTER, f"create database {name}")
    try:
        with TemporaryDirectory() as folder:
            installation = Installation(program, scale, Path(folder), url)
            with closing(installation.session):
                installation.fill()
                yield installation
    finally:
        psql(CLUSTER, f"drop database {name} with (force)")
