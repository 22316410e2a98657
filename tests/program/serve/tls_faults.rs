//! Each cause of a TLS error has a sentence of its own, wherever an operator looks.

use postrider::local::ca::Ca;
use rcgen::date_time_ymd;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use uuid::Uuid;

use crate::channels::webhook::{LOOPBACK, WebhookFixture, accepted};
use crate::fixtures::{ISSUER, NO_RETRIES};
use support::eventually;
use support::outbound::receiver::Receiver;
use support::program::{Serve, TIMEOUT, key, run};

/// Starts a relay that offers no STARTTLS, and returns its URL.
async fn plain_relay() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("smtp://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            _ = stream.write_all(b"220 relay\r\n").await;
            _ = stream.read_line(&mut String::new()).await;
            _ = stream.write_all(b"250-relay\r\n250 8BITMIME\r\n").await;
            _ = stream.read_line(&mut String::new()).await;
        }
    });
    url
}

/// Moves the first attempts of `count` webhooks back, because a receiver is logged only after ten seconds of failures.
async fn age_the_failures(site: &WebhookFixture, count: usize) {
    let pool = site.database.pool();
    let failed = "select from postrider.deliveries where channel = 'webhook' and last_error is not null";
    eventually(TIMEOUT, "all have failed", async || sqlx::query(failed).fetch_all(pool).await.unwrap().len() == count)
        .await;
    let age = "update postrider.deliveries
                  set history[1] = regexp_replace(history[1], ' [0-9]+', ' ' || split_part(history[1], ' ', 2)::bigint - 10000)
                where channel = 'webhook'";
    sqlx::query(age).execute(pool).await.unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_cause_of_a_tls_error_has_its_sentence_and_the_stored_error_stays_tls() {
    let (site, ca) = (WebhookFixture::new(accepted()).await, Ca::new());
    let (database, relay) = (site.database.url(), plain_relay().await);
    let program = async |words: &[&str]| run(&[words, &["--database-url", &database]].concat()).await;
    let mut cases = Vec::new();
    for (identity, sentence) in [
        (ca.certify_with(&["127.0.0.1"], |params| params.not_after = date_time_ymd(2020, 1, 1)), "has expired"),
        (ca.certify(&["127.0.0.2"]), "is for another name"),
        (Ca::new().certify(&["127.0.0.1"]), "with --extra-roots"),
        (Ca::of_server(&["127.0.0.1"], |_| ()).identity(), "with --extra-roots"),
    ] {
        let receiver = Receiver::start(identity, accepted()).await;
        let url = format!("https://127.0.0.1:{}/in", receiver.port());
        let id = site.webhooks(&[&["add", "--customer", "acme", "--url", &url], &LOOPBACK[..]].concat()).await.ok();
        cases.push((id.trim().to_owned(), sentence, receiver));
    }
    let usual = ["--database-url", &database, "--webhook-key", &site.key, "--name-server", "127.0.0.1:9"];
    let own = ["--extra-roots", ca.path().to_str().unwrap()];
    let mail = ["--smtp-url", &relay, "--link-key", &site.key];
    let signing = ["--issuer", ISSUER, "--signing-key", &key(&site.scratch).await];
    let serve =
        Serve::start(&site.scratch, &[&usual[..], &own, &mail, &signing, &LOOPBACK, &NO_RETRIES].concat()).await;
    site.send("acme", "invoice.paid", json!({})).await;
    program(&["test", "email", "--to", "ada@rcpt.example"]).await.failed(1, &["does not offer STARTTLS", "smtps://"]);

    age_the_failures(&site, cases.len()).await;
    // A reload looks for problems at once.
    serve.signal("HUP");
    let logged = |id: &str| -> Vec<String> {
        let is_its = |line: &&str| line.contains(id) && line.contains("does not accept deliveries");
        serve.stderr().lines().filter(is_its).map(str::to_owned).collect()
    };
    eventually(TIMEOUT, "all are logged", async || cases.iter().all(|(id, ..)| !logged(id).is_empty())).await;
    let summary = program(&["deliveries", "summary"]).await.ok();
    for (id, sentence, _) in &cases {
        let stored = sqlx::query_as("select id, last_error from postrider.deliveries where owner = $1").bind(id);
        let (delivery, error): (Uuid, String) = stored.fetch_one(site.database.pool()).await.unwrap();
        assert_eq!(error, "tls");
        let explained = program(&["deliveries", "explain", &delivery.to_string()]).await.ok();
        let page = serve.get(&format!("/admin/deliveries/{delivery}")).await.2;
        site.webhooks(&["test", id]).await.failed(1, &[sentence]);
        let [line] = &logged(id)[..] else { panic!("not logged once: {}", serve.stderr()) };
        for text in [line, &summary, &explained, &page] {
            assert!(text.contains(sentence), "{sentence}: {text}");
        }
    }
}
