//! The claim of a lone webhook also reads its endpoint.

use serde_json::json;

use super::{WebhookFixture, accepted};
use support::eventually;
use support::program::TIMEOUT;

/// Puts a view in the place of the endpoints, which runs `in_claim` or `elsewhere` for each row that the service reads.
async fn on_read(site: &WebhookFixture, in_claim: &str, elsewhere: &str) {
    let view = format!(
        "create sequence public.in_claim;
         create sequence public.elsewhere;
         grant usage on sequence public.in_claim, public.elsewhere to public;
         alter table postrider.webhook_endpoints rename to endpoints;
         create view postrider.webhook_endpoints as
         select * from postrider.endpoints
          where case when current_query() like '-- Leases due deliveries%' then {in_claim} > 0
                     when current_query() like '%as failing_for%' then {elsewhere} > 0
                     else true end;
         grant all on postrider.webhook_endpoints to public"
    );
    site.database.execute(&view).await;
}

async fn deliver_one(site: &WebhookFixture) {
    let before = site.messages().len();
    site.send("acme", "invoice.paid", json!(1)).await;
    eventually(TIMEOUT, "it arrives", async || site.messages().len() > before).await;
}

async fn count(site: &WebhookFixture, sequence: &str) -> i64 {
    site.database.scalar(&format!("select last_value - (not is_called)::integer from public.{sequence}")).await
}

#[tokio::test]
async fn a_lone_webhook_needs_no_read_of_its_own_and_sees_the_rotation_before_it() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    on_read(&site, "nextval('public.in_claim')", "nextval('public.elsewhere')").await;
    let _serve = site.serve().await;

    // The search of each second may find a message first, so this takes as many tries as it needs.
    eventually(TIMEOUT, "one is sent without a further read", async || {
        site.database.execute("update postrider.endpoints set rotated_at = null").await;
        deliver_one(&site).await;
        let reads_before = count(&site, "elsewhere").await;
        site.database.execute("update postrider.endpoints set generation = generation + 1, rotated_at = now()").await;
        deliver_one(&site).await;

        let signatures =
            site.messages().into_iter().map(|(headers, _)| headers["webhook-signature"].split(' ').count());
        assert!(Vec::from_iter(signatures).ends_with(&[1, 2]));
        count(&site, "elsewhere").await == reads_before
    })
    .await;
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
    on_read(&site, "1", "1").await;
    let count_other_reads = "
        create or replace view postrider.webhook_endpoints as
        select * from postrider.endpoints
         where current_query() like '%as failing_for%' or current_query() not like '%redirected_urls%'
            or nextval('public.elsewhere') > 0";
    site.database.execute(count_other_reads).await;

    let _serve = site.serve().await;
    eventually(TIMEOUT, "all arrive", async || site.messages().len() >= MESSAGES).await;
    assert_eq!(count(&site, "elsewhere").await, 0, "only the shared read of endpoints asks for their redirects");
}

#[tokio::test]
async fn webhooks_are_sent_although_the_claim_cannot_read_their_endpoint() {
    let site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    on_read(&site, "1 / (0 * nextval('public.in_claim'))", "1").await;
    let _serve = site.serve().await;

    eventually(TIMEOUT, "a claim has failed", async || {
        deliver_one(&site).await;
        count(&site, "in_claim").await > 0
    })
    .await;
    deliver_one(&site).await;
    assert_eq!(count(&site, "in_claim").await, 1);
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
