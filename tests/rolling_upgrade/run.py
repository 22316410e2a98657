"""Upgrades two replicas of the last release as docs/upgrading.md says, and goes back, while hosts log in.

`make rolling-upgrade` runs this. It fails if a login fails or waits a second for a lock, if a committed message is
missing, if an ordered one overtakes another, or if the new program's audit finds something.
"""

import argparse
import json
import os
import re
import signal
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

from hosts import ACCOUNTS, TABLE, Hosts
from meters import Session
from processes import PATIENCE, eventually, kill, run, start
from receiver import Receiver
from relay import Relay

ROOT = Path(__file__).resolve().parents[2]
LOOPBACK = ["--allow-network-for-tests-and-demos", "127.0.0.1/32"]
# The hosts need some three seconds for so many logins.
LOGINS_IN_A_STEP = 120
ENDPOINTS = [f"/{order}/{account}" for order in ("ordered", "unordered") for account in range(1, ACCOUNTS + 1)]
INVOICE = "%PDF-1.7 for the invoice"
OTHER_KINDS_OF_MAIL = f"""
    select postrider.send_mail('{{ada@rcpt.example}}', subject => 'bulk', text => 'We have moved.', bulk => true);
    select postrider.send_mail('{{ada@rcpt.example}}', subject => 'invoice', text => 'It is attached.',
        attachments => jsonb_build_array(
            jsonb_build_object('filename', 'a.pdf', 'content', encode('{INVOICE}', 'base64'))))"""

# The kind of a message, and the name of its login or the subject of its mail.
Message = tuple[str, str]


class UnknownName(socketserver.DatagramRequestHandler):
    def handle(self) -> None:
        query = self.rfile.read()
        # The query's id, the flags of an answer with NXDOMAIN, and the question.
        self.wfile.write(query[:2] + b"\x81\x83" + query[4:])


def start_name_server() -> str:
    """No URL has a host name, so only `doctor` asks this server."""
    server = socketserver.UDPServer(("127.0.0.1", 0), UnknownName)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_address[1]}"


class Site:
    """A database of the old release with its receivers. All but `migrate` run with the grants of the manual."""

    def __init__(self, old: Path, owner: str, folder: Path, ends: ExitStack) -> None:
        self.owner, self.folder, self.ends = owner, folder, ends
        self.url = owner.replace("user=postgres", "user=app")
        self.receiver, self.relay = Receiver(folder), Relay()
        self.logs: list[Path] = []
        # An empty settings file keeps those of an installed service out.
        (folder / "settings").touch()
        secret, signing_key = str(folder / "secret"), str(folder / "signing.pem")
        self.env = {
            "PATH": os.environ["PATH"],
            "DATABASE_URL": self.url,
            "POSTRIDER_SETTINGS": str(folder / "settings"),
            "POSTRIDER_LISTEN": "127.0.0.1:0",
            "POSTRIDER_NAME_SERVER": start_name_server(),
            "POSTRIDER_EXTRA_ROOTS": str(self.receiver.roots),
            "POSTRIDER_ISSUER": self.receiver.url,
            "POSTRIDER_SIGNING_KEYS": signing_key,
            "POSTRIDER_WEBHOOK_KEY": secret,
            "POSTRIDER_LINK_KEYS": secret,
            "POSTRIDER_SMTP_URLS": self.relay.url,
            "POSTRIDER_MAIL_FROM": "post@idp.example",
        }
        run([old, "keys", "generate", signing_key], self.env)
        run([old, "keys", "generate-secret", secret], self.env)
        self.migrate(old)
        manual = (ROOT / "docs/install.md").read_text()
        grants = manual.split("## Privileges\n")[1].split("```sql\n")[1].split("```")[0]
        with closing(Session(owner)) as session:
            session.run(f"create role app login; {grants} {TABLE}; grant select, update on accounts to app")
        self.session = ends.enter_context(closing(Session(self.url)))
        run([old, "clients", "add", "app", "--url", f"{self.receiver.url}/logout", *LOOPBACK], self.env)
        for path in ENDPOINTS:
            _, order, account = path.split("/")
            flags = ["--customer", account, "--url", self.receiver.url + path, f"--{order}", *LOOPBACK]
            run([old, "webhooks", "add", *flags], self.env)

    def migrate(self, program: Path) -> None:
        run([program, "migrate", "--database-url", self.owner], self.env)

    def serve(self, program: Path) -> subprocess.Popen[bytes]:
        log = self.folder / f"replica {len(self.logs) + 1}"
        self.logs.append(log)
        replica = start([program, "serve", "--migrate", *LOOPBACK], log, self.env)
        self.ends.callback(kill, replica)

        def listens() -> bool:
            assert replica.poll() is None, f"{program} has ended:\n{log.read_text()}"
            return "listening on http://" in log.read_text()

        eventually(f"{log.name} listens", listens)
        return replica

    def ask(self, name: str, *command: str | Path) -> int:
        """Prints the output of a command, and returns its exit code."""
        done = subprocess.run(command, env=self.env, capture_output=True, text=True, timeout=PATIENCE)
        print(f"\n{name} exits with {done.returncode}:\n{done.stderr}{done.stdout}", end="", flush=True)
        return done.returncode

    def committed(self) -> set[Message]:
        logins = self.session.run("select id || '.' || generate_series(1, logins) from accounts").split()
        return {(kind, login) for kind in ("ordered", "unordered", "logout", "mail") for login in logins}

    def arrived(self) -> list[Message]:
        """Keeps the order of arrival at each receiver, and repeats."""
        messages = [("mail", str(mail["subject"])) for mail in self.relay.messages]
        messages += [("logout", request.claims()["sid"]) for request in self.receiver.got("/logout")]
        for path in ENDPOINTS:
            kind = path.split("/")[1]
            messages += [(kind, json.loads(request.body)["data"]["login"]) for request in self.receiver.got(path)]
        return messages

    def wait_for(self, messages: set[Message]) -> None:
        """Waits until the deliveries so far have succeeded, while the hosts may go on. Then these must have arrived."""
        now = self.session.run("select now()")
        unsent = f"from postrider.deliveries where status <> 'succeeded' and created_at <= '{now}'"
        try:
            eventually("all deliveries have succeeded", lambda: self.session.number(f"select count(*) {unsent}") == 0)
        except AssertionError as error:
            kinds = "channel, status, attempt, last_error"
            error.add_note(
                f"{kinds}, count\n" + self.session.run(f"select {kinds}, count(*) {unsent} group by {kinds}")
            )
            raise
        missing = sorted(messages - set(self.arrived()))
        assert not missing, f"{len(missing)} committed messages are lost, such as {missing[:5]}"

    def print_warnings(self) -> None:
        for log in self.logs:
            for line, count in Counter(re.findall(r"\b(?:WARN|ERROR) .{,160}", log.read_text())).most_common(8):
                if "ADDRESS CHECKS ARE LOOSENED" not in line:
                    print(f"{log.name} logged, {count} times: {line}")


