//! Double clicks, reloads and pages that have become out of date, in Chromium. `tests/peers/admin/truthful.py` does the
//! clicking.

use tokio::process::Command;
use tokio::time::timeout;

use super::Page;
use crate::fixtures::empty_answer;
use support::outbound::receiver::Step;
use support::program::{Serve, TIMEOUT};
use support::{eventually, peer};

/// Runs one scenario of the script against `serve`.
pub async fn browse(serve: &Serve, scenario: &str, arguments: &[&str]) {
    let mut browsing = Command::new(peer::python());
    browsing.arg(peer::script("admin/truthful.py")).args([&format!("http://{}/admin", serve.address()), scenario]);
    browsing.args(arguments).kill_on_drop(true);
    let browsed = timeout(7 * TIMEOUT, browsing.output()).await.expect("the browser ends").unwrap();
    assert!(browsed.status.success(), "{}", String::from_utf8_lossy(&browsed.stderr));
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_double_click_and_a_reload_change_nothing_twice() {
    let page = Page::start().await;
    page.endpoint("acme").await;
    let delivery = page.delivered("acme").await;
    // The second click must come while the first request is in flight.
    page.sql(
        "create function public.linger() returns trigger language plpgsql as $$ begin perform pg_sleep(2); return new; end $$;
         create trigger linger before insert on postrider.events
            for each row when (new.kind in ('delivery_sent_again', 'receiver_added')) execute function public.linger()",
    )
    .await;

    browse(&page.serve, "repeats", &[&delivery]).await;
    assert_eq!(page.sql("select count(*) from postrider.deliveries").await, ["2"]);
    assert_eq!(page.sql("select generation from postrider.webhook_endpoints where owner = 'hooli'").await, ["2"]);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn holds_plans_and_searches_say_what_is_true_now() {
    let page = Page::start().await;
    let gone = page.receiving.beside(vec![vec![Step::Send(empty_answer("410 Gone"))]]).await;
    page.endpoint("acme").await;
    page.sql(&format!("update postrider.webhook_endpoints set url = 'https://127.0.0.1:{}/'", gone.port())).await;
    page.sql("select postrider.send_webhook('acme', 'order.paid', '{}')").await;
    let holds = "select owner from postrider.delivery_holds";
    eventually(TIMEOUT, "the endpoint is held", async || !page.sql(holds).await.is_empty()).await;
    page.trouble("acme", 2, "410", Some("1 hour")).await;

    page.endpoint("globex").await;
    page.trouble("globex", 2, "404", Some("1 hour")).await;
    page.sql("update postrider.deliveries set status = 'cancelled' where subject = 'globex'").await;
    page.sql("select postrider.send_mail('{carl@rcpt.example}', 'Reset', 'Your link')").await;
    browse(&page.serve, "holds_and_plans", &[]).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_endpoint_is_edited_tested_and_removed() {
    let page = Page::start().await;
    page.endpoint("acme").await;
    let id = page.endpoint("acme").await;
    page.sql(&format!("update postrider.webhook_endpoints set url = url || '/other' where id = '{id}'")).await;
    browse(&page.serve, "endpoint", &[&id, &page.receiving.uri(), &format!("https://{}/", page.serve.address())]).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_overview_has_the_cause_and_the_start_of_a_problem() {
    let page = Page::start().await;
    page.endpoint("healthy").await;
    page.delivered("healthy").await;
    page.endpoint("acme").await;
    page.stage_expiry_after_401("acme").await;
    browse(&page.serve, "failing_webhooks", &[]).await;

    page.stage_new_outage().await;
    browse(&page.serve, "new_outage", &[]).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_operator_whose_session_has_ended_learns_that_nothing_was_saved() {
    let page = Page::start().await;
    let id = page.endpoint("acme").await;
    browse(&page.replica_with_account().await, "lost_session", &[&id]).await;
    assert_eq!(page.sql("select url from postrider.webhook_endpoints").await, [page.receiving.uri()]);
}
