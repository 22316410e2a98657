//! Tests the pause of a receiver that fails every attempt, with the whole actor tree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::{Duration, Instant};

use postrider::queue::{self, Waiting, Why};
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::internal::WaitLimits;
use postrider_actors::laws::{Harness, channel};
use postrider_actors::{
    Backoff, DeliveryId, EngineConfig, Outcome, Queue, Reason, RecordOptions, Search, Status, Verdict,
};

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::scripted::{Script, channels, patient};
use support::eventually;

const SOON: Duration = Duration::from_secs(60);
/// More deliveries than probes can reach before a test gives up.
const BACKLOG: usize = 400;

async fn replica(postgres: &Postgres, script: &Script) -> Subsystem {
    let channels = channels(script).with_policies(|policy| {
        policy.with_adaptive_limits(true).with_default_slots_per_sender(32.try_into().unwrap())
    });
    let long = Duration::from_secs(600);
    let engine = EngineConfig { backoff: Backoff { first: long, cap: long }, ..patient().engine };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap()
}

/// The receiver accepts only the subject `good`, until it is repaired.
struct FailingReceiverFixture {
    postgres: Postgres,
    script: Script,
    is_repaired: Arc<AtomicBool>,
    backlog: Vec<DeliveryId>,
    subsystem: Subsystem,
}

impl FailingReceiverFixture {
    /// Returns when the owner is paused.
    async fn paused() -> Self {
        let site = Self::answering(503).await;
        eventually(SOON, "the owner is paused", async || site.is_paused().await).await;
        site
    }

    async fn answering(status: u16) -> Self {
        let (postgres, is_repaired) = (postgres().await, Arc::new(AtomicBool::new(false)));
        let backlog = postgres.ask("laws", vec![delivery("dead", "bad"); BACKLOG]).await;
        let accepts_all = Arc::clone(&is_repaired);
        let script = Script::new(move |lease| {
            let accepts = accepts_all.load(Ordering::SeqCst) || lease.delivery.subject.as_deref() == Some("good");
            async move { if accepts { Outcome::Succeeded } else { postrider::host::testing::answer(status) } }
        });
        let subsystem = replica(&postgres, &script).await;
        Self { postgres, script, is_repaired, backlog, subsystem }
    }

    async fn is_paused(&self) -> bool {
        let connection = &mut self.postgres.database.pool().acquire().await.unwrap();
        let (now, why) = queue::explain(connection, self.in_the_middle(), &[]).await.unwrap().unwrap();
        matches!(why[0], Why::Backoff(..)) && why[0].sentence(now).starts_with("The receiver fails every attempt")
    }

    /// A delivery that probes come to last.
    fn in_the_middle(&self) -> DeliveryId {
        self.backlog[BACKLOG / 2]
    }

    async fn count(&self, condition: &str) -> usize {
        let count = sqlx::AssertSqlSafe(format!("select count(*) from postrider.deliveries where {condition}"));
        sqlx::query_scalar::<_, i64>(count).fetch_one(self.postgres.database.pool()).await.unwrap() as usize
    }
}

