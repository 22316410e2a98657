//! Replicas share a relay's limits through the database.

use std::num::NonZeroU32;
use std::sync::Arc;

use postrider::channels::mail::smtp::{Relay, Smtp};
use postrider::channels::{Announcement, Email};
use postrider::identity::ReferenceDirectory;
use postrider::{Channel, Channels, Subsystem, queue};

use crate::clock::patient_smtp;
use crate::mail::delivery::fixture::{MailFixture, SOON};
use support::limited::{Limited, Limits};
use support::{eventually, sized};

async fn limited(limits: Limits) -> (MailFixture, Limited) {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let relay = Limited::start(&world.mailbox, limits).await;
    (world, relay)
}

/// It keeps its connections for longer than a test waits.
fn smtp(relay: &Limited) -> Smtp {
    let mut config = patient_smtp(Relay::parse(&format!("smtp+plain://{}", relay.address())).unwrap());
    config.connections.idle = SOON * 2;
    Smtp::new(config).unwrap()
}

/// Both mail channels of one replica. A limit of 0 is none.
fn channels(world: &MailFixture, relay: &Limited, per_second: u32, bulk_per_day: u32) -> [Arc<dyn Channel>; 2] {
    channels_through(world, &smtp(relay).with_limits(NonZeroU32::new(per_second), NonZeroU32::new(bulk_per_day)))
}

fn one_a_minute(world: &MailFixture, relay: &Limited) -> [Arc<dyn Channel>; 2] {
    channels_through(world, &smtp(relay).with_limit_per_minute(NonZeroU32::new(1)))
}

fn channels_through(world: &MailFixture, smtp: &Smtp) -> [Arc<dyn Channel>; 2] {
    let mailer = || world.mailer(Some(smtp.clone()));
    [Arc::new(Email::without_links(mailer())), Arc::new(Announcement::without_links(mailer()))]
}

async fn start(world: &MailFixture, channels: &[Arc<dyn Channel>]) -> Subsystem {
    world.start_with(Channels::new(channels.to_vec()).unwrap()).await
}

async fn record(world: &MailFixture, count: i32, is_bulk: bool) {
    let record = "select postrider.send_mail(array[gen_random_uuid() || '@rcpt.example'], 'Hello', 'Text', bulk => $2)
                    from generate_series(1, $1)";
    sqlx::query(record).bind(count).bind(is_bulk).execute(world.database.pool()).await.unwrap();
}

async fn summary_shows(world: &MailFixture, error: &str, count: u64) {
    eventually(SOON, error, async || {
        let problems = queue::problems(&mut *world.pooled().await).await.unwrap();
        let named = problems.iter().filter(|problem| problem.error.as_deref() == Some(error));
        named.map(|problem| problem.deliveries).sum::<u64>() == count
    })
    .await;
}

async fn holds(world: &MailFixture, condition: &'static str) -> bool {
    sqlx::query_scalar(condition).fetch_one(world.database.pool()).await.unwrap()
}

async fn accepts(relay: &Limited, count: usize) {
    eventually(SOON, "the relay has the mail", async || relay.counts().accepted == count).await;
}

#[tokio::test]
async fn a_replica_gives_up_the_only_connection_for_the_urgent_mail_of_another() {
    let (world, relay) = limited(Limits { connections: Some(1), ..Limits::default() }).await;
    let _of_bulk = start(&world, &channels(&world, &relay, 0, 0)[1..]).await;
    record(&world, 1, true).await;
    accepts(&relay, 1).await;
    let _of_urgent = start(&world, &channels(&world, &relay, 0, 0)[..1]).await;
    record(&world, 1, false).await;
    accepts(&relay, 2).await;
    assert!(relay.counts().refused > 0);
}

