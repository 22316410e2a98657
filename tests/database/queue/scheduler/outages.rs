//! Tests the waits of retries during a receiver's outage and at its end, with the whole actor tree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider::host::testing::answer;
use postrider::queue::{Effect, Reads};
use postrider::{Channel, ChannelPolicy, Channels, NewDelivery, Occurred, RecordError, Subsystem, SubsystemConfig};
use postrider_actors::laws::channel;
use postrider_actors::{Attempted, Backoff, EngineConfig, Jitter, Lease, Outcome, Reason, Transport};
use sqlx::PgConnection;

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::patient;
use support::eventually;

const SOON: Duration = Duration::from_secs(120);
const MINUTE: Duration = Duration::from_secs(60);

/// A receiver that answers 502 until it is back. Some subjects get other answers.
#[derive(Clone, Default)]
struct Receiver {
    is_back: Arc<AtomicBool>,
}

#[async_trait]
impl Transport<Effect> for Receiver {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        if lease.delivery.subject.as_deref() == Some("resting") {
            lease.running().retry_no_sooner_than(40 * MINUTE);
        }
        match lease.delivery.subject.as_deref().unwrap() {
            "refused" => answer(500),
            "deferred" => Outcome::Deferred { reason: Reason::Connection, wait: 20 * MINUTE },
            "asking" => Outcome::Retry { reason: Reason::Connection, not_before: Some(10 * MINUTE) },
            _ if self.is_back.load(Ordering::SeqCst) => Outcome::Succeeded,
            _ => answer(502),
        }
        .into()
    }
}

#[async_trait]
impl Channel for Receiver {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(channel().name).with_max_age(60 * MINUTE)
    }

    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(self.clone())
    }
}

struct Outage {
    postgres: Postgres,
    receiver: Receiver,
    subsystem: Subsystem,
}

impl Outage {
    /// Starts a replica in which each backoff is as long as the maximum age.
    async fn begin(postgres: Postgres) -> Self {
        let receiver = Receiver::default();
        let channels = Channels::new(vec![Arc::new(receiver.clone())]).unwrap().with_policies(|policy| {
            policy.with_adaptive_limits(true).with_default_slots_per_sender(32.try_into().unwrap())
        });
        let backoff = Backoff { first: 60 * MINUTE, cap: 60 * MINUTE };
        let engine = EngineConfig { backoff, jitter: Jitter::from_fn(|| 0.0), ..patient().engine };
        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        let subsystem = Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap();
        Self { postgres, receiver, subsystem }
    }

    /// Returns when each of them that is due has an outcome.
    async fn attempt(&self, deliveries: Vec<NewDelivery>) {
        self.postgres.ask("laws", deliveries).await;
        self.wait_for(0, "status = 'pending' and (due_at <= now() or claim_token is not null)").await;
    }

    async fn end(&self) {
        self.receiver.is_back.store(true, Ordering::SeqCst);
        self.postgres.ask("laws", vec![delivery("acme", "first")]).await;
    }

    async fn count(&self, condition: &str) -> i64 {
        let count = sqlx::AssertSqlSafe(format!("select count(*) from postrider.deliveries where {condition}"));
        sqlx::query_scalar(count).fetch_one(self.postgres.database.pool()).await.unwrap()
    }

    async fn wait_for(&self, count: i64, condition: &str) {
        eventually(SOON, condition, async || self.count(condition).await == count).await;
    }

    /// The time from a delivery's recording to its next attempt, rounded to five minutes.
    async fn minutes_of(&self, subject: &str) -> i32 {
        let minutes = "select 5 * (extract(epoch from due_at - created_at) / 300)::integer
                         from postrider.deliveries where subject = $1 and status = 'pending'";
        sqlx::query_scalar(minutes).bind(subject).fetch_one(self.postgres.database.pool()).await.unwrap()
    }
}

#[tokio::test]
async fn a_backoff_takes_half_of_the_time_left_unless_its_transport_needs_longer() {
    let outage = Outage::begin(postgres().await).await;
    let brief = delivery("acme", "brief").with_max_age(10 * MINUTE).unwrap();
    outage.attempt(vec![delivery("acme", "usual"), brief, delivery("acme", "resting")]).await;
    for (subject, minutes) in [("usual", 30), ("brief", 5), ("resting", 40)] {
        assert_eq!(outage.minutes_of(subject).await, minutes, "{subject}");
    }
    outage.subsystem.shut_down().await;
}

#[tokio::test]
async fn a_backlog_of_more_than_one_batch_follows_the_first_success() {
    let outage = Outage::begin(postgres().await).await;
    outage.attempt(vec![delivery("acme", "usual"); 1010]).await;
    outage.end().await;
    outage.wait_for(1011, "status = 'succeeded'").await;
    outage.subsystem.shut_down().await;
}

#[tokio::test]
async fn the_end_of_an_outage_shortens_only_the_backoffs_of_its_receiver() {
    let outage = Outage::begin(postgres().await).await;
    let delayed = delivery("acme", "delayed").after(15 * MINUTE);
    outage
        .attempt(vec![delayed, delivery("acme", "deferred"), delivery("acme", "resting"), delivery("bolt", "other")])
        .await;
    outage.attempt(vec![delivery("acme", "usual"); 3]).await;
    outage.attempt(vec![delivery("acme", "asking")]).await;
    // The Retry-After has stopped the whole owner. An operator's test message would pass that stop too.
    eventually(SOON, "the owner may go on", async || {
        let forget = sqlx::query("delete from postrider.delivery_lanes").execute(outage.postgres.database.pool());
        forget.await.unwrap().rows_affected() == 1
    })
    .await;
    outage.end().await;
    outage.wait_for(4, "status = 'succeeded'").await;
    for (subject, minutes) in [("delayed", 15), ("deferred", 20), ("resting", 40), ("other", 30), ("asking", 10)] {
        assert_eq!(outage.minutes_of(subject).await, minutes, "{subject}");
    }
    outage.subsystem.shut_down().await;
}

#[tokio::test]
async fn an_early_try_postpones_the_regular_one_only_for_a_retry_after() {
    for (subject, minutes) in [("refused", 5), ("asking", 10)] {
        let outage = Outage::begin(postgres().await).await;
        outage.attempt(vec![delivery("acme", "refused")]).await;
        let due_in_five_minutes = "update postrider.deliveries
                                      set subject = $1, due_at = created_at + '5 min', ready_at = created_at + '5 min'";
        sqlx::query(due_in_five_minutes).bind(subject).execute(outage.postgres.database.pool()).await.unwrap();
        outage.attempt(vec![delivery("acme", "usual"); 3]).await;
        outage.end().await;
        outage.wait_for(1, &format!("subject = '{subject}' and attempt = 2 and claim_token is null")).await;
        assert_eq!(outage.minutes_of(subject).await, minutes, "{subject}");
        outage.subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn a_delivery_that_always_fails_gains_one_try_from_all_outages_and_replicas() {
    let mut postgres = postgres().await;
    postgres.ask("laws", vec![delivery("acme", "refused")]).await;
    for round in 1..=2 {
        let outage = Outage::begin(postgres).await;
        outage.attempt(vec![delivery("acme", "usual"); 3]).await;
        outage.end().await;
        outage.wait_for(4 * round, "status = 'succeeded'").await;
        outage.attempt(Vec::new()).await;
        assert_eq!(outage.count("subject = 'refused' and attempt = 2").await, 1);
        outage.subsystem.shut_down().await;
        postgres = outage.postgres;
    }
}
