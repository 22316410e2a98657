"""Installs and upgrades the Helm chart with the examples of the manual, and sees its pods deliver from two databases.

usage: scripts/with-postgres.sh python3 tests/chart/run.py PROGRAM

`make test-chart` runs this. tests/README.md says what is real here, and what is not.
"""

import json
import os
import re
import signal
import socket
import sys
import tempfile
import time
import tomllib
import urllib.error
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import released
import rendering
from cluster import PODS, Cluster, Json
from node import Node, Pod
from processes import PATIENCE, eventually, run
from receiver import Receiver, Request

ROOT = Path(__file__).resolve().parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
SERVER = os.environ["POSTRIDER_TEST_DATABASE_URL"]
LOOPBACK = ["--allow-network-for-tests-and-demos", "127.0.0.1/32"]
# The databases of the example, with their replicas.
REPLICAS = {"eu": 2, "us": 1}
KEYS = "/etc/postrider/credentials"


def example(page: str, heading: str, language: str) -> str:
    """Returns the first block of code in this language below a heading of the manual."""
    section = (ROOT / "docs" / page).read_text().split(f"## {heading}\n")[1]
    return section.split(f"```{language}\n")[1].split("```")[0]


def url(database: str, role: str = "postgres") -> str:
    return SERVER.replace("/postgres?", f"/{database}?").replace("user=postgres", f"user={role}")


def sql(database: str, statements: str) -> str:
    return run(["psql", "-qXAt", "--set", "ON_ERROR_STOP=1", url(database)], stdin=statements)


