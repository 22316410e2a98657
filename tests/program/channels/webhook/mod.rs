//! Webhooks, recorded in SQL as a service in any language records them.

mod endpoints;
mod known_keys;
mod overload;
mod redirect;
mod targets;
mod twins;

use std::collections::HashMap;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use postrider::host::testing;
use serde_json::{Value, json};
use sqlx::Connection;
use standardwebhooks::Webhook;
use tempfile::TempDir;

use crate::fixtures::{NO_TIMEOUTS, Receiving, empty_answer};
use support::outbound::receiver::Step;
use support::peer::{Peer, installed, script};
use support::program::{ProgramOutput, Serve, TIMEOUT, run, secret};
use support::{TestDatabase, eventually, sized, temp_dir};

pub const LOOPBACK: [&str; 2] = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];

/// A service without a login of its own: no issuer, no signing key.
pub struct WebhookFixture {
    pub scratch: TempDir,
    pub database: TestDatabase,
    pub receiving: Receiving,
    pub key: String,
}

impl WebhookFixture {
    pub async fn new(steps: Vec<Step>) -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let receiving = Receiving::answering(&scratch, steps).await;
        let key = secret(&scratch, "webhook.key");
        Self { scratch, database, receiving, key }
    }

    pub async fn serve(&self) -> Serve {
        self.serve_with("webhook=100ms..1s", &[]).await
    }

    pub async fn serve_with(&self, backoff: &str, further: &[&str]) -> Serve {
        let (url, roots) = (self.database.url(), self.receiving.roots());
        let mut all = vec!["--webhook-key", &self.key, "--database-url", &url, "--extra-roots", roots];
        all.extend(["--name-server", "127.0.0.1:9", "--backoff", backoff]);
        all.extend(LOOPBACK.iter().chain(further));
        Serve::start(&self.scratch, &all).await
    }

    pub async fn webhooks(&self, words: &[&str]) -> ProgramOutput {
        run(&[&["webhooks", "--database-url", &self.database.url()], words].concat()).await
    }

    pub async fn add(&self, owner: &str, further: &[&str]) -> String {
        let add = ["add", "--customer", owner, "--url", &self.receiving.uri()];
        self.webhooks(&[&add[..], &LOOPBACK, further].concat()).await.ok().trim().to_owned()
    }

    pub async fn secret(&self, word: &str, id: &str) -> String {
        self.webhooks(&[word, id, "--webhook-key", &self.key]).await.ok().trim().to_owned()
    }

    /// Records a webhook from SQL, as a host does.
    pub async fn send(&self, owner: &str, kind: &str, data: Value) -> i64 {
        let send = sqlx::query_scalar("select postrider.send_webhook($1, $2, $3)").bind(owner).bind(kind).bind(data);
        send.fetch_one(self.database.pool()).await.unwrap()
    }

    /// The messages that came, each with its headers.
    fn messages(&self) -> Vec<(HashMap<String, String>, String)> {
        let read = |request: &str| {
            let (head, body) = request.split_once("\r\n\r\n").unwrap();
            let headers = head.lines().skip(1).filter_map(|line| line.split_once(": "));
            (headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect(), body.to_owned())
        };
        self.receiving.receiver.seen().iter().map(|seen| read(&seen.request)).collect()
    }
}

/// Verifies with the libraries that receivers use.
fn verified(secret: &str, (headers, body): &(HashMap<String, String>, String)) -> bool {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.insert(HeaderName::try_from(name).unwrap(), HeaderValue::try_from(value).unwrap());
    }
    let in_rust = Webhook::new(secret).unwrap().verify(body.as_bytes(), &map).is_ok();
    let asked = json!({ "secret": secret, "headers": headers, "body": body });
    let in_python = Peer::start("verify_webhook.py").ask(&asked)["message"].is_object();
    assert_eq!([in_python, in_javascript(&asked)], [in_rust; 2]);
    in_rust
}

fn in_javascript(asked: &Value) -> bool {
    let mut node = support::peer::command("node");
    node.arg(script("verify_webhook.cjs")).env("NODE_PATH", installed().join("node_modules"));
    let mut node = node.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    serde_json::to_writer(node.stdin.take().unwrap(), asked).unwrap();
    node.wait().unwrap().success()
}

