//! Tests that owners are held, paused, limited and served in turn.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use postrider::queue::{self, Effect, PgQueue, Reads};
use postrider::{Channel, ChannelPolicy, Channels, Limits, NewDelivery, Occurred, RecordError, Subsystem};
use postrider_actors::laws::{Harness, channel};
use postrider_actors::{
    DeliveryId, Lease, Outcome, Queue, Reason, RecordOptions, Retention, Search, Settled, Status, Transport, Verdict,
};
use sqlx::PgConnection;
use tokio::sync::Semaphore;

use crate::queue::by_hand::{delivery, ordered};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::outcome::handover::hand_over;
use crate::queue::scripted::{Script, patient};
use support::{eventually, sized};

const LEASE: Duration = Duration::from_secs(60);
const MINUTE: Duration = Duration::from_secs(60);
const SOON: Duration = Duration::from_secs(60);

/// A channel with limits. The tests record its deliveries through `asked`.
struct OfOwners {
    script: Script,
    limits: Limits,
}

#[async_trait]
impl Channel for OfOwners {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(channel().name).with_max_age(channel().max_age).with_limits(self.limits)
    }

    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(self.script.clone())
    }
}

async fn record(postgres: &Postgres, owner: &str, count: usize) -> Vec<DeliveryId> {
    postgres.ask("laws", vec![delivery(owner, "subject"); count]).await
}

pub fn limited(postgres: &Postgres, limits: Limits) -> PgQueue {
    PgQueue::new(postgres.queue.pool().clone()).with_limits(vec![(channel(), limits)])
}

/// Claims up to `slots` deliveries as a claimer does: it claims again as long as the queue says that more may be ready.
async fn claim(queue: &PgQueue, slots: usize) -> Vec<Lease> {
    let mut leases = Vec::new();
    for _ in 0..50 {
        let free = slots - leases.len();
        let Ok(free) = free.try_into() else { break };
        leases.extend(queue.claim(&channel().name, free, LEASE, Search::All).await.unwrap());
        if queue.next_look(&channel().name).is_none_or(|wait| wait > Duration::from_millis(100)) {
            break;
        }
    }
    leases
}

fn by_owner(leases: &[Lease]) -> BTreeMap<&str, usize> {
    let mut owners = BTreeMap::new();
    for lease in leases {
        *owners.entry(lease.delivery.owner.as_str()).or_default() += 1;
    }
    owners
}

async fn end(queue: &PgQueue, leases: &[Lease], verdict: Verdict) {
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(verdict)).collect();
    let recorded = queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
    assert!(recorded.settled.iter().all(|settled| matches!(settled, Settled::Recorded(_))), "{recorded:?}");
}

fn later(asked: Option<Duration>) -> Verdict {
    let wait = asked.unwrap_or(Duration::from_secs(3));
    Verdict::Retry { reason: Reason::Connection, wait, owner_waits: asked }
}

