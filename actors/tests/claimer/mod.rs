//! The claimer, at a queue that hands nothing over, and whose calls can fail or be too large.

mod mailbox;

use std::future::pending;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::model::{MarkEffect, ModelQueue};
use postrider_actors::{
    ActorState, AuditPolicy, ChannelName, ChannelPolicy, ClaimToken, CleanedUp, DeliveryId, Ended, Engine,
    EngineChannel, EngineConfig, FindingCount, Lease, PendingCount, Queue, QueueError, RecordOptions, Recorded,
    Retention, Search, Status,
};
use tokio::time::sleep;

use crate::{Prompt, model};

struct WithoutHandover {
    queue: Arc<ModelQueue>,
    can_record: bool,
    /// The rows that a call can handle in time.
    max_claim: Arc<AtomicUsize>,
    max_write: Arc<AtomicUsize>,
    /// A write that begins now never ends.
    is_stalled: Arc<AtomicBool>,
    claim_sizes: Arc<Mutex<Vec<usize>>>,
    write_sizes: Arc<Mutex<Vec<usize>>>,
}

impl WithoutHandover {
    fn new(queue: Arc<ModelQueue>) -> Self {
        Self {
            queue,
            can_record: true,
            max_claim: Arc::new(usize::MAX.into()),
            max_write: Arc::new(usize::MAX.into()),
            is_stalled: Arc::default(),
            claim_sizes: Arc::default(),
            write_sizes: Arc::default(),
        }
    }
}