pub fn accepted() -> Vec<Step> {
    vec![Step::Send(empty_answer("200 OK"))]
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_event_reaches_each_endpoint_that_wants_it_and_the_libraries_of_receivers_verify_it() {
    let site = WebhookFixture::new(accepted()).await;
    let paid = site.add("acme", &["--event", "invoice.*", "--description", "billing"]).await;
    site.add("acme", &["--event", "user.created"]).await;
    site.add("another", &[]).await;
    let serve = site.serve().await;

    let mut connection = site.database.connect().await;
    let mut undone = connection.begin().await.unwrap();
    let send = "select postrider.send_webhook('acme', 'invoice.paid', '{\"never\": true}')";
    sqlx::query(send).execute(&mut *undone).await.unwrap();
    undone.rollback().await.unwrap();
    assert_eq!(site.send("acme", "invoice.paid", json!({ "id": 7, "name": "Grüße" })).await, 1);
    eventually(TIMEOUT, "it arrives", async || !site.messages().is_empty()).await;

    let first = site.messages().remove(0);
    let message: Value = serde_json::from_str(&first.1).unwrap();
    assert_eq!((&message["type"], &message["data"]), (&json!("invoice.paid"), &json!({ "id": 7, "name": "Grüße" })));
    assert!(message["timestamp"].as_str().unwrap().ends_with('Z'), "{message}");
    let secret = site.secret("secret", &paid).await;
    assert!(verified(&secret, &first));

    // During a rotation, receivers with either secret accept the messages.
    let new = site.secret("rotate", &paid).await;
    assert_ne!(new, secret);
    let tested = site.webhooks(&["test", &paid]).await.ok();
    assert!(tested.contains("the endpoint accepted the message"), "{tested}");
    let second = site.messages().pop().unwrap();
    assert!(verified(&secret, &second) && verified(&new, &second) && !verified(&new, &first));
    let signs_alone = "update postrider.webhook_endpoints set rotated_at = rotated_at - interval '1 day'";
    sqlx::query(signs_alone).execute(&mut connection).await.unwrap();
    site.webhooks(&["test", &paid]).await.ok();
    let third = site.messages().pop().unwrap();
    assert!(verified(&new, &third) && !verified(&secret, &third));

    let listed = site.webhooks(&["list", "--name", "acme", "--json"]).await.json();
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["id"]), (2, &json!(paid)));
    site.webhooks(&["remove", &paid]).await.ok();
    assert_eq!(site.send("acme", "invoice.paid", json!({})).await, 0);
    site.webhooks(&["test", &paid]).await.failed(3, &["there is no endpoint", "postrider webhooks list"]);
    let said = serve.terminate().await;
    assert!(said.contains("channels: webhook\n") && !said.contains(&secret), "{said}");
}

#[tokio::test]
async fn an_endpoint_that_is_being_deployed_is_tried_again_and_one_that_is_gone_is_not() {
    let answer = |status: &str| vec![Step::Send(empty_answer(status))];
    let scripts = vec![answer("404 Not Found"), answer("401 Unauthorized"), answer("200 OK"), answer("410 Gone")];
    let mut site = WebhookFixture::new(accepted()).await;
    site.receiving = Receiving::scripted(&site.scratch, scripts).await;
    let id = site.add("acme", &["--ordered"]).await;
    let serve = site.serve().await;
    for number in 1..=2 {
        assert_eq!(site.send("acme", "invoice.paid", json!({ "number": number })).await, 1);
    }
    let statuses = "select array_agg(d.status order by d.ordinal) from postrider.deliveries d where d.owner = $1";
    eventually(TIMEOUT, "the first succeeds and the second is refused", async || {
        let statuses: Vec<String> =
            sqlx::query_scalar(statuses).bind(&id).fetch_one(site.database.pool()).await.unwrap();
        statuses == ["succeeded", "failed"]
    })
    .await;
    let numbers: Vec<Value> = site
        .messages()
        .iter()
        .map(|(_, body)| serde_json::from_str::<Value>(body).unwrap()["data"]["number"].clone())
        .collect();
    assert_eq!(numbers, [1, 1, 1, 2]);
    site.webhooks(&["release", &id]).await.ok();
    site.webhooks(&["test", &id])
        .await
        .failed(1, &["did not accept the message: the receiver answered 410", "deliveries show"]);
    serve.terminate().await;
}

