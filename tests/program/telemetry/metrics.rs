//! Metrics, rules, dashboard and runbooks fit each other: judged by a real Prometheus.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use postrider::local::mailbox::Mailbox;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixtures::{Receiving, sign_out, status};
use support::program::{Serve, TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

pub fn file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(file(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub fn promtool(arguments: &[&str]) {
    let mut promtool = support::peer::command("promtool");
    let output = promtool.args(arguments).current_dir(file("ops/prometheus")).output();
    let output = output.expect("promtool is missing: run scripts/install/test-peers.sh");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

/// Returns the rest of each line that begins with `key`.
fn values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| line.trim_start().trim_start_matches("- ").strip_prefix(key)).map(str::trim)
}

#[test]
#[ignore = "needs third-party programs: make test-peers"]
fn every_alert_fires_where_it_should_and_is_quiet_where_it_should_be() {
    promtool(&["check", "rules", "recording.yml", "alerts.yml"]);
    promtool(&["test", "rules", "alerts_test.yml", "databases_test.yml", "scrapes_test.yml"]);
    let (alerts, with_two) = (read("ops/prometheus/alerts.yml"), read("ops/prometheus/databases_test.yml"));
    let tests = read("ops/prometheus/alerts_test.yml") + &with_two;
    let names: Vec<&str> = values(&alerts, "alert:").collect();
    assert!(names.len() >= 10, "{names:?}");
    for name in names {
        assert!(tests.contains(&format!("alertname: {name} }}")), "no test in which {name} is quiet");
        let fires = format!("alertname: {name}\n        exp_alerts:\n");
        assert!(with_two.contains(&fires), "no test in which {name} fires for one database of two");
    }
}

#[test]
fn every_alert_has_a_runbook() {
    let (alerts, index) = (read("ops/prometheus/alerts.yml"), read("docs/runbooks/README.md"));
    let runbooks: Vec<&str> = values(&alerts, "runbook_url:").collect();
    assert_eq!(runbooks.len(), values(&alerts, "alert:").count());
    for (alert, runbook) in values(&alerts, "alert:").zip(runbooks) {
        let page = read(runbook);
        assert!(page.lines().next().unwrap().contains(alert), "{runbook} is not of {alert}");
        for part in ["**Meaning.**", "**Check.**", "**Fix.**"] {
            assert!(page.contains(part), "{runbook} lacks {part}");
        }
        let name = runbook.rsplit('/').next().unwrap();
        assert!(index.contains(alert) && index.contains(&format!("({name})")), "the index lacks {alert}");
    }
}

/// Names of Postrider's metrics and recording rules in a text.
fn named(text: &str) -> BTreeSet<String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':');
    let words = text.split(|c| !is_name(c)).map(|word| word.trim_matches(':'));
    words.filter(|word| word.contains("postrider_") && *word != "postrider_").map(str::to_owned).collect()
}

fn dashboard_panels() -> Vec<Value> {
    let dashboard: Value = serde_json::from_str(&read("ops/grafana/postrider.json")).unwrap();
    dashboard["panels"].as_array().unwrap().clone()
}

/// The expression of a panel's target, with Grafana's variables set.
fn expression(target: &Value, database: &str) -> String {
    let expression = target["expr"].as_str().unwrap();
    expression.replace("$database", database).replace("$channel", ".*").replace("$__rate_interval", "1m")
}

/// The expression of each panel, for all databases.
fn panels() -> Vec<String> {
    let panels = dashboard_panels();
    assert!(panels.iter().any(|panel| panel["type"] == "row" && panel["title"] == "Deliveries"));
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    targets.map(|target| expression(target, ".*")).collect()
}

#[test]
#[ignore = "needs third-party programs: make test-peers"]
fn the_dashboard_adds_up_the_chosen_databases_but_not_their_replicas() {
    for panel in panels() {
        assert_eq!(panel.matches("postrider_").count(), panel.matches("{database=~").count(), "{panel}");
    }
    let (scratch, panels) = (temp_dir(), dashboard_panels());
    let shows = |title: &str, database: &str, samples: &[(&str, u32)]| {
        let panel = panels.iter().find(|panel| panel["title"] == title).unwrap();
        let samples: Vec<Value> =
            samples.iter().map(|(labels, value)| json!({ "labels": labels, "value": value })).collect();
        json!({ "expr": expression(&panel["targets"][0], database), "exp_samples": samples })
    };
    let pending = |database: &str, instance: &str, count: &str| {
        let labels = format!("database='{database}', instance='{instance}', channel='webhook'");
        json!({ "series": format!("postrider_deliveries_pending{{{labels}}}"), "values": count })
    };
    let series = [pending("eu", "a", "70"), pending("eu", "b", "69"), pending("us", "c", "5")];
    let shown = [
        shows("Queue depth", ".*", &[("{}", 75)]),
        shows("Queue depth", "us", &[("{}", 5)]),
        shows("Queue depth by channel", ".*", &[("{channel='webhook'}", 75)]),
        shows("Queue depth by database", ".*", &[("{database='eu'}", 70), ("{database='us'}", 5)]),
    ];
    let test = json!({ "tests": [{ "interval": "1m", "input_series": series, "promql_expr_test": shown }] });
    std::fs::write(scratch.join("dashboard.json"), test.to_string()).unwrap();
    promtool(&["test", "rules", &scratch.arg("dashboard.json")]);
}

