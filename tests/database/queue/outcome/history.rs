//! The history of a delivery's attempts, and the reasons why it is in its state.

use std::time::Duration;

use chrono::TimeDelta;
use postrider::queue::{self, Attempt, AttemptOutcome, Why};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Queue, Reason, RecordOptions, Search, Settled, Verdict};

use crate::queue::by_hand::{DOWN, LEASE, delivery, name};
use crate::queue::harness::{Postgres, operator, postgres};

const MINUTE: Duration = Duration::from_secs(60);
const BUSY: Verdict = Verdict::Retry { reason: Reason::Timeout, wait: MINUTE, owner_waits: None };

async fn attempts(postgres: &Postgres, id: DeliveryId) -> Vec<Attempt> {
    queue::attempt_log(&mut postgres.connect().await, id).await.unwrap()
}

async fn why(postgres: &Postgres, id: DeliveryId) -> Vec<Why> {
    let policies = [postrider_actors::laws::channel()];
    let (_, why) = queue::explain(&mut postgres.connect().await, id, &policies).await.unwrap().unwrap();
    why
}

/// Makes one attempt that takes 1.5 seconds and ends with this verdict.
async fn attempt(postgres: &Postgres, verdict: Verdict) {
    let leases = postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    let mut ended = leases[0].ended(verdict);
    ended.timing.sent_in = Some(Duration::from_millis(1500));
    let recorded =
        postgres.queue.record(&postrider_actors::laws::channel(), &[ended], RecordOptions::default()).await.unwrap();
    assert!(matches!(recorded.settled[0], Settled::Recorded(_)));
}

#[tokio::test]
async fn history_lists_each_attempt_with_times_error_and_replica() {
    let postgres = postgres().await;
    let id = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
    for verdict in [BUSY, Verdict::Defer { reason: Reason::SigningKey, wait: MINUTE }, DOWN] {
        attempt(&postgres, verdict).await;
        postgres.let_pass(2 * MINUTE).await;
    }
    queue::retry(&mut postgres.connect().await, id, &operator()).await.unwrap();
    attempt(&postgres, Verdict::Succeeded).await;
    let attempts = attempts(&postgres, id).await;
    let told: Vec<_> = attempts.iter().map(|one| (one.number, one.outcome, one.error.as_deref())).collect();
    let expected = [
        (1, AttemptOutcome::Retried, Some("timeout")),
        (2, AttemptOutcome::Deferred, Some("signing_key")),
        (2, AttemptOutcome::Failed, Some("connection")),
        (3, AttemptOutcome::Succeeded, None),
    ];
    assert_eq!(told, expected);
    for one in attempts {
        assert_eq!(one.replica.as_deref(), Some(postgres.queue.replica()));
        assert_eq!(one.ended_at.unwrap() - one.started_at.unwrap(), TimeDelta::milliseconds(1500));
    }
}

#[tokio::test]
async fn an_attempt_has_the_receivers_status_code_and_its_duration() {
    let postgres = postgres().await;
    let id = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
    attempt(&postgres, Verdict::Failed { reason: "404".parse().unwrap() }).await;
    let attempts = attempts(&postgres, id).await;
    assert_eq!(attempts[0].code, Some(404));
    assert_eq!(attempts[0].duration_ms, Some(1500));
}

#[tokio::test]
async fn a_delivery_that_was_cancelled_while_it_was_sent_says_whether_it_arrived() {
    let postgres = postgres().await;
    let deferred = Verdict::Defer { reason: Reason::SigningKey, wait: Duration::ZERO };
    for (before, verdict, outcome) in [
        (None, Verdict::Succeeded, AttemptOutcome::Succeeded),
        (Some(deferred), DOWN, AttemptOutcome::Failed),
        (Some(BUSY), BUSY, AttemptOutcome::Retried),
    ] {
        let id = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
        if let Some(before) = before {
            attempt(&postgres, before).await;
            postgres.let_pass(2 * MINUTE).await;
        }
        let leases = postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
        queue::cancel(&mut postgres.connect().await, id, &operator()).await.unwrap();
        assert_eq!(attempts(&postgres, id).await.last().unwrap().outcome, AttemptOutcome::Unrecorded);
        for _ in 0..2 {
            let recorded = postgres
                .queue
                .record(&postrider_actors::laws::channel(), &[leases[0].ended(verdict)], RecordOptions::default())
                .await;
            assert_eq!(recorded.unwrap().settled, [Settled::LeaseLost]);
        }
        let told = attempts(&postgres, id).await;
        assert_eq!(told.len(), 1 + usize::from(before.is_some()), "{told:?}");
        assert_eq!((told.last().unwrap().number, told.last().unwrap().outcome), (leases[0].attempt, outcome));
        let row = queue::get(&mut postgres.connect().await, id).await.unwrap().unwrap();
        assert_eq!(row.status, "cancelled");
    }
}