#[tokio::test]
async fn replicas_keep_to_a_stated_rate_and_a_limit_for_bulk_mail_together() {
    let (world, relay) = limited(Limits::default()).await;
    let note_turns = "
        create table public.turns (length interval);
        create function public.note() returns trigger language plpgsql as $$ begin
            insert into public.turns values (new.next_turn_at - greatest(old.next_turn_at, statement_timestamp()));
            return new;
        end $$;
        create trigger note after insert or update of next_turn_at on postrider.relay_budgets
           for each row when (new.next_turn_at > statement_timestamp()) execute function public.note()";
    sqlx::raw_sql(note_turns).execute(world.database.pool()).await.unwrap();
    let replica = async || start(&world, &channels(&world, &relay, 10, 8)).await;
    let _replicas = [replica().await, replica().await];
    record(&world, 12, true).await;
    let all_tried = "select bool_and(status = 'succeeded' or last_error is not distinct from 'bulk_limit')
                       from postrider.deliveries";
    eventually(SOON, "each is sent or over the limit", async || holds(&world, all_tried).await).await;
    let sent = relay.counts().accepted;
    // A mail whose count takes over a second is counted again in its next attempt.
    assert!((sized(1, 8)..=8).contains(&sent), "{sent} sent");
    summary_shows(&world, "bulk_limit", 12 - sent as u64).await;
    let turns = sqlx::query_scalar("select length = '100 ms' from public.turns");
    let turns: Vec<bool> = turns.fetch_all(world.database.pool()).await.unwrap();
    assert!(turns.len() >= sent && !turns.contains(&false), "{turns:?}");
    record(&world, 3, false).await;
    accepts(&relay, sent + 3).await;
}

#[tokio::test]
async fn replicas_share_one_turn_a_minute_also_after_the_clock_was_set_back() {
    let (world, relay) = limited(Limits::default()).await;
    let _first = start(&world, &one_a_minute(&world, &relay)).await;
    let _second = start(&world, &one_a_minute(&world, &relay)).await;
    record(&world, 6, true).await;
    summary_shows(&world, "relay_busy", 5).await;
    accepts(&relay, 1).await;
    world.database.execute("update postrider.relay_budgets set next_turn_at = now() + '1 hour'").await;
    accepts(&relay, 2).await;
}

#[tokio::test]
async fn a_newsletter_leaves_a_slow_rates_turn_to_a_reset_that_is_back_in_the_queue() {
    let (world, relay) = limited(Limits::default()).await;
    let stretch_requests = "
        create function public.stretch() returns trigger language plpgsql
            as $$ begin new.only_urgent_until := now() + '1 hour'; return new; end $$;
        create trigger stretch before update on postrider.relay_budgets
           for each row when (new.only_urgent_until > old.only_urgent_until) execute function public.stretch()";
    world.database.execute(stretch_requests).await;
    let _of_bulk = start(&world, &one_a_minute(&world, &relay)[1..]).await;
    record(&world, 1, true).await;
    accepts(&relay, 1).await;

    let of_urgent = start(&world, &one_a_minute(&world, &relay)[..1]).await;
    record(&world, 1, false).await;
    summary_shows(&world, "relay_busy", 1).await;
    of_urgent.shut_down().await;

    world.database.execute("update postrider.relay_budgets set next_turn_at = now()").await;
    record(&world, 1, true).await;
    summary_shows(&world, "relay_busy", 2).await;
    assert!(holds(&world, "select next_turn_at <= now() from postrider.relay_budgets").await, "the turn is taken");
    let _of_urgent = start(&world, &one_a_minute(&world, &relay)[..1]).await;
    eventually(SOON, "the reset is sent", async || world.counts("email").await.contains_key("succeeded")).await;
    assert_eq!(relay.counts().accepted, 2);
}

#[tokio::test]
async fn a_mail_waits_for_the_turn_that_it_has_booked() {
    let (world, relay) = limited(Limits::default()).await;
    let an_hour_later = "
        create function public.delay() returns trigger language plpgsql
            as $$ begin new.next_turn_at := now() + '1 hour'; return new; end $$;
        create trigger delay before insert or update on postrider.relay_budgets
           for each row execute function public.delay()";
    sqlx::raw_sql(an_hour_later).execute(world.database.pool()).await.unwrap();
    let _paced = start(&world, &channels(&world, &relay, 10, 0)[1..]).await;
    record(&world, 1, true).await;
    let is_booked = "select exists (select from postrider.relay_budgets)";
    eventually(SOON, "the turn is booked", async || holds(&world, is_booked).await).await;
    let _unpaced = start(&world, &channels(&world, &relay, 0, 0)[..1]).await;
    record(&world, 1, false).await;
    eventually(SOON, "a later mail is sent", async || world.counts("email").await.contains_key("succeeded")).await;
    assert_eq!(relay.counts().accepted, 1);
}

