"""Renders the chart with the values of the last release in tests/data/releases, and checks what each value does."""

import json
import shutil
import textwrap
from pathlib import Path
from typing import Any

from cluster import Cluster, Json

RELEASES = Path(__file__).resolve().parents[1] / "data/releases"
# A place is a kind of object, and the path in it. `serve` and `migrate` are containers, and `pod` and `job` their pods.
SHORT = {
    "serve": "pod/containers/postrider",
    "migrate": "job/containers/postrider",
    "pod": "Deployment/spec/template/spec",
    "job": "Job/spec/template/spec",
}
SCALER, RULE = "HorizontalPodAutoscaler/spec", "Ingress/spec/rules/0"
URL, OWNER = {"secret": "eu", "key": "url"}, {"secret": "eu", "key": "owner"}
EU = {"name": "eu", "url": URL}
SETTINGS = {
    "POSTRIDER_ISSUER": "https://id.example",
    "POSTRIDER_SEAL_KEYS": ["/vault/A", "b.key"],
    "POSTRIDER_SEND": False,
}
FILE = "POSTRIDER_ISSUER='https://eu.example'\nPOSTRIDER_SEAL_KEYS='/vault/A,b.key'\nPOSTRIDER_SEND='off'\n"

# Each row has a value's name, the value, and the expected content of each place.
Rows = list[tuple[str, Any, Json]]


def copied(name: str, value: Any, *places: str) -> tuple[str, Any, Json]:
    return name, value, dict.fromkeys(places, value)


def of_pods(name: str, value: Any) -> tuple[str, Any, Json]:
    return copied(name, value, f"pod/{name}", f"job/{name}")


