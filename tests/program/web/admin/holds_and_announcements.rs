//! Stopping all mail, withdrawing an announcement, and the truth about holds and unsent mail. Each is tried on the page, in
//! the API and on the command line.

use serde_json::{Value, json};

use super::{Page, between, shows, unescaped};
use crate::web::admin::served::send;
use support::eventually;
use support::program::TIMEOUT;

const MAIL: &str = "select (postrider.send_mail('{ada@rcpt.example}', 'Reset', 'Your link'))[1]";
const BULK_MAIL: &str = "select (postrider.send_mail('{bob@rcpt.example}', 'Offer', 'Buy', bulk => true))[1]";
const HELD: &str = "select name from postrider.channels where held_since is not null order by name";

impl Page {
    async fn backend_token(&self) -> String {
        format!("Bearer {}", self.run(&["tokens", "add", "backend"]).await.ok().trim())
    }

    async fn api(&self, token: &str, request: &str, body: &str) -> Value {
        let headers = [("Authorization", token), ("Content-Type", "application/json")];
        let (status, _, answer) = send(&self.serve, &request.replacen(' ', " /api/v1", 1), &headers, body).await;
        assert!(status < 300, "{request}: {answer}");
        serde_json::from_str(&answer).unwrap()
    }

    async fn settled(&self) {
        let pending = "select id from postrider.deliveries where status = 'pending'";
        eventually(TIMEOUT, "nothing is pending", async || self.sql(pending).await.is_empty()).await;
    }
}

#[tokio::test]
async fn one_action_holds_all_mail_and_one_releases_it() {
    let page = Page::start().await;
    let token = page.backend_token().await;
    let change = async |way: usize, act: &str| match way {
        0 => drop(page.follow(&page.post("/holds", &[("act", &format!("{act}-mail"))]).await).await),
        1 => assert_eq!(
            page.api(&token, &format!("POST /mail/{act}"), "").await["changed"],
            json!(["announcement", "email"])
        ),
        _ => drop(page.run(&["deliveries", act, "--all-mail", "--by", "kim"]).await.ok()),
    };
    for way in 0..3 {
        change(way, "hold").await;
        assert_eq!(page.sql(HELD).await, ["announcement", "email"]);
        page.sql(&format!("{MAIL}; {BULK_MAIL}")).await;
        change(way, "release").await;
        page.settled().await;
        assert_eq!(page.mailbox.received().len(), 2 * (way + 1));
    }
    assert_eq!(page.api(&token, "POST /mail/release", "").await["changed"], json!([]));
    page.run(&["deliveries", "release", "--all-mail", "--by", "kim"]).await.failed(3, &["no channel of mail is held"]);
    let half = page.run(&["deliveries", "hold", "--channel", "email", "--all", "--by", "kim"]).await;
    assert!(half.stderr.contains("announcements and bulk mail still go out"), "{half:?}");
    assert_eq!(page.sql(HELD).await, ["email"]);

    // Resets can go on while a newsletter stays held.
    change(2, "hold").await;
    shows(&page.get("/channels/email").await, &["Release only email"], &[]);
    page.follow(&page.post("/channels/email", &[("act", "release")]).await).await;
    assert_eq!(page.sql(HELD).await, ["announcement"]);
}

#[tokio::test]
async fn every_page_list_and_summary_says_that_mail_is_held() {
    let page = Page::start().await;
    let token = page.backend_token().await;
    page.run(&["deliveries", "hold", "--all-mail", "--by", "nightshift"]).await.ok();
    let id = page.sql(MAIL).await.remove(0);
    let (delivery, told) = (format!("/deliveries/{id}"), "<strong>all mail is held</strong> by nightshift since");
    let paths = [
        "",
        "/deliveries",
        "/receivers",
        "/holds",
        "/replicas",
        "/history",
        "/channels/email",
        "/confirm?act=cancel-all",
    ];
    for path in paths.into_iter().chain([delivery.as_str()]) {
        shows(&page.get(path).await, &[told], &["Nothing is wrong", "Nothing is held", "Stop all mail"]);
    }
    for words in
        [&["list"][..], &["list", "--json"], &["show", &id], &["held"], &["summary"], &["owners", "--channel", "email"]]
    {
        let done = page.run(&[&["deliveries"], words].concat()).await;
        assert!(done.stderr.contains("all mail is held by nightshift"), "{words:?}: {done:?}");
    }
    for request in ["GET /summary", "GET /deliveries"] {
        assert_eq!(page.api(&token, request, "").await["held_channels"][1]["held_by"], "nightshift", "{request}");
    }
    assert_eq!(page.api(&token, &format!("GET {delivery}"), "").await["is_channel_held"], true);
    assert_eq!(page.mailbox.received().len(), 0);
}