#[tokio::test]
async fn an_owner_that_is_held_stops_at_once_and_loses_nothing() {
    let postgres = postgres().await;
    let name = channel().name;
    let held = record(&postgres, "held", 30).await;
    record(&postgres, "free", 5).await;
    let mut connection = postgres.database.connect().await;
    assert!(queue::hold(&mut connection, &name, "held", &operator()).await.unwrap());
    assert!(!queue::hold(&mut connection, &name, "held", &operator()).await.unwrap(), "once");
    let first = postgres.queue.claim(&name, 10.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    assert_eq!(by_owner(&first), [("free", 5)].into(), "the very next claim");
    end(&postgres.queue, &first, Verdict::Succeeded).await;
    assert_eq!(claim(&postgres.queue, 50).await, []);
    let listed = queue::holds(&mut connection, None, None, 10).await.unwrap();
    assert_eq!(
        (listed.len(), listed[0].held.owner.as_str(), listed[0].words().as_str()),
        (1, "held", "held by a test")
    );

    let shown = postgres.row(held[0]).await;
    assert!(shown.in_lane && !shown.claimable);

    // The hold lasts longer than MAX_AGE, which does not run meanwhile.
    postgres.let_pass(channel().max_age * 2).await;
    assert_eq!(claim(&postgres.queue, 50).await, []);
    assert!(queue::release(&mut connection, &name, "held", &operator()).await.unwrap());
    assert!(!queue::release(&mut connection, &name, "held", &operator()).await.unwrap(), "once");
    postgres.let_pass(Duration::from_secs(10)).await;
    let mut sent = Vec::new();
    while sent.len() < held.len() {
        let leases = claim(&postgres.queue, 50).await;
        assert!(!leases.is_empty(), "{} of {}", sent.len(), held.len());
        assert!(leases.iter().all(|lease| lease.age <= MINUTE), "the age counts from the end of the hold");
        end(&postgres.queue, &leases, Verdict::Succeeded).await;
        sent.extend(leases.iter().map(|lease| lease.delivery.id));
        postgres.let_pass(Duration::from_secs(1)).await;
    }
    sent.sort_unstable();
    assert_eq!(sent, held);
}

#[tokio::test]
async fn a_hold_that_has_ended_is_not_shown_as_a_wait_that_the_receiver_asked_for() {
    let postgres = postgres().await;
    let (connection, name, by) = (&mut postgres.connect().await, channel().name, operator());
    record(&postgres, "asking", 2).await;
    let under_way = claim(&postgres.queue, 1).await;
    let waiting = record(&postgres, "quiet", 1).await[0];
    for owner in ["asking", "quiet"] {
        queue::hold(connection, &name, owner, &by).await.unwrap();
    }
    assert_eq!(claim(&postgres.queue, 50).await, []);
    end(&postgres.queue, &under_way, later(Some(MINUTE))).await;
    for owner in ["asking", "quiet"] {
        queue::release(connection, &name, owner, &by).await.unwrap();
    }

    let listed = queue::holds(connection, None, None, 10).await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|hold| hold.held.owner.as_str())), ["asking"]);
    let (_, reasons) = queue::explain(connection, waiting, &[]).await.unwrap().unwrap();
    assert!(matches!(reasons[..], [queue::Why::Due(_), ..]), "{reasons:?}");
    assert_eq!(by_owner(&claim(&postgres.queue, 50).await), [("quiet", 1)].into());
}

#[tokio::test]
async fn an_owner_that_is_held_and_has_no_deliveries_causes_no_claims() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits::default());
    queue::hold(&mut postgres.connect().await, &channel().name, "absent", &operator()).await.unwrap();
    for search in [Search::All, Search::Ahead, Search::Ahead] {
        queue.claim(&channel().name, 1.try_into().unwrap(), LEASE, search).await.unwrap();
    }
    assert_eq!(queue.next_look(&channel().name), None, "the next claim comes with the poll");
}

#[tokio::test]
async fn a_hold_that_is_not_committed_keeps_no_claim_waiting() {
    let postgres = postgres().await;
    record(&postgres, "held", 3).await;
    let mut transaction = postgres.database.pool().begin().await.unwrap();
    assert!(queue::hold(&mut transaction, &channel().name, "held", &operator()).await.unwrap());
    let leases = tokio::time::timeout(SOON, claim(&postgres.queue, 3)).await.unwrap();
    assert_eq!(leases.len(), 3);
    transaction.rollback().await.unwrap();
}

/// How long ago the only lane started again, by the database's clock; `None` once the lane is empty and gone.
async fn seconds_since_resumed(postgres: &Postgres) -> Option<f64> {
    let since: Option<Option<f64>> = sqlx::query_scalar(
        "select extract(epoch from clock_timestamp() - resumed_at)::double precision from postrider.delivery_lanes",
    )
    .fetch_optional(&mut postgres.connect().await)
    .await
    .unwrap();
    since.map(Option::unwrap_or_default)
}

