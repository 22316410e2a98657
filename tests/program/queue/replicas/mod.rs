//! Replicas with different settings on one database: none loses or spoils a message, and operators are told.

mod report;

use postrider::local::mailbox::Mailbox;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixtures::{ISSUER, Receiving, name_server, sign_out};
use support::program::{Serve, TIMEOUT, key, run, secret};
use support::{TempDirExt, TestDatabase, eventually, sized, temp_dir};

struct ReplicasFixture {
    scratch: TempDir,
    database: TestDatabase,
    receiving: Receiving,
}

impl ReplicasFixture {
    async fn new() -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        for name in ["one.key", "other.key"] {
            secret(&scratch, name);
        }
        Self { receiving: Receiving::content(&scratch).await, scratch, database }
    }

    async fn serve(&self, flags: &[&str]) -> Serve {
        self.receiving.serve(&self.scratch, &[&["--database-url", &self.database.url()], flags].concat()).await
    }

    async fn serve_mail(&self, mailbox: &Mailbox) -> Serve {
        let relay = format!("smtp+plain://{}", mailbox.address());
        self.serve(&["--smtp-url", &relay, "--link-key", &self.scratch.arg("one.key")]).await
    }

    async fn serve_as(&self, issuer: &str, key: &str) -> Serve {
        let (url, roots) = (self.database.url(), self.receiving.roots());
        let own = ["--database-url", &url, "--issuer", issuer, "--signing-key", key, "--extra-roots", roots];
        let local = ["--name-server", name_server(), "--allow-network-for-tests-and-demos", "127.0.0.0/8"];
        let own = [&own[..], &["--take-over", ISSUER]].concat();
        // If it claimed at all, it would be the first to find some deliveries.
        Serve::start(&self.scratch, &[&own[..], &local, &["--poll-interval", sized("200ms", "10ms")]].concat()).await
    }

    async fn run(&self, words: &[&str]) -> support::program::ProgramOutput {
        run(&[words, &["--database-url", &self.database.url()]].concat()).await
    }

    /// The problems in one state. A busy machine may add late ones.
    async fn problems(&self, state: &str) -> Vec<Value> {
        let all = self.run(&["deliveries", "summary", "--json"]).await.json();
        all.as_array().unwrap().iter().filter(|one| one["state"] == state).cloned().collect()
    }

    async fn send_mail(&self) {
        self.database
            .execute(
                r#"select postrider.send_email('ada@rcpt.example', 'alert',
                      '{"handle": "ada", "title": "News", "text": "Some.", "page": "https://id.example"}')"#,
            )
            .await;
    }

    async fn let_a_minute_pass(&self) {
        self.database
            .execute(
                "update postrider.deliveries
                set due_at = due_at - interval '1 min', ready_at = ready_at - interval '1 min',
                    status_since = status_since - interval '1 min'",
            )
            .await;
    }

    async fn until_dropped(&self) {
        eventually(TIMEOUT, "the mail is dropped", async || {
            self.problems("failed").await.iter().any(|one| one["error"] == "no_relay")
        })
        .await;
    }
}