LEAST: Rows = [
    ("databases", [EU], {
        "serve/env/DATABASE_URL/valueFrom/secretKeyRef": {"name": "eu", "key": "url"},
        "migrate/env/DATABASE_URL/valueFrom/secretKeyRef": {"name": "eu", "key": "url"},
        "serve/args": ["serve"], "migrate/args": ["migrate"], "Job/spec/activeDeadlineSeconds": 7200,
        "serve/env/POSTRIDER_LISTEN/value": "0.0.0.0:8642", "serve/env/POSTRIDER_ADMIN_PAGE/value": "off",
        "serve/livenessProbe/httpGet/path": "/health/live", "serve/readinessProbe/httpGet/path": "/health/ready",
        "Deployment/spec/replicas": 2, "Service/spec/ports/http/port": 8642, "Service/spec/type": "ClusterIP",
        "Ingress": None, "HorizontalPodAutoscaler": None, "PodMonitor": None, "PrometheusRule": None}),
    ("image.repository", "r.example/p", {}),
]  # fmt: skip
MOST: Rows = [
    ("databases", [EU | {"ownerUrl": OWNER, "certificates": "ca", "host": "eu.example",
                         "settings": {"POSTRIDER_ISSUER": "https://eu.example"}}], {
        "serve/env/DATABASE_URL/valueFrom/secretKeyRef/key": "url",
        "migrate/env/DATABASE_URL/valueFrom/secretKeyRef/key": "owner",
        "pod/volumes/certificates/secret/secretName": "ca", "job/volumes/certificates/secret/secretName": "ca",
        "serve/volumeMounts/certificates/mountPath": "/etc/postrider/database",
        "migrate/volumeMounts/certificates/mountPath": "/etc/postrider/database",
        f"{RULE}/host": "eu.example", "Deployment/metadata/name": "postrider-eu"}),
    ("image.repository", "r.example/p", {}),
    ("image.tag", "7", {"serve/image": "r.example/p:7", "migrate/image": "r.example/p:7"}),
    copied("image.pullPolicy", "Always", "serve/imagePullPolicy", "migrate/imagePullPolicy"),
    ("image.pullSecrets", ["pull"], {f"{pod}/imagePullSecrets": [{"name": "pull"}] for pod in ("pod", "job")}),
    ("settings", SETTINGS, {
        "Deployment/spec/template/metadata/annotations": {"postrider/settings": FILE, "a": "b"},
        "serve/env/POSTRIDER_SETTINGS/value": "/etc/postrider/environment",
        "serve/volumeMounts/settings/mountPath": "/etc/postrider/environment"}),
    ("secrets", [{"name": "keys"}], {
        "pod/volumes/credentials/projected/sources": [{"secret": {"name": "keys"}}], "job/volumes/credentials": None,
        "serve/volumeMounts/credentials/mountPath": "/etc/postrider/credentials"}),
    ("adminPage", True, {"serve/env/POSTRIDER_ADMIN_PAGE/value": "on"}),
    ("listenAddress", "[::]", {"serve/env/POSTRIDER_LISTEN/value": "[::]:8642"}),
    copied("disruptionBudget.maxUnavailable", "50%", "PodDisruptionBudget/spec/maxUnavailable"),
    copied("terminationGracePeriodSeconds", 70, "pod/terminationGracePeriodSeconds"),
    copied("resources.limits.memory", "1Gi", "serve/resources/limits/memory"),
    copied("resources.requests", {"cpu": "1", "memory": "1Gi"}, "serve/resources/requests"),
    copied("migration.activeDeadlineSeconds", 21600, "Job/spec/activeDeadlineSeconds"),
    copied("networkPolicy.from", [{"namespaceSelector": {}}], "NetworkPolicy/spec/ingress/0/from"),
    copied("ingress.className", "nginx", "Ingress/spec/ingressClassName"),
    copied("ingress.annotations", {"c": "d"}, "Ingress/metadata/annotations"),
    copied("ingress.tlsSecret", "tls", "Ingress/spec/tls/0/secretName"),
    ("autoscaling.enabled", True, {"Deployment/spec/replicas": None, f"{SCALER}/scaleTargetRef/name": "postrider-eu"}),
    copied("autoscaling.minReplicas", 3, f"{SCALER}/minReplicas"),
    copied("autoscaling.maxReplicas", 9, f"{SCALER}/maxReplicas"),
    ("autoscaling.backlogPerReplica", 70, {f"{SCALER}/metrics/0/external/target/averageValue": "70"}),
    ("prometheus.podMonitor", True, {"PodMonitor/spec/podMetricsEndpoints/0/path": "/metrics"}),
    ("prometheus.rules", True, {"PrometheusRule/metadata/name": "postrider"}),
    ("prometheus.labels", {"e": "f"}, {"PodMonitor/metadata/labels/e": "f", "PrometheusRule/metadata/labels/e": "f"}),
    ("prometheus.sourceUrl", "https://git.example/", {
        "Alert/PostriderAbsent/annotations/runbook_url": "https://git.example/docs/runbooks/absent.md"}),
    ("args", ["--scim"], {"serve/args": ["serve", "--scim"], "migrate/args": ["migrate"]}),
    ("env", [{"name": "A", "value": "1"}], {"serve/env/A/value": "1", "migrate/env/A/value": "1"}),
    ("volumes", [{"name": "own", "emptyDir": {}}], {"pod/volumes/own/emptyDir": {}, "job/volumes/own/emptyDir": {}}),
    ("volumeMounts", [{"name": "own", "mountPath": "/own"}], {"serve/volumeMounts/own/mountPath": "/own"}),
    ("podAnnotations", {"a": "b"}, {"Job/spec/template/metadata/annotations/a": "b"}),
    ("podLabels", {"g": "h"}, {f"{kind}/spec/template/metadata/labels/g": "h" for kind in ("Deployment", "Job")}),
    copied("podSecurityContext", {"runAsNonRoot": True, "runAsUser": 7, "runAsGroup": 8, "fsGroup": 9,
                                  "seccompProfile": {"type": "Unconfined"}},
           "pod/securityContext", "job/securityContext"),
    of_pods("serviceAccountName", "post"),
    of_pods("nodeSelector", {"disk": "ssd"}),
    of_pods("tolerations", [{"key": "spot"}]),
    of_pods("affinity", {"nodeAffinity": {}}),
    of_pods("priorityClassName", "high"),
]  # fmt: skip
SWITCHED_OFF: Rows = [
    ("databases", [EU], {}),
    ("image.repository", "r.example/p", {}),
    copied("replicas", 5, "Deployment/spec/replicas"),
    ("disruptionBudget.enabled", False, {"PodDisruptionBudget": None}),
    ("migration.enabled", False, {"Job": None}),
    ("networkPolicy.enabled", False, {"NetworkPolicy": None}),
]


