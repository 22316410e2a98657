//! The API refuses a sender or a template whose mail would only wait, because its caller sees the refusal.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use postrider::local::mailbox::Mailbox;
use serde_json::json;

use super::COUNT;
use crate::web::api::{ApiServer, Client};
use support::eventually;
use support::program::{TIMEOUT, secret};

#[tokio::test]
async fn a_sender_in_a_domain_that_no_replica_allows_is_refused_and_nothing_is_recorded() {
    let (site, mailbox) = (ApiServer::new().await, Mailbox::start(None).await.unwrap());
    let (relay, key) = (format!("smtp+plain://{}", mailbox.address()), secret(&site.scratch, "seal.key"));
    let serve = site.serve(&["--smtp-url", &relay, "--mail-from", "post@mill.example", "--seal-key", &key]).await;
    let token = site.token(&["backend", "--allow", "mail"]).await;
    let api = Client { serve: &serve, token: &token };
    let offers = "select count(*) from postrider.replicas where channels #> '{email,offers}' ? 'domains'";
    eventually(TIMEOUT, "the replica names its domains", async || site.sql(offers).await == "1").await;

    let mime = |header: &str| BASE64_STANDARD.encode(format!("{header}\n\nHello"));
    for (mut mail, is_allowed) in [
        (json!({ "subject": "a", "text": "b", "sender": "a@bank.example" }), false),
        (json!({ "subject": "a", "text": "b", "sender": "a@[127.0.0.1]" }), false),
        (json!({ "mime": mime("From: Bank <a@Bank.example>") }), false),
        (json!({ "mime": mime("From: a@bücher.example") }), false),
        (json!({ "mime": mime("From: a@mill.example\nSender: a@bank.example") }), false),
        (json!({ "mime": mime("From: a@bank.example"), "sender": "a@mill.example" }), false),
        (json!({ "mime": mime("From: a@MILL.example"), "sender": "Mill <a@mill.example>" }), true),
    ] {
        for seal in [true, false] {
            mail["recipients"] = json!(["ada@rcpt.example"]);
            mail["seal"] = json!(seal);
            let response = api.send("POST /mail", mail.clone()).await;
            if is_allowed {
                response.is(202);
            } else {
                response.refused(422, "--mail-domain");
            }
        }
    }
    assert_eq!(site.sql(COUNT).await, "2");
}

#[tokio::test]
async fn a_template_that_no_running_replica_has_is_refused_and_nothing_is_recorded() {
    let (site, mailbox) = (ApiServer::new().await, Mailbox::start(None).await.unwrap());
    let (relay, key) = (format!("smtp+plain://{}", mailbox.address()), secret(&site.scratch, "seal.key"));
    let serve = site.serve(&["--smtp-url", &relay, "--mail-from", "post@mill.example", "--seal-key", &key]).await;
    let token = site.token(&["backend", "--allow", "mail"]).await;
    let api = Client { serve: &serve, token: &token };
    let offers = "select count(*) from postrider.replicas where channels #> '{email,offers}' ? 'domains'";
    eventually(TIMEOUT, "the replica names its templates", async || site.sql(offers).await == "1").await;

    let fields = json!({ "handle": "ada", "page": "https://mill.example" });
    for seal in [true, false] {
        let mail =
            |name| json!({ "recipients": ["ada@rcpt.example"], "template": name, "fields": fields, "seal": seal });
        api.send("POST /mail", mail("farewell")).await.refused(422, "there is no template farewell");
        api.send("POST /mail", mail("address_added")).await.is(202);
    }
    assert_eq!(site.sql(COUNT).await, "2");
}