#[tokio::test]
async fn a_receiver_that_fails_every_attempt_gets_one_a_second_from_all_replicas_until_one_succeeds() {
    let site = FailingReceiverFixture::paused().await;
    let second = replica(&site.postgres, &site.script).await;
    let (began, before) = (Instant::now(), site.script.log().len());
    eventually(SOON, "eight more attempts", async || site.script.log().len() >= before + 8).await;
    // Two may have been claimed already.
    assert!(began.elapsed() >= Duration::from_secs(5), "{:?}", began.elapsed());
    assert_eq!(queue::holds(&mut site.postgres.connect().await, None, None, 10).await.unwrap(), []);
    assert_eq!(site.count("status <> 'pending'").await, 0);

    let healthy = site.postgres.ask("laws", vec![delivery("healthy", "good"); BACKLOG]).await;
    eventually(SOON, "another owner is served", async || site.count("status = 'succeeded'").await == healthy.len())
        .await;
    assert!(site.is_paused().await);

    site.is_repaired.store(true, Ordering::SeqCst);
    eventually(SOON, "the backlog is sent", async || site.count("attempt = 0").await == 0).await;
    second.shut_down().await;
    site.subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_new_message_passes_a_backlog_that_its_receiver_refuses_and_ends_the_pause() {
    let site = FailingReceiverFixture::paused().await;
    let good = site.postgres.ask("laws", vec![delivery("dead", "good")]).await[0];
    eventually(SOON, "the new message is sent", async || site.script.sent(good) == 1).await;
    eventually(SOON, "the backlog is tried", async || site.script.log().len() > 150).await;
    site.subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn deliveries_of_a_paused_owner_fail_at_their_maximum_age_without_ending_the_pause() {
    let site = FailingReceiverFixture::paused().await;
    site.postgres.let_pass(channel().max_age + SOON).await;
    eventually(SOON, "all have failed", async || site.count("status = 'failed'").await == BACKLOG).await;
    let look = site.postgres.look(site.in_the_middle()).await.unwrap();
    assert_eq!((look.status, look.last_error), (Status::Failed, Some(Reason::Expired)));
    let is_paused = sqlx::query_scalar::<_, bool>("select stands and failures > 0 from postrider.delivery_lanes");
    assert!(is_paused.fetch_one(site.postgres.database.pool()).await.unwrap());
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn a_recovery_is_noticed_while_the_front_of_the_backlog_expires() {
    let site = FailingReceiverFixture::paused().await;
    let age = "update postrider.deliveries
                  set status_since = case when id = any ($1) then now() else now() - interval '1 year' end,
                      attempt = case when id = any ($1) then 1 else attempt end,
                      ready_at = case when id = any ($1) then now() else ready_at end
                where claim_token is null and due_at <= now()";
    let retries: Vec<_> = site.backlog[BACKLOG - 100..].iter().map(|id| id.as_uuid()).collect();
    sqlx::query(age).bind(retries).execute(site.postgres.database.pool()).await.unwrap();
    site.is_repaired.store(true, Ordering::SeqCst);
    eventually(SOON, "one has succeeded", async || site.count("status = 'succeeded'").await > 0).await;
    let expired_before = "status = 'failed'
        and status_since < (select min(status_since) from postrider.deliveries where status = 'succeeded')";
    assert!(site.count(expired_before).await < BACKLOG / 2);
    site.subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn probes_go_on_while_a_host_locks_the_newest_delivery() {
    let site = FailingReceiverFixture::paused().await;
    let (connection, operator) = (&mut site.postgres.connect().await, operator());
    // The hold keeps the probes from taking it first.
    queue::hold_channel(connection, &channel().name, &operator).await.unwrap();
    let newest = site.postgres.ask("laws", vec![delivery("dead", "bad")]).await[0];
    let mut host = site.postgres.database.pool().begin().await.unwrap();
    let lock = sqlx::query("select from postrider.deliveries where id = $1 for update").bind(newest.as_uuid());
    lock.execute(&mut *host).await.unwrap();
    let untried = site.count("attempt = 0").await;
    queue::release_channel(connection, &channel().name, &operator).await.unwrap();
    eventually(SOON, "more probes", async || site.count("attempt = 0").await <= untried - 3).await;
    host.rollback().await.unwrap();
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn a_delivery_that_an_operator_sends_or_retries_is_a_probe_and_the_pause_goes_on() {
    let site = FailingReceiverFixture::paused().await;
    let (sent, retried) = (site.backlog[BACKLOG / 2 + 1], site.backlog[BACKLOG / 2 + 2]);
    assert!(queue::send_now(&mut site.postgres.connect().await, sent, &operator()).await.unwrap());
    eventually(SOON, "it is sent", async || site.script.sent(sent) > 0).await;
    // With an attempt behind it, it is not chosen for being new.
    let tried = sqlx::query("update postrider.deliveries set attempt = 1 where id = $1").bind(retried.as_uuid());
    tried.execute(site.postgres.database.pool()).await.unwrap();
    assert!(site.postgres.cancel(retried).await && site.postgres.retry(retried).await);
    eventually(SOON, "it is retried", async || site.script.sent(retried) > 0).await;
    assert!(site.is_paused().await);
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn making_due_ends_the_pause() {
    let site = FailingReceiverFixture::paused().await;
    let (connection, retries) = (&mut site.postgres.connect().await, Waiting::Retries(None));
    queue::make_all_due(connection, &channel().name, Some("dead"), retries, &operator()).await.unwrap();
    eventually(SOON, "the backlog is tried", async || site.script.log().len() > 150).await;
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn messages_that_get_502_are_tried_and_retried() {
    let site = FailingReceiverFixture::answering(502).await;
    let is_tried = async || site.count("last_error = '502' and claim_token is null").await == BACKLOG;
    eventually(SOON, "each has had its first attempt", is_tried).await;
    site.postgres.let_pass(Duration::from_secs(600)).await;
    eventually(SOON, "all are retried", async || site.count("attempt > 1").await == BACKLOG).await;
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn a_receiver_that_was_down_and_now_refuses_messages_gets_their_first_attempts() {
    let (postgres, status) = (postgres().await, Arc::new(AtomicU16::new(503)));
    let backlog = postgres.ask("laws", vec![delivery("dead", "bad"); BACKLOG]).await;
    let answer = Arc::clone(&status);
    let script =
        Script::new(move |_| std::future::ready(postrider::host::testing::answer(answer.load(Ordering::SeqCst))));
    let subsystem = replica(&postgres, &script).await;
    let site = FailingReceiverFixture { postgres, script, is_repaired: Arc::default(), backlog, subsystem };
    eventually(SOON, "the owner is paused", async || site.is_paused().await).await;
    status.store(500, Ordering::SeqCst);
    eventually(SOON, "all are tried", async || site.count("attempt = 0").await == 0).await;
    site.subsystem.shut_down().await;
}

#[tokio::test]
async fn a_retry_after_outlasts_neither_its_delivery_nor_another_of_the_owner() {
    // The seconds that the answered delivery and another one have left, and the waits of that delivery and of the owner.
    for (own, other, expected) in [(3000, 3000, (2000, 2000)), (1000, 3000, (500, 500)), (3000, 600, (2000, 300))] {
        let postgres = postgres().await;
        let expiring = |seconds| delivery("shop", "logout").with_max_age(Duration::from_secs(seconds)).unwrap();
        postgres.ask("laws", vec![expiring(own)]).await;
        let lease =
            postgres.queue.claim(&channel().name, 1.try_into().unwrap(), SOON, Search::All).await.unwrap().remove(0);
        postgres.ask("laws", vec![expiring(other)]).await;
        let wait = Duration::from_secs(2000);
        let limits = WaitLimits { time_left: Some(lease.time_left(channel().max_age)), ..WaitLimits::default() };
        let verdict = limits.apply(Verdict::Retry { reason: "503".parse().unwrap(), wait, owner_waits: Some(wait) });
        let _ = postgres.queue.record(&channel(), &[lease.ended(verdict)], RecordOptions::default()).await.unwrap();
        let waits = "select round(extract(epoch from d.due_at - now()), -2)::int, round(extract(epoch from l.turn_at - now()), -2)::int
                       from postrider.deliveries d, postrider.delivery_lanes l where d.attempt = 1 and d.status = 'pending'";
        let waits: (i32, i32) = sqlx::query_as(waits).fetch_one(postgres.database.pool()).await.unwrap();
        assert_eq!(waits, expected);
    }
}

#[tokio::test]
async fn attempts_that_reach_their_time_limit_pause_no_receiver() {
    let (postgres, script) = (postgres().await, Script::new(|_| std::future::pending()));
    postgres.ask("laws", vec![delivery("slow", "report"); 40]).await;
    let engine = EngineConfig { send_timeout: Duration::from_millis(20), ..patient().engine };
    let channels = channels(&script).with_policies(|policy| policy.with_adaptive_limits(true));
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap();
    eventually(SOON, "more have timed out than begin a pause", async || script.log().len() >= 40).await;
    subsystem.shut_down().await;
    let lanes = sqlx::query("select from postrider.delivery_lanes").fetch_all(postgres.database.pool());
    assert!(lanes.await.unwrap().is_empty());
}