#[tokio::test]
async fn a_hold_or_release_that_changes_nothing_is_not_reported_as_done() {
    let page = Page::start().await;
    page.sql(&format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types) values (gen_random_uuid(), 'acme', '{}', '{{*}}')",
        page.receiving.uri()
    ))
    .await;
    let hold =
        async |channel, owner| page.post("/holds", &[("act", "hold"), ("channel", channel), ("owner", owner)]).await;
    shows(
        &hold("webhook", "Acme").await.2,
        &["Nothing was done: webhook has no customer “Acme”; did you mean “acme"],
        &[],
    );
    assert_eq!(page.sql("select owner from postrider.delivery_holds").await, [""; 0]);
    shows(&page.follow(&hold("webhook", "acme").await).await, &["The hold has begun", "customer, webhook"], &[]);
    shows(&page.follow(&hold("email", "eve@rcpt.example").await).await, &["Nothing was stopped"], &["has begun"]);
    let mistyped = page.run(&["deliveries", "hold", "--channel", "webhook", "--owner", "Acme", "--by", "kim"]).await;
    assert!(
        mistyped.stderr.starts_with("nothing was stopped") && mistyped.stderr.contains("mean acme"),
        "{mistyped:?}"
    );

    page.follow(&page.post("/channels/email", &[("act", "hold")]).await).await;
    let path = format!("/deliveries/{}", page.sql(MAIL).await[0]);
    shows(&page.get(&path).await, &["announcements and bulk mail still go out"], &["Release its receiver"]);
    page.post(&format!("{path}/hold"), &[]).await;
    let released = page.follow(&page.post(&format!("{path}/release"), &[]).await).await;
    shows(&released, &["while the whole channel is held"], &["The hold has ended"]);
    let released = page.follow(&page.post("/channels/webhook", &[("act", "release")]).await).await;
    shows(&released, &["Nothing was changed: the channel was not held"], &[]);
}

