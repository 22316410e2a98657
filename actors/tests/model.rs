//! Runs the laws against the model queue under paused time, and tests that measure virtual time.
#![allow(clippy::unwrap_used)]

mod claimer;
mod loud;
mod root;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::model::{MarkEffect, Model, ModelQueue};
use postrider_actors::{
    ActorState, Attempted, ChildId, Engine, EngineChannel, EngineConfig, Lease, Outcome, Reason, SenderIndex, Status,
    Transport,
};
use tokio::time::Instant;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::loud::Loud;

async fn model() -> Model {
    Model(ModelQueue::new())
}

mod queue {
    postrider_actors::queue_laws!(
        #[tokio::test(start_paused = true)]
        super::model
    );
}

mod tree {
    postrider_actors::tree_laws!(
        #[tokio::test(start_paused = true)]
        super::model
    );
}

/// The law itself has a wide bound, because it also runs in real time.
#[tokio::test(start_paused = true)]
async fn shutdown_without_a_queue_ends_within_seconds_of_its_deadline() {
    let began = Instant::now();
    postrider_actors::internal::laws::tree::shutdown_is_bounded_though_the_queue_is_unreachable(model().await).await;
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
}

struct Prompt;

#[async_trait]
impl Transport<MarkEffect> for Prompt {
    async fn attempt(&self, _lease: &Lease) -> Attempted<MarkEffect> {
        Outcome::Succeeded.into()
    }
}

async fn start(model: &Model) -> Engine {
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Prompt) }];
    Engine::start(model.queue(), channels, EngineConfig::default(), None).await.unwrap()
}

/// Ten minutes without a database cause no busy loop, no restart and no flood of log lines. Work resumes at once when
/// the database is back.
#[tokio::test(start_paused = true)]
async fn an_unreachable_queue_is_polled_slowly_and_recovery_is_quick() {
    let loud = Loud::default();
    // With only one subscriber, tracing disables a log line for good if a thread without it reaches the line first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let _logging = tracing_subscriber::registry().with(loud.clone()).set_default();
    let model = model().await;
    let engine = start(&model).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(loud.said(), [""; 0]);
    model.set_reachable(false).await;
    let before = model.0.calls();
    tokio::time::sleep(Duration::from_secs(600)).await;
    let asked = model.0.calls() - before;
    assert!((300..1000).contains(&asked), "asked {asked} times in ten minutes");
    let health = engine.health();
    assert_eq!(health.channels[0].state, ActorState::DatabaseUnreachable);
    assert!(health.actors.iter().all(|actor| actor.restarts == 0));
    // The actors log one story, about once a minute.
    let said = loud.said().len();
    assert!((3..=12).contains(&said), "said {said} times in ten minutes");
    model.set_reachable(true).await;
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert!(engine.health().is_well());
    assert_eq!(loud.said().len(), said, "its end is no warning");
    engine.shut_down().await;
}

/// An idle channel costs about one query a second, and the shared actors almost none.
#[tokio::test(start_paused = true)]
async fn an_idle_channel_polls_once_a_second() {
    let model = model().await;
    let engine = start(&model).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    let before = model.0.calls();
    tokio::time::sleep(Duration::from_secs(600)).await;
    let asked = model.0.calls() - before;
    assert!((600..700).contains(&asked), "asked {asked} times in ten minutes");
    engine.shut_down().await;
}

/// Extends the attempts of deliveries with an ordering key to half a minute and never ends them. All others succeed at
/// once.
struct Slow {
    keeps_slot: bool,
}

#[async_trait]
impl Transport<MarkEffect> for Slow {
    async fn attempt(&self, lease: &Lease) -> Attempted<MarkEffect> {
        if lease.delivery.ordering_key.is_none() {
            return Outcome::Succeeded.into();
        }
        let running = lease.running();
        if self.keeps_slot {
            running.keep_slot();
        }
        running.retry_no_sooner_than(Duration::from_secs(1800));
        running.extend(Instant::now(), running.lease_for(Duration::from_secs(30)));
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_keeps_its_slot_lets_no_other_begin() {
    let model = model().await;
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Slow { keeps_slot: true }) }];
    let engine = Engine::start(model.queue(), channels, EngineConfig::default(), None).await.unwrap();
    for key in ["one", "two", "three"] {
        model.record(wishes(1, Some(key))).await;
    }
    tokio::time::sleep(Duration::from_secs(8)).await;
    assert_eq!(engine.health().actors.iter().map(|actor| actor.in_flight).sum::<usize>(), 2);
    engine.shut_down().await;
}