def stop(replica: subprocess.Popen[bytes]) -> None:
    assert replica.poll() is None, f"a replica has ended by itself, with {replica.returncode}"
    replica.terminate()
    assert replica.wait(PATIENCE) == 0, f"a replica exited with {replica.returncode} after SIGTERM"


def upgrade(site: Site, old: Path, new: Path) -> None:
    replicas = [site.serve(old), site.serve(old)]
    hosts = Hosts(site.url)
    site.ends.callback(hosts.stop)

    def go_on(state: str) -> None:
        print(state, flush=True)
        hosts.wait_for_logins(LOGINS_IN_A_STEP)

    go_on("Two old replicas run.")
    began = time.monotonic()
    site.migrate(new)
    go_on(f"The new program has migrated, in {time.monotonic() - began:.1f} s.")
    site.wait_for(site.committed())
    stop(replicas.pop(0))
    replicas.append(site.serve(old))
    go_on("The old replicas still deliver, and one has restarted.")
    stop(replicas.pop(0))
    replicas.append(site.serve(new))
    site.session.run(OTHER_KINDS_OF_MAIL)
    go_on("An old and a new replica run.")
    stop(replicas.pop(0))
    replicas.append(site.serve(new))
    go_on("Two new replicas run.")
    site.migrate(old)
    printed = run([old, "migrate", "--print-sql"], site.env)
    site.session.run(f"begin;\n{printed}\ncommit")
    while replicas:
        stop(replicas.pop())
    replicas.append(site.serve(old))
    go_on("The old release has migrated again, and runs alone.")
    hosts.stop()
    print(f"None of {len(hosts.seconds)} logins failed. The longest took {max(hosts.seconds):.3f} s.", flush=True)

    check_messages(site)
    site.ask("The old program's audit", old, "audit")
    site.ask("The old program's doctor", old, "doctor", "--log=error", *LOOPBACK)
    assert site.ask("The new program's audit", new, "audit") == 0, "the new program's audit has found a problem"
    for replica in replicas:
        stop(replica)


def check_messages(site: Site) -> None:
    committed = site.committed() | {("mail", "bulk"), ("mail", "invoice")}
    site.wait_for(committed)
    arrived = site.arrived()
    assert set(arrived) == committed, f"no host has committed {set(arrived) - committed}"
    latest: Counter[str] = Counter()
    for kind, login in arrived:
        if kind == "ordered":
            account, number = login.split(".")
            assert int(number) - latest[account] in (0, 1), f"{login} arrived after {account}.{latest[account]}"
            latest[account] = int(number)
    invoice = next(mail for mail in site.relay.messages if mail["subject"] == "invoice")
    files = [file.get_payload(decode=True) for file in invoice.iter_attachments()]
    assert files == [INVOICE.encode()], f"the invoice arrived with the files {files}"
    print(
        f"All {len(committed)} messages arrived, ordered ones in order, with {len(arrived) - len(committed)} repeats."
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path, help="the program of the last release")
    parser.add_argument("new", type=Path, help="the program that replaces it")
    arguments = parser.parse_args()
    old, new = arguments.old.resolve(), arguments.new.resolve()
    for program in (old, new):
        if not program.is_file():
            parser.error(f"{program} is no file: set OLD and NEW to built programs, or leave them out")
    if not (url := os.environ.get("POSTRIDER_TEST_DATABASE_URL")):
        parser.error("there is no database: run `make rolling-upgrade`")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

    with tempfile.TemporaryDirectory() as folder, ExitStack() as ends:
        site = Site(old, url, Path(folder), ends)
        ends.callback(site.print_warnings)
        upgrade(site, old, new)
    print("\nThe rolling upgrade has passed.")


if __name__ == "__main__":
    main()
