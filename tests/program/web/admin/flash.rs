//! A confirmation is shown only while it is true, and a plan says what it will not send.

use super::{Page, between, header, shows, unescaped};

#[tokio::test]
async fn a_confirmation_ends_when_another_operator_undoes_its_action() {
    let page = Page::start().await;
    let id = page.endpoint("acme").await;
    page.trouble("acme", 1, "404", None).await;
    let delivery = format!("/deliveries/{}", page.sql("select id from postrider.deliveries").await[0]);
    let [hold, release, cancel, retry] =
        ["hold", "release", "cancel", "retry"].map(|action| format!("{delivery}/{action}"));
    let of_customer = |action| ("/holds", vec![("act", action), ("channel", "webhook"), ("owner", "acme")]);
    let of_endpoint = |action| ("/channels/webhook", vec![("act", action), ("owner", &*id)]);
    let of_channel = |action| ("/channels/webhook", vec![("act", action)]);
    let of_mail = |action| ("/holds", vec![("act", action)]);

    for (action, words, opposite, opposite_words) in [
        (of_mail("hold-mail"), "All mail is stopped", of_mail("release-mail"), "Mail is sent again"),
        (of_customer("hold"), "The hold has begun", of_customer("release"), "The hold has ended"),
        (of_endpoint("hold"), "The hold has begun", of_endpoint("release"), "The hold has ended"),
        ((&*hold, vec![]), "The hold has begun", (&*release, vec![]), "The hold has ended"),
        (of_channel("hold"), "Channel held", of_channel("release"), "Channel released"),
    ] {
        let done = page.post(action.0, &action.1).await;
        shows(&page.follow(&done).await, &[words], &[]);
        let undone = page.post(opposite.0, &opposite.1).await;
        shows(&page.follow(&done).await, &[], &[words]);
        shows(&page.follow(&undone).await, &[opposite_words], &[]);
        page.post(action.0, &action.1).await;
        shows(&page.follow(&undone).await, &[], &[opposite_words]);
        page.post(opposite.0, &opposite.1).await;
    }

    page.post(&hold, &[]).await;
    let cancelled = page.post(&cancel, &[]).await;
    shows(&page.follow(&cancelled).await, &[">Cancelled.<"], &[]);
    let retried = page.post(&retry, &[]).await;
    shows(&page.follow(&cancelled).await, &[], &["class=\"done\""]);
    shows(&page.follow(&retried).await, &["not sent until the hold ends"], &[]);
    page.post(&cancel, &[]).await;
    shows(&page.follow(&retried).await, &[], &["class=\"done\""]);
}

#[tokio::test]
async fn the_plan_of_a_retry_counts_the_deliveries_that_are_held() {
    let page = Page::start().await;
    let held = page.endpoint("acme").await;
    page.endpoint("globex").await;
    page.trouble("acme", 3, "410", Some("1 hour")).await;
    page.trouble("globex", 2, "404", Some("1 hour")).await;
    shows(&page.get("/confirm?act=retry-all").await, &["Retry 5 deliveries?"], &["Held:", "name=\"held\""]);

    page.sql(&format!(
        "insert into postrider.delivery_holds (channel, owner, kind) values ('webhook', '{held}', 'automatic')"
    ))
    .await;
    shows(&page.get("/confirm?act=retry-all").await, &["Held: 3.", "wait until it ends"], &["sent again now"]);
    let told = page.run(&["deliveries", "retry", "--channel", "webhook", "--dry-run"]).await;
    shows(&format!("{}{}", told.stdout, told.stderr), &["Held: 3."], &[]);

    page.post("/channels/webhook", &[("act", "hold")]).await;
    let plan = page.get("/confirm?act=retry-all").await;
    let fields = ["plan", "held"].map(|name| (name, between(&plan, &format!("name=\"{name}\" value=\""), "\"")));
    let done = page.post("/operations", &fields).await;
    assert!(header(&done, "location").starts_with("/admin/operations/"));
    shows(&page.follow(&done).await, &["A hold covered 5 of them"], &[]);
}

#[tokio::test]
async fn a_retry_of_all_statuses_offers_the_cancelled_deliveries_that_it_leaves_out() {
    let page = Page::start().await;
    page.endpoint("acme").await;
    page.trouble("acme", 2, "404", Some("1 hour")).await;
    shows(&page.get("/confirm?act=retry-all&customer=acme").await, &[], &["Left out"]);

    page.sql("update postrider.deliveries set status = 'cancelled'").await;
    let plan = page.get("/confirm?act=retry-all&customer=acme").await;
    shows(&plan, &["Cancelled: 2."], &["can be retried"]);
    let offered = page.get(&format!("/confirm{}", unescaped(between(&plan, "href=\"/admin/confirm", "\"")))).await;
    shows(&offered, &["Retry 2 deliveries?", "customer: <strong>acme"], &["Left out"]);
}
