"""Creates the databases of Postrider and of the peer."""

import subprocess
import sys
from pathlib import Path

from postgres import HOST_ROLE, SUPERUSER, TIMEOUT_SECONDS, Postgres

OURS = "postrider"
PEER = "peer"
HERE = Path(__file__).resolve().parent
PEER_PROGRAM = HERE.parents[1] / "target/bench-peers/node_modules/graphile-worker/dist/cli.js"
HISTORY = (HERE.parent / "history" / "load.sql", HERE / "history.sql")
# Each customer has one endpoint, except `twins`. Only that of `ordered` keeps the order.
ENDPOINTS = """
    insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
    select md5(n::text)::uuid, case when n < 200 then 'customer-' || n when n < 202 then 'twins' else 'ordered' end,
           %s || '/' || n, array['*'], n = 202
      from generate_series(0, 202) as n"""


def run_command(*command: str | Path, env: dict[str, str] | None = None) -> None:
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    if done.returncode != 0:
        sys.exit(f"`{command[0]} {command[1]}` failed:\n{done.stdout}{done.stderr}")


def create_databases(postgres: Postgres, program: Path, receiver_url: str) -> None:
    with postgres.connect("postgres", SUPERUSER) as admin:
        for database in (OURS, PEER):
            admin.execute(f"create database {database} owner {HOST_ROLE}")
        # The peer is at its best with kept plans: by default, PostgreSQL plans a statement of add_job at each call.
        admin.execute(f"alter database {PEER} set plan_cache_mode = force_generic_plan")

    run_command(program, "migrate", env={"DATABASE_URL": postgres.url(OURS), "POSTRIDER_SETTINGS": "/dev/null"})
    with postgres.connect(OURS) as host:
        host.execute(ENDPOINTS, [receiver_url])
        for file in HISTORY:
            host.execute(file.read_bytes())
        host.execute("vacuum analyze")

    run_command("node", PEER_PROGRAM, "--schema-only", "--connection", postgres.url(PEER))
    with postgres.connect(PEER) as peer:
        # In service, the task is known and the tables have been vacuumed.
        peer.execute("select graphile_worker.add_job('send'); truncate graphile_worker._private_jobs")
        peer.execute("vacuum")
