//! `postrider erase` finds the person first, and never guesses.

use serde_json::json;

use crate::web::api::ApiServer;
use crate::web::api::plans::answer;

const ADA: &str = "select postrider.put_account('42', 'ada', 'ada@rcpt.example'),
                          postrider.send_mail('{ada@rcpt.example}', 'Hello', 'Hello', delay => '1 hour')";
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
async fn erase_accepts_every_listed_id_or_address_and_is_idempotent() {
    let site = ApiServer::new().await;
    let owner = site.sql("select postrider.account_id('42')::text").await;
    let by_address = site.sql("select postrider.mail_owner(null, 'ada@rcpt.example')::text").await;
    for (name, erasures) in ["42", "Ada@rcpt.example", &owner, &by_address].into_iter().zip(1..) {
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
async fn a_script_cannot_erase_the_holder_of_a_handle() {
    let site = ApiServer::new().await;
    site.sql(ADA).await;
    let dry = site.run(&["erase", "ada", "--dry-run", "--yes"]).await;
    assert!(dry.stderr.contains(FOUND), "{dry:?}");
    site.run(&["erase", "ada", "--yes"]).await.failed(2, &["is a handle", "--account 42"]);
    assert_eq!(site.handles().await, "ada");

    // The next person takes the erased id as her handle.
    site.run(&["erase", "42", "--yes"]).await.ok();
    site.sql("select postrider.put_account('43', '42')").await;
    site.run(&["erase", "42", "--yes"]).await.failed(2, &["is a handle", "--account 43"]);

    // These handles are also an id and an address.
    site.sql("select postrider.put_account('7', '7'), postrider.put_account('8', 'b@rcpt.example', 'b@rcpt.example')")
        .await;
    for name in ["7", "b@rcpt.example"] {
        site.run(&["erase", name, "--yes"]).await.ok();
    }
    assert_eq!(site.handles().await, "42");
}

#[tokio::test]
async fn waiting_urgent_mail_remains_in_both_spellings_of_its_domain() {
    let site = ApiServer::new().await;
    site.sql(&MAIL_TO_BOTH.replace(", delay => '1 hour'", "")).await;
    let by_address = ["erase", "--address", SPELLINGS[0], "--yes"];
    for command in [&by_address[..], &[&by_address[..], &["--account", "7"]].concat()] {
        assert_eq!(site.run(command).await.ok(), "erased 0 deliveries; 2 remaining\n", "{command:?}");
    }
}

#[tokio::test]
async fn a_person_without_an_account_is_found_by_her_deliveries_or_by_the_history() {
    let site = ApiServer::new().await;
    site.sql(
        "select postrider.send_mail('{ida@rcpt.example}', 'Hello', 'Hello', account => '7', delay => '1 hour'),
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
    site.sql("select postrider.put_account('42', 'ada', null), postrider.put_account('43', 'bob', 'ada@rcpt.example')")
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

const SPELLINGS: [&str; 3] = ["ida@mühle.example", "ida@xn--mhle-0ra.example", "\u{202a}Ida@MÜHLE.example\u{202c}"];
const MAIL_TO_BOTH: &str =
    "select postrider.send_mail('{ida@mühle.example, ida@xn--mhle-0ra.example, ida@muhle.example}',
                                'Hello', 'Hello', delay => '1 hour')";

#[tokio::test]
async fn the_search_holds_and_erasure_find_both_spellings_of_an_international_domain() {
    let site = ApiServer::new().await;
    let held = "select count(*)::text from postrider.delivery_holds";
    for address in SPELLINGS {
        site.sql(MAIL_TO_BOTH).await;
        for to in [address, &address[address.find('@').unwrap()..]] {
            let listed = site.run(&["deliveries", "list", "--status", "pending", "--to", to, "--json"]).await.ok();
            assert_eq!(listed.matches("\"pending\"").count(), 2, "{to}: {listed}");
        }

        site.run(&["deliveries", "hold", "--channel", "email", "--owner", address]).await.ok();
        assert_eq!(site.sql(held).await, "1", "{address}");
        site.run(&["deliveries", "release", "--channel", "email", "--owner", SPELLINGS[0]]).await.ok();
        assert_eq!(site.sql(held).await, "0", "{address}");

        let erased = site.run(&["erase", "--address", address, "--yes"]).await;
        assert_eq!(erased.stderr, "");
        assert_eq!(erased.ok(), "erased 2 deliveries; 0 remaining\n", "{address}");
    }
}

#[tokio::test]
async fn another_spelling_of_an_address_erases_no_other_account() {
    let site = ApiServer::new().await;
    let [readable, encoded, _] = SPELLINGS;
    let ida = format!("select postrider.put_account('7', 'ida', '{encoded}')");
    site.sql(&ida).await;
    site.sql(MAIL_TO_BOTH).await;
    let by_stranger = site.run(&["erase", "--account", "8", "--address", readable, "--yes"]).await;
    assert_eq!(by_stranger.ok(), "erased 0 deliveries; 0 remaining\n");
    assert_eq!(site.run(&["erase", "--account", "7", "--yes"]).await.ok(), "erased 2 deliveries; 0 remaining\n");

    site.sql(&format!("{ida}, postrider.put_account('8', 'bob', '{readable}')")).await;
    site.run(&["erase", "--address", readable, "--yes"]).await.ok();
    assert_eq!(site.handles().await, "ida");
    let dry = site.run(&["erase", readable, "--dry-run"]).await;
    assert!(dry.stderr.contains("found the account 7"), "{dry:?}");
}

/// Earlier releases stored an address with its invisible characters.
#[tokio::test]
async fn a_pasted_address_that_an_account_has_erases_no_account_with_the_clean_one() {
    let site = ApiServer::new().await;
    let pasted = "\u{200b}ida@rcpt.example";
    site.sql("select postrider.put_account('8', 'former', 'former@rcpt.example')").await;
    site.sql(&format!("update postrider_identity.email_addresses set address = '{pasted}' returning address")).await;
    site.sql("select postrider.put_account('7', 'ida', 'ida@rcpt.example')").await;

    site.run(&["erase", "--address", pasted, "--yes"]).await.ok();

    assert_eq!(site.handles().await, "ida");
}
