//! Sealed mail, the sealed headers and secrets of endpoints, and API tokens. No migration can rewrite them, so each release
//! must read those of earlier ones.

use std::time::Duration;

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use postrider::channels::mail::Mail;
use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::queue::Operator;
use postrider::receivers::{self, Change};
use postrider::send::Outbox;
use postrider::web::api::tokens::{self, Scope};
use postrider::web::api::{Api, router};
use serde_json::Value;
use sqlx::PgConnection;

use crate::upgrade::dump::{self, Tokens};
use crate::upgrade::fixture::{UpgradeFixture, loopback, seal_key, webhook_key};
use crate::upgrade::receivers::Mood;
use crate::upgrade::{dumps_since, http};
use support::{eventually, migrate};

const SOON: Duration = Duration::from_secs(60);

// The dumps of releases hold these values, so they never change.
const CUSTOMER: &str = "mill";
const HEADERS: [(&str, &str); 2] = [("x-api-key", "key of the mill"), ("authorization", "Bearer of-the-mill")];
const IMPORTED_SECRET: &[u8] = b"a secret of another sender";
const RECIPIENTS: [&str; 2] = ["zoe@sealed.example", "bob@sealed.example"];
const TEXT: &str = "Grüße! Your code is 493 817.";
const HTML: &str = "<b>493 817</b>";
const MIME: &str =
    "From: no-reply@id.example\r\nTo: eve@sealed.example\r\nSubject: Finished\r\n\r\nYour code is 271 828.\r\n";

/// Stores each kind, and returns the tokens. The mail stays pending.
pub async fn store(connection: &mut PgConnection) -> Tokens {
    let key = seal_key();
    let mail = Mail::new("Your code", TEXT).with_sender("Codes <codes@id.example>").with_header("X-Tenant", "mill");
    Outbox::new()
        .send(connection, RECIPIENTS.into_iter().fold(mail.with_html(HTML), Mail::to).sealed(&key))
        .await
        .unwrap();
    Outbox::new().send(connection, Mail::mime(MIME).to("eve@sealed.example").sealed(&key)).await.unwrap();

    let mut settings = EndpointSettings::default();
    settings.customer = Some(CUSTOMER.to_owned());
    settings.secret = Some(format!("whsec_{}", BASE64_STANDARD.encode(IMPORTED_SECRET)).parse().unwrap());
    settings.key = Some(webhook_key());
    for (name, value) in HEADERS {
        settings.headers.set(name, value).unwrap();
    }
    // Headers are sealed for an origin, and the receivers' port differs in each test. Nothing is sent to this URL.
    let url = Some("https://hooks.mill.example/in");
    receivers::add(&Endpoints, connection, url, &settings, &loopback(), &operator()).await.unwrap();

    let mut added = Tokens::new();
    for (name, customer, is_read_only) in
        [("backend", None, false), ("read-only", None, true), ("customer", Some(CUSTOMER), false)]
    {
        let mut scope = Scope::default();
        (scope.customer, scope.is_read_only) = (customer.map(str::to_owned), is_read_only);
        added.insert(name.to_owned(), tokens::add(connection, name, &scope, &operator()).await.unwrap());
    }
    added
}

fn operator() -> Operator {
    Operator::new("kim").unwrap()
}

/// The first release that has these features.
const FIRST_RELEASE: &str = "0.2.0";

