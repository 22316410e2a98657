//! Moving deliveries from one channel to another, and channels that no process serves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider::queue::{self, Relocation};
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, EngineConfig, Settled, Status, Verdict};

use crate::host::subsystem::channels;
use crate::queue::by_hand::{DOWN, LEASE, delivery, name, ordered, record_in};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::upkeep::audit::nothing_is_found;
use support::eventually;

const SOON: Duration = Duration::from_secs(60);

/// Moves everything from `laws` to `other`.
async fn relocate(postgres: &Postgres) -> Relocation {
    relocate_between(postgres, "laws", "other").await
}

async fn relocate_between(postgres: &Postgres, from: &str, to: &str) -> Relocation {
    let (mut connection, from, to) = (postgres.connect().await, name(from), name(to));
    let mut so_far = Relocation::default();
    while !so_far.done {
        so_far = queue::relocate(&mut connection, (&from, &to), so_far, &operator()).await.unwrap();
    }
    so_far
}

/// Delivers one at a time until nothing is left, and returns the order.
async fn sent_in_order(postgres: &Postgres, channel: &str) -> Vec<DeliveryId> {
    let mut sent = Vec::new();
    while let Some(lease) = postgres.claim(channel).await.into_iter().next() {
        assert_eq!(postgres.end(&lease, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
        sent.push(lease.delivery.id);
        postgres.let_pass(LEASE).await;
    }
    sent
}

#[tokio::test]
async fn a_move_takes_only_unfinished_deliveries_and_keeps_their_order() {
    let postgres = postgres().await;
    let ended = postgres.ask("laws", vec![delivery("owner", "subject"), ordered("key")]).await;
    postgres.end_all("laws", Verdict::Succeeded).await;
    let key = postgres.ask("laws", vec![ordered("key"), ordered("key"), ordered("key")]).await;
    let free = postgres.ask("laws", vec![delivery("owner", "subject")]).await;
    let there = postgres.ask("other", vec![ordered("key"), ordered("key")]).await;
    let moved = relocate(&postgres).await;
    assert_eq!((moved.moved, moved.keys_left), (4, 0));
    nothing_is_found(&postgres, "after a move").await;
    assert_eq!(postgres.claimed("laws").await, []);
    for id in ended {
        assert_eq!(postgres.row(id).await.channel, "laws");
    }
    let sent = sent_in_order(&postgres, "other").await;
    let of_key: Vec<DeliveryId> = sent.iter().copied().filter(|id| !free.contains(id)).collect();
    assert_eq!(of_key, [there, key].concat(), "behind those that were there, in their own order");
    assert_eq!(sent.len(), 6);
    nothing_is_found(&postgres, "after all was sent").await;
    // The counts of both keys are right, so a new delivery can be claimed at once.
    for channel in ["laws", "other"] {
        let next = postgres.ask(channel, vec![ordered("key")]).await;
        assert_eq!(postgres.claimed(channel).await, next);
    }
}

#[tokio::test]
async fn a_key_that_is_moved_back_was_not_overtaken_by_its_earlier_successes() {
    let postgres = postgres().await;
    let key = postgres.ask("laws", vec![ordered("key"), ordered("key"), ordered("key")]).await;
    for _ in 0..2 {
        postgres.end_all("laws", Verdict::Succeeded).await;
    }
    for (from, to) in [("laws", "other"), ("other", "laws")] {
        assert_eq!(relocate_between(&postgres, from, to).await.moved, 1);
    }
    nothing_is_found(&postgres, "the third has the ordinal 1, and the second keeps its 2").await;
    assert_eq!(sent_in_order(&postgres, "laws").await, key[2..]);
}

#[tokio::test]
async fn a_failed_key_moves_whole_but_only_if_the_target_key_is_idle() {
    let postgres = postgres().await;
    let one = postgres.ask("laws", vec![ordered("one"), ordered("one")]).await;
    let two = postgres.ask("laws", vec![ordered("two"), ordered("two")]).await;
    postgres.end_all("laws", DOWN).await;
    let there = postgres.ask("other", vec![ordered("two")]).await;
    let moved = relocate(&postgres).await;
    assert_eq!((moved.moved, moved.keys_left), (2, 1));
    assert_eq!(postgres.row(two[0]).await.channel, "laws");
    assert_eq!(sent_in_order(&postgres, "other").await, there, "the failure holds back its key");
    queue::retry(&mut postgres.connect().await, one[0], &operator()).await.unwrap();
    assert_eq!(sent_in_order(&postgres, "other").await, one);
    // The other channel has no unfinished delivery of the key any more.
    assert_eq!(relocate(&postgres).await.moved, 2);
    queue::retry(&mut postgres.connect().await, two[0], &operator()).await.unwrap();
    assert_eq!(sent_in_order(&postgres, "other").await, two);
}

#[tokio::test]
async fn a_move_leaves_what_is_being_attempted_or_recorded_and_waits_for_nobody() {
    let postgres = postgres().await;
    postgres.ask("laws", vec![ordered("one"), ordered("one"), delivery("owner", "subject")]).await;
    let attempts = postgres.claim("laws").await;
    assert_eq!(attempts.len(), 2);
    postgres.ask("laws", vec![ordered("two")]).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    record_in(&mut host, "laws", vec![ordered("two")]).await;
    let moved = tokio::time::timeout(SOON, relocate(&postgres)).await.expect("does not wait for the host");
    assert_eq!((moved.moved, moved.keys_left), (0, 2));
    host.commit().await.unwrap();
    for attempt in &attempts {
        assert_eq!(postgres.end(attempt, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    }
    let moved = relocate(&postgres).await;
    assert_eq!((moved.moved, moved.keys_left), (3, 0));
    nothing_is_found(&postgres, "after a second move").await;
}

/// The move waits for the host only for a moment at a time, so that the host is never the victim of a deadlock.
#[tokio::test]
async fn a_move_retries_while_a_host_is_creating_the_target_key() {
    let postgres = postgres().await;
    let moving = postgres.ask("laws", vec![ordered("key")]).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    let there = record_in(&mut host, "other", vec![ordered("key")]).await;
    let postgres = Arc::new(postgres);
    let relocating = tokio::spawn({
        let postgres = Arc::clone(&postgres);
        async move { relocate(&postgres).await }
    });
    let mut began = BTreeSet::new();
    eventually(SOON, "it waits, gives up, and tries again", async || {
        let waits =
            "select xact_start from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        let at: Vec<DateTime<Utc>> = sqlx::query_scalar(waits).fetch_all(postgres.database.pool()).await.unwrap();
        began.extend(at);
        began.len() >= 2
    })
    .await;
    host.commit().await.unwrap();
    assert_eq!(relocating.await.unwrap().moved, 1);
    assert_eq!(sent_in_order(&postgres, "other").await, [there, moving].concat());
}

/// A head that was cancelled during an attempt still holds back its key, in the other channel too, and also deliveries
/// that are recorded there later.
#[tokio::test]
async fn a_key_that_is_held_is_held_where_it_moves() {
    let postgres = postgres().await;
    let mut connection = postgres.connect().await;
    for held in ["laws", "other"] {
        let key = || ordered(held);
        let head = postgres.ask(held, vec![key()]).await[0];
        assert_eq!(postgres.claimed(held).await, [head]);
        queue::cancel(&mut connection, head, &operator()).await.unwrap();
        let waiting = postgres.ask("laws", vec![key(), key()]).await;
        assert_eq!(relocate(&postgres).await.moved, 2);
        let later = postgres.ask("other", vec![key()]).await;
        for id in waiting {
            assert_eq!(postgres.claimed("other").await, []);
            queue::cancel(&mut connection, id, &operator()).await.unwrap();
        }
        assert_eq!(postgres.claimed("other").await, [], "cancelling them and recording another does not help");
        postgres.let_pass(LEASE).await;
        assert_eq!(sent_in_order(&postgres, "other").await, later);
    }
}

/// The running release no longer has the channel `laws`, but the database still has its deliveries.
#[tokio::test(flavor = "multi_thread")]
async fn deliveries_of_a_channel_that_is_gone_are_kept_and_reported_and_go_out_once_they_are_moved() {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![delivery("owner", "subject"), ordered("key")]).await;
    let engine = EngineConfig { poll_interval: Duration::from_millis(50), ..EngineConfig::default() };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(postgres.database.options(), channels(&["other"]), config).await.unwrap();
    eventually(SOON, "they are reported", async || {
        let elsewhere = subsystem.health().not_registered;
        elsewhere.iter().any(|count| count.channel == name("laws") && count.pending == 2)
    })
    .await;
    let sent_here = postgres.ask("other", vec![delivery("owner", "subject")]).await[0];
    eventually(SOON, "its own go out", async || postgres.stands(sent_here).await.0 == "succeeded").await;
    for id in &ids {
        let row = postgres.row(*id).await;
        assert_eq!((row.status.as_str(), row.attempts), ("pending", 0));
    }
    assert_eq!(relocate(&postgres).await.moved, 2);
    for id in ids {
        eventually(SOON, "moved, it goes out", async || postgres.stands(id).await.0 == "succeeded").await;
    }
    subsystem.shut_down().await;
}