/// Nothing is sent to an endpoint that has failed for days, and the host hears of it. Later it gets what it missed.
#[tokio::test]
async fn an_endpoint_that_fails_for_days_is_held_until_it_is_resumed_and_gets_what_it_missed() {
    let is_down = Arc::new(AtomicBool::new(true));
    let down = Arc::clone(&is_down);
    let answer = move |request: &str| {
        let fails = down.load(Ordering::SeqCst) && request.contains("invoice.paid");
        Some(empty_answer(if fails { "500 Oops" } else { "200 OK" }))
    };
    let site = WebhookFixture::new(vec![Step::Answer(Arc::new(answer))]).await;
    let id = site.add("acme", &["--per-second", "50"]).await;
    let serve = site.serve_with("webhook=1h..1h", &[]).await;
    let mut connection = site.database.connect().await;
    let state = async |field: &str| site.webhooks(&["list", "--name", "acme", "--json"]).await.json()[0][field].clone();

    site.send("acme", "invoice.paid", json!({ "number": 1 })).await;
    eventually(TIMEOUT, "the failure is noted", async || state("failing_since").await.is_string()).await;
    let own = site.add("postrider", &["--event", "endpoint.*"]).await;
    testing::let_pass(&mut connection, Duration::from_secs(4 * 86_400)).await.unwrap();
    // The first message is too old by now. A newer message has been tried for two hours. It gets that age in the
    // transaction that records it, so that no attempt sees it younger.
    let mut transaction = site.database.pool().begin().await.unwrap();
    let send = r#"select postrider.send_webhook('acme', 'invoice.paid', '{"number": 2}')"#;
    sqlx::query(send).execute(&mut *transaction).await.unwrap();
    let two_hours = "update postrider.deliveries set status_since = status_since - interval '2 hours', due_at = now(), ready_at = now()
                      where status = 'pending' and owner = $1";
    sqlx::query(two_hours).bind(&id).execute(&mut *transaction).await.unwrap();
    transaction.commit().await.unwrap();
    eventually(TIMEOUT, "it is held", async || state("held_by").await == "postrider").await;
    assert_eq!(state("hold_kind").await, "automatic");
    eventually(TIMEOUT, "the host is told", async || {
        let told = site.messages().into_iter().map(|(_, body)| serde_json::from_str::<Value>(&body).unwrap());
        told.into_iter().any(|message| message["type"] == "endpoint.held" && message["data"]["endpoint"] == json!(id))
    })
    .await;
    assert_ne!(own, id);
    is_down.store(false, Ordering::SeqCst);

    testing::let_pass(&mut connection, Duration::from_secs(3600)).await.unwrap();
    site.webhooks(&["release", &id]).await.ok();
    site.webhooks(&["replay", &id, "--since", "10d"]).await.ok();
    let numbers = async || {
        let accepted = "select count(*) from postrider.deliveries where owner = $1 and status = 'succeeded'";
        sqlx::query_scalar::<_, i64>(accepted).bind(&id).fetch_one(site.database.pool()).await.unwrap()
    };
    eventually(TIMEOUT, "both have arrived", async || numbers().await == 2).await;
    assert_eq!(state("failing_since").await, Value::Null);
    site.webhooks(&["replay", &id]).await.failed(2, &["--since"]);
    let again = site.webhooks(&["replay", &id, "--since", "10d", "--accepted"]).await.ok();
    assert_eq!(again, "2 messages are sent again\n");
    serve.terminate().await;
}

/// Sends a message of this `age` to an endpoint that always gives this answer. Waits until the host hears of its hold.
async fn held_and_reported(status: &str, endpoint: &[&str], serve: &[&str], age: Duration) {
    let site = WebhookFixture::new(accepted()).await;
    let dead = site.receiving.beside(vec![vec![Step::Send(empty_answer(status))]]).await;
    let url = format!("https://127.0.0.1:{}/in", dead.port());
    let add = ["add", "--customer", "acme", "--url", &format!("{url}?token=s3cret")];
    let id = site.webhooks(&[&add[..], &LOOPBACK, endpoint].concat()).await.ok().trim().to_owned();
    site.add("postrider", &[]).await;
    let _serve = site.serve_with("webhook=100ms..1s", serve).await;
    let send = format!(
        "select postrider.send_webhook('acme', 'invoice.paid', '{{}}');
         update postrider.deliveries set status_since = status_since - interval '{} s'",
        age.as_secs()
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(send)).execute(site.database.pool()).await.unwrap();
    eventually(TIMEOUT, "the host is told", async || !site.messages().is_empty()).await;
    let told: Value = serde_json::from_str(&site.messages()[0].1).unwrap();
    assert_eq!([&told["type"], &told["data"]["endpoint"], &told["data"]["url"]], ["endpoint.held", &id, &url]);
    assert!(told["data"]["failing_since"].is_string(), "{told}");
    assert_eq!(site.webhooks(&["list", "--name", "acme", "--json"]).await.json()[0]["held_by"], "postrider");
}

