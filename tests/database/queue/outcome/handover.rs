//! Tests that a recording claims the next delivery of a key only when a claim could, and that no successor's lease is lost.

use std::num::NonZeroU32;
use std::time::Duration;

use postrider::Limits;
use postrider::queue::{self, PgQueue};
use postrider_actors::laws::{Harness, channel};
use postrider_actors::{DeliveryId, Lease, Queue, Reason, Retention, Search, Verdict};
use sqlx::{AssertSqlSafe, Connection};

use crate::queue::by_hand::{DOWN, HANDOVER, LEASE, delivery, ordered};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::owners::lanes::limited;
use crate::queue::upkeep::audit::nothing_is_found;
use support::eventually;

/// Records a success and returns the successor.
pub async fn hand_over(queue: &PgQueue, lease: &Lease) -> Option<Lease> {
    let ended = [lease.ended(Verdict::Succeeded)];
    let mut recorded = queue.record(&channel(), &ended, HANDOVER).await.unwrap();
    recorded.successors.pop().map(|successor| successor.lease)
}

/// A key with `count` deliveries, and the lease of the first.
async fn key_of(count: usize) -> (Postgres, Vec<DeliveryId>, Lease) {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![ordered("key"); count]).await;
    let first = postgres.claim("laws").await.remove(0);
    (postgres, ids, first)
}

/// A long key, and the lease of its second delivery.
async fn handed_over() -> (Postgres, Vec<DeliveryId>, Lease) {
    let (postgres, ids, first) = key_of(20).await;
    let second = hand_over(&postgres.queue, &first).await.unwrap();
    assert_eq!(count(&postgres, "delivery_releases").await, 0);
    (postgres, ids, second)
}

async fn count(postgres: &Postgres, rows: &str) -> i64 {
    let count = AssertSqlSafe(format!("select count(*) from postrider.{rows}"));
    sqlx::query_scalar(count).fetch_one(postgres.database.pool()).await.unwrap()
}

/// Runs `meanwhile` while `paused` stands still in its first update of `table`.
async fn during<T>(postgres: &Postgres, table: &str, paused: impl Future<Output = T>, meanwhile: impl Future) -> T {
    let mut gate = postgres.connect().await;
    let pause = format!(
        "create sequence updates;
         create function pause() returns trigger language plpgsql set lock_timeout = 0 as $$
         begin
             if nextval('public.updates') = 1 then perform pg_advisory_xact_lock(1); end if;
             return new;
         end $$;
         create trigger pause before update on postrider.{table} for each row execute function pause();
         select pg_advisory_lock(1)"
    );
    sqlx::raw_sql(AssertSqlSafe(pause)).execute(&mut gate).await.unwrap();
    let other = async {
        eventually(Duration::from_secs(60), "the update waits", async || postgres.somebody_waits().await).await;
        meanwhile.await;
        gate.close().await.unwrap();
    };
    tokio::join!(paused, other).0
}

#[tokio::test]
async fn a_key_is_delivered_with_one_claim_and_leaves_nothing_behind() {
    let (postgres, ids, first) = key_of(20).await;
    let (mut sent, mut next) = (Vec::new(), Some(first));
    while let Some(lease) = next {
        sent.push(lease.delivery.id);
        assert_eq!(postgres.claimed("laws").await, [], "one at a time");
        let row = postgres.row(lease.delivery.id).await;
        assert!(row.claimable && row.leased_until.is_some() && row.attempts == 1, "operators see the attempt");
        nothing_is_found(&postgres, "during an attempt").await;
        next = hand_over(&postgres.queue, &lease).await;
    }
    assert_eq!(sent, ids);
    postgres.queue.clean_up(&Retention { succeeded: Duration::ZERO, ..Retention::default() }).await.unwrap();
    assert_eq!((count(&postgres, "delivery_orderings").await, count(&postgres, "delivery_releases").await), (0, 0));
}

