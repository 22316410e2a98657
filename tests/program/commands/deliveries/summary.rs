//! A night with five faults at once: each is named on the first screen, and a command of that screen ends it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use postrider::local::mailbox::Mailbox;
use serde_json::Value;

use crate::fixtures::{NO_RETRIES, Receiving, empty_answer, in_full_size_within, sign_out, status};
use support::outbound::receiver::Step;
use support::program::{TIMEOUT, run};
use support::{TempDirExt, TestDatabase, eventually, is_full, temp_dir};

/// Within this time, an operator sees each fault.
const SEEN_WITHIN: Duration = Duration::from_secs(30);

async fn from_sql(database: &TestDatabase, call: &'static str) {
    sqlx::query(call).execute(database.pool()).await.unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_summary_names_each_fault_with_a_command_that_resolves_it() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let deliveries = async |words: &[&str]| run(&[&["deliveries"], words, &["--database-url", &url]].concat()).await;
    let healthy = Receiving::content(&scratch).await;
    // By chance, even a long backoff can be short, so the client stays broken until it is fixed.
    let is_fixed = Arc::new(AtomicBool::new(false));
    let fixed = Arc::clone(&is_fixed);
    let client = move |_: &str| Some(empty_answer(if fixed.load(Ordering::SeqCst) { "200 OK" } else { "500 Oops" }));
    let broken = healthy.beside(vec![vec![Step::Answer(Arc::new(client))]]).await;
    // The stream's receiver refuses the first event, and is then away.
    let (fixed, has_refused) = (Arc::clone(&is_fixed), AtomicBool::new(false));
    let okta = move |_: &str| {
        let broken = if has_refused.swap(true, Ordering::SeqCst) { "503 Later" } else { "400 Bad Request" };
        Some(empty_answer(if fixed.load(Ordering::SeqCst) { "202 Accepted" } else { broken }))
    };
    let stream = healthy.beside(vec![vec![Step::Answer(Arc::new(okta))]]).await;
    let mailbox = Mailbox::start(None).await.unwrap();
    mailbox.require_login("idp", "changed yesterday");
    run(&["keys", "generate-secret", &scratch.arg("link.key")]).await.ok();
    std::fs::write(scratch.join("okta"), "Bearer of-okta\n").unwrap();
    let (push, relay) = (
        format!("https://127.0.0.1:{}/events", stream.port()),
        format!("smtp+plain://idp:hunter2@{}", mailbox.address()),
    );
    let add = ["streams", "add", "--receiver", "Okta", "--audience", "okta", "--push", &push, "--algorithm", "ES256"];
    let here = ["--authorization", "file:okta", "--allow-network-for-tests-and-demos", "127.0.0.0/8"];
    run(&[&add[..], &here, &["--database-url", &url]].concat()).await.ok();
    // Retries come late, as at night, so that only the operator's act can explain what arrives.
    let (link, secrets) = (scratch.arg("link.key"), scratch.arg(""));
    let parts = ["--database-url", &url, "--smtp-url", &relay, "--link-key", &link, "--ssf", "--secrets", &secrets];
    let flags = [&parts[..], &NO_RETRIES].concat();
    let mut serve = healthy.serve(&scratch, &flags).await;

    // The outage comes first. A claim whose answer it swallowed would keep its lease for longer than SEEN_WITHIN.
    database.set_reachable(false).await;
    database.set_reachable(true).await;
    let mut connection = database.connect().await;
    let logout = sign_out(&mut connection, &format!("https://127.0.0.1:{}/logout", broken.port())).await;
    sign_out(&mut connection, "https://127.0.0.1:1/logout").await;
    for _ in 0..4 {
        from_sql(&database, "select postrider.tell_streams('session-revoked', 'ada')").await;
    }
    let notice = r#"select postrider.send_email('ada@rcpt.example', 'alert',
        '{"handle": "ada", "title": "News", "text": "Some.", "page": "https://id.example"}')"#;
    from_sql(&database, notice).await;

    let began = Instant::now();
    let wrong = async || deliveries(&["summary", "--json"]).await.json();
    let faults = [
        ("backchannel_logout", "500"),
        ("backchannel_logout", "connection"),
        ("email", "535"),
        ("ssf_push", "400"),
        ("ssf_push", "503"),
    ];
    let has = |found: &Value, (channel, error): (&str, &str)| {
        found.as_array().unwrap().iter().any(|one| one["channel"] == channel && one["error"] == error)
    };
    eventually(TIMEOUT, "all are listed", async || {
        let found = wrong().await;
        faults.iter().all(|fault| has(&found, *fault))
    })
    .await;
    in_full_size_within(SEEN_WITHIN.as_secs(), began);
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    for field in wrong().await[0].as_object().unwrap().keys() {
        assert!(docs.contains(&format!("| `{field}` |")), "docs/cli.md lacks {field}");
    }
    let told = deliveries(&["summary"]).await.ok();
    for words in [
        "client A client\n  The client answered 500.",
        "1 security event has failed",
        "2 more are blocked",
        "--error 535",
    ] {
        assert!(told.contains(words), "{words:?} is missing in {told}");
    }
    let (_, _, overview) = serve.get("/admin").await;
    assert!(overview.contains("Wrong now") && overview.contains("Okta") && overview.contains("535"), "{overview}");
    if !is_full() {
        // The gauges are measured at the start, and then only twice a minute.
        serve.terminate().await;
        serve = healthy.serve(&scratch, &flags).await;
    }
    eventually(SEEN_WITHIN + TIMEOUT, "alerts and top have what they need", async || {
        let (_, _, metrics) = serve.get("/metrics").await;
        let top = run(&["top", "--once", "--listen", serve.address()]).await.ok();
        metrics.contains("postrider_deliveries_blocked{channel=\"ssf_push\"} 2\n")
            && metrics.contains("postrider_channel_down{channel=\"email\"} 1\n")
            && metrics.contains("postrider_channel_down{channel=\"ssf_push\"} 0\n")
            && top.contains("WRONG NOW")
            && top.contains("ssf_push")
    })
    .await;

    // The relay, the client and the stream's receiver are fixed. The other client is gone for good.
    mailbox.require_login("idp", "hunter2");
    is_fixed.store(true, Ordering::SeqCst);
    deliveries(&["make-due", "--channel", "email", "--error", "535"]).await.ok();
    deliveries(&["make-due", "--channel", "backchannel_logout", "--error", "500"]).await.ok();
    deliveries(&["make-due", "--channel", "ssf_push", "--error", "503"]).await.ok();
    deliveries(&["retry", "--channel", "ssf_push", "--error", "400", "--yes"]).await.ok();
    deliveries(&["cancel", "--channel", "backchannel_logout", "--error", "connection", "--yes"]).await.ok();
    eventually(TIMEOUT, "nothing is wrong", async || wrong().await == serde_json::json!([])).await;
    eventually(TIMEOUT, "all arrived", async || {
        let sent = "select count(*) from postrider.deliveries where channel = 'ssf_push' and status = 'succeeded'";
        sqlx::query_scalar::<_, i64>(sent).fetch_one(database.pool()).await.unwrap() == 4
            && mailbox.received().len() == 1
            && status(&database, logout).await == "succeeded"
    })
    .await;
    let quiet = deliveries(&["summary"]).await;
    assert!(quiet.stderr.contains("nothing is wrong"), "{quiet:?}");
    serve.terminate().await;
}

