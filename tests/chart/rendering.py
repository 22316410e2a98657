"""The checks that need no cluster: what the chart refuses, and what its rules say."""

import json
import re
from pathlib import Path

from cluster import Cluster, Json
from processes import run

EU = {"name": "eu", "url": {"secret": "eu", "key": "url"}}
REFUSED: list[tuple[Json, str]] = [
    ({"databases": []}, "`databases` is empty"),
    ({"databases": [EU, EU]}, "two databases are named eu"),
    ({"databases": [{"name": "eu"}]}, "missing property 'url'"),
    ({"databases": [EU | {"name": "e" * 50}]}, "more than 63 characters"),
    ({"databases": [EU | {"replica": 3}]}, "'replica' not allowed"),
    ({"image": {"repository": ""}}, "`image.repository` is empty"),
    ({"settings": {"POSTRIDER_ADMIN_PAGE": "on"}}, "use `adminPage`"),
    ({"settings": {"POSTRIDER_SECRET_OKTA": "hunter2"}}, "put other variables in `env`"),
    ({"settings": {"POSTRIDER_SMTP_URLS": ["smtps://ada:hunter2@relay.example"]}}, "has a password"),
    ({"settings": {"POSTRIDER_SERVICE_NAME": "a\nPOSTRIDER_SEND=off"}}, "has a line break"),
]
KEYS: Json = {
    "POSTRIDER_SEAL_KEY": "hunter2" * 6 + "A=",
    "POSTRIDER_LINK_KEYS": "/hunter2/Qx" * 4,
    "POSTRIDER_WEBHOOK_KEY": ["/etc/postrider/credentials/webhook.key", "0f" * 32],
    "POSTRIDER_SIGNING_KEY": '{"kid": "a.b", "d": "hunter2"}',
    "POSTRIDER_ADMIN_CREDENTIALS": "ada:hunter2",
}
PATHS: Json = {"POSTRIDER_SEAL_KEYS": "/vault/secrets/SEAL_KEY", "POSTRIDER_SIGNING_KEYS": ["/Key#a=", "keys/Old.pem"]}


def wrong_values_are_refused(cluster: Cluster, chart: Path, example: Path) -> None:
    for values, reason in REFUSED:
        done = cluster.helm("template", "postrider", chart, "--values", example, values=values)
        assert done.returncode != 0 and reason in done.stdout and "hunter2" not in done.stdout, (values, done.stdout)


def a_key_in_the_settings_gets_a_warning_and_a_path_gets_none(cluster: Cluster, chart: Path, example: Path) -> None:
    values = {"settings": KEYS | PATHS}
    done = cluster.helm("install", "notes", chart, "--dry-run=client", "--values", example, values=values)
    assert done.returncode == 0, done.stdout
    notes = done.stdout.partition("\nNOTES:")[2]
    assert set(re.findall(r"WARNING: (\w+)", notes)) == set(KEYS) and "hunter2" not in notes, notes


def the_migration_waits_for_no_object_of_the_release(cluster: Cluster, chart: Path, example: Path) -> None:
    volumes: Json = {
        "logins": {"secret": {"secretName": "logins"}},
        "templates": {"configMap": {"name": "templates"}},
        "both": {"projected": {"sources": [{"secret": {"name": "a"}}, {"configMap": {"name": "b"}}]}},
        "named": {"persistentVolumeClaim": {"claimName": "named"}},
        "unnamed": {"persistentVolumeClaim": {"claimName": "unnamed"}},
    }
    values: Json = {
        "databases": [EU],
        "env": [
            {"name": "PGPASSFILE", "value": "/run/named/pgpass"},
            {"name": "POSTRIDER_SECRET_OKTA", "valueFrom": {"secretKeyRef": {"name": "okta", "key": "token"}}},
        ],
        "volumes": [{"name": name} | source for name, source in volumes.items()],
        "volumeMounts": [{"name": name, "mountPath": f"/run/{name}"} for name in volumes],
    }

    def rendered(template: str, *flags: str) -> str:
        only = f"--show-only=templates/{template}.yaml"
        done = cluster.helm("template", "postrider", chart, only, *flags, "--values", example, values=values)
        assert done.returncode == 0, done.stdout
        return done.stdout

    first = rendered("migration")
    assert first.count("optional: true") == 5 and "claimName: named" in first and "unnamed" not in first, first
    assert "claimName: unnamed" in rendered("migration", "--is-upgrade")
    assert "optional: true" not in rendered("deployment")


def the_migration_has_a_deadline_and_the_variables(cluster: Cluster, chart: Path, example: Path) -> None:
    def job(migration: Json) -> str:
        files = ["/etc/postrider/credentials/Key#a=", "/run/keys/next", "keys/Old.pem"]
        env = [{"name": "PGSSLMODE", "value": "require"}]
        values: Json = {"env": env, "migration": migration, "settings": {"POSTRIDER_SIGNING_KEYS": files}}
        values["volumes"] = [{"name": "pgpass", "secret": {"secretName": "logins"}}]
        values["volumeMounts"] = [{"name": "pgpass", "mountPath": "/run/pgpass"}]
        only = "--show-only=templates/migration.yaml"
        done = cluster.helm("template", "postrider", chart, only, "--values", example, values=values)
        assert done.returncode == 0, done.stdout
        return done.stdout

    usual, own = job({}), job({"env": [], "activeDeadlineSeconds": 60})
    assert "PGSSLMODE" in usual and "activeDeadlineSeconds: 7200" in usual, usual
    assert "PGSSLMODE" not in own and "activeDeadlineSeconds: 60" in own, own
    assert "secretName: logins" in usual and "mountPath: /run/pgpass" in usual, usual
    assert "pgpass" not in own, own
    assert usual.index("PGSSLMODE") < usual.index("DATABASE_URL"), "the owner's URL must come last, so that it counts"


def a_database_that_never_had_a_replica_is_absent(rules: Json, folder: Path) -> None:
    """Takes the rules for eu and us."""
    (folder / "rules.json").write_text(json.dumps(rules))
    alert = {
        "exp_labels": {"severity": "critical", "database": "us"},
        "exp_annotations": {
            "summary": "us: Prometheus gets no metrics from Postrider.",
            "description": "No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.",
            "runbook_url": "https://git.example/postrider/docs/runbooks/absent.md",
        },
    }
    test = {
        "interval": "1m",
        "input_series": [{"series": 'postrider_build_info{database="eu"}', "values": "1x10"}],
        "alert_rule_test": [{"eval_time": "10m", "alertname": "PostriderAbsent", "exp_alerts": [alert]}],
    }
    (folder / "rules_test.json").write_text(json.dumps({"rule_files": ["rules.json"], "tests": [test]}))
    run(["promtool", "test", "rules", "rules_test.json"], cwd=folder)