#[tokio::test]
async fn retry_after_pauses_the_whole_owner_and_no_other_owner() {
    let postgres = postgres().await;
    let asking = record(&postgres, "asking", sized(60, 400)).await;
    let first = claim(&postgres.queue, 1).await;
    end(&postgres.queue, &first, later(Some(MINUTE))).await;
    record(&postgres, "other", 3).await;
    let others = claim(&postgres.queue, 50).await;
    assert_eq!(by_owner(&others), [("other", 3)].into());
    end(&postgres.queue, &others, Verdict::Succeeded).await;
    postgres.let_pass(MINUTE / 2).await;
    assert_eq!(claim(&postgres.queue, 50).await, []);
    postgres.let_pass(MINUTE / 2).await;
    // There is no thundering herd: ten go out at first, and their total doubles with each second. The time that the
    // claims themselves take counts too.
    let mut begun = 0;
    while begun < asking.len() {
        let before = seconds_since_resumed(&postgres).await.unwrap();
        let leases = claim(&postgres.queue, 400).await;
        let after = seconds_since_resumed(&postgres).await;
        end(&postgres.queue, &leases, Verdict::Succeeded).await;
        let first = begun == 0;
        begun += leases.len();
        let least = if first { 10.0 } else { 10.0 * before.exp2() - 1.0 };
        assert!(begun as f64 >= least.min(asking.len() as f64 - 1.0), "{begun} after {before} s");
        assert!(after.is_none_or(|after| begun as f64 <= 10.0 * after.exp2()), "{begun} after {after:?} s");
        postgres.let_pass(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn an_operator_who_makes_deliveries_due_ends_the_wait_that_their_receiver_asked_for() {
    let postgres = postgres().await;
    let (connection, name, by) = (&mut postgres.connect().await, channel().name, operator());
    let mut ids = Vec::new();
    for owner in ["a", "b", "c"] {
        record(&postgres, owner, 2).await;
        let first = claim(&postgres.queue, 1).await;
        end(&postgres.queue, &first, later(Some(MINUTE))).await;
        ids.push(first[0].delivery.id);
    }
    let other_error = queue::Waiting::Retries(Some(Reason::Dns));
    assert_eq!(queue::make_all_due(connection, &name, None, other_error, &by).await.unwrap(), 0);
    assert_eq!(claim(&postgres.queue, 50).await, []);

    queue::make_all_due(connection, &name, Some("a"), queue::Waiting::All, &by).await.unwrap();
    assert_eq!(by_owner(&claim(&postgres.queue, 50).await), [("a", 2)].into());
    assert!(queue::send_now(connection, ids[1], &by).await.unwrap());
    assert_eq!(by_owner(&claim(&postgres.queue, 50).await), [("b", 2)].into());
    queue::make_all_due(connection, &name, None, queue::Waiting::Retries(Some(Reason::Connection)), &by).await.unwrap();
    assert_eq!(by_owner(&claim(&postgres.queue, 50).await), [("c", 2)].into());
}

#[tokio::test]
async fn owners_are_served_in_turn_within_their_in_flight_limit() {
    let postgres = postgres().await;
    let limits = Limits { owner_in_flight: NonZeroU32::new(2), ..Limits::default() };
    record(&postgres, "big", sized(300, 1_500)).await;
    for owner in ["a", "b", "c"] {
        record(&postgres, owner, 2).await;
    }
    // Two replicas.
    let (one, other) = (limited(&postgres, limits), limited(&postgres, limits));
    let first = claim(&one, 4).await;
    assert_eq!(by_owner(&first), [("a", 1), ("b", 1), ("big", 1), ("c", 1)].into());
    let second = claim(&other, 100).await;
    assert_eq!(by_owner(&second), [("a", 1), ("b", 1), ("big", 1), ("c", 1)].into());
    assert_eq!(claim(&one, 100).await, [], "two deliveries of the big owner are under way");
    end(&one, &first, Verdict::Succeeded).await;
    assert_eq!(one.next_look(&channel().name), Some(Duration::ZERO), "the owner's next delivery may begin");
    assert_eq!(by_owner(&claim(&one, 100).await), [("big", 1)].into());
}

#[tokio::test]
async fn a_lane_that_another_replica_is_serving_is_not_forgotten() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    record(&postgres, "big", 3).await;
    let first = claim(&queue, 1).await;
    let lane = "insert into postrider.delivery_lanes (channel, owner) values ('laws', 'big')";
    sqlx::query(lane).execute(postgres.database.pool()).await.unwrap();
    let mut other = postgres.queue.pool().begin().await.unwrap();
    sqlx::query("select from postrider.delivery_lanes for update").fetch_all(&mut *other).await.unwrap();
    assert_eq!(claim(&queue, 1).await, []);
    end(&queue, &first, Verdict::Succeeded).await;
    assert_eq!(queue.next_look(&channel().name), Some(Duration::ZERO), "the owner's next delivery may begin");
    other.rollback().await.unwrap();
    assert_eq!(claim(&queue, 1).await.len(), 1);
}

#[tokio::test]
async fn owners_at_their_in_flight_limit_do_not_block_others() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    // There are many more owners than one claim reads, each with one delivery under way and one waiting.
    for owner in 0..60 {
        record(&postgres, &format!("busy-{owner}"), 2).await;
    }
    assert_eq!(claim(&queue, 60).await.len(), 60);
    for owner in ["a", "b", "c"] {
        record(&postgres, owner, 1).await;
        assert_eq!(by_owner(&claim(&queue, 1).await), [(owner, 1)].into());
    }
}

async fn claim_ahead(queue: &PgQueue) -> Vec<Lease> {
    queue.claim(&channel().name, 10.try_into().unwrap(), LEASE, Search::Ahead).await.unwrap()
}

#[tokio::test]
async fn owners_within_and_behind_a_backlog_are_served_by_the_first_claim_which_rewrites_no_other_row() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    for (owner, count) in [("big", sized(300, 2_000)), ("buried", 1), ("big", sized(300, 2_000)), ("new", 1)] {
        record(&postgres, owner, count).await;
    }
    let pool = postgres.database.pool();
    sqlx::raw_sql("create table before as select ctid as place from postrider.deliveries").execute(pool).await.unwrap();
    assert_eq!(by_owner(&claim_ahead(&queue).await), [("big", 1), ("buried", 1), ("new", 1)].into());
    let moved = "select count(*) from postrider.deliveries where ctid not in (select place from before)";
    assert_eq!(sqlx::query_scalar::<_, i64>(moved).fetch_one(pool).await.unwrap(), 3);
}