#[tokio::test]
async fn a_whole_channel_is_held_and_a_period_is_searched() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let deliveries = async |words: &[&str]| run(&[&["deliveries"], words, &["--database-url", &url]].concat()).await;
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &url]).await;
    let channel = ["--channel", "backchannel_logout", "--all", "--by", "kim"];
    deliveries(&[&["hold"], &channel[..]].concat()).await.ok();
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await.to_string();
    let held = deliveries(&["summary"]).await.ok();
    assert!(held.contains("held by kim") && held.contains("release --channel backchannel_logout --all"), "{held}");
    let why = deliveries(&["explain", &id[28..]]).await.ok();
    assert!(why.contains("kim") && why.contains("release"), "{why}");
    let listed = async |words: &[&str]| {
        let listed = deliveries(&[&["list", "--json"], words].concat()).await.json();
        listed.as_array().unwrap().len()
    };
    assert_eq!((listed(&["--since", "1h"]).await, listed(&["--until", "1h"]).await), (1, 0));
    deliveries(&["list", "--since", "yesterday"]).await.failed(2, &["--since", "3h"]);
    assert_eq!(receiving.receiver.seen().len(), 0);

    deliveries(&[&["release"], &channel[..]].concat()).await.ok();
    eventually(TIMEOUT, "it is sent", async || receiving.receiver.seen().len() == 1).await;
    deliveries(&[&["release"], &channel[..]].concat()).await.failed(3, &["is not held"]);
    let mistyped = deliveries(&["hold", "--channel", "backchannel_logout", "--owner", "shpo"]).await;
    assert!(mistyped.stderr.contains("shpo has no deliveries"), "{mistyped:?}");
    serve.terminate().await;
}