class Scenario:
    def __init__(self, program: Path, folder: Path, ends: ExitStack) -> None:
        self.program, self.folder, self.ends = program, folder, ends
        self.cluster = Cluster(ROOT / "target/kubernetes/bin", folder, ends)
        self.node = Node(self.cluster, program, folder)
        self.receiver = Receiver(folder)
        self.chart = folder / f"postrider-{VERSION}.tgz"
        # No URL has a host name, so nothing asks this server.
        name_server = ends.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        name_server.bind(("127.0.0.1", 0))
        self.settings: Json = {
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server.getsockname()[1]}",
            "POSTRIDER_EXTRA_ROOTS": f"{KEYS}/roots.pem",
        }
        self.endpoints: dict[str, str] = {}
        self.secrets: dict[str, str] = {}

    def values_of(self, heading: str) -> Path:
        file = self.folder / f"{heading}.yaml"
        file.write_text(example("kubernetes.md", heading, "yaml"))
        return file

    def deploy(self, verb: str, *headings: str, settings: Json | None = None, fails: bool = False) -> None:
        """Installs or upgrades with the first example, and those below these headings."""
        files = [f"--values={self.values_of(heading)}" for heading in ("Install", *headings)]
        values = {"args": LOOPBACK, "settings": self.settings | (settings or {})}
        waiting = ["--wait", f"--timeout={PATIENCE}s"]
        done = self.cluster.helm(verb, "postrider", self.chart, *waiting, *files, values=values)
        print(f"$ helm {verb} postrider\n{done.stdout.rstrip()}")
        assert (done.returncode != 0) == fails and "PodSecurity" not in done.stdout

    def replicas(self, database: str) -> list[Pod]:
        """Returns the pods behind a database's Service."""
        return self.node.matching(self.cluster.get("v1", f"services/postrider-{database}")["spec"]["selector"])

    def log_out(self, database: str) -> Json:
        """Returns the claims of the token that arrives."""
        path = f"/{database}/logout"
        before = len(self.receiver.got(path))
        sql(database, "select postrider.log_out('ada', session => 's1')")
        return eventually("a logout token arrives", lambda: self.receiver.got(path)[before:])[0].claims()

    def send_webhook(self, database: str, customer: str) -> Request:
        path = f"/{customer}"
        before = len(self.receiver.got(path))
        assert sql(database, f"select postrider.send_webhook('{customer}', 'user.created', '{{}}')") == "1"
        return eventually("a webhook arrives", lambda: self.receiver.got(path)[before:])[0]

    def await_empty_queue(self, database: str) -> None:
        unfinished = "select count(*) from postrider.deliveries where status <> 'succeeded'"
        eventually("all deliveries have succeeded", lambda: sql(database, unfinished) == "0")

    def the_chart_is_packaged_under_the_version_of_the_program(self) -> None:
        done = self.cluster.helm("package", ROOT / "packaging/helm/postrider", "--destination", self.folder)
        assert self.chart.exists(), done.stdout
        assert f"appVersion: {VERSION}\n" in self.cluster.helm("show", "chart", self.chart).stdout
        done = self.cluster.helm("lint", "--strict", self.chart, "--values", self.values_of("Install"))
        assert done.returncode == 0, done.stdout

    def wrong_values_are_refused(self) -> None:
        rendering.wrong_values_are_refused(self.cluster, self.chart, self.values_of("Install"))

    def a_key_in_the_settings_gets_a_warning_and_a_path_gets_none(self) -> None:
        example = self.values_of("Install")
        rendering.a_key_in_the_settings_gets_a_warning_and_a_path_gets_none(self.cluster, self.chart, example)

    def the_migration_waits_for_no_object_of_the_release(self) -> None:
        example = self.values_of("Install")
        rendering.the_migration_waits_for_no_object_of_the_release(self.cluster, self.chart, example)

    def the_migration_has_a_deadline_and_the_variables(self) -> None:
        rendering.the_migration_has_a_deadline_and_the_variables(self.cluster, self.chart, self.values_of("Install"))

    def the_values_of_the_last_release_do_what_they_did(self) -> None:
        released.the_values_of_the_last_release_do_what_they_did(self.cluster, self.chart)

    def the_namespace_refuses_a_pod_that_is_not_restricted(self) -> None:
        self.cluster.start()
        self.cluster.add_kind("monitoring.coreos.com", "PodMonitor")
        self.cluster.add_kind("monitoring.coreos.com", "PrometheusRule")
        pod = {"metadata": {"name": "plain"}, "spec": {"containers": [{"name": "plain", "image": "plain"}]}}
        try:
            self.cluster.call("POST", PODS, pod)
        except urllib.error.HTTPError as error:
            assert "violates PodSecurity" in error.__notes__[0]
        else:
            raise AssertionError("the pod was admitted")

    def create_databases_and_secrets(self) -> None:
        sql("postgres", "create database eu; create database us; create role app login")
        grants = ["usage on schemas", "select, insert, update, delete on tables", "execute on functions"]
        sql("eu", "".join(f"alter default privileges grant {grant} to app;" for grant in grants))
        self.cluster.add_secret("eu-database", {"url": url("eu", "app"), "owner-url": url("eu")})
        self.cluster.add_secret("us-database", {"url": url("us")})
        self.cluster.add_secret("us-certificates", {"ca.crt": self.receiver.roots.read_text()})
        keys = {"signing.pem": "generate", "webhook.key": "generate-secret", "new-webhook.key": "generate-secret"}
        for name, command in keys.items():
            run([self.program, "keys", command, self.folder / name])
        login = run([self.program, "keys", "hash-password", "--name", "ann"], stdin="a long enough password")
        more = {"roots.pem": self.receiver.roots.read_text(), "admin-credentials": login}
        self.cluster.add_secret("postrider-keys", {name: (self.folder / name).read_text() for name in keys} | more)

    def an_installation_migrates_each_database_and_then_serves_it(self) -> None:
        self.create_databases_and_secrets()
        self.ends.enter_context(self.node.running())
        self.deploy("install")
        assert [pod.container["args"][0] for pod in self.node.pods] == 2 * ["migrate"] + 3 * ["serve"]
        for pod in self.node.pods:
            assert pod.container["securityContext"]["readOnlyRootFilesystem"]
            has_keys = any(mount["mountPath"] == KEYS for mount in pod.container["volumeMounts"])
            assert has_keys == (pod.container["args"][0] == "serve")
        roles = "select distinct usename from pg_stat_activity where datname = 'eu' and application_name = 'postrider'"
        assert sql("eu", roles) == "app"
        for database, count in REPLICAS.items():
            assert [pod.passes("livenessProbe") for pod in self.replicas(database)] == count * [True]
            self.await_budget(database, count)

    def await_budget(self, database: str, pods: int) -> None:
        def is_counted() -> bool:
            status = self.cluster.get("policy/v1", f"poddisruptionbudgets/postrider-{database}")["status"]
            return (status["expectedPods"], status["disruptionsAllowed"]) == (pods, 1)

        eventually("the budget lets one replica go", is_counted)

    def each_database_delivers_with_its_settings_and_the_keys_of_the_secret(self) -> None:
        for database in REPLICAS:
            pod, at = self.replicas(database)[0], self.receiver.url
            pod.execute("clients", "add", "shop", "--url", f"{at}/{database}/logout", *LOOPBACK)
            endpoint = pod.execute("webhooks", "add", "--customer", database, "--url", f"{at}/{database}", *LOOPBACK)
            self.endpoints[database], self.secrets[database] = endpoint, pod.execute("webhooks", "secret", endpoint)
            assert self.send_webhook(database, database).is_signed_with(self.secrets[database])
        assert [self.log_out(database)["iss"] for database in REPLICAS] == [
            "https://id.example",
            "https://us.id.example",
        ]

    def only_the_public_paths_leave_the_cluster(self) -> None:
        rows = [row for row in (ROOT / "docs/cli.md").read_text().splitlines() if row.endswith("*public* |")]
        public = [path for row in rows for path in re.findall(r"`(/[^`]*)`", row.split("|")[1])]
        (ingress,) = self.cluster.get("networking.k8s.io/v1", "ingresses")["items"]
        routed = [path["path"] for path in ingress["spec"]["rules"][0]["http"]["paths"]]
        assert all(path.startswith(tuple(routed)) for path in public), public
        assert all(any(path.startswith(prefix) for path in public) for prefix in routed), routed
        assert not any(path.startswith(tuple(routed)) for path in ("/admin", "/metrics", "/health/actors"))
        service = self.cluster.get("v1", "services/postrider-eu")["spec"]
        policy = self.cluster.get("networking.k8s.io/v1", "networkpolicies/postrider-eu")["spec"]
        assert service["type"] == "ClusterIP" and policy["podSelector"]["matchLabels"] == service["selector"]
        assert [rule["from"] for rule in policy["ingress"]] == [[{"podSelector": {}}]]
        assert [self.replicas("eu")[0].get(path) for path in ("/jwks.json", "/admin")] == [200, 404]

    def a_misspelt_setting_stops_an_upgrade_before_it_replaces_a_replica(self) -> None:
        before = self.replicas("eu")
        self.deploy("upgrade", settings={"POSTRIDER_ISUER": "https://id.example"}, fails=True)
        assert "POSTRIDER_ISUER, which is no setting" in self.node.pods[-1].log()
        assert self.replicas("eu") == before and self.log_out("eu")["iss"] == "https://id.example"

    def an_upgrade_replaces_every_replica_and_neither_loses_nor_repeats_a_message(self) -> None:
        old = [pod for database in REPLICAS for pod in self.replicas(database)]
        before = {database: len(self.receiver.got(f"/{database}")) for database in REPLICAS}
        # YAML reads `on` as true, and the name needs quotes in a settings file.
        self.settings |= {"POSTRIDER_ISSUER": "https://new.example", "POSTRIDER_SEND": True}
        self.settings |= {"POSTRIDER_TAKE_OVER": "https://id.example"}
        self.settings |= {"POSTRIDER_SERVICE_NAME": "Ada's # 1", "POSTRIDER_API_PER_SECOND": 1_000_000}
        sent = 0
        with ThreadPoolExecutor() as pool:
            upgrade = pool.submit(self.deploy, "upgrade", "Keys and other files", "The admin page")
            while not upgrade.done():
                for database in REPLICAS:
                    sql(database, f"select postrider.send_webhook('{database}', 'user.created', '{{\"n\": {sent}}}')")
                sent += 1
                time.sleep(0.1)
            upgrade.result()
        assert [pod.process.wait(PATIENCE) for pod in old] == [0, 0, 0]
        for database in REPLICAS:
            self.await_empty_queue(database)
            requests = self.receiver.got(f"/{database}")[before[database] :]
            assert sorted(json.loads(request.body)["data"]["n"] for request in requests) == list(range(sent))
            assert all(request.is_signed_with(self.secrets[database]) for request in requests)
        assert self.log_out("eu")["iss"] == "https://new.example"
        assert len(self.send_webhook("eu", "eu").headers["webhook-signature"].split()) == 2, "both keys sign"
        assert self.replicas("eu")[0].get("/admin/login") == 200

    def a_customer_moves_to_the_other_database_and_keeps_secret_login_and_rate(self) -> None:
        eu, us, endpoint = self.replicas("eu")[0], self.replicas("us")[0], self.endpoints["eu"]
        (self.folder / "bearer").write_text("token-of-the-customer")
        eu.execute("webhooks", "set", endpoint, "--per-second", "7", "--bearer-file", str(self.folder / "bearer"))
        eu.execute("tokens", "add", "portal", "--customer", "eu")
        self.await_empty_queue("eu")
        variables = {"PATH": os.environ["PATH"], "OLD": url("eu"), "NEW": url("us"), "CUSTOMER": "eu"}
        run(["bash", "-ec", example("failover.md", "Move a tenant", "sh")], variables, self.folder)
        request = self.send_webhook("us", "eu")
        assert request.is_signed_with(self.secrets["eu"])
        assert request.headers["authorization"] == "Bearer token-of-the-customer"
        (moved,) = json.loads(us.execute("webhooks", "list", "--name", "eu", "--json"))
        assert (moved["id"], moved["per_second"]) == (endpoint, 7)
        assert [token["name"] for token in json.loads(us.execute("tokens", "list", "--json"))] == ["portal"]

    def prometheus_and_the_autoscaler_know_each_database(self) -> None:
        self.deploy("upgrade", "Keys and other files", "The admin page", "Prometheus", "Scale on the backlog")
        monitor = self.cluster.get("monitoring.coreos.com/v1", "podmonitors/postrider")["spec"]
        scraped = self.node.matching(monitor["selector"]["matchLabels"])
        labels = {
            tuple(pod.labels[name] for name in (monitor["jobLabel"], *monitor["podTargetLabels"])) for pod in scraped
        }
        assert labels == {("postrider", "eu"), ("postrider", "us")}
        assert all(pod.container["args"][0] == "serve" for pod in scraped)
        assert self.replicas("us")[0].get(monitor["podMetricsEndpoints"][0]["path"]) == 200
        rules = self.cluster.get("monitoring.coreos.com/v1", "prometheusrules/postrider")["spec"]
        rendering.a_database_that_never_had_a_replica_is_absent(rules, self.folder)
        for database in REPLICAS:
            scaler = self.cluster.get("autoscaling/v2", f"horizontalpodautoscalers/postrider-{database}")["spec"]
            assert scaler["scaleTargetRef"]["name"] == f"postrider-{database}"
            assert scaler["metrics"][0]["external"]["metric"]["selector"]["matchLabels"] == {"database": database}


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    started = time.monotonic()
    with ExitStack() as ends:
        folder = Path(ends.enter_context(tempfile.TemporaryDirectory(prefix="postrider-chart-")))
        scenario = Scenario(Path(sys.argv[1]).resolve(strict=True), folder, ends)
        steps = [
            scenario.the_chart_is_packaged_under_the_version_of_the_program,
            scenario.wrong_values_are_refused,
            scenario.a_key_in_the_settings_gets_a_warning_and_a_path_gets_none,
            scenario.the_migration_waits_for_no_object_of_the_release,
            scenario.the_migration_has_a_deadline_and_the_variables,
            scenario.the_values_of_the_last_release_do_what_they_did,
            scenario.the_namespace_refuses_a_pod_that_is_not_restricted,
            scenario.an_installation_migrates_each_database_and_then_serves_it,
            scenario.each_database_delivers_with_its_settings_and_the_keys_of_the_secret,
            scenario.only_the_public_paths_leave_the_cluster,
            scenario.a_misspelt_setting_stops_an_upgrade_before_it_replaces_a_replica,
            scenario.an_upgrade_replaces_every_replica_and_neither_loses_nor_repeats_a_message,
            scenario.a_customer_moves_to_the_other_database_and_keeps_secret_login_and_rate,
            scenario.prometheus_and_the_autoscaler_know_each_database,
        ]
        for step in steps:
            step()
            print(f"ok after {time.monotonic() - started:.0f} s: {step.__name__.replace('_', ' ')}", flush=True)
    print(f"test result: ok. {len(steps)} passed; finished in {time.monotonic() - started:.0f}s")


if __name__ == "__main__":
    main()