#[tokio::test]
async fn a_stream_of_new_owners_starves_no_backlog() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    record(&postgres, "big", 300).await;
    let mut served = Vec::new();
    for owner in ["a", "b", "c", "d"] {
        record(&postgres, owner, 1).await;
        let leases = claim(&queue, 1).await;
        end(&queue, &leases, Verdict::Succeeded).await;
        served.push(leases[0].delivery.owner.clone());
    }
    assert_eq!(served, ["big", "a", "big", "b"]);
}

#[tokio::test]
async fn an_owner_is_found_among_more_held_ones_than_a_claim_reads() {
    let postgres = postgres().await;
    record(&postgres, "waiting", 1).await;
    postgres.ask("laws", (0..700).map(|owner| delivery(&format!("held-{owner}"), "subject")).collect()).await;
    let hold = "insert into postrider.delivery_holds (channel, owner, held_by)
                select channel, owner, 'olga' from postrider.deliveries where owner like 'held%'";
    sqlx::raw_sql(hold).execute(postgres.database.pool()).await.unwrap();
    assert_eq!(by_owner(&claim(&postgres.queue, 1).await), [("waiting", 1)].into());
}

#[tokio::test]
async fn the_age_of_all_deliveries_of_a_key_counts_from_the_end_of_a_hold() {
    let postgres = postgres().await;
    let (queue, connection) = (&postgres.queue, &mut postgres.connect().await);
    postgres.ask("laws", vec![ordered("key"); 4]).await;
    queue::hold(connection, &channel().name, "owner", &operator()).await.unwrap();
    assert_eq!(claim(queue, 5).await, []);
    postgres.let_pass(channel().max_age * 2).await;
    queue::release(connection, &channel().name, "owner", &operator()).await.unwrap();
    let mut next = None;
    for _ in 0..4 {
        let lease = if let Some(lease) = next { lease } else { claim(queue, 5).await.remove(0) };
        assert!(lease.age < 5 * MINUTE, "{lease:?}");
        postgres.let_pass(Duration::from_secs(12)).await;
        assert_eq!(claim(queue, 5).await, []);
        queue.clean_up(&Retention::default()).await.unwrap();
        next = hand_over(queue, &lease).await;
    }
    queue.clean_up(&Retention::default()).await.unwrap();
    assert_eq!(lanes(&postgres).await, 0, "a lane ends with the deliveries that needed it");
}