#[tokio::test]
async fn the_lease_of_a_successor_is_claimed_again_when_it_has_ended_and_no_sooner() {
    let (postgres, ids, _) = handed_over().await;
    postgres.let_pass(LEASE / 2).await;
    assert_eq!(postgres.claimed("laws").await, []);
    nothing_is_found(&postgres, "during the lease").await;
    postgres.let_pass(LEASE / 2).await;
    let again = postgres.claim("laws").await.remove(0);
    assert_eq!((again.delivery.id, again.attempt), (ids[1], 2));
    hand_over(&postgres.queue, &again).await.unwrap();
    postgres.let_pass(LEASE).await;
    assert_eq!(postgres.claimed("laws").await, [ids[2]]);
    nothing_is_found(&postgres, "after two lost leases").await;
}

#[tokio::test]
async fn a_successor_comes_again_after_a_retry_a_return_or_an_operators_retry() {
    let (postgres, _, mut lease) = handed_over().await;
    for way in ["retry", "return", "operator"] {
        let id = lease.delivery.id;
        if way == "return" {
            postgres.queue.give_back(&channel().name, &[(id, lease.token)]).await.unwrap();
        } else {
            let retry = Verdict::Retry { reason: Reason::Connection, wait: Duration::ZERO, owner_waits: None };
            let _ = postgres.end(&lease, if way == "retry" { retry } else { DOWN }).await;
            assert!(way == "retry" || postgres.retry(id).await);
        }
        let again = postgres.claim("laws").await.pop().expect(way);
        assert_eq!(again.delivery.id, id, "{way}");
        lease = hand_over(&postgres.queue, &again).await.unwrap();
    }
}

#[tokio::test]
async fn a_cancel_of_a_successor_discards_the_outcome_and_the_key_waits_for_the_lease() {
    let (postgres, ids, second) = handed_over().await;
    assert!(postgres.cancel(ids[1]).await);
    assert_eq!(hand_over(&postgres.queue, &second).await, None);
    assert_eq!(postgres.claimed("laws").await, []);
    postgres.let_pass(LEASE).await;
    assert_eq!(postgres.claimed("laws").await, [ids[2]]);
    nothing_is_found(&postgres, "after a cancel").await;
}

#[tokio::test]
async fn nothing_is_handed_over_that_is_held_paused_delayed_or_under_a_rate() {
    let rate = NonZeroU32::new(1);
    let free = Limits::default();
    for (obstacle, limits) in [
        ("insert into postrider.delivery_holds (channel, owner) values ('laws', 'owner')", free),
        ("insert into postrider.delivery_lanes (channel, owner, stands) values ('laws', 'owner', true)", free),
        ("insert into postrider.owner_rates (channel, owner, per_second) values ('laws', 'owner', 1)", free),
        (
            "insert into postrider.channels (name, max_age, errors, declared_at, held_since) values ('laws', '1 h', '{}', now(), now())",
            free,
        ),
        ("update postrider.deliveries set due_at = now() + '1 min' where ordinal = 2", free),
        ("select", Limits { owner_per_second: rate, ..free }),
        ("select", Limits { channel_per_second: rate, ..free }),
        ("update postrider.deliveries set owner = 'other' where ordinal = 2", Limits { owner_in_flight: rate, ..free }),
        ("update postrider.deliveries set due_at = now() where ordinal = 1", Limits { owner_in_flight: rate, ..free }),
    ] {
        let (postgres, ids, first) = key_of(20).await;
        sqlx::raw_sql(obstacle).execute(postgres.database.pool()).await.unwrap();
        assert_eq!(hand_over(&limited(&postgres, limits), &first).await, None, "{obstacle}, {limits:?}");
        let next = postgres.row(ids[1]).await;
        assert!(next.claimable != next.in_lane, "{obstacle}: it is left to a claim");
    }
}

