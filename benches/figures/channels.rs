//! Channels whose transport does only what a case measures, and a wrapper that notes the attempts of any channel.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider::observers::{Observer, Transition};
use postrider::queue::{Effect, Reads};
use postrider::{Channel, ChannelPolicy, Limits, NewDelivery, Occurred, RecordError};
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Reason, Transport};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::fairness;
use crate::hosting::Happened;
use crate::process::{Moments, now};
use crate::rows::PAYLOAD;
use crate::worker::{Orders, Sending};

pub struct Measured {
    pub name: ChannelName,
    pub orders: Orders,
}

impl Measured {
    pub const MAX_AGE: Duration = Duration::from_secs(3600);
}

#[async_trait]
impl Channel for Measured {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(self.name.clone())
            .with_max_age(Self::MAX_AGE)
            .with_limits(Limits { owner_in_flight: self.orders.owner_in_flight, ..Limits::default() })
            .with_default_slots_per_sender(self.orders.slots_per_sender.try_into().unwrap())
            .with_adaptive_limits(self.orders.adaptive)
    }

    async fn deliveries(&self, _: &mut PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        if event.of::<Happened>().is_none() {
            return Ok(Vec::new());
        }
        let payload: serde_json::Value = serde_json::from_str(PAYLOAD).unwrap();
        let owner = format!("owner-{}", Uuid::now_v7().as_u128() % 100);
        let delivery = NewDelivery::new(owner, "nowhere", &payload)?;
        Ok(vec![if self.orders.dedup { delivery.deduplicated_by(Uuid::new_v4().to_string())? } else { delivery }])
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(Sent(self.orders.sending.clone()))
    }
}

struct Sent(Sending);

#[async_trait]
impl Transport<Effect> for Sent {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        match self.0 {
            Sending::Never => pending().await,
            Sending::SlowForOne if lease.delivery.owner == fairness::BIG => {
                tokio::time::sleep(fairness::SLOWLY).await;
                Outcome::Succeeded.into()
            }
            Sending::FailsOnce if lease.attempt == 1 => Outcome::retry(Reason::Connection).into(),
            _ => Outcome::Succeeded.into(),
        }
    }
}

/// An observer that does nothing, so that only the cost of telling it is measured.
pub struct IdleObserver;

#[async_trait]
impl Observer for IdleObserver {
    fn name(&self) -> &'static str {
        "idle"
    }

    async fn settled(&self, _: &Transition) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        Ok(())
    }
}

/// The attempts that were started.
#[derive(Default)]
pub struct Seen {
    count: AtomicU64,
    last: Mutex<VecDeque<(Uuid, i64)>>,
}

impl Seen {
    const KEPT: usize = 10_000;

    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    pub fn last(&self) -> Moments {
        self.last.lock().unwrap().iter().copied().collect()
    }

    fn note(&self, lease: &Lease) {
        let mut last = self.last.lock().unwrap();
        last.push_back((lease.delivery.id.as_uuid(), now()));
        if last.len() > Self::KEPT {
            last.pop_front();
        }
        self.count.fetch_add(1, Ordering::Relaxed);
    }
}

/// A channel whose attempts are noted in `seen`.
pub struct Watched {
    pub channel: Arc<dyn Channel>,
    pub seen: Arc<Seen>,
}

#[async_trait]
impl Channel for Watched {
    fn policy(&self) -> ChannelPolicy {
        self.channel.policy()
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        self.channel.deliveries(connection, event).await
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(WatchedTransport { transport: self.channel.transport(reads), seen: Arc::clone(&self.seen) })
    }
}

struct WatchedTransport {
    transport: Arc<dyn Transport<Effect>>,
    seen: Arc<Seen>,
}

#[async_trait]
impl Transport<Effect> for WatchedTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        self.seen.note(lease);
        self.transport.attempt(lease).await
    }
}