#[tokio::test]
async fn an_endpoint_that_is_gone_is_held_at_once_and_reported_without_its_query() {
    held_and_reported("410 Gone", &[], &[], Duration::ZERO).await;
}

#[tokio::test]
async fn a_dead_ordered_endpoint_is_held_and_reported_when_its_oldest_message_runs_out() {
    // The hold comes with an attempt in the message's last minute, or in the second half of a shorter life.
    let (max_age, age) = sized(("webhook=1h", 3541), ("webhook=24s", 0));
    held_and_reported("500 Oops", &["--ordered"], &["--max-age", max_age], Duration::from_secs(age)).await;
}

/// Records messages with the numbers 1 to 4. The first two are accepted, the third fails, and the fourth is left pending.
async fn with_history(site: &WebhookFixture, flags: &[&str]) -> String {
    let id = site.add("acme", flags).await;
    let serve = site.serve().await;
    for number in 1..=2 {
        site.send("acme", "invoice.paid", json!(number)).await;
        all_sent(site).await;
    }
    serve.terminate().await;
    for number in 3..=4 {
        site.send("acme", "invoice.paid", json!(number)).await;
    }
    let fail = "update postrider.deliveries set status = 'failed', last_error = '500' where payload -> 'data' = '3'";
    sqlx::query(fail).execute(site.database.pool()).await.unwrap();
    id
}