#[tokio::test]
async fn a_successor_counts_for_its_owners_limit_and_lets_the_owners_other_deliveries_have_a_turn() {
    let (postgres, _, first) = key_of(20).await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    let claim = async || queue.claim(&channel().name, 9.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    let second = hand_over(&queue, &first).await.unwrap();
    let other = postgres.ask("laws", vec![delivery("owner", "other")]).await;
    assert_eq!(claim().await, []);
    assert_eq!(hand_over(&queue, &second).await, None);
    assert_eq!(claim().await[0].delivery.id, other[0]);
}

#[tokio::test]
async fn a_key_to_which_a_host_commits_during_a_recording_goes_on_once() {
    for before in [1, 2] {
        let (postgres, mut ids, first) = key_of(before).await;
        let host = async { ids.extend(postgres.ask("laws", vec![ordered("key")]).await) };
        let successor = during(&postgres, "deliveries", hand_over(&postgres.queue, &first), host).await;
        let leases = successor.into_iter().chain(postgres.claim("laws").await);
        assert_eq!(leases.map(|lease| lease.delivery.id).collect::<Vec<_>>(), [ids[1]]);
        nothing_is_found(&postgres, "after a late commit").await;
    }
}

#[tokio::test]
async fn nothing_is_handed_over_beside_an_answer_that_pauses_its_owner() {
    let (postgres, _, first) = key_of(3).await;
    postgres.ask("laws", vec![ordered("other")]).await;
    let pause = Verdict::Retry { reason: Reason::Connection, wait: LEASE, owner_waits: Some(LEASE) };
    let ended = [first.ended(Verdict::Succeeded), postgres.claim("laws").await[0].ended(pause)];
    assert_eq!(postgres.queue.record(&channel(), &ended, HANDOVER).await.unwrap().successors, []);
    assert_eq!(postgres.claimed("laws").await, []);
}

#[tokio::test]
async fn a_delivery_that_is_cancelled_during_the_recording_before_it_is_skipped() {
    let (postgres, ids, first) = key_of(3).await;
    assert_eq!(
        during(&postgres, "deliveries", hand_over(&postgres.queue, &first), postgres.cancel(ids[1])).await,
        None
    );
    assert_eq!(postgres.claimed("laws").await, [ids[2]]);
    nothing_is_found(&postgres, "after a late cancel").await;
}

#[tokio::test]
async fn a_key_waits_for_the_lease_of_an_attempt_that_is_cancelled_during_another_cancel() {
    let (postgres, ids, _) = key_of(3).await;
    let (mut connection, operator) = (postgres.connect().await, operator());
    let last = queue::cancel(&mut connection, ids[2], &operator);
    during(&postgres, "delivery_orderings", last, postgres.cancel(ids[0])).await.unwrap();
    assert_eq!(postgres.claimed("laws").await, []);
    postgres.let_pass(LEASE).await;
    assert_eq!(postgres.claimed("laws").await, [ids[1]]);
}

/// Lets `call` commit the lease of `id`, and never reads the answer. The call is dropped only after its commit, because
/// Postrider ends the session of a dropped call that runs for two more seconds.
async fn unanswered(postgres: &Postgres, id: DeliveryId, call: impl Future) {
    let mut call = std::pin::pin!(call);
    let (give_up, given_up) = tokio::sync::oneshot::channel::<()>();
    let caller = async {
        tokio::select! {
            // On a busy machine, the answer may be there too when this runs again.
            biased;
            _ = given_up => {}
            _ = &mut call => panic!("answered"),
        }
    };
    during(postgres, "deliveries", caller, async { give_up.send(()) }).await;
    eventually(LEASE, "it has committed", async || postgres.row(id).await.leased_until.is_some()).await;
}

#[tokio::test]
async fn leases_are_released_if_a_claim_or_handover_response_is_lost() {
    for hands_over in [false, true] {
        let postgres = postgres().await;
        let ids = postgres.ask("laws", vec![ordered("key"); 2]).await;
        postgres.ask("other", vec![delivery("owner", "subject")]).await;
        let of_other = postgres.claim("other").await.remove(0);
        let id = ids[usize::from(hands_over)];
        if hands_over {
            let first = postgres.claim("laws").await.remove(0);
            unanswered(&postgres, id, Box::pin(hand_over(&postgres.queue, &first))).await;
        } else {
            unanswered(&postgres, id, Box::pin(postgres.claim("laws"))).await;
        }
        let again = postgres.claim("laws").await;
        assert_eq!(Vec::from_iter(again.iter().map(|lease| (lease.delivery.id, lease.attempt))), [(id, 1)]);
        assert_eq!(postgres.claimed("laws").await, [], "a lease that was answered stays");
        assert!(postgres.row(of_other.delivery.id).await.leased_until.is_some());
    }
}