#[tokio::test]
async fn a_backlog_is_no_finding_while_its_owner_is_served() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    record(&postgres, "big", sized(300, 1_000)).await;
    postgres.let_pass(2 * MINUTE).await;
    assert_eq!(claim_ahead(&queue).await.len(), 1);
    crate::queue::upkeep::audit::nothing_is_found(&postgres, "beside a backlog").await;
}

#[tokio::test]
async fn order_within_a_key_holds_in_lanes_too() {
    let postgres = postgres().await;
    let limits = Limits { owner_in_flight: NonZeroU32::new(5), ..Limits::default() };
    let queue = limited(&postgres, limits);
    let one = delivery("owner", "subject").ordered_by("key").unwrap();
    let recorded = postgres.ask("laws", vec![one; 6]).await;
    let mut sent = Vec::new();
    for round in 0..5 {
        let leases = claim(&queue, 10).await;
        assert_eq!(leases.len(), 1, "round {round}: one at a time");
        sent.push(leases[0].delivery.id);
        if round == 0 {
            // A delivery that waits in its owner's lane is cancelled. The next one takes its place.
            end(&queue, &leases, Verdict::Defer { reason: Reason::Database, wait: Duration::ZERO }).await;
            queue::hold(&mut postgres.database.connect().await, &channel().name, "owner", &operator()).await.unwrap();
            assert_eq!(claim(&queue, 10).await, []);
            assert!(postgres.cancel(leases[0].delivery.id).await);
            queue::release(&mut postgres.database.connect().await, &channel().name, "owner", &operator())
                .await
                .unwrap();
            postgres.let_pass(Duration::from_secs(10)).await;
        } else {
            end(&queue, &leases, Verdict::Succeeded).await;
        }
    }
    assert_eq!(sent, recorded[..5]);
}

#[tokio::test]
async fn an_expired_lane_lease_is_reclaimed_with_growing_backoff() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() });
    record(&postgres, "owner", 1).await;
    let mut wait = LEASE;
    for attempt in 1..=4 {
        let leases = claim(&queue, 5).await;
        assert_eq!(leases.len(), 1, "attempt {attempt}");
        assert_eq!(leases[0].attempt, attempt);
        postgres.let_pass(wait - LEASE / 2).await;
        assert_eq!(claim(&queue, 5).await, [], "its lease lasts");
        postgres.let_pass(LEASE / 2 + Duration::from_secs(5)).await;
        wait *= 2;
    }
}

