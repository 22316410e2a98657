//! A form that is sent again, to any replica, changes nothing twice and gets the first result.

use support::eventually;
use support::http::{FORM, Request};
use support::program::{Serve, TIMEOUT};

use super::{Page, between, header, shows};

const ENDPOINT: &str = "/receivers/endpoint";
const ACTIONS: &str = "select count(*) from postrider.events where is_act";
const RESERVATIONS: &str = "select count(*) from postrider.api_requests where result = ''";

fn secret(page: &str) -> &str {
    between(page, "class=\"secret\">", "<")
}

impl Page {
    /// Sends one form to both replicas at once, and then again. Returns the answer that all three must get: its
    /// location, or else its secret.
    async fn post_thrice(&self, other: &Serve, path: &str, fields: &[(&str, &str)]) -> String {
        let form = self.form(fields);
        let (first, second) = tokio::join!(self.post_to(&self.serve, path, &form), self.post_to(other, path, &form));
        let actions = self.sql(ACTIONS).await;
        let third = self.post_to(other, path, &form).await;
        assert_eq!(self.sql(ACTIONS).await, actions, "{path} {fields:?}");

        let [first, second, third] = [first, second, third].map(|answer| match answer.0 {
            303 => header(&answer, "location").to_owned(),
            _ => secret(&answer.2).to_owned(),
        });
        assert_eq!([&second, &third], [&first; 2], "{path} {fields:?}");
        first
    }
}

#[tokio::test]
async fn each_form_is_carried_out_once_although_two_replicas_get_it() {
    let page = Page::start().await;
    let (other, url) = (page.replica(&[]).await, page.receiving.uri());
    let post = async |path: &str, fields: &[(&str, &str)]| page.post_thrice(&other, path, fields).await;

    let added = post(ENDPOINT, &[("url", &url), ("customer", "acme"), ("event_types", "*"), ("bearer", "t0ken")]).await;
    let [id] = &page.sql("select id from postrider.webhook_endpoints").await[..] else { panic!("not one endpoint") };
    let owner = ("owner", id.as_str());
    let rotated = post(&format!("{ENDPOINT}/rotate"), &[owner, ("generation", "1")]).await;
    assert!(added.starts_with("whsec_") && rotated.starts_with("whsec_") && added != rotated);

    post(&format!("/deliveries/{}/again", page.delivered("acme").await), &[]).await;
    post("/channels/webhook", &[owner, ("act", "test")]).await;
    post(ENDPOINT, &[owner, ("description", "Shop"), ("act", "test")]).await;
    post("/channels/email", &[("act", "test"), ("address", "ada@rcpt.example")]).await;
    assert_eq!(page.sql("select count(*) from postrider.deliveries").await, ["5"]);

    page.trouble("acme", 1, "404", Some("1 hour")).await;
    let failed = page.sql("select id from postrider.deliveries where status = 'failed'").await.remove(0);
    for action in ["hold", "retry", "cancel", "release"] {
        post(&format!("/deliveries/{failed}/{action}"), &[]).await;
    }
    let plan = page.get("/confirm?act=retry-all&status=cancelled").await;
    post("/operations", &[("plan", between(&plan, "name=\"plan\" value=\"", "\""))]).await;
    assert!(post("/holds", &[("act", "hold-mail")]).await.ends_with("done=held_mail"));
    assert!(post(&format!("{ENDPOINT}/remove"), &[owner]).await.ends_with("done=removed"));

    let stored = page.sql("select r::text from postrider.api_requests r").await.concat();
    shows(&stored, &[id], &["whsec_", "t0ken", "ada@", "owner="]);
}

#[tokio::test]
async fn a_reload_does_not_undo_what_another_operator_did_since() {
    let page = Page::start().await;
    let stop = [("act", "hold-mail"), ("form_id", "first")];
    page.post("/holds", &stop).await;
    page.post("/holds", &[("act", "release-mail")]).await;
    shows(&page.follow(&page.post("/holds", &stop).await).await, &["Nothing is held"], &["is stopped"]);
}

#[tokio::test]
async fn a_repeat_shows_a_secret_only_while_it_is_new_and_current() {
    let page = Page::start().await;
    let add = [("url", "https://hooks.example.com/"), ("customer", "acme"), ("event_types", "*"), ("form_id", "add")];
    let added = page.post(ENDPOINT, &add).await.2;
    let id = between(&added, "name=\"owner\" value=\"", "\"");
    let rotate = [("owner", id), ("generation", "1"), ("form_id", "rotate")];
    page.post(&format!("{ENDPOINT}/rotate"), &rotate).await;
    shows(&page.follow(&page.post(ENDPOINT, &add).await).await, &["no longer shown"], &["whsec_"]);

    page.sql("update postrider.api_requests set created_at = created_at - interval '11 minutes'").await;
    let late = page.post(&format!("{ENDPOINT}/rotate"), &rotate).await;
    shows(&page.follow(&late).await, &["no longer shown"], &["whsec_"]);
    assert_eq!(page.sql("select generation from postrider.webhook_endpoints").await, ["2"]);
}

#[tokio::test]
async fn an_action_goes_on_when_the_browser_closes_its_connection() {
    let page = Page::start().await;
    page.endpoint("acme").await;
    let (path, form) = (format!("/deliveries/{}/again", page.delivered("acme").await), page.form(&[]));
    let mut obstacle = page.database.pool().begin().await.unwrap();
    sqlx::query("lock table postrider.webhook_endpoints").execute(&mut *obstacle).await.unwrap();

    let request = Request::new(page.serve.address(), &format!("POST /admin{path}")).header("Cookie", &page.cookie);
    let connection = request.header("Content-Type", FORM).body(&form).start().await.unwrap();
    eventually(TIMEOUT, "the action has begun", async || page.sql(RESERVATIONS).await == ["1"]).await;
    drop(connection);
    obstacle.rollback().await.unwrap();

    shows(&page.follow(&page.post_to(&page.serve, &path, &form).await).await, &["This is the copy"], &[]);
    assert_eq!(page.sql("select count(*) from postrider.deliveries").await, ["2"]);
}

#[tokio::test]
async fn a_refused_form_can_be_sent_again_and_one_without_a_result_cannot() {
    let page = Page::start().await;
    let hold = [("act", "hold"), ("channel", "webhook"), ("owner", "acme"), ("form_id", "hold")];
    assert_eq!(page.post("/holds", &hold).await.0, 400);
    page.endpoint("acme").await;
    shows(&page.follow(&page.post("/holds", &hold).await).await, &["The hold has begun"], &[]);

    // A process that ends during the action leaves such a row.
    page.sql("update postrider.api_requests set result = '', created_at = created_at - interval '25 hours'").await;
    shows(&page.post("/holds", &hold).await.2, &["is unknown", "Check before you repeat it"], &[]);

    page.post("/holds", &[("act", "hold-mail")]).await;
    assert_eq!(page.sql(RESERVATIONS).await, ["0"], "a later form deletes the requests that are a day old");
}
