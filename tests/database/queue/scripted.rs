//! Channels whose attempts run a test's script. Each attempt is logged outside the database.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{Effect, Reads};
use postrider::{Channel, ChannelPolicy, Channels, NewDelivery, Occurred, RecordError, Subsystem, SubsystemConfig};
use postrider_actors::laws::channel_named;
use postrider_actors::{Attempted, DeliveryId, EngineConfig, Lease, Outcome, Transport};
use sqlx::PgConnection;

use crate::queue::harness::{Postgres, Wishing};
use support::sized;

type Acting = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// The function that each attempt runs, and the log of attempts.
#[derive(Clone)]
pub struct Script {
    act: Arc<dyn Fn(Lease) -> Acting + Send + Sync>,
    log: Arc<Mutex<Vec<(DeliveryId, u32)>>>,
}

impl Script {
    pub fn new<F>(act: impl Fn(Lease) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        Self { act: Arc::new(move |lease| Box::pin(act(lease))), log: Arc::default() }
    }

    /// The delivery and attempt number of each send, in the order of the sends.
    pub fn log(&self) -> Vec<(DeliveryId, u32)> {
        self.log.lock().unwrap().clone()
    }

    pub fn sent(&self, delivery: DeliveryId) -> usize {
        self.log().iter().filter(|(sent, _)| *sent == delivery).count()
    }
}

#[async_trait]
impl Transport<Effect> for Script {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        self.log.lock().unwrap().push((lease.delivery.id, lease.attempt));
        (self.act)(lease.clone()).await.into()
    }
}

struct Scripted {
    wishing: Wishing,
    script: Script,
}

#[async_trait]
impl Channel for Scripted {
    fn policy(&self) -> ChannelPolicy {
        self.wishing.policy()
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        self.wishing.deliveries(connection, event).await
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(self.script.clone())
    }
}

/// The channels `laws` and `other`, sent by `script`.
pub fn channels(script: &Script) -> Channels {
    let scripted = ["laws", "other"].map(|name| {
        let wishing = Wishing(channel_named(name).name);
        Arc::new(Scripted { wishing, script: script.clone() }) as Arc<dyn Channel>
    });
    Channels::new(scripted.into()).unwrap()
}

/// Settings for tests that keep attempts waiting. Neither the send timeout nor the lease ends during a test.
pub fn patient() -> SubsystemConfig {
    let long = Duration::from_secs(600);
    let poll_interval = sized(Duration::from_millis(200), EngineConfig::default().poll_interval);
    let engine = EngineConfig {
        send_timeout: long,
        shutdown_deadline: long,
        lease: 2 * long,
        poll_interval,
        ..EngineConfig::default()
    };
    SubsystemConfig { engine, ..SubsystemConfig::default() }
}

/// A subsystem whose channels are sent by `script`.
pub async fn subsystem(postgres: &Postgres, script: &Script, config: SubsystemConfig) -> Subsystem {
    Subsystem::spawn(postgres.database.options(), channels(script), config).await.unwrap()
}
