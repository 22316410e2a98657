//! The command, the page and the API ask alike before new groups add or disable people.

use serde_json::json;

use super::{Page, shows};
use crate::web::api::{ApiServer, Client};

const FILLED: &str = "
    select postrider.put_group('acme', 'Acme'), postrider.put_group('big co', 'Big');
    select postrider.put_account(who, who) from unnest('{ada,uli,gus}'::text[]) who;
    select postrider.put_member('acme', 'ada'), postrider.put_member('acme', 'uli'), postrider.put_member('big co', 'gus')";
const LINK: &str = "
    insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content)
    select d.id, postrider.account_id(who), 'user', who, '{}'
      from postrider_identity.scim_destinations d, unnest('{ada,uli}'::text[]) who";
const ADD: [&str; 7] =
    ["scim", "add", "--name=app", "--url=https://app.example/scim", "--authorization=env:APP", "--group", "acme"];
const QUESTION: &str = "add 1 person at the destination and disable 2";

/// The destination has Ada and Uli of Acme. It is held, so that no attempt changes those links.
async fn filled() -> (Page, String) {
    let page = Page::start().await;
    page.sql(FILLED).await;
    let id = page.run(&ADD).await.ok().trim().to_owned();
    page.run(&["scim", "hold", "app"]).await.ok();
    page.sql(LINK).await;
    (page, id)
}

async fn groups(page: &Page) -> serde_json::Value {
    page.run(&["scim", "list", "--json"]).await.json()[0]["groups"].clone()
}

#[tokio::test]
async fn the_command_changes_groups_only_with_consent() {
    let (page, _) = filled().await;
    page.run(&["scim", "set", "app", "--group", "big co"]).await.failed(2, &[QUESTION, "--yes"]);
    page.run(&["scim", "set", "app", "--group", "acne", "--yes"]).await.failed(2, &["no group with the id \"acne\""]);
    assert_eq!(groups(&page).await, json!(["acme"]));

    page.run(&["scim", "set", "app", "--group", "big co", "--yes"]).await.ok();
    assert_eq!(groups(&page).await, json!(["big co"]));
    shows(&page.run(&["history"]).await.ok(), &["groups: acme → big co"], &[]);

    page.sql("select postrider.remove_group('big co')").await;
    shows(&page.run(&["deliveries", "summary"]).await.ok(), &["Nobody is sent to the SCIM"], &[]);
    shows(&page.get("").await, &["Nobody is sent to the SCIM"], &[]);

    page.run(&["scim", "set", "app", "--everyone", "--yes"]).await.ok();
    assert_eq!(groups(&page).await, json!(null));
}

#[tokio::test]
async fn the_page_changes_groups_only_with_consent() {
    let (page, id) = filled().await;
    let form = page.get(&format!("/receivers/destination?owner={id}")).await;
    shows(&form, &[">acme</textarea>"], &["Yes, change"]);
    assert_eq!(page.submit(&form, &[("groups", "")]).await.0, 422, "an empty list must not mean everyone");

    let (status, _, asked) = page.submit(&form, &[("groups", "big co\r\n")]).await;
    assert_eq!(status, 422);
    shows(&asked, &[QUESTION, "name=\"confirmed\" value=\"1 2\""], &[]);
    assert_eq!(groups(&page).await, json!(["acme"]));

    page.follow(&page.submit(&asked, &[("groups", "big co\r\n"), ("confirmed", "1 2")]).await).await;
    assert_eq!(groups(&page).await, json!(["big co"]));
}

#[tokio::test]
async fn the_api_changes_groups_only_with_consent() {
    let site = ApiServer::new().await;
    site.sql(FILLED).await;
    let id = site.run(&ADD).await.ok().trim().to_owned();
    site.sql(LINK).await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let client = Client { serve: &serve, token: &token };

    let change = format!("PATCH /destinations/{id}");
    client.send(&change, json!({ "groups": [] })).await.refused(422, "at least one group");
    client.send(&change, json!({ "groups": ["big co"], "max_added": 1 })).await.refused(409, QUESTION);
    let changed =
        client.send(&change, json!({ "groups": ["big co"], "max_added": 1, "max_disabled": 2 })).await.is(200);
    assert_eq!(changed["groups"], json!(["big co"]));

    site.sql("select postrider.put_account('gus', 'gustav'), postrider.put_account('ada', 'adele')").await;
    assert_eq!(client.ids("/deliveries?account=gus").await.len(), 1);
}

#[tokio::test]
async fn the_command_and_the_page_find_all_about_an_account_by_its_id() {
    let (page, _) = filled().await;
    page.sql(
        "select postrider.put_account('ada', 'ada', active => false), postrider.put_account('uli', 'uli', active => false);
         select postrider.log_out_client('shop', 'https://shop.example/out', subject => 'ada');
         select postrider.send_mail(array['a@rcpt.example'], 'Bye', 'Text', account => 'ada')",
    )
    .await;

    for filter in ["ada", "--account=ada"] {
        let listed = page.run(&["deliveries", "list", filter, "--json"]).await.json();
        let channels = Vec::from_iter(listed.as_array().unwrap().iter().map(|row| row["channel"].clone()));
        assert_eq!(channels, ["email", "backchannel_logout", "scim"], "{filter}");
    }
    assert_eq!(page.get("/deliveries?account=ada").await.matches("<tr data-row=").count(), 3);
}