#[tokio::test]
async fn the_summary_names_one_person_at_a_limit_and_has_one_entry_for_more() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    for people in 1..=3 {
        record(&world, 1, false).await;
        let defer = "update postrider.deliveries
                        set last_error = 'sending_limit', history = '{1 1700000000000 5 deferred a sending_limit}', due_at = now() + '1 hour'";
        sqlx::query(defer).execute(world.database.pool()).await.unwrap();
        let problems = queue::problems(&mut *world.pooled().await).await.unwrap();
        let entries: Vec<_> = problems.iter().map(|problem| (problem.deliveries, problem.owner.is_some())).collect();
        assert_eq!(entries, [(people, people == 1)]);
    }
}

#[tokio::test]
async fn large_bulk_mail_gets_a_turn_at_a_stated_rate() {
    let (world, relay) = limited(Limits::default()).await;
    let large = "select postrider.send_mail('{ada@rcpt.example}', 'Hello', 'Text', bulk => true, attachments => jsonb_build_array(
                     jsonb_build_object('filename', 'a.pdf', 'content_type', 'application/pdf', 'content', repeat('AAAA', 270000))))";
    sqlx::query(large).execute(world.database.pool()).await.unwrap();
    let _replica = start(&world, &channels(&world, &relay, 10, 0)).await;
    accepts(&relay, 1).await;
}

#[tokio::test]
async fn the_days_count_outlasts_a_restart_and_leaves_out_refused_mail_and_yesterday() {
    let (world, relay) = limited(Limits { quota: Some(1), ..Limits::default() }).await;
    let first = start(&world, &channels(&world, &relay, 0, 1000)).await;
    record(&world, 1, true).await;
    accepts(&relay, 1).await;
    record(&world, 1, true).await;
    summary_shows(&world, "sending_limit", 1).await;
    first.shut_down().await;
    // A statement that takes over a second can leave a mail too many in the count.
    let counted = "select sum(value::int)::int from postrider.relay_budgets, jsonb_each_text(bulk_by_hour)";
    let counted: i32 = sqlx::query_scalar(counted).fetch_one(world.database.pool()).await.unwrap();
    assert!((1..=sized(999, 1)).contains(&counted), "{counted}");

    let spent = "update postrider.relay_budgets set bulk_by_hour = (select jsonb_object_agg(key, 1000) from jsonb_each(bulk_by_hour))";
    sqlx::query(spent).execute(world.database.pool()).await.unwrap();
    relay.set(Limits::default());
    let _second = start(&world, &channels(&world, &relay, 0, 1000)).await;
    summary_shows(&world, "bulk_limit", 1).await;

    let a_day_later = "update postrider.relay_budgets
                          set bulk_by_hour = (select jsonb_object_agg(key::bigint - 25, value) from jsonb_each(bulk_by_hour))";
    sqlx::query(a_day_later).execute(world.database.pool()).await.unwrap();
    record(&world, 1, true).await;
    eventually(SOON, "the relay has more mail", async || relay.counts().accepted > 1).await;
}

#[tokio::test]
async fn mail_that_the_database_cannot_count_does_not_go_to_the_spare() {
    let (world, first) = limited(Limits::default()).await;
    let spare = Limited::start(&world.mailbox, Limits::default()).await;
    let relay = |url: String| Relay::parse(&url).unwrap();
    let mut config = patient_smtp(relay(format!("smtp+plain://{}?per-second=10", first.address())));
    config.relays.push(relay(format!("smtp+plain://{}", spare.address())));
    let hang = "
        create function public.hang() returns trigger language plpgsql as $$ begin perform pg_sleep(600); end $$;
        create trigger hang before insert on postrider.relay_budgets for each row execute function public.hang()";
    world.database.execute(hang).await;
    // Each statement takes a second to time out, so the later mails never get to ask.
    record(&world, 8, true).await;
    let _replica = start(&world, &channels_through(&world, &Smtp::new(config).unwrap())).await;
    let have_ended = "select bool_and(status <> 'pending' or history is not null) from postrider.deliveries";
    eventually(SOON, "the attempts end", async || holds(&world, have_ended).await).await;
    assert_eq!(spare.counts().accepted, 0);
    summary_shows(&world, "database", 8).await;
}
