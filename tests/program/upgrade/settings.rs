//! Released settings of `serve` whose effect shows only while it runs, as flags and as variables.
//! `src/service/plan/released.rs` lists all settings, and checks most others.

use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Args, Command, FromArgMatches};
use postrider::identity::directory::Notice;
use postrider::identity::{create_account, notify};
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::mailbox::Mailbox;
use postrider::{Postrider, Settings};
use serde_json::{Value, json};
use sqlx::Connection;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::channels::webhook::{LOOPBACK, WebhookFixture};
use crate::fixtures::RSA_KEY;
use support::http::request;
use support::outbound::receiver::{Step, http};
use support::program::{Serve, TIMEOUT, command, run};
use support::{TempDirExt, eventually};

/// A site whose receiver answers each request with a status and JSON.
async fn site(answer: impl Fn(&str) -> (&'static str, Value) + Send + Sync + 'static) -> WebhookFixture {
    let answer = move |request: &str| {
        let (status, body) = answer(request);
        let length = format!("content-length: {}", body.to_string().len());
        Some(http(status, &[&length, "connection: close"], &body.to_string()))
    };
    WebhookFixture::new(vec![Step::Answer(Arc::new(answer))]).await
}

async fn serve(site: &WebhookFixture, as_variables: bool, flags: &[&str], settings: &[(&str, &str)]) -> Serve {
    let mut serving = command(&[&["serve", "--listen=127.0.0.1:0"], flags, &LOOPBACK].concat());
    serving.env("POSTRIDER_NAME_SERVER", "127.0.0.1:9").env("DATABASE_URL", site.database.url());
    for (flag, value) in settings.iter().chain(&[("extra-roots", site.receiving.roots())]) {
        if as_variables {
            serving.env(format!("POSTRIDER_{}", flag.to_uppercase().replace('-', "_")), value);
        } else {
            serving.arg(format!("--{flag}={value}"));
        }
    }
    Serve::of(&site.scratch, serving).await
}

async fn serve_mail(
    as_variables: bool,
    relay: std::net::SocketAddr,
    settings: &[(&str, &str)],
) -> (WebhookFixture, Serve) {
    let site = WebhookFixture::new(Vec::new()).await;
    let relay = format!("--smtp-url=smtp+plain://{relay}");
    let flags = [&relay, "--mail-from=post@shop.example"];
    let serve = serve(&site, as_variables, &flags, settings).await;
    (site, serve)
}

async fn becomes_true(site: &WebhookFixture, query: &'static str) {
    let holds = async || sqlx::query_scalar(query).fetch_one(site.database.pool()).await.unwrap();
    eventually(TIMEOUT, query, holds).await;
}

/// The process that records an alert chooses its links, so the flags go to a host.
#[tokio::test]
async fn an_alert_links_to_the_pages_of_the_settings() {
    let (site, relay) = (WebhookFixture::new(Vec::new()).await, Mailbox::start(None).await.unwrap());
    let url = format!("--smtp-url=smtp+plain://{}", relay.address());
    let flags = ["serve", &url, "--link-key", &site.key, "--name-server=127.0.0.1:9", "--service-name=Old Mill"];
    let flags = flags.into_iter().chain(["--pages=https://shop.example/me", "--alerts-page=/bell"]);
    let parser = Settings::augment_args(Command::new("serve")).mut_args(|flag| flag.env(None));
    let mut settings = Settings::from_arg_matches(&parser.get_matches_from(flags)).unwrap();
    (settings.listen, settings.database_url) = (None, Some(site.database.url()));
    let post = Postrider::builder(settings).start().await.unwrap();
    let mut connection = site.database.connect().await;
    let ada = create_account(&mut connection, "ada").await.unwrap();
    let address = "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
                   select gen_random_uuid(), id, 'ada@rcpt.example', true, now() from postrider_identity.accounts";
    site.database.execute(address).await;
    let alert = Notice::Alert { title: "Low funds".into(), text: "Pay in.".into() };
    let mut transaction = connection.begin().await.unwrap();
    let acted = notify(&mut transaction, &post.recorder(), ada, &alert).await.unwrap();
    transaction.commit().await.unwrap();
    acted.committed();
    eventually(TIMEOUT, "the alert arrives", async || !relay.received().is_empty()).await;
    let text = relay.received()[0].plain_text().unwrap();
    assert!(text.contains("https://shop.example/me/bell") && text.contains("Old Mill"), "{text}");
    post.shut_down().await;
}

#[tokio::test]
async fn a_relay_is_greeted_by_the_name_of_the_settings() {
    for as_variables in [false, true] {
        let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _serving = serve_mail(as_variables, relay.local_addr().unwrap(), &[("smtp-helo", "out.example")]).await;
        let (mut session, _) = timeout(TIMEOUT, relay.accept()).await.unwrap().unwrap();
        session.write_all(b"220 ready\r\n").await.unwrap();
        assert_eq!(BufReader::new(session).lines().next_line().await.unwrap().unwrap(), "EHLO out.example");
    }
}

#[tokio::test]
async fn a_relay_gets_mail_within_the_stated_rate_and_quota() {
    for as_variables in [false, true] {
        let relay = Mailbox::start(None).await.unwrap();
        let settings = [("smtp-per-second", "5"), ("bulk-per-day", "1")];
        let (site, _serve) = serve_mail(as_variables, relay.address(), &settings).await;
        let start = Instant::now();
        let mails = "select postrider.send_mail(array[n || '@rcpt.example'], 'Hello', 'Text', bulk => n > 7)
                       from generate_series(1, 9) n";
        site.database.execute(mails).await;
        eventually(TIMEOUT, "seven mails and one bulk mail arrive", async || relay.received().len() == 8).await;
        assert!(start.elapsed() >= Duration::from_secs(1), "{:?}", start.elapsed());
        becomes_true(&site, "select count(*) = 1 from postrider.deliveries where last_error = 'bulk_limit'").await;
    }
}

#[tokio::test]
async fn a_rate_by_the_minute_spaces_the_turns_at_a_relay() {
    for as_variables in [false, true] {
        let relay = Mailbox::start(None).await.unwrap();
        let (site, _serve) = serve_mail(as_variables, relay.address(), &[("smtp-per-minute", "1")]).await;
        site.database.execute("select postrider.send_mail('{ada@rcpt.example}', 'Hello', 'Text', bulk => true)").await;
        let next_turn_is_a_minute_later = "select exists (select from postrider.relay_budgets b, postrider.deliveries d
                                                           where b.next_turn_at >= d.created_at + interval '65 s')";
        becomes_true(&site, next_turn_is_a_minute_later).await;
    }
}