#[tokio::test]
async fn nothing_is_written_for_a_first_attempt_that_succeeds_and_no_more_than_the_latest_twenty() {
    let postgres = postgres().await;
    let history = async |id: DeliveryId| -> Option<Vec<String>> {
        let history = sqlx::query_scalar("select history from postrider.deliveries where id = $1").bind(id.as_uuid());
        history.fetch_one(postgres.database.pool()).await.unwrap()
    };
    let id = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
    attempt(&postgres, Verdict::Succeeded).await;
    assert_eq!(history(id).await, None);
    let told = attempts(&postgres, id).await;
    assert_eq!((told.len(), told[0].number, told[0].outcome), (1, 1, AttemptOutcome::Succeeded));

    let id = postgres.ask("laws", vec![delivery("ann", "two")]).await[0];
    for _ in 0..25 {
        attempt(&postgres, BUSY).await;
        postgres.let_pass(MINUTE).await;
    }
    assert_eq!(history(id).await.unwrap().len(), 20);
    let told: Vec<u32> = attempts(&postgres, id).await.iter().map(|one| one.number).collect();
    assert_eq!(told, (6..=25).collect::<Vec<u32>>());
}

#[tokio::test]
async fn explain_gives_each_reason_why_a_delivery_waits() {
    let postgres = postgres().await;
    let ordered = |subject| delivery("ann", subject).ordered_by("key").unwrap();
    let ids = postgres.ask("laws", vec![ordered("one"), ordered("two"), ordered("three")]).await;
    assert!(matches!(why(&postgres, ids[0]).await[..], [Why::Due(_), Why::Expires(_)]));
    attempt(&postgres, BUSY).await;
    let told = why(&postgres, ids[0]).await;
    assert!(matches!(&told[..], [Why::Backoff(_, 1, error), Why::Expires(_)] if error == "timeout"), "{told:?}");
    let told = why(&postgres, ids[2]).await;
    assert!(
        matches!(&told[..], [Why::Behind(head, 2), Why::Backoff(..), Why::Expires(_)] if *head == ids[0]),
        "{told:?}"
    );
    postgres.let_pass(2 * MINUTE).await;
    let told = why(&postgres, ids[0]).await;
    assert!(matches!(&told[..], [Why::Due(_), Why::NobodyServes(_), Why::Expires(_)]), "{told:?}");
    attempt(&postgres, DOWN).await;
    let told = why(&postgres, ids[0]).await;
    assert!(matches!(&told[..], [Why::Failed(_, Some(_)), Why::HoldsBack(2)]), "{told:?}");

    let connection = &mut postgres.connect().await;
    queue::retry(connection, ids[0], &operator()).await.unwrap();
    postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    let told = why(&postgres, ids[0]).await;
    assert!(matches!(told[..], [Why::UnderWay(_), Why::Expires(_)]), "{told:?}");
    queue::cancel(connection, ids[0], &operator()).await.unwrap();
    assert!(matches!(why(&postgres, ids[0]).await[..], [Why::Cancelled(_, None)]));
    let told = why(&postgres, ids[1]).await;
    assert!(matches!(told[..], [Why::KeyRests(_), Why::Expires(_)]), "{told:?}");

    let id = postgres.ask("laws", vec![delivery("bob", "one")]).await[0];
    queue::hold(connection, &name("laws"), "bob", &operator()).await.unwrap();
    let told = why(&postgres, id).await;
    assert!(matches!(&told[..], [Why::Held(_, by)] if by == operator().name()), "{told:?}");
    assert_eq!(queue::explain(connection, DeliveryId::generate(), &[]).await.unwrap(), None);
}

#[tokio::test]
async fn a_delivery_whose_receiver_is_gone_was_not_cancelled_by_an_operator() {
    let postgres = postgres().await;
    for reason in [Reason::ReceiverRemoved, Reason::ReceiverDisabled] {
        let id = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
        attempt(&postgres, Verdict::Cancelled { reason }).await;
        let told = why(&postgres, id).await;
        assert!(matches!(&told[..], [Why::Cancelled(_, Some(why))] if *why == reason.to_string()), "{told:?}");
    }
}