/// Takes four seconds for `max_rows`.
async fn transfer(rows: usize, max_rows: usize) {
    if max_rows < usize::MAX {
        sleep(Duration::from_secs(4).mul_f64(rows as f64 / max_rows as f64)).await;
    }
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
        self.claim_sizes.lock().unwrap().push(slots.get());
        transfer(slots.get(), self.max_claim.load(Ordering::Relaxed)).await;
        self.queue.claim(channel, slots, lease, search).await
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<MarkEffect>],
        _: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        if !self.can_record {
            return Err(QueueError::Unreachable { during: "recording outcomes", source: "no connection".into() });
        }
        self.write_sizes.lock().unwrap().push(ended.len());
        if self.is_stalled.load(Ordering::Relaxed) {
            return pending().await;
        }
        transfer(ended.len(), self.max_write.load(Ordering::Relaxed)).await;
        self.queue.record(channel, ended, RecordOptions::default()).await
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
    let config = EngineConfig { slots_per_sender: 64.try_into().unwrap(), ..EngineConfig::default() };
    Engine::start(Arc::new(queue), channels, config, None).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_channel_stays_unhealthy_while_outcomes_cannot_be_recorded() {
    let model = model().await;
    model.record(wishes(1, None)).await;
    let engine = start(WithoutHandover { can_record: false, ..WithoutHandover::new(model.queue()) }).await;
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(engine.health().channels[0].state, ActorState::DatabaseUnreachable);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_delivery_of_a_key_does_not_wait_for_a_poll() {
    let model = model().await;
    let ids = model.record(wishes(10, Some("key"))).await;
    let _engine = start(WithoutHandover::new(model.queue())).await;
    sleep(EngineConfig::default().poll_interval / 2).await;
    assert_eq!(model.look(ids[9]).await.unwrap().status, Status::Succeeded);
}

/// Sends a backlog within one lease, so without a repeat. Returns the sizes of the claims.
async fn drain_backlog(max_claim: usize, max_write: usize) -> Vec<usize> {
    let model = model().await;
    let ids = model.record(wishes(64, None)).await;
    let queue = WithoutHandover {
        max_claim: Arc::new(max_claim.into()),
        max_write: Arc::new(max_write.into()),
        ..WithoutHandover::new(model.queue())
    };
    let claim_sizes = Arc::clone(&queue.claim_sizes);
    let _engine = start(queue).await;
    sleep(EngineConfig::default().lease).await;
    for id in ids {
        assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded);
    }
    claim_sizes.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn a_claim_that_timed_out_is_repeated_smaller() {
    assert_eq!(drain_backlog(16, usize::MAX).await[..4], [64, 32, 16, 16]);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_timed_out_is_repeated_smaller_and_claims_shrink_with_it() {
    assert_eq!(drain_backlog(usize::MAX, 16).await.iter().min(), Some(&16));
}

#[tokio::test(start_paused = true)]
async fn claims_grow_again_when_writes_are_quick_again() {
    let model = model().await;
    let queue = WithoutHandover::new(model.queue());
    let (max_write, claim_sizes) = (Arc::clone(&queue.max_write), Arc::clone(&queue.claim_sizes));
    let _engine = start(queue).await;
    for (rows_in_time, backlog, claim_size) in [(16, 64, 16), (usize::MAX, 500, 64)] {
        max_write.store(rows_in_time, Ordering::Relaxed);
        model.record(wishes(backlog, None)).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(claim_sizes.lock().unwrap().last(), Some(&claim_size));
    }
}

#[tokio::test(start_paused = true)]
async fn claims_grow_again_while_the_channel_is_idle() {
    let queue = WithoutHandover { max_claim: Arc::new(2.into()), ..WithoutHandover::new(model().await.queue()) };
    let max_claim = Arc::clone(&queue.max_claim);
    let claim_sizes = Arc::clone(&queue.claim_sizes);
    let _engine = start(queue).await;

    for (rows_in_time, claim_size) in [(2, 2), (usize::MAX, 64)] {
        max_claim.store(rows_in_time, Ordering::Relaxed);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(claim_sizes.lock().unwrap().last(), Some(&claim_size));
    }
}

#[tokio::test(start_paused = true)]
async fn one_slow_write_does_not_slow_down_a_later_burst() {
    let model = model().await;
    let queue = WithoutHandover { is_stalled: Arc::new(true.into()), ..WithoutHandover::new(model.queue()) };
    let is_stalled = Arc::clone(&queue.is_stalled);
    let write_sizes = Arc::clone(&queue.write_sizes);
    model.record(wishes(1, None)).await;
    let _engine = start(queue).await;

    sleep(Duration::from_secs(1)).await;
    is_stalled.store(false, Ordering::Relaxed);
    sleep(Duration::from_secs(20)).await;

    model.record(wishes(64, None)).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(*write_sizes.lock().unwrap(), [1, 1, 64]);
}

/// No write succeeds here, so the limit of writes stays at one row.
#[tokio::test(start_paused = true)]
async fn claims_are_whole_again_when_unwritten_outcomes_have_lapsed() {
    let model = model().await;
    let queue = WithoutHandover { is_stalled: Arc::new(true.into()), ..WithoutHandover::new(model.queue()) };
    let claim_sizes = Arc::clone(&queue.claim_sizes);
    model.record(wishes(1, None)).await;
    let _engine = start(queue).await;

    sleep(EngineConfig::default().lease / 2).await;
    assert_eq!(claim_sizes.lock().unwrap().drain(..).next_back(), Some(1));

    sleep(EngineConfig::default().lease * 4).await;
    assert_eq!(claim_sizes.lock().unwrap().iter().max(), Some(&64));
}

#[tokio::test(start_paused = true)]
async fn a_long_backlog_repeats_no_write_that_was_too_large() {
    let model = model().await;
    let ids = model.record(wishes(640, None)).await;
    let queue = WithoutHandover { max_write: Arc::new(16.into()), ..WithoutHandover::new(model.queue()) };
    let write_sizes = Arc::clone(&queue.write_sizes);
    let _engine = start(queue).await;

    sleep(Duration::from_secs(240)).await;
    for id in ids {
        let row = model.look(id).await.unwrap();
        assert_eq!((row.status, row.attempts), (Status::Succeeded, 1));
    }
    let sizes = write_sizes.lock().unwrap();
    assert!(sizes.iter().skip_while(|rows| **rows > 16).all(|rows| *rows <= 16), "{sizes:?}");
}
