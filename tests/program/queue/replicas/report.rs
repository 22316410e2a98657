//! The API, the admin page and `summary` show the actors of other replicas, and those that have fallen silent.

use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Webhook;
use postrider::channels::webhook::WebhookKey;
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use postrider_actors::{ChildId, RestartIntensity, SenderIndex};
use serde_json::{Value, json};

use crate::web::api::{ApiServer, Client};
use support::eventually;
use support::program::TIMEOUT;

async fn replicas(api: Client<'_>) -> Vec<Value> {
    api.ask("GET /summary").await.is(200)["replicas"].as_array().unwrap().clone()
}

#[track_caller]
fn shows(text: &str, present: &[&str], absent: &[&str]) {
    assert_eq!(present.iter().find(|words| !text.contains(**words)), None, "missing in {text}");
    assert_eq!(absent.iter().find(|words| text.contains(**words)), None, "found in {text}");
}

/// A host whose actors stay down after their first end.
async fn embedded(site: &ApiServer) -> Subsystem {
    let key = WebhookKey::from_file(site.key.as_ref()).unwrap();
    let https = HttpsConfig { name_server: Some(site.dns.address()), ..HttpsConfig::default() };
    let webhook: Arc<dyn Channel> = Arc::new(Webhook::new(HttpsClient::new(https).unwrap(), key));
    let mut config = SubsystemConfig::default();
    config.engine.restart_intensity =
        RestartIntensity { restarts: 0, cap: Duration::from_secs(3600), ..RestartIntensity::default() };
    Subsystem::spawn(site.database.options(), Channels::new(vec![webhook]).unwrap(), config).await.unwrap()
}

#[tokio::test]
async fn an_actor_that_is_down_in_a_host_is_named_everywhere_until_the_host_shuts_down() {
    let site = ApiServer::new().await;
    let host = embedded(&site).await;
    host.kill(&ChildId::Sender(Webhook::channel_name(), SenderIndex::BOTH[1]));
    let (token, serve) = (site.token(&["backend"]).await, site.serve_idle(&[]).await);
    let reported = "select count(*) from postrider.replicas where actors @> '[{\"state\": \"down\"}]'";
    eventually(TIMEOUT, "a heartbeat reports it", async || site.sql(reported).await == "1").await;

    let api = Client { serve: &serve, token: &token };
    let first = replicas(api).await.remove(0);
    let machine = String::from_utf8(std::process::Command::new("uname").arg("-n").output().unwrap().stdout).unwrap();
    assert_eq!(
        json!(["id", "host", "pid", "release", "state"].map(|field| &first[field])),
        json!([host.replica(), machine.trim(), std::process::id(), env!("CARGO_PKG_VERSION"), "in_trouble"])
    );
    let fields = ["name", "state", "restarts", "last_cause", "in_trouble"];
    assert_eq!(
        first["actors"].as_array().unwrap().iter().map(|one| json!(fields.map(|field| &one[field]))).collect::<Value>(),
        json!([
            ["supervisor", "running", 0, null, false],
            ["webhook/claimer", "running", 0, null, false],
            ["webhook/sender 0", "running", 0, null, false],
            ["webhook/sender 1", "down", 1, "killed", true],
            ["cleanup", "running", 0, null, false],
            ["gauge", "running", 0, null, false],
        ])
    );

    let name = format!("replica {} on {} (program-", host.replica(), machine.trim());
    let named = [name.as_str(), "webhook/sender 1 is down (1 restart, killed "];
    shows(&serve.get("/admin").await.2, &named, &["Nothing is wrong", "The supervisor"]);
    shows(&serve.get("/admin/replicas").await.2, &["2 running (1 in trouble)", "sender 1 is down", "cleanup"], &[]);
    let summary = site.run(&["deliveries", "summary"]).await;
    shows(&summary.stderr, &[], &["nothing is wrong"]);
    shows(&summary.ok(), &named, &["claimer"]);
    let summary = site.run(&["deliveries", "summary", "--json"]).await;
    shows(&summary.stderr, &named, &[]);
    assert_eq!(summary.json(), json!([]));
    shows(&site.run(&["doctor", "--name-server", &site.dns.address().to_string()]).await.stdout, &named, &[]);

    host.shut_down().await;
    shows(&serve.get("/admin").await.2, &["Nothing is wrong", "Replicas</a>: 1 running<"], &[]);
    serve.terminate().await;
}

