//! Events and mail that the API records.

mod bounded;
mod senders;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mail_parser::MessageParser;
use postrider::local::mailbox::Mailbox;
use serde_json::{Value, json};
use sqlx::Connection;

use super::{ApiServer, Client};
use support::eventually;
use support::program::{TIMEOUT, secret};

const COUNT: &str = "select count(*) from postrider.deliveries";
const JSON: &str = "Content-Type: application/json\r\n";

#[tokio::test]
async fn an_event_is_recorded_once_however_its_request_is_repeated() {
    let site = ApiServer::new().await;
    let (first, second) = tokio::join!(site.serve_idle(&[]), site.serve_idle(&[]));
    let token = site.token(&["backend", "--allow", "events,tokens"]).await;
    let [one, other] = [&first, &second].map(|serve| Client { serve, token: &token });
    for (customer, wanted) in [("acme", "invoice.*"), ("acme", "*"), ("acme", "user.*"), ("globex", "*")] {
        one.add("/endpoints", json!({ "customer": customer, "url": "https://a.example.com", "event_types": [wanted] }))
            .await;
    }
    let event = r#"{"customer": "acme", "event_type": "invoice.paid", "data": {"wei": 123456789012345678901}, "reference": "invoice 7"}"#;
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let headers = format!("{JSON}Idempotency-Key: seven\r\ntraceparent: {trace}\r\n");
    let send = async |client: Client<'_>| client.raw("POST /events", &headers, event).await.is(202);
    let (recorded, b, c, d) = tokio::join!(send(one), send(other), send(one), send(other));
    assert_eq!([&b, &c, &d], [&recorded; 3]);
    let rows = "select jsonb_agg(id order by id) from postrider.deliveries
                 where subject = 'acme' and metadata ->> 'reference' = 'invoice 7' and traceparent is not null
                   and payload -> 'data' ->> 'wei' = '123456789012345678901'";
    let rows: Value = site.sql(&format!("select ({rows})::text")).await.parse().unwrap();
    assert_eq!((&rows, site.sql(COUNT).await.as_str()), (&recorded["deliveries"], "2"));

    // The first was delivered, and cleanup has deleted it.
    site.sql("delete from postrider.deliveries").await;
    assert_eq!((send(other).await, site.sql(COUNT).await), (recorded, "0".to_owned()));

    let mut event = json!({ "customer": "nobody", "event_type": "invoice.paid", "data": "x".repeat(200_000) });
    one.send_once("POST /events", "seven", event.clone()).await.refused(422, "another request");
    assert_eq!(one.send_once("POST /events", "eight", event.clone()).await.is(202), json!({ "deliveries": [] }));
    event["data"] = json!("x".repeat(300_000));
    one.send("POST /events", event).await.refused(422, "262144");
    let malformed = json!({ "customer": "acme", "event_type": "invoice paid", "data": {} });
    one.send("POST /events", malformed).await.refused(422, "a type such as invoice.paid");
    for (escape, words) in [(r"\ud83d", "half a surrogate pair"), (r"\u0000", "a NUL character")] {
        let event = format!(r#"{{"customer": "acme", "event_type": "note.added", "data": "Great {escape}"}}"#);
        one.raw("POST /events", JSON, &event).await.refused(422, words);
    }
    let mail = json!({ "recipients": ["ada@rcpt.example"], "subject": "Hello", "text": "Hello" });
    one.send("POST /mail", mail).await.refused(403, "--allow mail");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_event_gives_way_to_a_host_that_locks_its_keys_in_another_order() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend", "--allow", "events,tokens"]).await;
    let api = Client { serve: &serve, token: &token };
    for wanted in [["both", "first"], ["both", "second"]] {
        let endpoint =
            json!({ "customer": "acme", "url": "https://a.example.com", "event_types": wanted, "is_ordered": true });
        api.add("/endpoints", endpoint).await;
    }
    let mut host = site.database.connect().await;
    let mut login = host.begin().await.unwrap();
    let record = |kind| sqlx::query("select postrider.send_webhook('acme', $1, '{}')").bind(kind);
    record("second").execute(&mut *login).await.unwrap();

    // It locks the first key and waits for the second, until it gives up.
    let event = json!({ "customer": "acme", "event_type": "both", "data": {} });
    api.send_once("POST /events", "key", event.clone()).await.refused(503, "another transaction has locked");
    record("first").execute(&mut *login).await.unwrap();
    login.commit().await.unwrap();
    api.send_once("POST /events", "key", event).await.is(202);
    assert_eq!(site.sql(COUNT).await, "4");
}

#[tokio::test]
async fn a_mail_is_sealed_by_the_server_and_arrives_once_with_its_attachment() {
    let (site, mailbox) = (ApiServer::new().await, Mailbox::start(None).await.unwrap());
    let (relay, key) = (format!("smtp+plain://{}", mailbox.address()), secret(&site.scratch, "seal.key"));
    let flags = ["--smtp-url", &relay, "--mail-from", "post@mill.example", "--seal-key", &key];
    let (serve, keyless) = tokio::join!(site.serve(&flags), site.serve_idle(&[]));
    let token = site.token(&["backend", "--allow", "mail,tokens"]).await;
    let [api, keyless] = [&serve, &keyless].map(|serve| Client { serve, token: &token });
    site.sql("update postrider.channels set held_since = now(), held_by = 'kim' where name = 'email'").await;

    let code = |code: &str| {
        json!({ "recipients": ["Ada <ada@rcpt.example>"], "subject": "Your code", "text": code, "seal": true,
                "dedup_key": "code", "replace": true, "reference": "sign-in" })
    };
    keyless.send_once("POST /mail", "a", code("hush-1")).await.refused(409, "--seal-key");
    api.send_once("POST /mail", "a", code("hush-1")).await.is(202);
    let send = async || api.send_once("POST /mail", "b", code("hush-2")).await.is(202);
    let (recorded, repeated) = tokio::join!(send(), send());
    assert!(recorded == repeated && recorded["is_sealed"] == true, "{recorded} {repeated}");
    let stored = "select concat((select jsonb_agg(d) from postrider.deliveries d), (select jsonb_agg(e) from postrider.events e),
                                (select jsonb_agg(r) from postrider.api_requests r))";
    let stored = site.sql(stored).await;
    assert!(stored.contains("sign-in") && !support::reveals(&stored, "hush"), "{stored}");
    site.sql("update postrider.channels set held_since = null, held_by = null").await;
    let statuses = "select string_agg(status, ' ' order by id) from postrider.deliveries";
    eventually(TIMEOUT, "the newest code arrives", async || site.sql(statuses).await == "cancelled succeeded").await;
    assert_eq!((send().await, site.sql(COUNT).await), (recorded, "2".to_owned()));
    assert!(mailbox.take()[0].text().contains("hush-2"));

    // It is larger than the default limit of axum's extractors.
    let file: Vec<u8> = (0..=250).cycle().take(1_700_000).collect();
    let attachments =
        json!([{ "filename": "7.pdf", "content": BASE64_STANDARD.encode(&file), "content_type": "application/pdf" }]);
    let invoice = json!({ "recipients": ["ada@rcpt.example"], "subject": "Invoice", "text": "Thanks", "attachments": attachments });
    api.send("POST /mail", invoice).await.is(202);
    eventually(TIMEOUT, "the invoice arrives", async || !mailbox.received().is_empty()).await;
    let text = mailbox.take()[0].text();
    assert!(MessageParser::default().parse(&text).unwrap().attachments().next().unwrap().decoded() == file);

    let news = json!({ "recipients": ["bob@rcpt.example"], "subject": "News", "html": "<p>News", "bulk": true, "seal": false });
    let news = api.send("POST /mail", news).await.is(202);
    let delivery = api.ask(&format!("GET /deliveries/{}", news["deliveries"][0].as_str().unwrap())).await.is(200);
    assert_eq!((&news["is_sealed"], &delivery["channel"]), (&json!(false), &json!("announcement")));

    let before = site.sql(COUNT).await;
    for (change, words) in [
        (json!({ "recipients": ["ada"] }), "not an e-mail address"),
        (json!({ "subject": "hush\nagain" }), "line break"),
        (json!({ "template": "alert" }), "one kind of content"),
        (json!({ "text": null }), "subject with text"),
        (json!({ "replace": true }), "dedup_key"),
        (json!({ "attachments": [{ "filename": "a", "content": "hush!" }] }), "not base64"),
    ] {
        for seal in [true, false] {
            let mut mail =
                json!({ "recipients": ["ada@rcpt.example"], "subject": "Hello", "text": "hush", "seal": seal });
            mail.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let refused = api.send("POST /mail", mail).await.refused(422, words);
            assert!(!refused.json.to_string().contains("hush"), "{refused:?}");
        }
    }
    assert_eq!(site.sql(COUNT).await, before);
    assert!(!serve.terminate().await.contains("hush"));
}
