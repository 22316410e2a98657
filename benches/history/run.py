"""Measures what messages, `erase` and cleanup cost beside a week of history, in counts that do not depend on load.

`make history` runs this, under scripts/with-postgres.sh. benches/README.md describes the method.
"""

import argparse
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from meters import Session
from receiver import Receiver
from relay import Relay

from load import load

BETWEEN_CHECKPOINTS = 500
# One pass of cleanup deletes up to 1,000 rows.
CLEANED = 999
VACUUM = "vacuum (index_cleanup on, truncate false) postrider.deliveries, postrider.bodies"
# These settings change no count. The benchmark makes each checkpoint and vacuum itself.
SETTINGS = {"fsync": "off", "autovacuum": "off", "checkpoint_timeout": "1d"}
BUFFERS_OF_CLEANUP = """
    select coalesce(sum(shared_blks_hit + shared_blks_read), 0) from pg_stat_statements
     where query ~ 'delete from postrider.deliveries|forget_bodies|erase_overdue|recursive step [(]channel'"""


class Bench:
    def __init__(self, program: Path, url: str, rows: int, folder: Path, name_server: int) -> None:
        self.program, self.rows, self.log = program, rows, folder / "serve.log"
        self.session, receiver = Session(url), Receiver(folder)
        if self.session.run("show full_page_writes") != "on":
            sys.exit("This PostgreSQL writes no whole pages, so its WAL is too small. Set POSTRIDER_PG_DURABLE=yes.")
        for name, value in SETTINGS.items():
            self.session.run(f"alter system set {name} = '{value}'")
        self.session.run(
            "select pg_reload_conf(); set statement_timeout = '10min'; create extension pg_stat_statements"
        )
        self.env = {
            "DATABASE_URL": url,
            "POSTRIDER_SETTINGS": os.devnull,
            "POSTRIDER_LISTEN": "127.0.0.1:0",
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server}",
            "POSTRIDER_EXTRA_ROOTS": str(receiver.roots),
            "POSTRIDER_WEBHOOK_KEY": str(folder / "webhook.key"),
        }
        self.mail = ["--smtp-url", Relay(answer_seconds=0).start_in_thread(), "--mail-from", "post@idp.example"]
        generate = [str(program), "keys", "generate-secret", self.env["POSTRIDER_WEBHOOK_KEY"]]
        subprocess.run(generate, env=self.env, check=True, capture_output=True)
        load(program, url, rows, receiver.url)
        self.recorded = rows

    @contextmanager
    def serving(self) -> Iterator[None]:
        flags = [*self.mail, "--keep-succeeded", "30d", "--allow-network-for-tests-and-demos", "127.0.0.1/32"]
        with self.log.open("wb") as log:
            serve = subprocess.Popen([self.program, "serve", *flags], env=self.env, stdout=log, stderr=log)
        try:
            self.wait_until("`serve` listens", lambda: "http://127.0.0.1:" in self.log.read_text())
            yield
        finally:
            serve.terminate()
            serve.wait(60)

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 120
        while not condition():
            if time.monotonic() > deadline:
                sys.exit(f"After two minutes, it is still not true that {what}. `serve` said:\n{self.log.read_text()}")
            time.sleep(0.1)

    def exists(self, rows: str) -> bool:
        return self.session.run(f"select exists (select from {rows})") == "t"

    def wal(self) -> int:
        return self.session.number("select pg_current_wal_insert_lsn() - '0/0'")

    def wal_of_a_life(self, kind: str) -> float:
        """Sends a hundredth of the history's size, deletes as many of the oldest rows, and vacuums once."""
        channel, messages = "webhook" if kind == "webhook" else "email", self.rows // 100
        of_channel = f"postrider.deliveries where channel = '{channel}'"
        with self.serving():
            before = self.wal()
            for sent in range(0, messages, BETWEEN_CHECKPOINTS):
                count = min(BETWEEN_CHECKPOINTS, messages - sent)
                calls = (f"select history.record('{kind}', {self.recorded + n + 1})" for n in range(count))
                self.session.run(";".join(["checkpoint", *calls]))
                self.recorded += count
                self.wait_until("all are sent", lambda: not self.exists(f"{of_channel} and status = 'pending'"))
                self.session.run(
                    f"""with gone as (delete from postrider.deliveries
                                       where id = any (array(select id from postrider.deliveries
                                                              order by id limit {count}))
                                   returning event_id)
                        select array_agg(event_id) as events from gone \\gset
                        select postrider.forget_bodies(:'events')"""
                )
        if self.exists(f"{of_channel} and status = 'failed'"):
            sys.exit(f"Some messages have failed. `serve` said:\n{self.log.read_text()}")
        self.session.run(f"checkpoint; {VACUUM}")
        return (self.wal() - before) / messages

    def buffers_of_erase(self) -> int:
        """Measures the second call of a session, because the first one also reads the catalog."""
        for nth in (self.recorded - self.rows // 100 - n for n in (1, 2)):
            erase = f"select * from postrider.erase(address => history.address({nth}))"
            plan = json.loads(self.session.run(f"explain (analyze, buffers, format json) {erase}"))[0]["Plan"]
        return int(plan["Shared Hit Blocks"] + plan["Shared Read Blocks"])

    def give_each_mail_a_body(self) -> None:
        self.session.run(
            """insert into postrider.bodies select event_id, array[id], 'J{}' from postrider.deliveries
                where channel = 'email' order by id on conflict do nothing"""
        )

    def buffers_of_cleanup(self, content: str) -> float:
        """Lets `serve` delete the oldest mails, each with this content in its body."""
        old = "channel = 'email' and status = 'succeeded' and status_since < now() - interval '30 days'"
        count = self.session.number(
            f"""with aged as (
                    update postrider.deliveries
                       set status_since = status_since - interval '60 days', payload = payload #- '{{message,html}}'
                     where id = any (array(select id from postrider.deliveries
                                            where channel = 'email' and status = 'succeeded'
                                            order by status_since limit {CLEANED}))
                 returning event_id),
                filled as (update postrider.bodies set content = {content}
                            where id in (select event_id from aged) returning id)
                select array_agg(id) as bodies, count(*) from filled \\gset
                {VACUUM}; analyze postrider.bodies; select :count"""
        )
        self.session.run(
            "alter database postgres set pg_stat_statements.track = top; select pg_stat_statements_reset()"
        )
        with self.serving():
            self.wait_until("the rows are deleted", lambda: not self.exists(f"postrider.deliveries where {old}"))
            self.wait_until(
                "the bodies are deleted", lambda: not self.exists("postrider.bodies where id = any (:'bodies')")
            )
            self.wait_until("cleanup rests", self.cleanup_rests)
        return self.session.number(BUFFERS_OF_CLEANUP) / count

    def cleanup_rests(self) -> bool:
        before = self.session.number(BUFFERS_OF_CLEANUP)
        time.sleep(0.5)
        at_work = "pg_stat_activity where state = 'active' and query ~ 'forget_bodies' and pid <> pg_backend_pid()"
        return not self.exists(at_work) and self.session.number(BUFFERS_OF_CLEANUP) == before


def show(what: str, figure: str) -> None:
    print(f"| {what} | {figure} |", flush=True)


def measure(bench: Bench) -> None:
    show(f"beside {bench.rows:,} deliveries", "cost")
    show("---", "---")
    # This is the order of the oldest rows.
    for kind, name in (
        ("mime", "mail of 20 KB as MIME"),
        ("html", "mail of 20 KB as HTML"),
        ("webhook", "webhook of 1 KB"),
    ):
        show(f"WAL for a {name}", f"{bench.wal_of_a_life(kind) / 1000:.1f} kB")
    mails = bench.session.number("select count(*) from postrider.deliveries where channel = 'email'")
    show(f"`erase` of one address among {mails:,} mails", f"{bench.buffers_of_erase():,} buffers")
    bench.give_each_mail_a_body()
    large = "(select convert_to('M' || html, 'UTF8') from history.contents where n = 0)"
    for name, content in ("a small attachment", "'J{}'"), ("a body of 20 KB", large):
        show(
            f"cleanup beside their bodies, for each row with {name}", f"{bench.buffers_of_cleanup(content):.0f} buffers"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a build of postrider, 0.3.0 or later")
    parser.add_argument("--rows", type=int, default=1_000_000, help="the deliveries of the history")
    arguments = parser.parse_args()
    if not arguments.program.is_file() or arguments.rows < 10_000:
        parser.error("the program must be a file, and --rows must be at least 10000")
    if not (url := os.environ.get("POSTRIDER_TEST_DATABASE_URL")):
        parser.error("there is no database: run `make history`, or start this under scripts/with-postgres.sh")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

    with tempfile.TemporaryDirectory() as folder, socket.socket(type=socket.SOCK_DGRAM) as name_server:
        # No URL has a host name, so nothing asks this server.
        name_server.bind(("127.0.0.1", 0))
        began = time.monotonic()
        bench = Bench(arguments.program.resolve(), url, arguments.rows, Path(folder), name_server.getsockname()[1])
        print(f"The history was loaded in {time.monotonic() - began:.0f} s.", file=sys.stderr)
        measure(bench)


if __name__ == "__main__":
    main()