/// An attempt that got more time goes on past the send timeout, up to its new limit, and others use its slot meanwhile.
#[tokio::test(start_paused = true)]
async fn an_attempt_may_get_more_time_and_then_takes_no_slot() {
    let model = model().await;
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Slow { keeps_slot: false }) }];
    let engine = Engine::start(model.queue(), channels, EngineConfig::default(), None).await.unwrap();
    // As many as there are slots.
    let mut slow = model.record(wishes(1, Some("one"))).await;
    slow.extend(model.record(wishes(1, Some("two"))).await);
    tokio::time::sleep(Duration::from_secs(15)).await;
    let others = model.record(wishes(5, None)).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    for id in others {
        assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded);
    }
    assert_eq!(engine.health().actors.iter().map(|actor| actor.in_flight).sum::<usize>(), 2, "past the send timeout");
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(model.look(slow[0]).await.unwrap().last_error, Some(Reason::Timeout));
    // The backoff alone would have allowed another attempt long ago.
    tokio::time::sleep(Duration::from_secs(1700)).await;
    assert_eq!(model.look(slow[0]).await.unwrap().attempts, 1);
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(model.look(slow[0]).await.unwrap().attempts, 2);
    engine.shut_down().await;
}

/// Takes 2 ms, about as long as the model's calls, so that deliveries are in every step at once.
struct Brief;

#[async_trait]
impl Transport<MarkEffect> for Brief {
    async fn attempt(&self, _lease: &Lease) -> Attempted<MarkEffect> {
        tokio::time::sleep(Duration::from_millis(2)).await;
        Outcome::Succeeded.into()
    }
}

#[tokio::test(start_paused = true)]
async fn whichever_actors_die_at_whichever_step_all_is_sent_within_a_second_or_the_send_timeout() {
    let [one, other] = SenderIndex::BOTH.map(|index| ChildId::Sender(channel().name, index));
    let actors = [ChildId::Claimer(channel().name), one, other];
    for (victims, millis) in (1..8).flat_map(|victims| (1..12).map(move |millis| (victims, millis))) {
        let model = model().await;
        let (ordered, unordered) = (model.record(wishes(3, Some("key"))).await, model.record(wishes(4, None)).await);
        let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Brief) }];
        let config = EngineConfig { slots_per_sender: 2.try_into().unwrap(), ..EngineConfig::default() };
        let engine = Engine::start(model.queue(), channels, config, None).await.unwrap();
        tokio::time::sleep(Duration::from_millis(millis)).await;
        (0..3).filter(|nth| victims & (1 << nth) > 0).for_each(|nth| engine.kill(&actors[nth]));
        for (ids, wait) in [(unordered, 200), (ordered, 10_000)] {
            tokio::time::sleep(Duration::from_millis(wait)).await;
            for id in ids {
                assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded, "{victims:03b} at {millis} ms");
            }
        }
        assert_eq!(engine.shut_down().await.aborted_attempts, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_records_an_aborted_attempt_at_its_extended_deadline() {
    let (model, began) = (model().await, Instant::now());
    let id = model.record(wishes(1, Some("key"))).await[0];
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Slow { keeps_slot: false }) }];
    let engine = Engine::start(model.queue(), channels, EngineConfig::default(), None).await.unwrap();
    tokio::time::sleep(Duration::from_secs(20)).await;
    SenderIndex::BOTH.into_iter().for_each(|index| engine.kill(&ChildId::Sender(channel().name, index)));
    assert_eq!((engine.shut_down().await.aborted_attempts, began.elapsed().as_secs()), (0, 30));
    assert_eq!(model.look(id).await.unwrap().last_error, Some(Reason::SENDER_DIED));
}
