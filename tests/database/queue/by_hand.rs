//! Helpers that record deliveries with any of a host's options, claim them by hand and record their outcomes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{self, DeliveryRow, Effect, Reads};
use postrider::{Channel, ChannelPolicy, Channels, Event, NewDelivery, Occurred, RecordError, Recorder};
use postrider_actors::laws::channel_named;
use postrider_actors::{
    ChannelName, DeliveryId, Lease, Queue, Reason, RecordOptions, Search, Settled, Transport, Verdict,
};
use serde_json::json;
use sqlx::PgConnection;

use crate::queue::harness::{Postgres, Wishing};

pub const LEASE: Duration = Duration::from_secs(60);
pub const HANDOVER: RecordOptions = RecordOptions { hand_over: Some(LEASE), instead_of_claim: false };
pub const DOWN: Verdict = Verdict::Failed { reason: Reason::Connection };

/// An event that causes these deliveries.
pub struct Asked(pub Vec<(ChannelName, NewDelivery)>);

impl serde::Serialize for Asked {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.0.len() as u64)
    }
}

impl Event for Asked {
    const KIND: &'static str = "asked";
}

struct Asking(Wishing);

#[async_trait]
impl Channel for Asking {
    fn policy(&self) -> ChannelPolicy {
        self.0.policy()
    }

    async fn deliveries(&self, _: &mut PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        let asked = event.of::<Asked>().map(|asked| asked.0.as_slice()).unwrap_or_default();
        Ok(asked
            .iter()
            .filter(|(channel, _)| channel == self.policy().name())
            .map(|(_, delivery)| delivery.clone())
            .collect())
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        self.0.transport(reads)
    }
}

pub fn name(channel: &str) -> ChannelName {
    channel_named(channel).name
}

/// A recorder for the channels `laws` and `other`.
pub fn recorder() -> Recorder {
    let channels = ["laws", "other"].map(|channel| Arc::new(Asking(Wishing(name(channel)))) as Arc<dyn Channel>);
    Recorder::new(Channels::new(channels.into()).unwrap())
}

/// A delivery to `owner` about `subject`.
pub fn delivery(owner: &str, subject: &str) -> NewDelivery {
    NewDelivery::new(owner, "destination", &json!({})).unwrap().about(subject).unwrap()
}

/// A delivery with this ordering key.
pub fn ordered(key: &str) -> NewDelivery {
    delivery("owner", "subject").ordered_by(key).unwrap()
}

/// Records deliveries in the transaction that is open on the connection.
pub async fn record_in(connection: &mut PgConnection, channel: &str, deliveries: Vec<NewDelivery>) -> Vec<DeliveryId> {
    let asked = deliveries.into_iter().map(|delivery| (name(channel), delivery)).collect();
    recorder().record(connection, &Asked(asked)).await.unwrap().deliveries
}

impl Postgres {
    pub async fn ask(&self, channel: &str, deliveries: Vec<NewDelivery>) -> Vec<DeliveryId> {
        let mut transaction = self.database.pool().begin().await.unwrap();
        let ids = record_in(&mut transaction, channel, deliveries).await;
        transaction.commit().await.unwrap();
        ids
    }

    pub async fn claim(&self, channel: &str) -> Vec<Lease> {
        self.queue.claim(&name(channel), 100.try_into().unwrap(), LEASE, Search::All).await.unwrap()
    }

    /// Claims every due delivery and returns the ids, the longest due first.
    pub async fn claimed(&self, channel: &str) -> Vec<DeliveryId> {
        self.claim(channel).await.into_iter().map(|lease| lease.delivery.id).collect()
    }

    pub async fn end(&self, lease: &Lease, verdict: Verdict) -> Settled {
        let channel = channel_named(lease.delivery.channel.as_str());
        self.queue.record(&channel, &[lease.ended(verdict)], RecordOptions::default()).await.unwrap().settled[0]
    }

    /// Claims every due delivery and records this verdict for it.
    pub async fn end_all(&self, channel: &str, verdict: Verdict) {
        for lease in self.claim(channel).await {
            assert!(matches!(self.end(&lease, verdict).await, Settled::Recorded(_)));
        }
    }

    pub async fn row(&self, id: DeliveryId) -> DeliveryRow {
        let mut connection = self.database.pool().acquire().await.unwrap();
        queue::get(&mut connection, id).await.unwrap().unwrap()
    }

    /// The delivery's status and last error.
    pub async fn stands(&self, id: DeliveryId) -> (String, Option<String>) {
        let row = self.row(id).await;
        (row.status, row.last_error)
    }

    pub async fn connect(&self) -> PgConnection {
        self.database.connect().await
    }
}
