//! Names that users write into scripts, scrape rules, dashboards and reverse proxies, one a line:
//!
//! ```text
//! postrider deliveries list --status        a flag, and with =WORD a value that it takes
//! postrider deliveries show <ID>            an argument without a flag
//! POSTRIDER_ISSUER                          a variable of the environment
//! postrider deliveries list --json: .owner  a field, [] for each of a list
//! metric postrider_actors{state}            a metric's label
//! GET /health/live                          a route
//! ```
//!
//! The program's own tests check commands, flags and variables (`src/bin/postrider/arguments/promised.rs`); this file checks
//! the rest.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use postrider::HISTOGRAM_BUCKETS;
use serde_json::Value;
use tempfile::TempDir;

use crate::upgrade::fixture::{ISSUER, UpgradeFixture, signing_key_files};
use crate::upgrade::receivers::Mood;
use crate::upgrade::{dump, http};
use support::outbound::dns::{Dns, Found};
use support::program::{Serve, run};
use support::releases::{DUMP, Part, keep_names, kept, promised, released, unpack};
use support::{TempDirExt, TestDatabase, temp_dir};

const SOON: Duration = Duration::from_secs(60);

/// Every path that `serve` serves with the flags of [`UpgradedServer`]. `make api` checks those of the API.
const PATHS: [&str; 21] = [
    "/jwks.json",
    "/metrics",
    "/health/live",
    "/health/ready",
    "/health/actors",
    "/unsubscribe/{token}",
    "/ssf/poll/{stream}",
    "/admin",
    "/admin/deliveries",
    "/admin/deliveries/{id}",
    "/admin/deliveries/{id}/{act}",
    "/admin/confirm",
    "/admin/operations",
    "/admin/operations/{id}",
    "/admin/receivers",
    "/admin/holds",
    "/admin/channels/{name}",
    "/admin/announcements/{id}",
    "/admin/replicas",
    "/admin/history",
    "/admin/assets/{name}",
];

#[tokio::test]
async fn the_names_of_the_last_release_are_still_there() {
    let metrics = record_metrics();
    let site = UpgradedServer::start().await;
    let mut names = site.fields().await;
    names.extend(site.routes().await);
    names.extend(of_metrics(&site.serve.get("/metrics").await.2));
    // `serve` counts and audits only after half a minute.
    let subsystem = site.world.start(&site.database).await;
    let promised = promised(Part::Served);
    let mut missing = vec![String::from("not looked yet")];
    let deadline = Instant::now() + if kept().is_some() { SOON / 2 } else { SOON };
    while (!missing.is_empty() || kept().is_some()) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(50)).await;
        names.extend(of_metrics(&metrics.render()));
        missing = promised.difference(&names).cloned().collect();
    }
    subsystem.shut_down().await;
    assert_eq!(missing, [""; 0], "names of the last release are gone");
    keep_names(Part::Served, &names);
}

/// Installs a metrics recorder like that of `serve`, for a subsystem of this process.
fn record_metrics() -> PrometheusHandle {
    let builder = HISTOGRAM_BUCKETS.iter().fold(PrometheusBuilder::new(), |builder, (metric, buckets)| {
        builder.set_buckets_for_metric(Matcher::Full((*metric).to_owned()), buckets).unwrap()
    });
    builder.install_recorder().unwrap()
}

/// `serve` on a database of an earlier release.
struct UpgradedServer {
    world: UpgradeFixture,
    database: TestDatabase,
    serve: Serve,
    _scratch: TempDir,
}