#[tokio::test]
async fn the_mail_headers_and_secrets_that_an_earlier_release_sealed_arrive_whole() {
    for (release, file) in dumps_since(FIRST_RELEASE) {
        let world = UpgradeFixture::new(Mood::Well).await;
        let database = dump::recover(&file, world.receivers.port()).await;
        let connection = &mut database.connect().await;
        move_endpoint(connection, world.receivers.url("/mill")).await;
        let event = sqlx::query("select postrider.send_webhook($1, 'flour.ground', '1')").bind(CUSTOMER);
        event.execute(&mut *connection).await.unwrap();
        let subsystem = world.start(&database).await;
        eventually(SOON, &format!("the sealed mail and the webhook of {release} arrive"), async || {
            let mails = world.mailbox.received().into_iter().filter(|mail| mail.to.ends_with("@sealed.example"));
            mails.count() == 3 && !world.receivers.requests_to("/mill").is_empty()
        })
        .await;
        subsystem.shut_down().await;

        for recipient in RECIPIENTS {
            let mail = world.mailbox.received_by(recipient).remove(0);
            let fields = ["Subject", "X-Tenant"].map(|name| mail.field(name).unwrap());
            assert_eq!(fields, ["Your code", "mill"], "{release}");
            assert_eq!(mail.plain_text().unwrap().trim_end(), TEXT, "{release}");
            assert!(mail.text().contains(HTML), "{release}");
            assert_eq!(mail.from, "codes@id.example", "{release}");
        }
        let finished = world.mailbox.received_by("eve@sealed.example").remove(0);
        assert_eq!(finished.field("Subject").unwrap(), "Finished", "{release}");
        assert!(finished.text().contains("Your code is 271 828."), "{release}");

        let request = world.receivers.requests_to("/mill").remove(0);
        let header = |name| request.header(name).unwrap_or_else(|| panic!("{release}: {name} is missing"));
        assert_eq!(HEADERS.map(|(name, _)| (name, header(name))), HEADERS, "{release}");
        let body = std::str::from_utf8(&request.body).unwrap();
        let signed = format!("{}.{}.{body}", header("webhook-id"), header("webhook-timestamp"));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, IMPORTED_SECRET), signed.as_bytes());
        assert_eq!(header("webhook-signature"), format!("v1,{}", BASE64_STANDARD.encode(signature)), "{release}");
    }
}

/// The change opens the stored headers, and seals them for the new origin.
async fn move_endpoint(connection: &mut PgConnection, url: String) {
    let id = sqlx::query_scalar("select id::text from postrider.webhook_endpoints where owner = $1").bind(CUSTOMER);
    let id: String = id.fetch_one(&mut *connection).await.unwrap();
    let endpoint = receivers::get(&Endpoints, connection, &id).await.unwrap().unwrap();
    let mut change = Change::<EndpointSettings>::default();
    (change.url, change.settings.key) = (Some(url), Some(webhook_key()));
    receivers::change(&Endpoints, connection, &endpoint, &change, &loopback(), &operator()).await.unwrap();
}

#[tokio::test]
async fn the_tokens_of_an_earlier_release_allow_what_they_allowed_and_no_more() {
    for (release, file) in dumps_since(FIRST_RELEASE) {
        let database = dump::restore(&file, 1).await;
        migrate(&mut database.connect().await).await;
        let (address, _) = http::serve(router(Api::new(database.options()))).await;
        let tokens = dump::tokens(&file);
        for (name, customers, status_of_change) in [
            ("backend", &["acme", CUSTOMER][..], 200),
            ("read-only", &["acme", CUSTOMER], 403),
            ("customer", &[CUSTOMER], 200),
        ] {
            let bearer = format!("Bearer {}", tokens[name]);
            let (status, _, page) = http::ask(address, "GET /endpoints", &bearer, "").await;
            assert_eq!(status, 200, "{release}, {name}: {page}");
            let page: Value = serde_json::from_str(&page).unwrap();
            let endpoints = page["items"].as_array().unwrap();
            let seen: Vec<_> = endpoints.iter().map(|endpoint| endpoint["customer"].as_str().unwrap()).collect();
            assert_eq!(seen, customers, "{release}, {name}");
            let change = format!("PATCH /endpoints/{}", endpoints.last().unwrap()["id"].as_str().unwrap());
            let (status, _, answer) = http::ask(address, &change, &bearer, r#"{"description": "flour"}"#).await;
            assert_eq!(status, status_of_change, "{release}, {name}: {answer}");
        }
    }
}
