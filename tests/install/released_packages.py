"""Runs the Python and Node.js packages of the last release, with their own tests, on the schema of PROGRAM.

The tests also get PROGRAM for `serve` and `dev`. Python runs with the newest libraries only.

usage: released_packages.py PROGRAM
"""

import os
import re
import secrets
import socketserver
import subprocess
import sys
import tempfile
import threading
from dataclasses import dataclass
from pathlib import Path

from run import ROOT, new_database

PEERS = ROOT / "target/peers"
PATIENCE = 900
RELEASE = "2355788c"  # 0.12.0


@dataclass
class Excepted:
    """Tests that expect a result that this release has corrected.

    They run with the corrected expectation, so they fail if the old result returns. Skipping them would hide their
    other checks, and one test of try_tarball.py leaves mail behind for the next if it stops early.
    """

    tests: list[str]
    reason: str
    # Each has the name of a file, a text that occurs once in that file, and its replacement.
    edits: list[tuple[str, str, str]]


UNKNOWN_TEMPLATE = """    "there is no template": [
      {"template": "unknown"}
    ],
"""
EXCEPTED: list[Excepted] = [
    Excepted(
        [
            "python_verdicts.py: test_sealed_and_unsealed_content_get_the_verdicts_of_the_vectors",
            "content.test.ts: sealed and unsealed content get the verdicts of the vectors",
        ],
        "Mail with a template that no replica has is recorded and waits. The release refused it.",
        [("mail_verdicts.json", UNKNOWN_TEMPLATE, "")],
    ),
]


def output(*command: str | Path) -> bytes:
    return subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE).stdout


def start_relay(maildir: Path) -> str:
    """Saves one file for each recipient, as the Postfix of the Rust tests does. Returns the relay's URL."""

    class Session(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.wfile.write(b"220 relay\r\n")
            recipients: list[bytes] = []
            for line in self.rfile:
                if line.startswith(b"MAIL"):
                    recipients = []
                elif line.startswith(b"RCPT"):
                    recipients.append(re.split(b"[<>]", line)[1])
                elif line.startswith(b"DATA"):
                    self.wfile.write(b"354 go on\r\n")
                    self.save(recipients)
                self.wfile.write(b"221 bye\r\n" if line.startswith(b"QUIT") else b"250 ok\r\n")

        def save(self, recipients: list[bytes]) -> None:
            mail = b""
            for line in self.rfile:
                if line == b".\r\n":
                    break
                mail += line.removeprefix(b".").replace(b"\r\n", b"\n")
            for address in recipients:
                (maildir / secrets.token_hex(8)).write_bytes(b"Delivered-To: %s\n%s" % (address, mail))

    maildir.mkdir()
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Session)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"smtp+plain://127.0.0.1:{server.server_address[1]}"


def unpack(folder: Path) -> None:
    """Takes the whole commit, because its tests also read its manual and its test data."""
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=output("git", "-C", ROOT, "archive", RELEASE), check=True)
    (folder / "target").symlink_to(ROOT / "target")
    for excepted in EXCEPTED:
        for name, old, new in excepted.edits:
            [file] = (folder / "tests").rglob(name)
            assert file.read_text().count(old) == 1, f"{name} must have {old} once"
            file.write_text(file.read_text().replace(old, new))
        for test in excepted.tests:
            print(f"excepted: {test}\n    {excepted.reason}", flush=True)


def passes(program: Path, command: list[str | Path], folder: Path) -> bool:
    """Runs a suite with the variables that tests/channels/interop/packages.rs sets."""
    folder.mkdir()
    key, roots = folder / "server.key", folder / "roots.pem"
    request = "req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=server"
    request += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    subprocess.run(["openssl", *request.split(), "-keyout", key, "-out", roots], check=True, capture_output=True)
    (folder / "server.pem").write_text(key.read_text() + roots.read_text())
    variables = {
        "DATABASE_URL": new_database(f"released_{folder.name}"),
        "POSTRIDER_NAME_SERVER": "127.0.0.1:9",
        "TEST_MAILDIR": str(folder / "mail"),
        "TEST_PEERS": str(PEERS),
        "TEST_PG_DUMP": output(ROOT / "scripts/find-postgres.sh").decode().strip() + "/pg_dump",
        "TEST_PROGRAM": str(program),
        "TEST_RELAY": start_relay(folder / "mail"),
        "TEST_ROOTS": str(roots),
    }
    done = subprocess.run(
        [PEERS / "bin/python", *command],
        cwd=folder,
        env=os.environ | variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=PATIENCE,
    )
    counts = re.findall(r"^Ran ([1-9]\d*) tests? in", done.stdout, re.MULTILINE)
    has_passed = done.returncode == 0 and bool(counts)
    result = f"{' + '.join(counts)} tests passed" if has_passed else f"failed\n{done.stdout}"
    print(f"{folder.name}: {result}", flush=True)
    return has_passed


def main(program: Path) -> bool:
    # Every new database copies template1, also the one that Django's test runner creates.
    template = os.environ["POSTRIDER_TEST_DATABASE_URL"].replace("/postgres?", "/template1?")
    output(program, "migrate", "--database-url", template)
    with tempfile.TemporaryDirectory() as scratch:
        unpack(Path(scratch, "release"))
        tests = Path(scratch, "release/tests/channels/interop/packages")
        has_python_passed = passes(program, [tests / "try_wheel.py", "newest"], Path(scratch, "python"))
        has_node_passed = passes(program, [tests / "try_tarball.py"], Path(scratch, "node"))
    return has_python_passed and has_node_passed


if __name__ == "__main__":
    sys.exit(not main(Path(sys.argv[1]).resolve()))
