//! The button of a row changes only the deliveries of that row.

use super::{Page, between, shows, unescaped};

/// Leaves two mails that the relay has refused as it does all mail, and three that it has refused one by one.
async fn stage_refusals(page: &Page, status: &str, code: u16) {
    page.sql(&format!(
        "delete from postrider.deliveries;
         select postrider.send_mail(array['p' || n || '@rcpt.example'], 'Hello', 'Hello.', delay => '50 minutes',
                                    reference => case when n <= 2 then 'smtp_all' end)
           from generate_series(1, 5) n;
         update postrider.deliveries
            set status = '{status}', last_error = '{code}', attempt = 1, status_since = now(),
                history = array[concat_ws(' ', 1, (extract(epoch from now()) * 1000)::bigint, 5, 'retried a {code}',
                                          metadata ->> 'reference')]"
    ))
    .await;
}

async fn press_first(page: &Page, action: &str) -> String {
    let query = unescaped(between(&page.get("").await, "href=\"/admin/confirm?", "\""));
    assert!(query.ends_with(action), "{query}");
    page.get(&format!("/confirm?{query}&include=bounced")).await
}

#[tokio::test]
async fn a_button_spares_deliveries_that_have_the_same_error_for_another_cause() {
    let page = Page::start().await;
    stage_refusals(&page, "failed", 550).await;
    shows(&press_first(&page, "retry-all").await, &["2 failed in email"], &[]);

    page.sql("update postrider.deliveries set expires_at = now() where metadata ? 'reference'").await;
    shows(&press_first(&page, "cancel-all").await, &["2 failed in email", "until: "], &[]);

    stage_refusals(&page, "pending", 451).await;
    let overview = page.get("").await;
    let cause = between(&overview, "name=\"cause\" value=\"", "\"");
    page.post("/channels/email", &[("act", "send"), ("error", "451"), ("cause", cause)]).await;
    let waiting = page.sql("select count(*) from postrider.deliveries where due_at > now() + '40 minutes'").await;
    assert_eq!(waiting, ["3"]);
}
