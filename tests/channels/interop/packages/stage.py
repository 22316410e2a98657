"""What the tests of both packages share: the manual, the program, the mailbox, and the search for secrets.

They run in an empty folder outside the checkout. ../packages.rs sets the variables that are read here.
"""

import base64
import contextlib
import email
import email.policy
import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from email.message import EmailMessage
from pathlib import Path
from typing import TypeVar

import psycopg

T = TypeVar("T")

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
VECTORS = ROOT / "tests/data/sealed_mail.json"
VERDICTS = ROOT / "tests/data/mail_verdicts.json"
SHOWN_PATHS = ROOT / "tests/data/shown_paths.json"
ECHO = HERE / "echo.sql"
PROGRAM = os.environ.get("TEST_PROGRAM", "")
ROOTS = os.environ.get("TEST_ROOTS", "")
# The tests' own flit and TypeScript build the packages.
TOOLS = {"POSTRIDER_DIST_TOOLS": os.environ.get("TEST_PEERS", "")}
LOOPBACK = ("--allow-network-for-tests-and-demos", "127.0.0.0/8")
PATIENCE = 30
# Where `postrider dev` puts it, as the quick starts expect.
SEAL_KEY = ".postrider/seal.key"
# Stands in for the replica that VERDICTS describes.
_SHAPE = {"kind": "object", "within": {"name": {"kind": "value", "is_required": True}}}
_OFFERS = {"domains": ["mill.example"], "template join": ["name"], "shape join": [json.dumps(_SHAPE)]}
REPLICA = f"""insert into postrider.replicas (id, release, channels, started_at, seen_at)
              values ('vectors', '', '{json.dumps({"email": {"offers": _OFFERS}})}', now(), 'infinity')"""


def printed(page: str, language: str) -> list[str]:
    """The blocks of code in a page of the manual."""
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def example(page: str, language: str, part: str) -> str:
    """The page's only block in this language that contains `part`."""
    [block] = [block for block in printed(page, language) if part in block]
    return block


def run(*command: str | Path, **variables: str) -> str:
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def build(kind: str) -> str:
    """Builds a package and returns its file."""
    return run(ROOT / "scripts/dist/build-packages.sh", "built", kind, **TOOLS)


def make_seal_key() -> None:
    Path(SEAL_KEY).parent.mkdir()
    run(PROGRAM, "keys", "generate-secret", SEAL_KEY)
    Path(SEAL_KEY).with_name("env").write_text(f"export POSTRIDER_SEAL_KEY={Path(SEAL_KEY).read_text()}")


def eventually(what: str, look: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"not within {PATIENCE} s: {what}"
        time.sleep(0.05)
    return found


@contextlib.contextmanager
def running(*command: str | Path, log: str, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server for the length of the block. Its log becomes a part of any error."""
    with open(log, "ab") as errors:
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": errors}
        with subprocess.Popen(command, env=os.environ | variables, **streams) as process:
            try:
                yield process
            except Exception as error:
                error.add_note(Path(log).read_text())
                raise
            finally:
                process.terminate()


@dataclass
class Postrider:
    """The program, on one database."""

    url: str

    def command(self, *arguments: str) -> str:
        return run(PROGRAM, *arguments, DATABASE_URL=self.url)

    def add_receivers(self) -> None:
        """Adds a client, an endpoint of the owner 42 and a stream. Tests roll back what they record for them."""
        nowhere = "https://127.0.0.1:9/"
        self.command("clients", "add", "registered", "--logout-uri", nowhere, *LOOPBACK)
        self.command("webhooks", "add", "--customer", "42", "--url", nowhere, *LOOPBACK)
        self.command("streams", "add", "--name", "watch", "--audience", "watch", "--url", nowhere, *LOOPBACK)

    def count(self, rows: str) -> int:
        with psycopg.connect(self.url) as connection:
            return connection.execute(f"select count(*) from {rows}").fetchone()[0]

    def dump(self) -> str:
        return run(os.environ["TEST_PG_DUMP"], "--data-only", "--schema", "postrider*", self.url)

    def send(self, *flags: str) -> None:
        """Runs `serve` until everything that waits has succeeded."""
        local = ("--listen", "127.0.0.1:0", "--name-server", "127.0.0.1:9", "--extra-roots", ROOTS)
        with running(PROGRAM, "serve", *local, *flags, log="serve.log", DATABASE_URL=self.url) as serve:

            def has_sent() -> bool:
                assert serve.poll() is None, "serve has ended"
                return self.count("postrider.deliveries where status = 'pending'") == 0

            eventually("serve sends", has_sent)
            assert self.count("postrider.deliveries where status <> 'succeeded'") == 0
        # A replica that did not sign off counts for 15 s more, and `send_mail` would judge later mail by its settings.
        with psycopg.connect(self.url) as connection:
            connection.execute("delete from postrider.replicas")

    def deliver(self, secrets: dict[str, str], *flags: str) -> dict[str, tuple[EmailMessage, str]]:
        """Sends the waiting mail: one to each address of `secrets`, with a secret that matches its pattern.

        Returns each address's mail and secret. No secret may be in the log, or in a dump before or after the send.
        """
        maildir = Path(os.environ["TEST_MAILDIR"])
        known, waiting = set(maildir.glob("*")), self.dump()
        assert self.count("postrider.deliveries where status = 'pending'") == len(secrets)
        relay = ("--smtp-url", os.environ["TEST_RELAY"], "--mail-from", "no-reply@example.com")
        self.send(*relay, "--seal-key", SEAL_KEY, *flags)
        eventually("the relay delivers", lambda: len(set(maildir.glob("*")) - known) >= len(secrets))
        places = {"waiting": waiting, "sent": self.dump(), "log": Path("serve.log").read_text()}
        found = {}
        for file in set(maildir.glob("*")) - known:
            mail = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
            address = mail["delivered-to"]
            assert address in waiting and address not in found, address
            match = re.search(secrets[address], text_of(mail), re.MULTILINE)
            assert match, text_of(mail)
            for place, text in places.items():
                assert not reveals(text, match["secret"]), f"{place}: {match['secret']}"
            found[address] = mail, match[0]
        return found


def text_of(mail: EmailMessage) -> str:
    return mail.get_body(("plain",)).get_content().replace("\r\n", "\n")


def reveals(text: str, secret: str) -> bool:
    """Whether a text has the secret, also inside base64, which is how a MIME message in clear is stored."""
    runs = re.findall("(?:[A-Za-z0-9+/]{4}){10,}", text)
    text += "".join(base64.b64decode(each).decode("latin-1") for each in runs)
    # Six digits also occur by chance, in an id or in the fraction of a second.
    return bool(re.search(f"(?<![0-9a-f.]){secret}(?![0-9a-f])", text)) if secret.isdigit() else secret in text
