//! Channels whose transport only counts its attempts.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{Effect, Reads};
use postrider::telemetry::observers::{Observer, Transition};
use postrider::{Channel, ChannelPolicy, Limits, NewDelivery, Occurred, RecordError};
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Transport};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::hosting::Happened;
use crate::rows::PAYLOAD;
use crate::worker::{Orders, Sending};

pub struct Measured {
    pub name: ChannelName,
    pub orders: Orders,
    /// The number of attempts that were started.
    pub starts: Arc<AtomicU64>,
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
        Arc::new(Sent { sending: self.orders.sending.clone(), starts: Arc::clone(&self.starts) })
    }
}

struct Sent {
    sending: Sending,
    starts: Arc<AtomicU64>,
}

#[async_trait]
impl Transport<Effect> for Sent {
    async fn attempt(&self, _: &Lease) -> Attempted<Effect> {
        self.starts.fetch_add(1, Ordering::Relaxed);
        match self.sending {
            Sending::Never => pending().await,
            Sending::Nothing => Outcome::Succeeded.into(),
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