#[tokio::test]
async fn a_rate_is_kept_over_all_replicas() {
    let postgres = postgres().await;
    record(&postgres, "owner", 200).await;
    let limits = [
        Limits { owner_per_second: NonZeroU32::new(20), ..Limits::default() },
        Limits { channel_per_second: NonZeroU32::new(20), ..Limits::default() },
    ];
    for limits in limits {
        let replicas = [limited(&postgres, limits), limited(&postgres, limits)];
        let began = Instant::now();
        claim(&replicas[0], 10).await;
        let mut begun = 0;
        for _ in 0..20 {
            postgres.let_pass(Duration::from_millis(100)).await;
            for replica in &replicas {
                begun +=
                    replica.claim(&channel().name, 100.try_into().unwrap(), LEASE, Search::All).await.unwrap().len();
            }
        }
        // The moved clock makes it two seconds. The time that the test itself takes comes on top.
        let seconds = 2.0 + began.elapsed().as_secs_f64();
        let at_once = 2.0;
        assert!((36.0..=at_once + 20.0 * seconds).contains(&(begun as f64)), "{limits:?}: {begun} in {seconds} s");
    }
}

#[tokio::test]
async fn an_owner_whose_receiver_is_dead_is_held_by_itself_probed_and_released_by_the_first_success() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { hold_after: NonZeroU32::new(5), ..Limits::default() });
    record(&postgres, "dead", 40).await;
    for failures in 0..5 {
        let leases = claim(&queue, 1).await;
        assert_eq!(leases.len(), 1, "after {failures} failures");
        end(&queue, &leases, later(None)).await;
    }
    record(&postgres, "well", 1).await;
    let well = claim(&queue, 100).await;
    assert_eq!(by_owner(&well), [("well", 1)].into());
    end(&queue, &well, Verdict::Succeeded).await;
    let mut connection = postgres.database.connect().await;
    let hold = queue::holds(&mut connection, Some(&channel().name), None, 10).await.unwrap().remove(0);
    assert_eq!((hold.held.owner.as_str(), hold.held.held_by.as_deref(), hold.held.failures), ("dead", None, 5));
    assert!(hold.held.next_try_at.is_some() && hold.hold_kind == Some(queue::HoldKind::Automatic));

    postgres.let_pass(MINUTE).await;
    let probe = claim(&queue, 100).await;
    assert_eq!(probe.len(), 1, "one delivery probes the receiver");
    end(&queue, &probe, later(None)).await;
    postgres.let_pass(MINUTE).await;
    assert_eq!(claim(&queue, 100).await, [], "the next one comes later");
    postgres.let_pass(MINUTE).await;
    let probe = claim(&queue, 100).await;
    assert_eq!(probe.len(), 1);
    let began = Instant::now();
    end(&queue, &probe, Verdict::Succeeded).await;
    let again = claim(&queue, 100).await;
    // Ten go out at first, and their total doubles with each second.
    let most = 10.0 * began.elapsed().as_secs_f64().exp2();
    assert!((10.0..=most).contains(&(again.len() as f64)), "{} at first", again.len());
    assert_eq!(queue::holds(&mut connection, None, None, 10).await.unwrap(), []);
}

#[tokio::test]
async fn what_waits_for_a_dead_receiver_ends_by_max_age() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { hold_after: NonZeroU32::new(1), ..Limits::default() });
    let recorded = record(&postgres, "dead", 20).await;
    end(&queue, &claim(&queue, 1).await, later(None)).await;
    assert_eq!(claim(&queue, 100).await, []);
    postgres.let_pass(channel().max_age + MINUTE).await;
    let probes = claim(&queue, 100).await;
    let mut expired = 0;
    for id in recorded {
        let look = postgres.look(id).await.unwrap();
        expired += usize::from((look.status, look.last_error) == (Status::Failed, Some(Reason::Expired)));
    }
    assert!(expired + probes.len() >= 19, "{expired} expired, {} probed", probes.len());
}