/// Adds the replicas `{name}1` to `{name}{count}`. A negative `silence` keeps them running without heartbeats.
async fn register(site: &ApiServer, name: &str, count: u32, silence: &str, actors: Value) {
    site.sql(&format!(
        "insert into postrider.replicas (id, release, channels, started_at, seen_at, host, program, pid, actors)
         select '{name}' || n, '9.0.0', '{{\"email\": {{}}}}', now() - interval '3 days', now() - interval '{silence}',
                '<pod>', 'shop', n, '{actors}'
           from generate_series(1, {count}) n"
    ))
    .await;
}

#[tokio::test]
async fn restarts_and_silence_are_problems_for_ten_minutes_among_replicas_of_any_number() {
    let site = ApiServer::new().await;
    let (token, serve) = (site.token(&["backend"]).await, site.serve_idle(&[]).await);
    let api = Client { serve: &serve, token: &token };
    let stuck =
        |ago: u32| json!({"name": "email/claimer", "restarts": 3, "cause": "stuck", "seconds_since_restart": ago});
    let cases = [
        ("stuck", "-1 hour", json!([stuck(130)]), "in_trouble", 1),
        ("healed", "-1 hour", json!([stuck(600)]), "running", 0),
        ("broken", "-1 hour", json!(vec![stuck(0); 8]), "in_trouble", 6),
        ("later", "-1 hour", json!([{"name": "scout", "state": "lost", "mood": 1}]), "in_trouble", 1),
        ("new", "-1 hour", json!([]), "starting", 0),
        ("leaving", "-1 hour", json!([{"name": "supervisor", "state": "draining"}]), "draining", 0),
        ("frozen", "15 seconds", json!([stuck(0)]), "silent", 1),
        ("crashed", "10 minutes", json!([stuck(0)]), "silent", 0),
    ];
    for (name, silence, actors, ..) in &cases {
        register(&site, name, 1, silence, actors.clone()).await;
        if *name == "stuck" {
            let healed = ["The supervisor has restarted it.", "The supervisor restarted one 2m ago."];
            shows(&serve.get("/admin").await.2, &healed, &["actors have died"]);
        }
    }
    register(&site, "forgotten", 1, "25 hours", json!([])).await;
    let listed = replicas(api).await;
    assert_eq!(listed.len(), cases.len() + 1);
    assert_eq!([&listed[0]["id"], &listed[1]["id"]], ["later1", "frozen1"], "these are worse than restarts");
    for (name, _, _, state, problems) in cases {
        let one = listed.iter().find(|one| one["id"] == format!("{name}1")).unwrap();
        assert!(one["state"] == state && one["problems"].as_array().unwrap().len() == problems, "{one}");
    }
    let told = [
        "replica stuck1 on <pod> (shop, pid 1):\n  An actor keeps dying.\n  email/claimer is running again (3 restarts, last stuck 2m ago)\n",
        "and 3 more of its actors",
        "replica frozen1 on <pod> (shop, pid 1):\n  The replica has stopped reporting.\n  silent: its last heartbeat was",
    ];
    shows(&site.run(&["deliveries", "summary"]).await.ok(), &told, &["healed1", "crashed1"]);

    register(&site, "well", 43, "-1 hour", json!([{"name": "supervisor"}])).await;
    register(&site, "looping", 100, "1 hour", json!([])).await;
    let tally = "50 running (3 in trouble), 20 or more silent";
    shows(&serve.get("/admin").await.2, &[tally, "and 1 more of the replicas"], &["<pod>"]);
    let page = serve.get("/admin/replicas").await.2;
    let unfolded = ["id=\"replica-frozen1\" open", "id=\"replica-stuck1\" open"];
    shows(&page, &unfolded, &["id=\"replica-well1\" open", "<pod>"]);
    shows(&page, &[tally, "scout is lost", "Only the latest 20 silent"], &[]);
    serve.terminate().await;
}
