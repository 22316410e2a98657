//! Attempts share the reads of their endpoints, and none signs by a state that is older than its message.

use serde_json::json;

use super::{WebhookFixture, accepted};
use support::eventually;
use support::program::TIMEOUT;

/// Puts a view in the place of the endpoints, which counts the rows that statements read if `is_counted` holds.
async fn count_reads(site: &WebhookFixture, is_counted: &str) {
    let view = format!(
        "create sequence public.reads;
         grant usage on sequence public.reads to public;
         alter table postrider.webhook_endpoints rename to endpoints;
         create view postrider.webhook_endpoints as
         select *, xmin from postrider.endpoints where case when {is_counted} then nextval('public.reads') > 0 else true end;
         grant all on postrider.webhook_endpoints to public"
    );
    site.database.execute(&view).await;
}

async fn reads(site: &WebhookFixture) -> i64 {
    site.database.scalar("select last_value - (not is_called)::integer from public.reads").await
}

async fn deliver_one(site: &WebhookFixture) {
    let before = site.messages().len();
    site.send("acme", "invoice.paid", json!(1)).await;
    eventually(TIMEOUT, "it arrives", async || site.messages().len() > before).await;
}

#[tokio::test]
async fn a_webhook_sees_the_rotation_just_before_it() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    let _serve = site.serve().await;

    deliver_one(&site).await;
    let rotate = "update postrider.webhook_endpoints set generation = generation + 1, rotated_at = now()";
    site.database.execute(rotate).await;
    deliver_one(&site).await;

    let signatures = site.messages().into_iter().map(|(headers, _)| headers["webhook-signature"].split(' ').count());
    assert_eq!(Vec::from_iter(signatures), [1, 2]);
}

#[tokio::test]
async fn an_unchanged_endpoint_is_not_read_again_and_its_webhooks_have_the_present_time() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    count_reads(&site, "current_query() like '%as failing_for%'").await;
    let _serve = site.serve().await;
    let timestamp = || site.messages().pop().unwrap().0["webhook-timestamp"].parse::<i64>().unwrap();

    deliver_one(&site).await;
    let first = timestamp();
    let is_later = format!("select clock_timestamp() >= to_timestamp({first} + 2)");
    eventually(TIMEOUT, "two seconds have passed", async || site.database.scalar(&is_later).await).await;

    // A message that a busy machine claims late reads its endpoint, as one of a backlog does.
    eventually(TIMEOUT, "a message needs no read", async || {
        let before = reads(&site).await;
        deliver_one(&site).await;
        reads(&site).await == before
    })
    .await;
    assert!(timestamp() >= first + 2);
}

#[tokio::test]
async fn a_webhook_obeys_the_hold_and_the_removal_just_before_it() {
    let site = WebhookFixture::new(accepted()).await;
    let held = site.add("acme", &[]).await;
    site.add("globex", &[]).await;
    let _serve = site.serve().await;
    deliver_one(&site).await;
    site.send("globex", "invoice.paid", json!(1)).await;
    eventually(TIMEOUT, "it arrives", async || site.messages().len() == 2).await;

    site.webhooks(&["hold", &held]).await.ok();
    site.send("acme", "invoice.paid", json!(2)).await;
    let remove = "select postrider.send_webhook('globex', 'invoice.paid', '2');
                  delete from postrider.webhook_endpoints where owner = 'globex'";
    site.database.execute(remove).await;

    let is_cancelled = "select exists (select from postrider.deliveries where status = 'cancelled')";
    eventually(TIMEOUT, "the later one is cancelled", async || site.database.scalar(is_cancelled).await).await;
    let attempts = "select attempt from postrider.deliveries where status = 'pending' and payload ->> 'data' = '2'";
    assert_eq!((site.database.scalar::<i32>(attempts).await, site.messages().len()), (0, 2));
}

#[tokio::test]
async fn a_policy_that_fails_on_the_endpoints_defers_their_webhooks_and_stops_no_claim() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    let _serve = site.serve().await;

    let policy = "select postrider.send_webhook('acme', 'invoice.paid', '1');
                  alter table postrider.webhook_endpoints enable row level security, force row level security;
                  create policy tenant on postrider.webhook_endpoints using (owner = current_setting('app.customer'))";
    site.database.execute(policy).await;
    let is_deferred = "select coalesce(last_error = 'database', false) from postrider.deliveries";
    eventually(TIMEOUT, "it is deferred", async || site.database.scalar(is_deferred).await).await;
}

#[tokio::test]
async fn a_backlog_with_another_url_than_its_endpoint_needs_no_statement_for_each_message() {
    const MESSAGES: usize = 40;
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    let backlog = format!(
        "select postrider.send_webhook('acme', 'invoice.paid', '1') from generate_series(1, {MESSAGES});
         update postrider.webhook_endpoints set url = url || '/new'"
    );
    site.database.execute(&backlog).await;
    count_reads(&site, "current_query() like '%redirected_urls%' and current_query() not like '%as failing_for%'")
        .await;

    let _serve = site.serve().await;
    eventually(TIMEOUT, "all arrive", async || site.messages().len() >= MESSAGES).await;
    assert_eq!(reads(&site).await, 0, "only the shared read of endpoints asks for their redirects");
}

#[tokio::test]
async fn an_owner_that_is_no_endpoints_id_fails_no_claim() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    let serve = site.serve().await;
    deliver_one(&site).await;

    for owner in ["acme", "0000000g-0000-0000-0000-000000000000", "0000000-00000-0000-0000-000000000000"] {
        site.database
            .execute(&format!("select postrider.enqueue('webhook', '{owner}', 'https://127.0.0.1:9', '{{}}')"))
            .await;
        let is_cancelled = format!("select status = 'cancelled' from postrider.deliveries where owner = '{owner}'");
        eventually(TIMEOUT, "it is cancelled", async || site.database.scalar(&is_cancelled).await).await;
    }
    assert!(!serve.stderr().contains("22P02"), "{}", serve.stderr());
}

#[tokio::test]
async fn a_burst_after_a_lone_webhook_keeps_to_the_endpoints_window() {
    for burst in [6, 40] {
        let site = WebhookFixture::new(accepted()).await;
        site.add("acme", &[]).await;
        let _serve = site.serve().await;
        deliver_one(&site).await;

        // The tokens of one statement begin with the same ten bytes.
        let record = format!(
            "create table public.leases (mark text, at timestamptz);
             grant insert on public.leases to public;
             create function public.note() returns trigger language plpgsql as $$
             begin insert into public.leases values (left(new.claim_token::text, 23), now()); return new; end $$;
             create trigger note before update on postrider.deliveries
                for each row when (new.attempt > old.attempt) execute function public.note();
             select postrider.send_webhook('acme', 'invoice.paid', '1') from generate_series(1, {burst})"
        );
        site.database.execute(&record).await;
        eventually(TIMEOUT, "all arrive", async || site.messages().len() > burst).await;
        let first_claim = "select count(*) from public.leases group by mark order by min(at) limit 1";
        assert!((3..=4).contains(&site.database.scalar::<i64>(first_claim).await));
    }
}
