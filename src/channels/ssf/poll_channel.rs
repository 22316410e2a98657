//! ssf_poll: keeps security event tokens until the receivers of streams fetch them (RFC 8417, RFC 8936).

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Reason, Transport};
use sqlx::PgConnection;

use crate::channels::ssf::build_stream_messages;
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::directory::{StreamDelivery, StreamDirectory};
use crate::model::delivery::NewDelivery;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::{Effect, Reads};

/// Where its deliveries go: the delivery method of OpenID SSF 1.0.
const POLL_METHOD_URI: &str = "urn:ietf:rfc:8936";

/// Longer than any maximum age: a delivery is due, or due again, at the maximum age that its channel has here.
const DELAY_UNTIL_EXPIRY: Duration = Duration::from_secs(3650 * 86_400);

/// The channel: handed out in the order of recording, MAX_AGE 24 h.
///
/// Nothing is sent. A delivery is not due before its MAX_AGE, so that no claim comes upon it while it waits to be
/// fetched; one that was not fetched then fails, like any delivery that is too old.
pub struct SsfPoll {
    directory: Arc<dyn StreamDirectory>,
}

impl std::fmt::Debug for SsfPoll {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SsfPoll").finish_non_exhaustive()
    }
}

impl SsfPoll {
    /// How long a token is there to be fetched.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// Of the streams of `directory`.
    pub fn new(directory: Arc<dyn StreamDirectory>) -> Self {
        Self { directory }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::SSF_POLL)
    }
}

#[async_trait]
impl Channel for SsfPoll {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(Self::channel_name()).with_max_age(Self::MAX_AGE)
    }

    /// One for each stream whose receiver asked for the event and fetches its tokens.
    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let messages = build_stream_messages(&*self.directory, connection, event, poll_destination).await?;
        messages.iter().map(|message| Ok(message.to_delivery()?.after(DELAY_UNTIL_EXPIRY))).collect()
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(DeferringTransport)
    }
}

fn poll_destination(delivery: &StreamDelivery) -> Option<&str> {
    (*delivery == StreamDelivery::Poll).then_some(POLL_METHOD_URI)
}

/// Defers a delivery that an operator retried, so that its receiver can fetch it again.
struct DeferringTransport;

#[async_trait]
impl Transport<Effect> for DeferringTransport {
    async fn attempt(&self, _: &Lease) -> Attempted<Effect> {
        Outcome::Deferred { reason: Reason::Unfetched, wait: DELAY_UNTIL_EXPIRY }.into()
    }
}