#[tokio::test]
async fn a_replica_without_a_relay_leaves_all_mail_to_one_with_a_relay() {
    let (site, mailbox) = (ReplicasFixture::new().await, Mailbox::start(None).await.unwrap());
    // It has been dropping mail until the other one starts.
    let without = site.serve(&[]).await;
    let with = site.serve_mail(&mailbox).await;
    for _ in 0..20 {
        site.send_mail().await;
    }
    eventually(TIMEOUT, "all arrived", async || mailbox.received().len() == 20).await;
    eventually(TIMEOUT, "it says so", async || without.stderr().contains("leaves the channel to others")).await;
    assert!(without.stderr().contains("(--smtp-url or POSTRIDER_SMTP_URLS)"), "{}", without.stderr());

    with.terminate().await;
    site.send_mail().await;
    site.let_a_minute_pass().await;
    eventually(TIMEOUT, "the mail waits, and the cause is named", async || {
        let unserved = site.problems("unserved").await;
        unserved.iter().any(|one| one["cause"].as_str().unwrap().contains("lacks a mail relay (--smtp-url)"))
    })
    .await;
    assert_eq!(site.problems("failed").await, [Value::Null; 0]);

    let dropping = site.serve(&["--drop-mail"]).await;
    site.until_dropped().await;
    dropping.terminate().await;
    without.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn mail_that_was_dropped_is_shown_and_arrives_after_a_retry() {
    let (site, mailbox) = (ReplicasFixture::new().await, Mailbox::start(None).await.unwrap());
    let without = site.serve(&[]).await;
    site.send_mail().await;
    site.until_dropped().await;
    let with = site.serve_mail(&mailbox).await;
    site.run(&["deliveries", "retry", "--channel", "email", "--error", "no_relay", "--yes"]).await.ok();
    eventually(TIMEOUT, "it arrived", async || mailbox.received().len() == 1).await;
    with.terminate().await;
    without.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_replica_with_another_issuer_is_named_and_waits_until_the_older_one_ends() {
    const NEW: &str = "https://new.example.com";
    let site = ReplicasFixture::new().await;
    let older = site.serve(&[]).await;
    let younger = site.serve_as(NEW, &key(&site.scratch).await).await;
    let told = site.run(&["deliveries", "summary"]).await.ok();
    assert!(told.contains(&format!("--issuer is {NEW} in replica")) && told.contains(ISSUER), "{told}");
    assert!(younger.stderr().contains(&format!("POSTRIDER_ISSUER is {NEW}")), "{}", younger.stderr());
    let (_, _, page) = older.get("/admin").await;
    assert!(page.contains("end the older replica"), "{page}");
    let (_, _, page) = older.get("/admin/replicas").await;
    assert!(page.contains("Sends nothing: --issuer is"), "{page}");
    let checks = site.run(&["doctor", "--name-server", name_server()]).await.stdout;
    assert!(checks.lines().any(|line| line.starts_with("fail  replicas") && line.contains("--issuer")), "{checks}");

    let mut connection = site.database.connect().await;
    for _ in 0..10 {
        sign_out(&mut connection, &site.receiving.uri()).await;
    }
    eventually(TIMEOUT, "all arrived", async || site.receiving.claims().len() == 10).await;
    assert!(site.receiving.claims().iter().all(|claims| claims["iss"] == ISSUER));

    older.terminate().await;
    sign_out(&mut connection, &site.receiving.uri()).await;
    eventually(TIMEOUT, "the younger one sends", async || site.receiving.claims().len() == 11).await;
    assert_eq!(site.receiving.claims().iter().filter(|claims| claims["iss"] == NEW).count(), 1);
    assert_eq!(site.problems("disagreeing").await, [Value::Null; 0]);
    younger.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn keys_disagree_only_if_two_replicas_have_none_in_common() {
    let site = ReplicasFixture::new().await;
    let (new, one, other) = (site.scratch.arg("new.pem"), site.scratch.arg("one.key"), site.scratch.arg("other.key"));
    run(&["keys", "generate", &new]).await.ok();
    let oldest = site.serve(&["--webhook-key", &one]).await;
    let rotating = site.serve(&["--webhook-key", &one, "--signing-key", &new]).await;
    assert_eq!(site.problems("disagreeing").await, [Value::Null; 0]);

    let strangers = [site.serve_as(ISSUER, &new).await, site.serve(&["--webhook-key", &other]).await];
    let mut told: Vec<(String, bool)> = Vec::new();
    for cause in site.problems("disagreeing").await.iter().map(|one| one["cause"].as_str().unwrap()) {
        told.push((cause.split(' ').next().unwrap().to_owned(), cause.contains("sends nothing")));
    }
    told.sort();
    assert_eq!(json!(told), json!([["--signing-key", false], ["--webhook-key", true]]));
    let add = ["webhooks", "add", "--customer", "acme", "--url", "https://acme.example/hooks"];
    let endpoint = site.run(&add).await.ok();
    let secret = async |flags: &[&str]| {
        site.run(&[&["webhooks", "secret", endpoint.trim(), "--webhook-key"], flags].concat()).await
    };
    secret(&[&other]).await.failed(2, &["another --webhook-key", "--new-key"]);
    assert_ne!(secret(&[&one]).await.ok(), secret(&[&other, "--new-key"]).await.ok());
    let stored = "select string_agg(channels::text, '') from postrider.replicas";
    let stored: String = sqlx::query_scalar(stored).fetch_one(site.database.pool()).await.unwrap();
    assert!(!stored.contains(&std::fs::read_to_string(&one).unwrap()[..12]), "{stored}");
    for serve in strangers.into_iter().chain([oldest, rotating]) {
        serve.terminate().await;
    }
}

#[tokio::test]
async fn webhooks_that_no_replica_sends_are_named_with_the_missing_flag() {
    let site = ReplicasFixture::new().await;
    let local = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];
    site.run(&[&["webhooks", "add", "--customer", "acme", "--url", &site.receiving.uri()], &local[..]].concat())
        .await
        .ok();
    site.database.execute("select postrider.send_webhook('acme', 'invoice.paid', '{}')").await;
    site.let_a_minute_pass().await;
    let told = site.run(&["deliveries", "summary"]).await.ok();
    assert!(told.contains("No replica is running") && told.contains("--webhook-key"), "{told}");

    let serve = site.serve(&[]).await;
    let told = site.run(&["deliveries", "summary"]).await.ok();
    assert!(told.contains("No running replica has this channel") && told.contains("--webhook-key"), "{told}");
    let (_, _, page) = serve.get("/admin").await;
    assert!(page.contains("--webhook-key") && !page.contains("Nothing is wrong"), "{page}");
    eventually(TIMEOUT, "the alert has its metric", async || {
        let gauge = "postrider_deliveries_in_trouble{channel=\"webhook\",state=\"unserved\",error=\"\"} 1\n";
        serve.get("/metrics").await.2.contains(gauge)
    })
    .await;

    let missing = site.scratch.arg("missing.key");
    let checks = site.run(&["doctor", "--name-server", name_server(), "--webhook-key", &missing]).await.stdout;
    assert!(checks.contains("fail  webhook key") && checks.contains("warn  replicas"), "{checks}");
    serve.terminate().await;
}