/// Prometheus 3 writes the bound 0 as 0.0 ("Prometheus 3.0 migration guide").
#[test]
fn buckets_are_found_by_either_spelling_of_their_bounds() {
    let rules = read("ops/prometheus/recording.yml") + &read("ops/prometheus/alerts.yml");
    let all = panels().join("\n") + &rules;
    assert!(all.contains("le=~\"0|0[.]0\""), "the panel of empty claims");
    for exact in all.split("le=\"").skip(1) {
        let bound = exact.split('"').next().unwrap();
        assert!(bound.contains('.') || bound == "+Inf", "le=\"{bound}\" is \"{bound}.0\" in Prometheus 3");
    }
}

/// A Prometheus that scrapes `serve` every second, and ends with this.
struct Prometheus {
    process: std::process::Child,
    address: String,
}

impl Prometheus {
    fn start(scratch: &TempDir, serve: &Serve) -> Self {
        let rules = file("ops/prometheus");
        let config = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\n\
             rule_files: ['{0}/recording.yml', '{0}/alerts.yml']\n\
             scrape_configs: [{{ job_name: postrider, static_configs: [{{ targets: ['{1}'] }}] }}]\n",
            rules.display(),
            serve.address()
        );
        std::fs::write(scratch.join("prometheus.yml"), config).unwrap();
        let address = format!("127.0.0.1:{}", support::outbound::reserved());
        let mut prometheus = support::peer::command("prometheus");
        prometheus.arg(format!("--config.file={}", scratch.arg("prometheus.yml")));
        prometheus.arg(format!("--storage.tsdb.path={}", scratch.arg("prometheus")));
        prometheus.arg(format!("--web.listen-address={address}")).stdout(Stdio::null()).stderr(Stdio::null());
        let process = prometheus.spawn().expect("prometheus is missing: run scripts/install/test-peers.sh");
        Self { process, address }
    }

    /// The data of an answer, once there is one.
    async fn ask(&self, path: &str) -> Option<Value> {
        let (_, _, body) = Serve::get_from(&self.address, path).await?;
        let answer: Value = serde_json::from_str(&body).ok()?;
        assert_eq!(answer["status"], "success", "{path}: {answer}");
        Some(answer["data"].clone())
    }

    async fn query(&self, expression: &str) -> Option<Value> {
        let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
        Some(self.ask(&format!("/api/v1/query?query={query}")).await?["result"].clone())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_prometheus_that_scrapes_a_run_has_every_metric_that_rules_panels_and_docs_name() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let (mailbox, link) = (Mailbox::start(None).await.unwrap(), scratch.arg("link.key"));
    run(&["keys", "generate-secret", &link]).await.ok();
    let (url, relay) = (database.url(), format!("smtp+plain://{}?bulk=also", mailbox.address()));
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--smtp-url", &relay, "--link-key", &link]).await;
    let prometheus = Prometheus::start(&scratch, &serve);
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "it is delivered", async || status(&database, id).await == "succeeded").await;
    let succeeded = "sum(postrider_deliveries_attempts_total{outcome=\"succeeded\"}) == 1";
    let is_there = async |expression: &str| {
        let result = prometheus.query(expression).await;
        result.is_some_and(|result| !result.as_array().unwrap().is_empty())
    };
    eventually(TIMEOUT, "the attempt is scraped", async || is_there(succeeded).await).await;
    // The first audit comes half a minute after the start.
    let audited = "postrider_audit_last_success_timestamp_seconds";
    eventually(TIMEOUT, "an audit is scraped", async || is_there(audited).await).await;
    let rated = "channel:postrider_deliveries_pending:max";
    eventually(TIMEOUT, "rules are evaluated", async || is_there(rated).await).await;

    let names = prometheus.ask("/api/v1/label/__name__/values").await.unwrap();
    let scraped: BTreeSet<&str> = names.as_array().unwrap().iter().map(|name| name.as_str().unwrap()).collect();
    let rules = read("ops/prometheus/recording.yml") + &read("ops/prometheus/alerts.yml");
    let panels = panels();
    // Some recorded metrics have no value until something fails.
    let recorded: BTreeSet<&str> = values(&rules, "record:").collect();
    for name in named(&(rules.clone() + &panels.join("\n"))) {
        assert!(scraped.contains(name.as_str()) || recorded.contains(name.as_str()), "{name} is not published");
    }
    for expression in &panels {
        prometheus.query(expression).await.unwrap();
    }
    let groups = prometheus.ask("/api/v1/rules").await.unwrap();
    let rules: Vec<&Value> =
        groups["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert!(rules.len() >= 15 && rules.iter().all(|rule| rule["health"] == "ok"), "{rules:#?}");
    let firing: Vec<_> = rules.iter().filter(|rule| rule["state"] == "firing").collect();
    assert!(firing.is_empty(), "{firing:#?}");

    let published: BTreeSet<String> = kinds(&serve.get("/metrics").await.2).into_keys().collect();
    let table: String = read("docs/monitoring.md").lines().filter(|line| line.starts_with("| `postrider_")).collect();
    assert_eq!(named(&table), published, "docs/monitoring.md");
    serve.terminate().await;
}

/// Each metric's type, as /metrics declares it.
fn kinds(metrics: &str) -> BTreeMap<String, String> {
    let types = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect()
}

/// Series without their values.
fn series(metrics: &str) -> BTreeSet<String> {
    let lines = metrics.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.rsplit_once(' ')).map(|(series, _)| series.to_owned()).collect()
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn metrics_are_named_by_convention_and_no_more_with_more_receivers() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;
    let mut connection = database.connect().await;
    let mut counted = Vec::new();
    for clients in [1, 60] {
        for _ in 0..clients {
            sign_out(&mut connection, &receiving.uri()).await;
        }
        sign_out(&mut connection, "https://127.0.0.1:1/").await;
        eventually(TIMEOUT, "all are attempted", async || {
            let left = "select count(*) from postrider.deliveries where status = 'pending' and last_error is null";
            sqlx::query_scalar::<_, i64>(left).fetch_one(database.pool()).await.unwrap() == 0
        })
        .await;
        eventually(TIMEOUT, "the queue is counted", async || serve.get("/metrics").await.2.contains("_pending{")).await;
        counted.push(series(&serve.get("/metrics").await.2));
    }
    // Audits and searches for problems run twice a minute or less.
    let without_audit = |all: &BTreeSet<String>| -> BTreeSet<String> {
        all.iter()
            .filter(|series| !series.starts_with("postrider_audit_") && !series.contains("_in_trouble"))
            .cloned()
            .collect()
    };
    assert_eq!(without_audit(&counted[0]), without_audit(&counted[1]));
    assert!(counted[1].len() < 400, "{}", counted[1].len());

    let metrics = serve.get("/metrics").await.2;
    let labels = ["channel", "outcome", "actor", "state", "kind", "call", "reason", "relay", "version", "le", "error"];
    for series in &counted[1] {
        let Some((_, inside)) = series.split_once('{') else { continue };
        for label in inside.trim_end_matches('}').split(',') {
            assert!(labels.contains(&label.split('=').next().unwrap()), "{series}");
        }
    }
    let mut check = support::peer::command("promtool");
    let mut check = check.args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    std::io::Write::write_all(check.stdin.as_mut().unwrap(), metrics.as_bytes()).unwrap();
    let checked = check.wait_with_output().unwrap();
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    serve.terminate().await;
}

/// Over a range, Grafana keeps the last value of a series that has ended. It shows no value in the tile's first colour.
#[test]
fn no_tile_of_the_dashboard_stays_green_for_a_dead_service() {
    let tiles = Vec::from_iter(dashboard_panels().into_iter().filter(|panel| panel["type"] == "stat"));
    assert!(!tiles.is_empty());
    for tile in tiles {
        let query = &tile["targets"][0];
        assert!(query["instant"] == true && query["range"] == false, "{}", tile["title"]);
        // A function over a range has a value until the last sample has left that range.
        let expression = query["expr"].as_str().unwrap();
        let needs_replica = expression.contains(" and on () count(postrider_build_info{");
        assert!(!expression.contains('[') || needs_replica, "{}", tile["title"]);
        let mapping = &tile["fieldConfig"]["defaults"]["mappings"][0]["options"];
        assert!(mapping["match"] == "null" && mapping["result"]["color"] != "green", "{}", tile["title"]);
    }
}
