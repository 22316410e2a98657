//! `postrider erase` finds the person first, and never guesses.

use serde_json::json;

use crate::web::api::ApiServer;
use crate::web::api::plans::answer;

const ADA: &str = "select postrider.put_account('42', 'ada', 'ada@rcpt.example'),
                          postrider.send_mail('{ada@rcpt.example}', 'Hello', 'Hello')";
const FOUND: &str = "found the account 42: handle ada, address ada@rcpt.example";

impl ApiServer {
    async fn handles(&self) -> String {
        self.sql("select string_agg(handle, ' ' order by handle) from postrider_identity.accounts").await
    }

    async fn erasures(&self) -> String {
        self.sql("select count(*)::text from postrider.events where kind = 'person_erased'").await
    }
}

#[tokio::test]
async fn erase_accepts_every_listed_identifier_and_is_idempotent() {
    let site = ApiServer::new().await;
    let owner = site.sql("select postrider.account_id('42')::text").await;
    let by_address = site.sql("select postrider.mail_owner(null, 'ada@rcpt.example')::text").await;
    for (name, erasures) in ["ada", "42", "Ada@rcpt.example", &owner, &by_address].into_iter().zip(1..) {
        site.sql(ADA).await;
        let dry = site.run(&["erase", name, "--dry-run"]).await;
        assert!(dry.stderr.contains(FOUND) && site.handles().await == "ada", "{name}: {dry:?}");
        let first = site.run(&["erase", name, "--yes"]).await;
        assert_eq!(first.stderr, "", "{name}");
        assert_eq!((first.ok().as_str(), site.handles().await.as_str()), ("erased 1 delivery; 0 remaining\n", ""));
        let second = site.run(&["erase", name, "--yes", "--json"]).await;
        assert!(second.stderr.contains("found nobody"), "{name}: {second:?}");
        assert_eq!(second.json(), json!({ "erased": 0, "remaining": 0, "found": false, "account": null }));
        assert_eq!(site.erasures().await, erasures.to_string(), "{name}");
    }
}

#[tokio::test]
async fn a_person_without_an_account_is_found_by_her_deliveries_or_by_the_history() {
    let site = ApiServer::new().await;
    site.sql(
        "select postrider.send_mail('{ida@rcpt.example}', 'Hello', 'Hello', account => '7'),
                postrider.log_out_client('shop', 'https://shop.example/logout', '7')",
    )
    .await;
    // Her logout has only the host's id.
    let owner = site.sql("select owner from postrider.deliveries where channel = 'email'").await;
    let done = site.run(&["erase", &owner, "--yes"]).await;
    assert!(done.stderr.contains("`postrider erase --account 7 "), "{done:?}");
    assert_eq!(done.ok(), "erased 1 delivery; 1 remaining\n");

    site.run(&["deliveries", "hold", "--channel", "email", "--owner", "bob@rcpt.example", "--by", "kim@rcpt.example"])
        .await
        .ok();
    assert_eq!(site.run(&["erase", "kim@rcpt.example", "--yes", "--json"]).await.json()["found"], true);
    assert_eq!(site.erasures().await, "2");
}

#[tokio::test]
async fn an_id_that_is_another_persons_handle_never_erases_that_person() {
    let site = ApiServer::new().await;
    site.sql(&format!("{ADA}, postrider.put_account('43', '42', 'bob@rcpt.example')")).await;
    let several =
        site.run(&["erase", "42", "--yes"]).await.failed(2, &["several people", "--account 42", "--account 43"]);
    assert!(!several.stderr.contains("@rcpt.example"), "{several:?}");
    site.run(&["erase", "--account", "ada", "--address", "ada@rcpt.example", "--yes"])
        .await
        .failed(2, &["found nobody", "--account 42"]);
    assert_eq!((site.handles().await.as_str(), site.erasures().await.as_str()), ("42 ada", "0"));

    let script = ["erase", "--account", "42", "--address", "ada@rcpt.example", "--yes"];
    site.run(&script).await.ok();
    let second = site.run(&script).await;
    assert!(second.stderr.contains("found nobody") && second.stderr.contains("account 43"), "{second:?}");
    assert_eq!(second.ok(), "erased 0 deliveries; 0 remaining\n");
    assert_eq!((site.handles().await.as_str(), site.erasures().await.as_str()), ("42", "1"));

    // A delivery is enough to show that the id is still in use.
    site.sql("select postrider.log_out_client('shop', 'https://shop.example/logout', '42')").await;
    site.run(&["erase", "42", "--yes"]).await.failed(2, &["several people"]);
}

#[tokio::test]
async fn confirming_an_erase_applies_only_to_the_account_shown() {
    let site = ApiServer::new().await;
    site.sql(ADA).await;
    let (question, terminal) = site.prompt("erase --address ada@rcpt.example").await;
    assert!(question.contains(FOUND) && question.contains("cannot be undone"), "{question}");
    site.sql(
        "select postrider.put_account('42', 'ada'); select postrider.put_account('43', 'bob', 'ada@rcpt.example')",
    )
    .await;
    let (has_succeeded, shown) = answer(terminal, "y").await;
    assert!(!has_succeeded && shown.contains("nothing was erased"), "{shown}");

    let (has_succeeded, shown) = answer(site.prompt("erase ada").await.1, "y").await;
    assert!(has_succeeded && site.handles().await == "bob", "{shown}");
}

#[tokio::test]
async fn a_script_gets_no_name_that_it_has_not_passed_and_an_announcement_counts() {
    let site = ApiServer::new().await;
    for name in ["--account=42", "42"] {
        site.sql(&format!("{ADA}, postrider.log_out_client('shop', 'https://shop.example/logout', '42')")).await;
        crate::channels::mail::email::announce(&site.database).await;
        let done = site.run(&["erase", name, "--yes", "--json"]).await;
        assert!(done.stderr.contains("erase --account 42") && !done.stderr.contains("ada@"), "{done:?}");
        let printed = done.json();
        assert_eq!(printed["account"], json!({ "id": "42", "handle": "", "address": null }));
        assert_eq!(printed["erased"], 2);
    }
}