impl UpgradedServer {
    async fn start() -> Self {
        let (world, scratch) = (UpgradeFixture::new(Mood::Well).await, temp_dir());
        // A field of JSON shows only if a row has it, and the largest dump has rows of every kind.
        let files = released(DUMP).into_iter().map(|(_, file)| file);
        let file = files.max_by_key(|file| unpack(file).len()).unwrap();
        let database = dump::recover(&file, world.receivers.port()).await;
        let (url, relay) = (database.url(), format!("smtp+plain://{}", world.mailbox.address()));
        let key = signing_key_files()[0].to_str().unwrap().to_owned();
        let link = scratch.arg("link.key");
        run(&["keys", "generate-secret", &link]).await.ok();
        let arguments = [
            &["--database-url", &url, "--issuer", ISSUER, "--signing-key", &key, "--name-server", "127.0.0.1:9"][..],
            &["--allow-network-for-tests-and-demos", "127.0.0.0/8", "--ssf", "--scim"],
            &["--smtp-url", &relay, "--link-key", &link],
        ];
        let serve = Serve::start(&scratch, &arguments.concat()).await;
        Self { world, database, serve, _scratch: scratch }
    }

    /// The fields of all output in JSON.
    async fn fields(&self) -> BTreeSet<String> {
        // `serve` does not have this delivery's channel, so it does not change the delivery.
        let id = "select id::text from postrider.deliveries where channel = 'letters' and history is not null limit 1";
        let id: String = sqlx::query_scalar(id).fetch_one(self.database.pool()).await.unwrap();
        let name_server = Dns::saying(Found::at(&["127.0.0.1"])).await;
        let asked = name_server.address().to_string();
        let commands: [&[&str]; 13] = [
            &["deliveries", "summary"],
            &["deliveries", "list"],
            &["deliveries", "show", &id],
            &["deliveries", "owners", "--channel", "letters"],
            &["deliveries", "held"],
            &["clients", "list"],
            &["webhooks", "list"],
            &["tokens", "list"],
            &["streams", "list"],
            &["scim", "list"],
            &["audit", "--older-than", "0s"],
            &["doctor", "--name-server", &asked],
            &["health", "--listen", self.serve.address()],
        ];
        let url = self.database.url();
        let mut names = BTreeSet::new();
        for command in commands {
            let database = if command[0] == "health" { &[][..] } else { &["--database-url", &url] };
            let done = run(&[command, database, &["--json"]].concat()).await;
            let told =
                serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{command:?}: {error} {done:?}"));
            let words = command.iter().take_while(|word| !word.starts_with("--") && **word != id);
            let name = words.fold(String::from("postrider"), |name, word| name + " " + word);
            of_value(&told, &format!("{name} --json: "), &mut names);
        }
        names
    }

    /// If a path exists, it refuses a method that it does not support, and lists those that it does.
    async fn routes(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for path in PATHS {
            let line = format!("DELETE {}", path.replace(['{', '}'], ""));
            let (status, head, _) = http::ask(self.serve.address().parse().unwrap(), &line, "none", "").await;
            let allowed = head.lines().find_map(|line| line.strip_prefix("allow: "));
            if let (405, Some(allowed)) = (status, allowed) {
                names.extend(allowed.split(',').map(|method| format!("{} {path}", method.trim().to_uppercase())));
            }
        }
        names
    }
}

/// Metrics and their labels.
fn of_metrics(text: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for sample in text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        let name = sample.split(['{', ' ']).next().unwrap();
        names.insert(format!("metric {name}"));
        let labels = sample.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
        for label in labels.into_iter().flat_map(|(labels, _)| labels.split("\",")) {
            names.insert(format!("metric {name}{{{}}}", label.split('=').next().unwrap()));
        }
    }
    names
}

/// Hosts choose the fields in this object.
const OF_HOSTS: &str = "metadata";

fn of_value(value: &Value, path: &str, names: &mut BTreeSet<String>) {
    match value {
        Value::Array(list) => list.iter().for_each(|one| of_value(one, &format!("{path}[]"), names)),
        Value::Object(object) => {
            for (field, value) in object {
                let path = format!("{path}.{field}");
                names.insert(path.clone());
                if field != OF_HOSTS {
                    of_value(value, &path, names);
                }
            }
        }
        _ => {}
    }
}
