//! A channel's maximum age counts from the end of a delay.

use std::slice::from_ref;
use std::time::Duration;

use chrono::TimeDelta;
use postrider::internal::inspect;
use postrider::queue::{self, Filter, Period};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Queue, Settled, Status, Verdict};

use super::enqueue::{declared, enqueue};
use crate::queue::by_hand::{delivery, name};
use crate::queue::harness::{Postgres, operator};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

async fn record(postgres: &Postgres, further: &str) -> DeliveryId {
    DeliveryId::from_uuid(enqueue(&mut postgres.connect().await, further).await.unwrap())
}

/// Claims the only due delivery, lets it succeed, and returns its age in minutes.
async fn age_at_claim(postgres: &Postgres, id: DeliveryId) -> u64 {
    let leases = postgres.claim("laws").await;
    assert_eq!(Vec::from_iter(leases.iter().map(|lease| lease.delivery.id)), [id]);
    assert_eq!(postgres.end(&leases[0], Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    leases[0].age.as_secs() / 60
}

#[tokio::test]
async fn a_reminder_waits_for_weeks_and_ages_only_once_it_is_due() {
    let postgres = declared().await;
    let id = record(&postgres, ", delay => '40 days'").await;

    postgres.let_pass(39 * DAY).await;
    assert_eq!(postgres.claimed("laws").await, []);
    let counts = postgres.queue.count_pending(&[name("laws")]).await.unwrap();
    assert_eq!((counts[0].pending, counts[0].oldest_age), (1, Duration::ZERO), "no alert sees an old delivery");
    let overview = inspect::overview(&mut postgres.connect().await, &["laws".into()]).await.unwrap();
    assert_eq!(overview[0].oldest_pending, None);
    let row = postgres.row(id).await;
    assert_eq!(row.status_since, row.created_at, "operators are shown no time in the future");

    postgres.let_pass(DAY + 10 * MINUTE).await;
    assert!((10..15).contains(&age_at_claim(&postgres, id).await));
}

#[tokio::test]
async fn an_own_maximum_age_still_counts_from_the_call() {
    let postgres = declared().await;
    let id = record(&postgres, ", delay => '3 days', max_age => '3 days 5 minutes'").await;
    postgres.let_pass(3 * DAY + 10 * MINUTE).await;
    assert!(age_at_claim(&postgres, id).await > 24 * 60);
}

#[tokio::test]
async fn a_delivery_that_waits_to_be_fetched_ages_from_the_call() {
    let postgres = declared().await;
    let from_rust = postgres.ask("laws", vec![delivery("ann", "one").after(3650 * DAY)]).await;
    postgres.let_pass(61 * MINUTE).await;
    assert!(age_at_claim(&postgres, from_rust[0]).await >= 61);

    let from_sql = record(&postgres, ", delay => '10 years'").await;
    postgres.let_pass(DAY + MINUTE).await;
    assert!(age_at_claim(&postgres, from_sql).await > 24 * 60);
}

#[tokio::test]
async fn deliveries_do_not_age_behind_a_delayed_one_of_their_key() {
    let postgres = declared().await;
    let mut ids = vec![record(&postgres, ", ordering_key => 'key', delay => '7 days'").await];
    for _ in 0..2 {
        ids.push(record(&postgres, ", ordering_key => 'key'").await);
    }
    postgres.let_pass(7 * DAY + MINUTE).await;
    for id in ids {
        assert!(age_at_claim(&postgres, id).await < 10);
    }
}

#[tokio::test]
async fn deliveries_do_not_age_behind_a_delayed_one_of_the_same_call() {
    let postgres = declared().await;
    let ordered = || delivery("ann", "one").ordered_by("key").unwrap();
    let ids = postgres.ask("laws", vec![ordered().after(59 * MINUTE), ordered()]).await;
    postgres.let_pass(61 * MINUTE).await;
    for id in ids {
        assert!(age_at_claim(&postgres, id).await < 10);
    }
}

#[tokio::test]
async fn a_reminder_that_is_sent_early_ages_from_its_first_attempt() {
    let postgres = declared().await;
    let id = record(&postgres, ", delay => '30 days'").await;
    assert!(queue::send_now(&mut postgres.connect().await, id, &operator()).await.unwrap());
    assert_eq!(postgres.claimed("laws").await, [id]);

    postgres.let_pass(2 * DAY).await;
    assert!(age_at_claim(&postgres, id).await >= 48 * 60);
}

#[tokio::test]
async fn a_search_finds_a_reminder_in_the_period_of_its_recording_and_not_as_old() {
    let postgres = declared().await;
    let id = record(&postgres, ", delay => '30 days'").await;
    postgres.let_pass(7 * DAY).await;
    // These hide the reminder from the step that reads the newest deliveries.
    let later = "select count(postrider.enqueue('email', 'bob', 'there', '1')) from generate_series(1, 1100)";
    postgres.database.execute(later).await;

    let connection = &mut postgres.connect().await;
    let recorded_at = postgres.row(id).await.created_at;
    let (before, after) = (Some(recorded_at - TimeDelta::hours(1)), Some(recorded_at + TimeDelta::hours(1)));
    let pending = Filter { channel: Some(name("laws")), status: Some(Status::Pending), ..Filter::default() };
    let old = Filter { older_than: Some(DAY), ..pending.clone() };
    for (filter, since, until, expected) in [
        (&pending, None, None, from_ref(&id)),
        (&pending, before, after, from_ref(&id)),
        (&pending, after, None, &[]),
        (&pending, None, before, &[]),
        (&old, None, None, &[]),
    ] {
        let found = queue::search_in(connection, filter, Period { since, until }, 10).await.unwrap();
        let found = Vec::from_iter(found.rows.iter().map(|row| DeliveryId::from_uuid(row.id)));
        assert_eq!(found, expected, "{filter:?} from {since:?} until {until:?}");
    }
}

#[tokio::test]
async fn a_webhook_for_next_week_holds_up_no_other_message_of_an_ordered_endpoint() {
    let postgres = declared().await;
    let record = "
        insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
        values (gen_random_uuid(), 'acme', 'https://127.0.0.1/', '{*}', true);
        select postrider.send_webhook('acme', 'trial.ended', '1', delay => '7 days');
        select postrider.send_webhook('acme', 'invoice.paid', '1');
        select postrider.send_webhook('acme', 'invoice.sent', '1', delay => '1 minute')";
    postgres.database.execute(record).await;
    let places = "select string_agg(concat_ws(' ', payload ->> 'type', ordinal), ', ' order by payload ->> 'type')
                    from postrider.deliveries";
    assert_eq!(postgres.database.scalar::<String>(places).await, "invoice.paid 1, invoice.sent 2, trial.ended");
}