#[tokio::test]
async fn the_log_has_the_level_and_form_of_the_settings() {
    let site = WebhookFixture::new(Vec::new()).await;
    for (as_variables, level) in [(false, "info"), (false, "error"), (true, "info"), (true, "error")] {
        let log = serve(&site, as_variables, &["--scim"], &[("log", level)]).await.terminate().await;
        assert_eq!(log.contains("stopping in order"), level == "info", "{log}");
    }
    for as_variables in [false, true] {
        let log = serve(&site, as_variables, &["--scim"], &[("log-format", "json")]).await.terminate().await;
        let line: Value = log.lines().find(|line| line.contains("stopping in order")).unwrap().parse().unwrap();
        assert!(line["timestamp"].is_string() && line["level"] == "INFO" && line["message"].is_string(), "{line}");
    }
}

#[tokio::test]
async fn a_hold_after_zero_seconds_holds_no_endpoint_that_is_gone() {
    for (as_variables, time) in [(false, "0s"), (true, "0s"), (true, "3d")] {
        let site = site(|_| ("410 Gone", json!({}))).await;
        site.add("acme", &[]).await;
        let serve = serve(&site, as_variables, &["--webhook-key", &site.key], &[("webhook-hold-after", time)]).await;
        site.send("acme", "invoice.paid", json!({})).await;
        becomes_true(&site, "select exists (select from postrider.deliveries where last_error like '%410')").await;
        serve.terminate().await;
        assert_eq!(site.webhooks(&["list", "--json"]).await.json()[0]["held_by"].is_null(), time == "0s");
    }
}

#[tokio::test]
async fn a_name_links_an_account_only_at_the_named_destination() {
    for as_variables in [false, true] {
        let ada = json!({ "id": "7", "userName": "ada", "emails": [{ "value": "ada@first.example" }] });
        let site = site(move |request| match request.lines().next().unwrap() {
            line if line.starts_with("POST") => ("409 Conflict", json!({ "scimType": "uniqueness" })),
            line if line.contains("userName") => ("200 OK", json!({ "totalResults": 1, "Resources": [ada] })),
            line if line.contains("/Users/7") => ("200 OK", ada.clone()),
            _ => ("200 OK", json!({ "totalResults": 0 })),
        });
        let (site, mut ids) = (site.await, Vec::new());
        let (url, uri) = (site.database.url(), site.receiving.uri());
        let scim = async |words: &[&str]| run(&[&["scim"], words, &["--database-url", &url]].concat()).await.ok();
        for name in ["named", "other"] {
            let add = ["add", "--name", name, "--url", &format!("{uri}/{name}"), "--authorization", "file:app"];
            ids.push(scim(&[&add[..], &LOOPBACK].concat()).await.trim().to_owned());
        }
        create_account(&mut site.database.connect().await, "ada").await.unwrap();
        scim(&["sync"]).await;
        std::fs::write(site.scratch.join("app"), "Bearer of-the-app\n").unwrap();
        let settings = [("scim-link-by-name", &*ids[0]), ("secrets", &site.scratch.arg(""))];
        let _serve = serve(&site, as_variables, &["--scim"], &settings).await;
        becomes_true(&site, "select count(*) = 2 from postrider.deliveries where status in ('succeeded', 'failed')")
            .await;
        let linked =
            sqlx::query_scalar::<_, String>("select owner from postrider.deliveries where status = 'succeeded'");
        assert_eq!(linked.fetch_all(site.database.pool()).await.unwrap(), ids[..1]);
    }
}

#[tokio::test]
async fn an_access_token_needs_the_named_audience_and_keys() {
    let key = SigningKey::generate(SigningAlgorithm::Es256).unwrap();
    let keys = json!({ "keys": [key.jwk()] });
    let site = site(move |_| ("200 OK", keys.clone())).await;
    let (issuer, management, uri) = ("https://id.example", "https://signals.example", site.receiving.uri());
    for as_variables in [false, true] {
        let flags = ["--ssf", "--issuer", issuer, "--signing-key", RSA_KEY, "--ssf-key", &site.key];
        let settings = [("ssf-management", management), ("ssf-token-audience", "signals"), ("ssf-token-keys", &uri)];
        let serve = serve(&site, as_variables, &flags, &settings).await;
        for (audience, status) in [("signals", 200), (management, 401)] {
            let exp = chrono::Utc::now().timestamp() + 3600;
            let claims = json!({ "iss": issuer, "aud": audience, "exp": exp, "sub": "a", "client_id": "a", "scope": "ssf.read" });
            let header = format!("Authorization: Bearer {}\r\n", key.sign_jwt("at+jwt", &claims).unwrap());
            request(serve.address(), "GET /ssf/stream", &header, "").await.is(status);
        }
    }
}