/// With the whole actor tree: a backlog for one owner's slow receiver delays no other owner.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_owner_with_a_slow_receiver_never_fills_the_slots() {
    let postgres = postgres().await;
    let gate = Arc::new(Semaphore::new(0));
    let script = Script::new({
        let gate = Arc::clone(&gate);
        move |lease| {
            let gate = Arc::clone(&gate);
            async move {
                if lease.delivery.owner == "slow" {
                    let _ = gate.acquire().await;
                }
                Outcome::Succeeded
            }
        }
    });
    let limits = Limits { owner_in_flight: NonZeroU32::new(1), ..Limits::default() };
    record(&postgres, "slow", sized(300, 3_000)).await;
    let channels = Channels::new(vec![Arc::new(OfOwners { script: script.clone(), limits })]).unwrap();
    let subsystem = Subsystem::spawn(postgres.database.options(), channels, patient()).await.unwrap();
    eventually(SOON, "the slow one is being tried", async || !script.log().is_empty()).await;
    for owner in ["a", "b", "c", "d", "e"] {
        let recorded = record(&postgres, owner, 3).await;
        eventually(SOON, "sent beside it", async || recorded.iter().all(|id| script.sent(*id) == 1)).await;
    }
    let slow = script.log().len() - 15;
    assert_eq!(slow, 1, "the slow owner has one of two slots");
    gate.close();
    subsystem.shut_down().await;
}

async fn lanes(postgres: &Postgres) -> i64 {
    let count = "select count(*) from postrider.delivery_lanes where owner > ''";
    sqlx::query_scalar(count).fetch_one(postgres.database.pool()).await.unwrap()
}

#[tokio::test]
async fn owners_within_their_in_flight_limit_need_no_lane() {
    let postgres = postgres().await;
    let queue = limited(&postgres, Limits { owner_in_flight: NonZeroU32::new(2), ..Limits::default() });
    record(&postgres, "a", 2).await;
    record(&postgres, "b", 1).await;
    let leases = claim(&queue, 10).await;
    assert_eq!(by_owner(&leases), [("a", 2), ("b", 1)].into());
    assert_eq!(lanes(&postgres).await, 0);

    // These deliveries count as under way.
    record(&postgres, "a", 3).await;
    assert_eq!(claim(&queue, 10).await, []);
    end(&queue, &leases, Verdict::Succeeded).await;
    for most in [2, 1] {
        let leases = claim(&queue, 10).await;
        assert_eq!(leases.len(), most);
        end(&queue, &leases, Verdict::Succeeded).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owners_in_flight_limit_holds_across_replicas() {
    const MOST: usize = 2;
    let postgres = Arc::new(postgres().await);
    let limits = Limits { owner_in_flight: NonZeroU32::new(MOST as u32), ..Limits::default() };
    let replicas = [limited(&postgres, limits), limited(&postgres, limits)];
    let (mut recorded, mut sent) = (0, 0);
    for round in 0..sized(12, 100) {
        recorded += 1 + round % 4;
        let host = tokio::spawn({
            let postgres = Arc::clone(&postgres);
            async move {
                for _ in 0..1 + round % 4 {
                    record(&postgres, "a", 1).await;
                }
            }
        });
        let (one, other) = tokio::join!(claim(&replicas[0], 10), claim(&replicas[1], 10));
        host.await.unwrap();
        assert!(one.len() + other.len() <= MOST, "round {round}: {} and {}", one.len(), other.len());
        end(&replicas[0], &one, Verdict::Succeeded).await;
        end(&replicas[1], &other, Verdict::Succeeded).await;
        sent += one.len() + other.len();
    }
    assert!(sent > 0, "the replicas claimed nothing beside each other");
    // The hosts recorded more than the limit let through. The owner gets its whole limit until all is sent.
    while sent < recorded {
        let leases = claim(&replicas[0], 10).await;
        assert_eq!(leases.len(), MOST.min(recorded - sent), "after {sent} of {recorded}");
        end(&replicas[0], &leases, Verdict::Succeeded).await;
        sent += leases.len();
    }
    assert_eq!(claim(&replicas[1], 10).await, []);
}
