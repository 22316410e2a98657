//! Every hold has a kind, and its end counts whoever ends it and whether or not a claim has seen it.

use std::num::NonZeroU32;
use std::time::Duration;

use postrider::Limits;
use postrider::channels::{Announcement, Email, owners_meant};
use postrider::queue::{self, HoldKind, ProblemState, Why};
use postrider_actors::laws::{Harness, channel};
use postrider_actors::{Queue, Reason, RecordOptions, Retention, Verdict};

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::owners::lanes::limited;

const DAY: Duration = Duration::from_secs(86_400);
/// The values of `held_by`, `kind` and `is_probed`.
const OF_OPERATOR: &str = "'ada', 'operator', false";
const OF_CUSTOMER: &str = "'token acme', 'customer', false";
const OF_DEAD_ENDPOINT: &str = "'postrider', 'automatic', false";
const RELEASE: &str = "delete from postrider.delivery_holds";

async fn hold_with(postgres: &Postgres, values: &str) {
    let hold = format!(
        "insert into postrider.delivery_holds (channel, owner, held_by, kind, is_probed) values ('laws', 'owner', {values})
             on conflict (channel, owner) do update set held_by = excluded.held_by, kind = excluded.kind, is_probed = excluded.is_probed"
    );
    postgres.database.execute(&hold).await;
}

#[tokio::test]
async fn nothing_ages_during_a_hold_that_no_claim_has_seen() {
    let postgres = postgres().await;
    let (connection, name) = (&mut postgres.connect().await, channel().name);
    for (values, by_hand) in [(OF_OPERATOR, false), (OF_CUSTOMER, true), (OF_DEAD_ENDPOINT, false)] {
        hold_with(&postgres, values).await;
        postgres.ask("laws", vec![delivery("owner", "subject")]).await;
        postgres.let_pass(channel().max_age * 2).await;
        match by_hand {
            true => postgres.database.execute(RELEASE).await,
            false => assert!(queue::release(connection, &name, "owner", &operator()).await.unwrap()),
        }
        let lease = postgres.claim("laws").await.remove(0);
        assert!(lease.age < channel().max_age, "{values}: {:?}", lease.age);
        let _ = postgres.end(&lease, Verdict::Succeeded).await;
    }
}

#[tokio::test]
async fn a_hold_of_mail_refuses_a_name_that_would_hold_nothing() {
    let database = support::database().await;
    let (transaction, by) = (&mut database.pool().begin().await.unwrap(), operator());
    for channel in [Email::channel_name(), Announcement::channel_name()] {
        for name in ["ada@", "42", "0190B5A4-8C7E-7C3A-9D52-3F1E6A7B8C9D", "0190b5a48c7e7c3a9d523f1e6a7b8c9d"] {
            let refused = queue::hold(transaction, &channel, name, &by).await.unwrap_err();
            assert!(refused.to_string().contains("owners_meant"), "{refused}");
            for owner in owners_meant(transaction, &channel, name).await.unwrap() {
                assert!(queue::hold(transaction, &channel, &owner, &by).await.unwrap());
            }
        }
    }
    assert_eq!(queue::holds(transaction, None, None, 100).await.unwrap().len(), 8);
}

#[tokio::test]
async fn each_kind_of_hold_is_told_apart() {
    let postgres = postgres().await;
    let connection = &mut postgres.connect().await;
    let id = postgres.ask("laws", vec![delivery("owner", "subject")]).await[0];
    // Each one replaces the hold before it.
    for (values, kind, state, words, is_probed) in [
        ("null, 'automatic', true", HoldKind::Automatic, ProblemState::HeldAutomatically, "held automatically", true),
        (OF_DEAD_ENDPOINT, HoldKind::Automatic, ProblemState::HeldAutomatically, "held automatically", false),
        (OF_OPERATOR, HoldKind::Operator, ProblemState::Held, "held by ada", false),
        (OF_CUSTOMER, HoldKind::Customer, ProblemState::HeldByCustomer, "held by its customer (token acme)", false),
        ("'postrider', 'operator', false", HoldKind::Operator, ProblemState::Held, "held by postrider", false),
    ] {
        hold_with(&postgres, values).await;
        let hold = queue::holds(connection, None, None, 10).await.unwrap().remove(0);
        assert_eq!((hold.hold_kind, hold.words().as_str()), (Some(kind), words));
        let problem = queue::problems(connection).await.unwrap().remove(0);
        assert!(problem.state == state && problem.cause.starts_with(words), "{problem:?}");
        let (now, reasons) = queue::explain(connection, id, &[]).await.unwrap().unwrap();
        assert!(reasons[0].sentence(now).contains(words), "{reasons:?}");
        assert_eq!(matches!(reasons[0], Why::ReceiverDead(_, Some(_))), is_probed, "{reasons:?}");
    }
}

