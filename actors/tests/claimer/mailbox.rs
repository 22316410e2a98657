//! Outcomes that are in the mailbox of a claimer that dies.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::model::MarkEffect;
use postrider_actors::{Attempted, ChildId, Engine, EngineChannel, EngineConfig, Lease, Outcome, Status, Transport};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::model;

#[derive(Default)]
struct AnswersTogether {
    requests: AtomicUsize,
    answer: Notify,
}

#[async_trait]
impl Transport<MarkEffect> for AnswersTogether {
    async fn attempt(&self, _lease: &Lease) -> Attempted<MarkEffect> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.answer.notified().await;
        Outcome::Succeeded.into()
    }
}

#[tokio::test(start_paused = true)]
async fn outcomes_in_the_mailbox_of_a_killed_claimer_are_written_and_nothing_is_sent_twice() {
    let model = model().await;
    let ids = model.record(wishes(10, None)).await;
    let receiver = Arc::new(AnswersTogether::default());
    let channels = vec![EngineChannel { policy: channel(), transport: receiver.clone() }];
    let config = EngineConfig { slots_per_sender: 8.try_into().unwrap(), ..EngineConfig::default() };
    let engine = Arc::new(Engine::start(model.queue(), channels, config.clone(), None).await.unwrap());
    sleep(Duration::from_millis(500)).await;

    // The one thread runs tasks in the order of their waking: the supervisor, the attempts, the count, the claimer.
    let claimer = ChildId::Claimer(channel().name);
    engine.kill(&claimer);
    receiver.answer.notify_waiters();
    let watched = Arc::clone(&engine);
    let health = tokio::spawn(async move { watched.health() }).await.unwrap();
    assert_eq!(health.actors.iter().find(|actor| actor.child == claimer).unwrap().mailbox_depth, ids.len());

    sleep(2 * config.lease).await;
    assert_eq!(receiver.requests.load(Ordering::Relaxed), ids.len());
    for id in ids {
        assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded);
    }
}
