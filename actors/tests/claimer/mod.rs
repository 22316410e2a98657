//! The claimer, at a queue that hands nothing over and whose recordings can fail while its claims succeed.

mod mailbox;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::model::{MarkEffect, ModelQueue};
use postrider_actors::{
    ActorState, AuditPolicy, ChannelName, ChannelPolicy, ClaimToken, CleanedUp, DeliveryId, Ended, Engine,
    EngineChannel, EngineConfig, FindingCount, Lease, PendingCount, Queue, QueueError, Recorded, Retention, Search,
    Status,
};
use tokio::time::sleep;

use crate::{Prompt, model};

struct WithoutHandover {
    queue: Arc<ModelQueue>,
    can_record: bool,
}

impl Queue for WithoutHandover {
    type Effect = MarkEffect;

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        self.queue.claim(channel, slots, lease, search).await
    }

    async fn record(&self, channel: &ChannelPolicy, ended: &[Ended<MarkEffect>]) -> Result<Recorded, QueueError> {
        if !self.can_record {
            return Err(QueueError::Unreachable { during: "recording outcomes", source: "no connection".into() });
        }
        self.queue.record(channel, ended).await
    }

    async fn give_back(&self, channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        self.queue.give_back(channel, leases).await
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        self.queue.clean_up(retention).await
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        self.queue.count_pending(channels).await
    }

    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        self.queue.audit(policy).await
    }
}

async fn start(queue: WithoutHandover) -> Engine {
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Prompt) }];
    Engine::start(Arc::new(queue), channels, EngineConfig::default(), None).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_channel_stays_unhealthy_while_outcomes_cannot_be_recorded() {
    let model = model().await;
    model.record(wishes(1, None)).await;
    let engine = start(WithoutHandover { queue: model.queue(), can_record: false }).await;
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(engine.health().channels[0].state, ActorState::DatabaseUnreachable);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_delivery_of_a_key_does_not_wait_for_a_poll() {
    let model = model().await;
    let ids = model.record(wishes(10, Some("key"))).await;
    let _engine = start(WithoutHandover { queue: model.queue(), can_record: true }).await;
    sleep(EngineConfig::default().poll_interval / 2).await;
    assert_eq!(model.look(ids[9]).await.unwrap().status, Status::Succeeded);
}
