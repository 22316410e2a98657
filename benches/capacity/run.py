"""Measures what a message costs at a steady rate, and prints its costs and the estimate of docs/scaling.md.

`make capacity` runs this, under scripts/with-postgres.sh with POSTRIDER_PG_DURABLE=yes. That page describes the load.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

import tables
from meters import Server, Session, cpu_seconds
from name_server import DOMAIN, start_name_server
from receiver import Receiver
from tables import CASES, DAY, Case, Cost

ENDPOINTS = 200
HOST_CONNECTIONS = 8
# Replicas that need longer after the last commit, in seconds, have not kept up.
LONGEST_LAG = 3
# One transaction of the host. The texts differ each time, as real ones do, so that they do not compress.
HOST = f"""
\\set customer random(1, {ENDPOINTS})
select postrider.send_webhook('customer-' || :customer::int, 'user.updated',
    jsonb_build_object('user', gen_random_uuid(), 'session', gen_random_uuid(), 'name', md5(random()::text),
                       'email', md5(random()::text) || '@rcpt.example', 'changed', array['name', 'email']));
"""
WEEK = "".join((Path(__file__).parents[1] / "history" / name).read_text() for name in ("load.sql", "small.sql"))
SIZE = """select sum(pg_total_relation_size(oid)) from pg_class
           where relnamespace = 'postrider'::regnamespace and relkind = 'r'"""


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"After a minute, it is still not true that {what}. Is the machine busy? Try a smaller --scale.")
        time.sleep(0.1)


def end(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    process.wait(60)


def total(databases: dict[str, Session], query: str) -> int:
    return sum(session.number(query) for session in databases.values())


class Bench:
    def __init__(self, program: Path, url: str, folder: Path, name_server: int) -> None:
        self.program, self.server_url, self.folder = program, url, folder
        self.server, self.receiver = Server(url), Receiver(folder)
        if self.server.session.run("show fsync; show synchronous_commit; show full_page_writes").split() != 3 * ["on"]:
            sys.exit("This PostgreSQL is not durable, so its figures would be too low. Set POSTRIDER_PG_DURABLE=yes.")
        (folder / "host.sql").write_text(HOST)
        # An empty settings file keeps those of an installed service out.
        (folder / "settings").touch()
        self.env = {
            "POSTRIDER_SETTINGS": str(folder / "settings"),
            "POSTRIDER_LISTEN": "127.0.0.1:0",
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server}",
            "POSTRIDER_EXTRA_ROOTS": str(self.receiver.roots),
            "POSTRIDER_WEBHOOK_KEY": str(folder / "webhook.key"),
        }
        self.command("keys", "generate-secret", self.env["POSTRIDER_WEBHOOK_KEY"])
        self.server.session.run("create database week")
        self.command("migrate", "--database-url", self.url("week"))
        with closing(Session(self.url("week"))) as session:
            session.run(
                f"""insert into postrider.webhook_endpoints (id, owner, url, event_types)
                    select gen_random_uuid(), 'customer-' || n,
                           'https://endpoint-' || n || '.{DOMAIN}:{self.receiver.port}/', array['*']
                      from generate_series(1, {ENDPOINTS}) as n"""
            )
            session.run(f"set statement_timeout = '10min'; {WEEK} vacuum analyze")
        # The CPU time and the WAL of cleanup and vacuum for one message, in the latest busy case.
        self.upkeep = (0.0, 0.0)

    def url(self, database: str) -> str:
        return self.server_url.replace("/postgres?", f"/{database}?")

    def command(self, *arguments: str) -> None:
        done = subprocess.run([self.program, *arguments], env=self.env, capture_output=True, text=True, timeout=60)
        if done.returncode != 0:
            sys.exit(f"`postrider {arguments[0]}` failed:\n{done.stdout}{done.stderr}")

    def serve(self, database: str, replica: int, ends: ExitStack) -> subprocess.Popen[bytes]:
        log = self.folder / f"{database}-{replica}.log"
        flags = ["--database-url", self.url(database), "--allow-network-for-tests-and-demos", "127.0.0.1/32"]
        with log.open("wb") as output:
            process = subprocess.Popen([self.program, "serve", *flags], env=self.env, stdout=output, stderr=output)
        ends.callback(end, process)

        def listens() -> bool:
            if process.poll() is not None:
                sys.exit(f"`postrider serve` has ended:\n{log.read_text()}")
            return re.search(r"http://127\.0\.0\.1:\d+", log.read_text()) is not None

        wait_until("`serve` listens", listens)
        return process

    def record(self, databases: list[str], per_second: float, seconds: int) -> int:
        """Plays the host, and returns the number of its messages."""
        load = f"--client={HOST_CONNECTIONS} --rate={per_second / len(databases)} --time={seconds}"
        command = ["pgbench", "--no-vacuum", "--protocol=prepared", *load.split(), f"--file={self.folder}/host.sql"]
        with ExitStack() as ends:
            hosts = [subprocess.Popen([*command, self.url(name)], stdout=subprocess.PIPE) for name in databases]
            for host in hosts:
                ends.callback(end, host)
            reports = b"".join(host.communicate(timeout=seconds + 60)[0] for host in hosts)
        messages = sum(map(int, re.findall(rb"actually processed: (\d+)", reports)))
        if any(host.returncode != 0 for host in hosts) or messages == 0:
            sys.exit("pgbench failed or recorded nothing. If it printed no error, raise --seconds or --scale.")
        return messages

    def deliver(self, databases: dict[str, Session], per_second: float, seconds: int) -> int:
        """Records messages, waits until all have succeeded, and returns their number."""
        self.receiver.requests = 0
        messages = self.record(list(databases), per_second, seconds)
        wait_until("all messages have arrived", lambda: self.receiver.requests >= messages)
        pending = "select exists (select from postrider.deliveries where status = 'pending')::int"
        wait_until("all outcomes are recorded", lambda: total(databases, pending) == 0)
        return messages

    def measure(self, case: Case, seconds: int, scale: float) -> Cost:
        rate = case.messages_a_day / DAY * scale
        with ExitStack() as ends:
            databases = {}
            for name in (f"measured_{number}" for number in range(case.databases)):
                self.server.session.run(f"create database {name} template week; checkpoint")
                ends.callback(self.server.session.run, f"drop database {name} with (force)")
                databases[name] = ends.enter_context(closing(Session(self.url(name))))
            at_first = total(databases, SIZE)

            with ExitStack() as serving:
                replicas = [self.serve(name, n, serving) for name in databases for n in range(case.replicas_of_each)]
                # Each replica first opens its connections to the endpoints, which is no cost of a steady load.
                rows = self.deliver(databases, rate, max(seconds // 5, 1))
                self.server.session.run("checkpoint")
                before, postrider_before = self.server.usage(), sum(cpu_seconds(replica.pid) for replica in replicas)
                started = time.monotonic()
                messages = self.deliver(databases, rate, seconds)
                if (late := time.monotonic() - started - seconds) > LONGEST_LAG:
                    print(f"The last message was {late:.0f} s late, so this load was not steady.", file=sys.stderr)
                sending = self.server.usage() - before
                postrider = sum(cpu_seconds(replica.pid) for replica in replicas) - postrider_before
            rows += messages
            at_once = "select count(*) from postrider.deliveries where status = 'succeeded' and attempt = 1"
            if (succeeded := total(databases, at_once)) != rows:
                sys.exit(f"Only {succeeded} of {rows} messages succeeded in their first attempt. Is the machine busy?")

            stored = total(databases, SIZE)
            # Autovacuum waits for 25,000 dead rows. The quiet case has too few to share the cost of a vacuum.
            if case != tables.QUIET:
                before = self.server.usage()
                for session in databases.values():
                    self.clean_up(session, rows // case.databases)
                upkeep = self.server.usage() - before
                self.upkeep = (upkeep.postgres_seconds / rows, upkeep.wal_bytes / rows)
        return Cost(
            per_second=messages / seconds,
            postgres_seconds=sending.postgres_seconds / messages + self.upkeep[0],
            postrider_seconds=postrider / messages,
            wal_bytes=sending.wal_bytes / messages + self.upkeep[1],
            stored_bytes=(stored - at_first) / rows,
        )

    @staticmethod
    def clean_up(session: Session, rows: int) -> None:
        """Does what cleanup and autovacuum do later. After a checkpoint, each step writes whole pages to the WAL."""
        oldest = f"select id from postrider.deliveries order by id limit {rows}"
        session.run(f"checkpoint; delete from postrider.deliveries where id = any (array({oldest}))")
        session.run("checkpoint; vacuum (index_cleanup on, truncate false) postrider.deliveries")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a release build of postrider")
    parser.add_argument("--seconds", type=int, default=20, help="the measured time of each of the five cases")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the rates, for a quick look")
    arguments = parser.parse_args()
    if not arguments.program.is_file() or arguments.seconds <= 0 or arguments.scale <= 0:
        parser.error("the program must be a file, and --seconds and --scale must be above 0")
    if not (url := os.environ.get("POSTRIDER_TEST_DATABASE_URL")):
        parser.error("there is no database: run `make capacity`, or start this under scripts/with-postgres.sh")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

    costs = {}
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(arguments.program.resolve(), url, Path(folder), start_name_server())
        print("PostgreSQL", bench.server.session.run("show server_version"), file=sys.stderr)
        for case in CASES:
            bench.receiver.max_lag = 0
            try:
                costs[case] = bench.measure(case, arguments.seconds, arguments.scale)
            finally:
                # After a failure, the lag shows whether the receiver was the cause.
                print(f"{case}: the receiver lagged by at most {bench.receiver.max_lag:.2f} s", file=sys.stderr)
            print(f"{case}: {costs[case].per_second:.0f} a second", file=sys.stderr)
    print(tables.measured(costs), tables.estimated(costs), sep="\n\n")
    if costs[tables.BUSY].per_second < 0.9 * tables.BUSY.messages_a_day / DAY:
        print("Two replicas did not reach their rate, so the estimates do not hold.", file=sys.stderr)


if __name__ == "__main__":
    main()