def read_yaml(cluster: Cluster, folder: Path, text: str) -> Json:
    """Python has no parser for YAML, so a chart prints the text as JSON."""
    (folder / "templates").mkdir(parents=True, exist_ok=True)
    (folder / "Chart.yaml").write_text("{ apiVersion: v2, name: json, version: 1.0.0 }")
    (folder / "templates/json.yaml").write_text("{{ toJson .Values }}")
    (folder / "values.yaml").write_text(text)
    parsed: Json = json.loads(cluster.helm("template", folder).stdout.strip().splitlines()[-1])
    return parsed


def rendered(cluster: Cluster, chart: Path, rows: Rows) -> Json:
    """Returns the objects by their kinds, and the alerts by their names under `Alert`."""
    flags = [f"--set-json={name}={json.dumps(value)}" for name, value, _ in rows]
    done = cluster.helm("template", "postrider", chart, *flags)
    assert done.returncode == 0, done.stdout
    items = "".join(f"-\n{textwrap.indent(text, '  ')}\n" for text in f"\n{done.stdout}".split("\n---\n")[1:])
    objects = {one["kind"]: one for one in read_yaml(cluster, chart.parent / "json", f"all:\n{items}")["all"] if one}
    groups = at(objects, "PrometheusRule/spec/groups") or []
    return objects | {"Alert": {rule.get("alert"): rule for group in groups for rule in group["rules"]}}


def at(found: Any, place: str) -> Any:
    """A list's item has a number or a name. Of several with one name the last counts, as it does among variables."""
    first, *rest = place.split("/")
    if first in SHORT:
        return at(found, "/".join([SHORT[first], *rest]))
    for step in (first, *rest):
        if isinstance(found, list):
            found = {str(item.get("name", index)): item for index, item in enumerate(found)}
        found = (found or {}).get(step)
    return found


def without_row(values: Json, prefix: str = "") -> list[str]:
    names = {name for name, _, _ in MOST + SWITCHED_OFF}
    missing: list[str] = []
    for key, value in values.items():
        if prefix + key not in names:
            missing += without_row(value, f"{prefix}{key}.") if value and isinstance(value, dict) else [prefix + key]
    return missing


def check(cluster: Cluster, chart: Path) -> None:
    for rows in (LEAST, MOST, SWITCHED_OFF):
        objects = rendered(cluster, chart, rows)
        for name, _, effects in rows:
            for place, expected in effects.items():
                assert at(objects, place) == expected, (chart.name, name, place, at(objects, place))


def the_values_of_the_last_release_do_what_they_did(cluster: Cluster, chart: Path) -> None:
    check(cluster, chart)
    [defaults] = RELEASES.glob("*.values.yaml")
    missing = without_row(read_yaml(cluster, chart.parent / "json", defaults.read_text()))
    assert not missing, f"add rows for {missing} of {defaults.name}"

    # `helm upgrade --reuse-values` replaces the chart's defaults with those of the installed release.
    reused = chart.parent / f"with-{defaults.stem}"
    shutil.unpack_archive(chart, chart.parent)
    (chart.parent / "postrider").rename(reused)
    shutil.copy(defaults, reused / "values.yaml")
    check(cluster, reused)
