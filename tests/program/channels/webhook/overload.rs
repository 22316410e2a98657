//! A database that fails or is slow costs an endpoint nothing.

use support::eventually;
use support::program::{Serve, TIMEOUT, run};
use support::sql::intercept_reads;

use super::{WebhookFixture, accepted};
use crate::fixtures::NO_TIMEOUTS;

/// Records one webhook for each of so many `endpoints`. Each read of endpoints by an attempt runs `action`.
async fn backlog(endpoints: u32, action: &str, flags: &[&str]) -> (WebhookFixture, Serve) {
    let site = WebhookFixture::new(accepted()).await;
    let serve = site.serve_with("webhook=100ms..1s", flags).await;
    let record = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types)
         select gen_random_uuid(), 'acme', '{}', array['*'] from generate_series(1, {endpoints});
         select postrider.send_webhook('acme', 'order.paid', '{{}}');",
        site.receiving.uri()
    );
    site.database.execute(&(record + &intercept_reads("postrider.webhook_endpoints", "as failing_for", action))).await;
    (site, serve)
}

#[tokio::test]
async fn the_waiters_of_a_failed_read_share_the_next_one() {
    let fail_twice = "if currval('public.reads') <= 2 then raise exception 'no'; end if";
    let (site, _serve) = backlog(60, fail_twice, &NO_TIMEOUTS).await;
    eventually(TIMEOUT, "all but the two readers arrive", async || site.messages().len() >= 58).await;
    // The readers are deferred, and may have come back. An attempt may also have begun after a read.
    let reads: i64 = site.database.scalar("select last_value from public.reads").await;
    assert!((3..=10).contains(&reads), "{reads} reads");
}

#[tokio::test]
async fn a_read_that_outlasts_the_send_timeout_costs_no_attempt_and_shows_as_our_fault() {
    let (site, _serve) = backlog(3, "perform pg_sleep(600)", &["--send-timeout=1s"]).await;
    let have_ended = "select bool_and(history is not null) from postrider.deliveries";
    eventually(TIMEOUT, "each has an outcome", async || site.database.scalar(have_ended).await).await;
    let are_deferred = "select bool_and(h ~ ' deferred .* database') from postrider.deliveries, unnest(history) h";
    assert!(site.database.scalar::<bool>(are_deferred).await);
    let summary = run(&["deliveries", "summary", "--database-url", &site.database.url()]).await.ok();
    assert!(summary.contains("from the database"), "{summary}");
}