#[tokio::test]
async fn held_owners_are_listed_by_channel_up_to_the_limit() {
    let postgres = postgres().await;
    let connection = &mut postgres.connect().await;
    let holds = "insert into postrider.delivery_holds (channel, owner, held_by, kind, is_probed)
                 values ('laws', 'b', 'ada', 'operator', false), ('laws', 'a', 'kim', 'operator', false),
                        ('other', 'c', 'ada', 'operator', false)";
    postgres.database.execute(holds).await;
    let laws = channel().name;
    for (only, limit, expected) in [(None, 10, "a b c"), (Some(&laws), 10, "a b"), (None, 1, "a")] {
        let held = queue::holds(connection, only, None, limit).await.unwrap();
        assert_eq!(Vec::from_iter(held.iter().map(|one| one.held.owner.as_str())).join(" "), expected);
        assert_eq!(held[0].held.held_by.as_deref(), Some("kim"));
    }
}

#[tokio::test]
async fn only_an_operators_hold_defers_cleanup_of_a_customers_backlog() {
    for (values, stands) in [(OF_CUSTOMER, "cancelled"), (OF_OPERATOR, "pending")] {
        let postgres = postgres().await;
        let slow = "insert into postrider.channels (name, max_age, errors, declared_at) values ('laws', '1 h', '{}', now());
                    insert into postrider.owner_rates (channel, owner, per_second, only_lowers) values ('laws', 'owner', 1, true)";
        postgres.database.execute(slow).await;
        let id = postgres.ask("laws", vec![delivery("owner", "subject")]).await[0];
        hold_with(&postgres, values).await;
        postgres.let_pass(29 * DAY).await;
        postgres.database.execute(RELEASE).await;
        postgres.let_pass(2 * DAY).await;
        postgres.queue.clean_up(&Retention::default()).await.unwrap();
        assert_eq!(postgres.stands(id).await.0, stands, "{values}");
    }
}

/// An answer can pause or hold an owner just after its removal has cancelled everything.
#[tokio::test]
async fn a_pause_and_a_probed_hold_last_until_nothing_of_their_owner_is_unfinished() {
    for hold_after in [None, NonZeroU32::new(1)] {
        let postgres = postgres().await;
        let (queue, connection) =
            (limited(&postgres, Limits { hold_after, ..Limits::default() }), &mut postgres.connect().await);
        let id = postgres.ask("laws", vec![delivery("owner", "subject")]).await[0];
        let wait = channel().max_age / 2;
        let later = Verdict::Retry { reason: Reason::Connection, wait, owner_waits: Some(wait) };
        queue
            .record(&channel(), &[postgres.claim("laws").await[0].ended(later)], RecordOptions::default())
            .await
            .unwrap();
        queue.clean_up(&Retention::default()).await.unwrap();
        assert_eq!(queue::holds(connection, None, None, 10).await.unwrap().len(), 1);
        assert!(postgres.cancel(id).await);
        queue.clean_up(&Retention::default()).await.unwrap();
        assert_eq!(queue::holds(connection, None, None, 10).await.unwrap(), []);
    }
}

#[tokio::test]
async fn the_backlog_of_a_paused_receiver_is_a_problem() {
    let postgres = postgres().await;
    postgres.ask("laws", vec![delivery("owner", "subject"); 3]).await;
    postgres.end_all("laws", Verdict::Defer { reason: Reason::ReceiverPaused, wait: Duration::from_secs(30) }).await;
    let found = queue::problems(&mut postgres.connect().await).await.unwrap();
    assert_eq!(Vec::from_iter(found.iter().map(|one| (one.state, one.deliveries))), [(ProblemState::Paused, 3)]);
}