/// Waits until nothing is pending, and returns the numbers in the order of their arrival.
async fn all_sent(site: &WebhookFixture) -> Vec<i64> {
    let idle = "select not exists (select from postrider.deliveries where status = 'pending')";
    eventually(TIMEOUT, "all are sent", async || {
        sqlx::query_scalar(idle).fetch_one(site.database.pool()).await.unwrap()
    })
    .await;
    let number = |body: &str| serde_json::from_str::<Value>(body).unwrap()["data"].as_i64().unwrap();
    site.messages().iter().map(|(_, body)| number(body)).collect()
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_replay_makes_no_copies_of_copies_and_sends_cancelled_messages_only_on_request() {
    let site = WebhookFixture::new(accepted()).await;
    let id = with_history(&site, &[]).await;
    let cancel = ["deliveries", "cancel", "--status", "pending", "--yes", "--database-url", &site.database.url()];
    run(&cancel).await.ok();
    let _serve = site.serve().await;
    let (one, three) = ("1 message is sent again\n", "3 messages are sent again\n");
    for (flags, line) in [(&[][..], one), (&["--accepted"], three), (&["--accepted"], three), (&["--cancelled"], one)] {
        let said = site.webhooks(&[&["replay", &id, "--since", "1h"], flags].concat()).await.ok();
        assert_eq!(said, line, "{flags:?}");
        all_sent(&site).await;
    }
    let mut arrived = all_sent(&site).await;
    arrived.sort_unstable();
    assert_eq!(arrived, [1, 1, 1, 2, 2, 2, 3, 3, 3, 4]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn after_a_replay_an_ordered_endpoint_gets_its_newest_message_last() {
    let site = WebhookFixture::new(accepted()).await;
    let id = with_history(&site, &["--ordered"]).await;
    for _ in 0..2 {
        site.webhooks(&["replay", &id, "--since", "1h", "--accepted"]).await.ok();
    }
    let _serve = site.serve().await;
    assert_eq!(all_sent(&site).await, [1, 2, 1, 2, 3, 4]);
    site.webhooks(&["replay", &id, "--since", "1h", "--accepted"]).await.ok();
    assert_eq!(all_sent(&site).await[6..], [1, 2, 3, 4]);
}

#[tokio::test]
async fn a_replay_works_although_a_delay_is_beyond_a_lowered_maximum_age() {
    let site = WebhookFixture::new(accepted()).await;
    let id = with_history(&site, &["--ordered"]).await;
    let lower = "select postrider.send_webhook('acme', 'invoice.paid', '5', delay => '2 hours');
                 update postrider.channels set max_age = '1 hour' where name = 'webhook'";
    sqlx::raw_sql(lower).execute(site.database.pool()).await.unwrap();
    site.webhooks(&["replay", &id, "--since", "1h", "--accepted"]).await.ok();

    let pending =
        "select (payload ->> 'data')::int, metadata -> 'copy_of' is not null, due_at > now() + interval '30 minutes'
                     from postrider.deliveries where status = 'pending' order by ordinal";
    let pending: Vec<(i32, bool, bool)> = sqlx::query_as(pending).fetch_all(site.database.pool()).await.unwrap();
    let expected = [(1, true, false), (2, true, false), (3, false, false), (4, false, false), (5, false, true)];
    assert_eq!(pending, expected, "each message's number, whether it is a copy, and whether it is delayed");
}

#[tokio::test]
async fn a_replay_keeps_a_delay_that_is_longer_than_the_maximum_age() {
    let site = WebhookFixture::new(accepted()).await;
    let id = with_history(&site, &["--ordered"]).await;
    // A delay that is too long from the start takes no place in the order, so a replay would not replace its message.
    let lower = "select postrider.send_webhook('acme', 'invoice.paid', '5', delay => '20 hours');
                 update postrider.channels set max_age = '1 hour' where name = 'webhook'";
    site.database.execute(lower).await;
    site.webhooks(&["replay", &id, "--since", "1h", "--accepted"]).await.ok();

    let delays =
        "select array_agg(concat_ws(' ', status, round(extract(epoch from due_at - now()) / 3600)) order by id)
                    from postrider.deliveries where payload -> 'data' = '5'";
    assert_eq!(site.database.scalar::<Vec<String>>(delays).await, ["cancelled 20", "pending 20"]);
}

/// The trigger of the manual.
#[tokio::test]
async fn a_trigger_sends_what_a_service_changes() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    let serve = site.serve().await;
    let mut connection = site.database.connect().await;
    let invoices = "create table invoices (id int primary key, customer text, paid_at timestamptz);
                    insert into invoices values (7, 'acme')";
    sqlx::raw_sql(invoices).execute(&mut connection).await.unwrap();
    let manual = support::manual_page("docs/webhooks.md");
    let trigger = manual.split("```").find(|block| block.contains("create trigger")).unwrap();
    sqlx::raw_sql(trigger.strip_prefix("sql").unwrap()).execute(&mut connection).await.unwrap();
    // Paid once, and then no more.
    for _ in 0..2 {
        sqlx::query("update invoices set paid_at = now() where id = 7").execute(&mut connection).await.unwrap();
    }
    eventually(TIMEOUT, "the webhook came", async || !site.messages().is_empty()).await;
    let message: Value = serde_json::from_str(&site.messages()[0].1).unwrap();
    assert_eq!(message["data"]["invoice"], 7);
    let recorded = "select count(*) from postrider.deliveries";
    assert_eq!(sqlx::query_scalar::<_, i64>(recorded).fetch_one(&mut connection).await.unwrap(), 1);
    serve.terminate().await;
}

#[tokio::test]
async fn an_endpoint_that_can_never_be_reached_is_refused() {
    let site = WebhookFixture::new(accepted()).await;
    let add = |url: &'static str, event: &'static str| ["add", "--customer", "acme", "--url", url, "--event", event];
    for (words, message) in [
        (add("http://a.example/", "*"), "URL"),
        (add("https://127.0.0.1/", "*"), "URL"),
        (add("https://a.example/", "invoice paid"), "expected a name such as invoice.paid"),
    ] {
        site.webhooks(&words).await.failed(2, &[message]);
    }

    let long_name = "a".repeat(501);
    let words = ["add", "--customer", &long_name, "--url", "https://a.example/", "--event", "*"];
    site.webhooks(&words).await.failed(2, &["has 501 bytes"]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn silent_endpoints_delay_no_other_and_the_slots_follow_the_flag_and_the_limit_of_open_files() {
    for (limit, flags, under_way) in
        [("-S -n 128", &[][..], 40), ("-n 128", &[], 30), ("-S -n 128", &["--slots-per-sender", "1"], 2)]
    {
        let site = WebhookFixture::new(accepted()).await;
        // It never accepts a connection, so no handshake ends.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let add = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                   select gen_random_uuid(), 'silent', 'https://' || $1, '{*}' from generate_series(1, 10)";
        let pool = site.database.pool();
        sqlx::query(add).bind(silent.local_addr().unwrap().to_string()).execute(pool).await.unwrap();
        for _ in 0..6 {
            site.send("silent", "invoice.paid", json!({})).await;
        }
        let mut limited = tokio::process::Command::new("sh");
        limited.args(["-c", &format!(r#"ulimit {limit} && exec "$0" "$@""#), env!("CARGO_BIN_EXE_postrider"), "serve"]);
        limited.args(["--listen", "127.0.0.1:0", "--name-server", "127.0.0.1:9", "--webhook-key", &site.key]);
        limited.args(["--database-url", &site.database.url(), "--extra-roots", site.receiving.roots()]);
        limited.args(NO_TIMEOUTS);
        limited.args(LOOPBACK).args(flags).env_clear().kill_on_drop(true);
        let serve = Serve::of(&site.scratch, limited).await;
        let attempts = "select count(*) from postrider.deliveries where subject = 'silent' and attempt > 0";
        let attempts = async || sqlx::query_scalar::<_, i64>(attempts).fetch_one(pool).await.unwrap();
        eventually(TIMEOUT, "the silent endpoints are tried", async || attempts().await >= under_way).await;
        if flags.is_empty() {
            site.add("healthy", &[]).await;
            site.send("healthy", "invoice.paid", json!({})).await;
            eventually(TIMEOUT, "the healthy endpoint gets its message", async || site.messages().len() == 1).await;
        }
        assert_eq!(attempts().await, under_way, "{limit} {flags:?}");
        assert_eq!(serve.stderr().contains("raise `ulimit -n`"), limit == "-n 128");
    }
}

#[tokio::test]
async fn responses_that_never_end_stay_within_the_limit_of_open_files() {
    let endless = vec![Step::Send(b"HTTP/1.1 200 OK\r\n\r\n".to_vec()), Step::AwaitClose];
    let site = WebhookFixture::new(endless).await;
    site.add("acme", &["--ordered"]).await;
    for _ in 0..18 {
        site.send("acme", "invoice.paid", json!({})).await;
    }

    let mut limited = tokio::process::Command::new("sh");
    limited.args(["-c", r#"ulimit -n 128 && exec "$0" "$@""#, env!("CARGO_BIN_EXE_postrider"), "serve"]);
    limited.args(["--listen", "127.0.0.1:0", "--name-server", "127.0.0.1:9", "--webhook-key", &site.key]);
    limited.args(["--database-url", &site.database.url(), "--extra-roots", site.receiving.roots()]);
    limited.args(NO_TIMEOUTS).args(LOOPBACK).env_clear().kill_on_drop(true);
    let _serve = Serve::of(&site.scratch, limited).await;
    eventually(TIMEOUT, "the handlers begin", async || site.messages().len() >= 17).await;

    // An eighth of the files is for responses without an attempt. The next response keeps its slot, and so its key.
    let succeeded = "select count(*) from postrider.deliveries where status = 'succeeded'";
    site.add("globex", &[]).await;
    site.send("globex", "invoice.paid", json!({})).await;
    eventually(TIMEOUT, "another customer gets its message", async || site.messages().len() >= 18).await;
    assert_eq!(site.database.scalar::<i64>(succeeded).await, 16);
}

#[tokio::test]
async fn all_endpoints_that_begin_to_fail_together_are_noted() {
    let site = WebhookFixture::new(vec![Step::Send(empty_answer("500 Oops"))]).await;
    for number in 0..sized(4, 12) {
        site.add("acme", &["--event", "invoice.paid", "--event", &format!("other.n{number}")]).await;
    }
    site.send("acme", "invoice.paid", json!({})).await;
    let _serve = site.serve().await;
    let noted = "select count(failing_since) = count(*) from postrider.webhook_endpoints";
    eventually(TIMEOUT, "all are failing", async || {
        sqlx::query_scalar(noted).fetch_one(site.database.pool()).await.unwrap()
    })
    .await;
}

#[tokio::test]
async fn a_silent_endpoint_is_noted_as_failing_at_its_first_timeout() {
    let site = WebhookFixture::new(vec![Step::AwaitClose]).await;
    site.add("acme", &[]).await;
    site.send("acme", "invoice.paid", json!({})).await;
    // The time includes the read of the endpoint, which may need a new connection.
    let _serve = site.serve_with("webhook=1h..1h", &["--send-timeout", "5s"]).await;
    let noted = "select e.failing_since is not null from postrider.webhook_endpoints e, postrider.deliveries d
                  where d.last_error = 'timeout'";
    let noted = async || sqlx::query_scalar(noted).fetch_optional(site.database.pool()).await.unwrap();
    eventually(TIMEOUT, "the attempt ends", async || noted().await.is_some()).await;
    assert_eq!(noted().await, Some(true));
}

#[tokio::test]
async fn webhooks_whose_endpoints_recover_together_share_transactions() {
    const ENDPOINTS: i64 = 40;
    let site = WebhookFixture::new(accepted()).await;
    // The trigger plays a slow database, so that outcomes gather during a recording even on a busy machine.
    let failing = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types, failing_since)
         select gen_random_uuid(), 'acme', '{}', array['*'], now() from generate_series(1, {ENDPOINTS});
         create function slowly() returns trigger language plpgsql as 'begin perform pg_sleep(0.1); return null; end';
         create trigger slowly after update on postrider.webhook_endpoints execute function slowly()",
        site.receiving.uri()
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(failing)).execute(site.database.pool()).await.unwrap();
    assert_eq!(site.send("acme", "invoice.paid", json!({})).await, ENDPOINTS);
    let _serve = site.serve().await;

    let count =
        async |query: &'static str| sqlx::query_scalar::<_, i64>(query).fetch_one(site.database.pool()).await.unwrap();
    let succeeded = "select count(*) from postrider.deliveries where status = 'succeeded'";
    eventually(TIMEOUT, "all outcomes are recorded", async || count(succeeded).await == ENDPOINTS).await;
    assert_eq!(count("select count(failing_since) from postrider.webhook_endpoints").await, 0);
    let transactions = count("select count(distinct xmin::text) from postrider.deliveries").await;
    assert!(transactions <= ENDPOINTS / 2, "{ENDPOINTS} outcomes took {transactions} transactions");
}

#[tokio::test]
async fn endpoints_that_are_gone_together_share_transactions_but_a_lost_lease_holds_none() {
    const ENDPOINTS: i64 = 40;
    let site = WebhookFixture::new(vec![Step::Send(empty_answer("410 Gone"))]).await;
    let own = site.add("postrider", &[]).await;
    site.webhooks(&["hold", &own]).await.ok();
    // One trigger plays a slow database, so that outcomes gather. The other discards some outcomes, as the loss of a lease does.
    let gone = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types)
         select gen_random_uuid(), 'acme', '{}' || case when n % 11 = 5 then '?lost' else '' end, array['*']
           from generate_series(1, {ENDPOINTS} + 4) n;
         create function slowly() returns trigger language plpgsql as 'begin perform pg_sleep(0.1); return null; end';
         create trigger slowly after update on postrider.webhook_endpoints execute function slowly();
         create function discard() returns trigger language plpgsql as 'begin return null; end';
         create trigger discard before update on postrider.deliveries
            for each row when (new.status = 'failed' and new.destination like '%?lost') execute function discard()",
        site.receiving.uri()
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(gone)).execute(site.database.pool()).await.unwrap();
    site.send("acme", "invoice.paid", json!({})).await;
    let _serve = site.serve().await;

    let count =
        async |query: &'static str| sqlx::query_scalar::<_, i64>(query).fetch_one(site.database.pool()).await.unwrap();
    let failed = "select count(*) from postrider.deliveries where status = 'failed'";
    eventually(TIMEOUT, "all outcomes are recorded", async || count(failed).await == ENDPOINTS).await;
    for one_for_each in [
        "select count(*) from postrider.delivery_holds where kind = 'automatic'",
        "select count(*) from postrider.webhook_endpoints where failing_since is not null",
        "select count(*) from postrider.events where kind = 'owner_held' and payload ->> 'by' = 'postrider'",
        "select count(*) from postrider.deliveries where payload ->> 'type' = 'endpoint.held'",
    ] {
        assert_eq!(count(one_for_each).await, ENDPOINTS, "{one_for_each}");
    }
    let transactions =
        count("select count(distinct xmin::text) from postrider.deliveries where status = 'failed'").await;
    assert!(transactions <= ENDPOINTS / 2, "{ENDPOINTS} outcomes took {transactions} transactions");
}

/// Sends a backlog, and counts how often its endpoint is read.
async fn reads_of_the_endpoint(site: &WebhookFixture) -> i64 {
    site.add("acme", &[]).await;
    let messages: usize = sized(80, 200);
    let counted = format!(
        "select postrider.send_webhook('acme', 'invoice.paid', '1') from generate_series(1, {messages});
         update postrider.deliveries set status_since = now() - interval '1 min';
         create sequence public.reads;
         grant usage on sequence public.reads to public;
         alter table postrider.webhook_endpoints rename to endpoints;
         create view postrider.webhook_endpoints as
         select *, xmin from postrider.endpoints where nextval('public.reads') > 0;
         grant all on postrider.webhook_endpoints to public"
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(counted)).execute(site.database.pool()).await.unwrap();
    let _serve = site.serve().await;
    eventually(TIMEOUT, "all arrive", async || site.messages().len() >= messages).await;
    sqlx::query_scalar("select nextval('reads') - 1").fetch_one(site.database.pool()).await.unwrap()
}

#[tokio::test]
async fn a_backlog_is_sent_without_reading_the_endpoint_for_each_message() {
    let (site, began) = (WebhookFixture::new(vec![Step::Send(empty_answer("200 OK"))]).await, Instant::now());
    let reads = reads_of_the_endpoint(&site).await;
    // An endpoint is kept for a second, so a slow machine reads it more often.
    assert!(reads <= sized(24 + 2 * began.elapsed().as_secs() as i64, 60), "{reads} reads");
}

#[tokio::test]
async fn an_endpoint_that_row_security_hides_is_not_taken_for_a_removed_one() {
    let site = WebhookFixture::new(vec![Step::Send(empty_answer("200 OK"))]).await;
    site.add("acme", &[]).await;
    let serve = site.serve().await;
    let count = async |condition| {
        let count = sqlx::AssertSqlSafe(format!("select count(*) from postrider.deliveries where {condition}"));
        sqlx::query_scalar::<_, i64>(count).fetch_one(site.database.pool()).await.unwrap()
    };
    site.database.execute(
        "alter table postrider.webhook_endpoints enable row level security;
         create policy own on postrider.webhook_endpoints using (owner is not distinct from current_setting('app.customer', true))",
    )
    .await;
    site.send("acme", "invoice.paid", json!(1)).await;
    eventually(TIMEOUT, "it waits", async || count("status = 'pending' and last_error = 'database'").await == 1).await;
    let cause = "row security can hide rows of postrider.webhook_endpoints";
    let doctor = run(&["doctor", "--database-url", &site.database.url(), "--name-server", "127.0.0.1:9"]).await;
    assert!(serve.stderr().contains(cause) && doctor.stdout.contains(cause), "{doctor:?}");

    // This policy shows the service every row, so a missing endpoint is gone.
    site.database.execute(
        "create policy service on postrider.webhook_endpoints using (owner = coalesce(current_setting('app.customer', true), owner));
         update postrider.deliveries set due_at = now(), ready_at = now() where claim_token is null;
         select postrider.enqueue('webhook', gen_random_uuid()::text, 'https://hooks.example', '{}')",
    )
    .await;
    let have_ended = async || count("status = 'succeeded' or last_error = 'receiver_removed'").await == 2;
    eventually(TIMEOUT, "one is sent, and one cancelled", have_ended).await;
    assert_eq!(site.messages().len(), 1);

    // The advised policy is enough, even beside one whose schema the service cannot use.
    site.database
        .execute(
            "create schema private; create function private.is_admin() returns boolean language sql as 'select false';
         create policy admin on postrider.webhook_endpoints using (private.is_admin());
         create policy postrider on postrider.webhook_endpoints to postrider_test_app using (true)",
        )
        .await;
    let doctor = run(&["doctor", "--database-url", &site.database.url(), "--name-server", "127.0.0.1:9"]).await;
    assert!(!doctor.stdout.contains(cause), "{doctor:?}");
}
