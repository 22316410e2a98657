//! The [`Channel`] around a host's function: it opens each message, and hands it to the function.

use std::any::type_name;
use std::collections::HashSet;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, Lease, Outcome, Reason, Transport};
use sqlx::PgConnection;

use super::attempt::Attempt;
use super::message::{SimpleMessage, parse_channel_name};
use super::payload::{Payload, describe_json_error};
use crate::channels::{defer_for_missing_setting, defer_to_newer_replica};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::keys::seal_key::{DecryptError, SealKey};
use crate::model::boxed::BoxFuture;
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::{DeclaredBy, SIMPLE_BROKEN_SEAL, SIMPLE_MISSING_SEAL_KEY, UNREADABLE_MESSAGE};
use crate::model::event::{Occurred, RecordError};
use crate::model::mutex::IgnorePoison;
use crate::model::service::SharedSetting;
use crate::outbound::HttpsClient;
use crate::queue::{Effect, Reads};

/// With the engine's single slot, two slow responses would delay every other code.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// The host's function.
pub(crate) type SendFn<M> = Arc<dyn Fn(M, Attempt) -> BoxFuture<'static, Outcome> + Send + Sync>;

pub(crate) struct SimpleChannel {
    policy: ChannelPolicy,
    transport: Arc<dyn Transport<Effect>>,
}

impl SimpleChannel {
    /// The error says why the channel's name cannot be used.
    pub(crate) fn new<M: SimpleMessage>(
        send: SendFn<M>,
        client: Arc<HttpsClient>,
        keys: Vec<SealKey>,
    ) -> Result<Self, String> {
        let name = parse_channel_name::<M>()?;
        let default = ChannelPolicy::new(name.clone()).with_default_slots_per_sender(SLOTS_PER_SENDER);
        let mut policy =
            M::policy(default).with_name(&name).with_built_in_errors(DeclaredBy::Simple.kinds()).with_one_provider();
        if !keys.is_empty() {
            policy =
                policy.with_shared_settings([SharedSetting::should_match("--seal-key", keys.iter().map(SealKey::id))]);
        }
        let transport = Arc::new(SimpleTransport { send, client, keys, logged_keys: Mutex::default() });
        Ok(Self { policy, transport })
    }
}

#[async_trait]
impl Channel for SimpleChannel {
    fn policy(&self) -> ChannelPolicy {
        self.policy.clone()
    }

    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::clone(&self.transport)
    }
}

struct SimpleTransport<M> {
    send: SendFn<M>,
    client: Arc<HttpsClient>,
    keys: Vec<SealKey>,
    /// The ids of missing keys that the log has named. A backlog would otherwise repeat the line every second.
    logged_keys: Mutex<HashSet<String>>,
}

#[async_trait]
impl<M: SimpleMessage> Transport<Effect> for SimpleTransport<M> {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let Some(payload) = Payload::parse(&lease.delivery.payload) else {
            return defer_to_newer_replica().into();
        };
        let message = match self.decode_message(payload, lease) {
            Ok(message) => message,
            Err(outcome) => return outcome.into(),
        };
        let running = lease.running().clone();
        let attempt = Attempt { id: lease.delivery.id, client: Arc::clone(&self.client), running };
        (self.send)(message, attempt).await.into()
    }
}

impl<M: SimpleMessage> SimpleTransport<M> {
    fn decode_message(&self, payload: Payload, lease: &Lease) -> Result<M, Outcome> {
        let json = payload.open(M::CHANNEL, &self.keys).map_err(|cause| match cause {
            DecryptError::MissingKey(key) => self.defer_for_missing_key(&key, lease.age),
            DecryptError::UnknownVersion => defer_to_newer_replica(),
            DecryptError::AuthenticationFailed => Outcome::failed(Reason::declared(&SIMPLE_BROKEN_SEAL)),
        })?;
        serde_json::from_slice(&json).map_err(|error| {
            tracing::warn!(
                channel = M::CHANNEL,
                delivery = %lease.delivery.id,
                cause = describe_json_error(&error),
                next = "deploy a type that reads it, for example with #[serde(default)] on a new field",
                "cannot read a stored message as {}",
                type_name::<M>()
            );
            // During a deployment, the next attempt may reach a replica whose type fits.
            Outcome::retry(Reason::declared(&UNREADABLE_MESSAGE))
        })
    }

    fn defer_for_missing_key(&self, key: &str, age: Duration) -> Outcome {
        if self.logged_keys.locked().insert(key.to_owned()) {
            let next = format!("add the key with the id {key} to Settings.seal_keys (POSTRIDER_SEAL_KEY)");
            tracing::warn!(channel = M::CHANNEL, next, "messages wait, because this replica lacks their seal key");
        }
        defer_for_missing_setting(&SIMPLE_MISSING_SEAL_KEY, age)
    }
}