#[tokio::test]
async fn a_withdrawal_cancels_one_announcement_and_no_other_mail() {
    let page = Page::start().await;
    let token = page.backend_token().await;
    page.run(&["deliveries", "hold", "--all-mail", "--by", "kim"]).await.ok();
    let mut ids = Vec::new();
    for subject in ["By page", "By API", "By command", "Stays"] {
        ids.push(page.announce(subject, 2).await);
    }
    // Even bulk mail whose subject is the announcement's id stays.
    let bulk = page.sql(&format!("{MAIL}; {BULK_MAIL}")).await.remove(1);
    page.sql(&format!("update postrider.deliveries set subject = '{}' where id = '{bulk}'", ids[0])).await;

    shows(&page.get("").await, &["By page", "By API", "By command", "Stays"], &[]);
    let its_page = page.get(&format!("/announcements/{}", ids[0])).await;
    let confirm = page.get(&format!("/confirm{}", unescaped(between(&its_page, "href=\"/admin/confirm", "\"")))).await;
    shows(&confirm, &["Cancel 2 deliveries?", "<strong>By page</strong>"], &[]);
    page.post("/operations", &[("plan", between(&confirm, "name=\"plan\" value=\"", "\""))]).await;
    let plan = page.api(&token, &format!("POST /plans?announcement={}", ids[1]), r#"{"action": "cancel"}"#).await;
    assert_eq!(page.api(&token, &format!("POST /plans/{}/run", plan["id"].as_str().unwrap()), "").await["changed"], 2);
    let told = page.run(&["deliveries", "cancel", "--announcement", &ids[2], "--yes", "--by", "kim"]).await.ok();
    assert_eq!(told, "cancelled 2 deliveries\n");

    eventually(TIMEOUT, "the page's cancel has ended", async || !page.get("").await.contains("By page")).await;
    shows(&page.get("").await, &["Stays"], &["By API", "By command"]);
    page.run(&["deliveries", "release", "--all-mail", "--by", "kim"]).await.ok();
    page.settled().await;
    let sent = "select coalesce(an.subject, d.payload #>> '{message,address}') collate \"C\"
                  from postrider.deliveries d
                  left join postrider_identity.announcements an on an.id::text = d.payload ->> 'announcement'
                 where d.status = 'succeeded' order by 1";
    assert_eq!(page.sql(sent).await, ["Stays", "Stays", "ada@rcpt.example", "bob@rcpt.example"]);
    assert_eq!(page.mailbox.received().len(), 4);
}

#[tokio::test]
async fn an_announcement_shows_its_id_how_far_it_is_and_who_withdrew_it() {
    let page = Page::start().await;
    page.run(&["deliveries", "hold", "--channel", "announcement", "--all", "--by", "kim"]).await.ok();
    let id = page.announce("Draft only", 5).await;
    let path = format!("/announcements/{id}");
    let count = |name: &str, count: &str| format!("{name}: <strong>{count}</strong>");
    page.sql(&format!(
        "{BULK_MAIL};
         update postrider.deliveries set status = 'succeeded'
          where id in (select id from postrider.deliveries where subject = '{id}' limit 2)"
    ))
    .await;
    for path in ["", &path] {
        let counts = [count("People to e-mail", "5"), count("Have it", "2"), count("Waiting", "3")];
        shows(&page.get(path).await, &[&id, "mia", "its channel is held", &counts[0], &counts[1], &counts[2]], &[]);
    }
    shows(&page.run(&["history", "--topic", "announcements"]).await.ok(), &[&id], &[]);

    page.run(&["deliveries", "cancel", "--announcement", &id, "--yes", "--by", "nightshift"]).await.ok();
    shows(&page.get(&path).await, &["were withdrawn", &count("Waiting", "0"), &count("Withdrawn", "3")], &[]);
    for flags in [["--about", &id], ["--topic", "announcements"]] {
        let history = page.run(&[&["history"], &flags[..]].concat()).await.ok();
        shows(&history, &["nightshift", "withdrew “Draft only”: cancelled 3 deliveries", "announced"], &[]);
    }
    page.sql("delete from postrider.deliveries where status = 'succeeded'").await;
    shows(&page.get(&path).await, &[&count("Deleted by cleanup or erased", "2")], &[]);

    // The counts of a large announcement stop early, but only those that must.
    page.sql(&format!(
        "select count(postrider.enqueue('announcement', n::text, 'account', '{{\"announcement\": \"{id}\"}}', subject => '{id}'))
           from generate_series(1, 10001) n"
    ))
    .await;
    shows(&page.get(&path).await, &[&count("Waiting", "10,000+"), &count("Withdrawn", "3")], &["Deleted by"]);
}

#[tokio::test]
async fn a_mail_that_succeeds_without_a_send_says_so_and_why_to_every_reader() {
    let page = Page::start().await;
    let token = page.backend_token().await;
    page.run(&["deliveries", "hold", "--all-mail", "--by", "kim"]).await.ok();
    page.announce("New terms", 2).await;
    page.sql("select postrider.put_account('u1', 'user1', 'user1@rcpt.example', active => false)").await;
    page.run(&["deliveries", "release", "--all-mail", "--by", "kim"]).await.ok();
    page.settled().await;
    assert_eq!(page.mailbox.received().len(), 1);
    let ids = page.sql("select id from postrider.deliveries order by owner = postrider.account_id('u1')::text").await;
    let (why, sent, unsent) = ("the account is disabled", &ids[0], &ids[1]);

    let results = format!("select concat_ws(' ', status, last_error) from postrider.results('{{{sent},{unsent}}}')");
    assert_eq!(page.sql(&results).await, ["succeeded", "succeeded not_a_recipient"]);
    shows(&page.get(&format!("/deliveries/{sent}")).await, &["has accepted it"], &["not sent"]);
    shows(
        &page.get(&format!("/deliveries/{unsent}")).await,
        &["is not sent", &why[1..]],
        &["has accepted it", ">succeeded<"],
    );
    shows(&page.get("/deliveries?error=not_a_recipient").await, &[unsent, ">not sent<"], &[sent]);
    for command in ["explain", "show"] {
        shows(&page.run(&["deliveries", command, unsent]).await.ok(), &[&why[1..]], &["has accepted it"]);
    }
    shows(&page.run(&["deliveries", "list", "--error", "not_a_recipient"]).await.ok(), &[unsent, "not sent"], &[sent]);
    for (id, is_unsent) in [(sent, false), (unsent, true)] {
        let shown = page.run(&["deliveries", "show", id, "--json"]).await.json();
        let answer = page.api(&token, &format!("GET /deliveries/{id}"), "").await;
        for (delivery, attempts) in [(&shown, "history"), (&answer, "attempts")] {
            assert_eq!(delivery["status"], "succeeded");
            assert_eq!(delivery["not_sent"].as_str().is_some_and(|words| words.contains(why)), is_unsent, "{delivery}");
            assert_eq!(delivery[attempts][0]["error"] == "not_a_recipient", is_unsent, "{delivery}");
        }
    }
}

#[tokio::test]
async fn a_held_person_is_named_by_her_address_or_by_that_of_her_mail() {
    let page = Page::start().await;
    page.sql(MAIL).await;
    page.settled().await;
    for name in ["ada@rcpt.example", "eve@rcpt.example", "9"] {
        page.post("/holds", &[("act", "hold"), ("channel", "email"), ("owner", name)]).await;
    }
    let named = ["ada@rcpt.example", "eve@rcpt.example", "appears with the first mail"];
    shows(&page.get("/holds?addresses=shown").await, &named, &["carl@"]);
    assert_eq!(page.sql("select count(*)::text from postrider.delivery_holds").await, ["3"]);

    page.sql("select postrider.send_mail('{carl@rcpt.example}', 'Hello', 'Hello', account => '9')::text").await;
    for path in ["/holds", "/history"] {
        shows(&page.get(path).await, &["…@rcpt.example", "Show addresses"], &["ada@", "carl@"]);
        let shown = page.get(&format!("{path}?addresses=shown")).await;
        shows(&shown, &["ada@rcpt.example", "carl@rcpt.example"], &["appears with the first mail"]);
    }
}

#[tokio::test]
async fn a_name_that_means_two_people_holds_nobody() {
    let page = Page::start().await;
    page.sql("select postrider.put_account('42', 'ada')::text || postrider.put_account('7', '42')::text").await;
    let refused = page.post("/holds", &[("act", "hold"), ("channel", "email"), ("owner", "42")]).await;
    shows(&refused.2, &["Nothing was done", "can mean two people"], &[]);
    assert_eq!(page.sql("select owner from postrider.delivery_holds").await, [""; 0]);
}
