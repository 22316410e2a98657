//! email: transactional messages over SMTP.

mod fan_out;
mod notices;
mod payload;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, QueueError, Reason, RunningAttempt, Transport};
use sqlx::PgConnection;

pub use self::payload::{EmailMessage, EmailPayload};
use super::post::{Attempt, Prepared, post};
use crate::channels::left_for_newer;
use crate::channels::mail::content::{RecoveryLink, VerificationLink};
use crate::channels::mail::links::Links;
use crate::channels::mail::smtp::ERRORS;
use crate::channels::mail::{Letter, Mailer};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::directory::Directory;
use crate::model::delivery::NewDelivery;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::{Effect, Reads};

/// Each attempt needs a connection to a relay, and relays allow few.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// The channel: no order, MAX_AGE 24 h.
///
/// Of the [`Directory`] it asks for `verification`, `recovery` and `notification`. A link's recipient is read when it is sent;
/// a notification is copied when it is recorded.
pub struct Email {
    directory: Arc<dyn Directory>,
    links: Links,
    mailer: Arc<Mailer>,
}

impl Email {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// Sends with `mailer`, whose connections are this channel's own.
    pub fn new(directory: Arc<dyn Directory>, links: Links, mailer: Mailer) -> Self {
        Self { directory, links, mailer: Arc::new(mailer) }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::named(names::EMAIL)
    }
}

#[async_trait]
impl Channel for Email {
    fn policy(&self) -> ChannelPolicy {
        let policy = ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_max_age(Self::MAX_AGE)
            .with_errors(ERRORS);
        self.mailer.describe(policy, &self.links)
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        fan_out::deliveries(&*self.directory, &self.links.pages, connection, event).await
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        self.mailer.start(&Self::channel_name());
        let (directory, links) = (Arc::clone(&self.directory), self.links.clone());
        Arc::new(EmailTransport { directory, links, mailer: Arc::clone(&self.mailer), reads: reads.clone() })
    }
}

struct EmailTransport {
    directory: Arc<dyn Directory>,
    links: Links,
    mailer: Arc<Mailer>,
    reads: Reads,
}

#[async_trait]
impl Transport<Effect> for EmailTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        self.send(lease, None).await.into()
    }

    async fn attempt_with(&self, lease: &Lease, running: &RunningAttempt) -> Attempted<Effect> {
        self.send(lease, Some(running)).await.into()
    }
}

impl EmailTransport {
    async fn send(&self, lease: &Lease, running: Option<&RunningAttempt>) -> Outcome {
        let Ok(payload) = serde_json::from_str::<EmailPayload>(&lease.delivery.payload) else {
            return left_for_newer();
        };
        let attempt = Attempt { lease, running, reads: &self.reads, mailer: &self.mailer };
        post(attempt, self.prepare(payload)).await
    }

    /// Reads and composes the letter. No connection is held when this returns.
    async fn prepare(&self, payload: EmailPayload) -> Result<Prepared, QueueError> {
        match payload.message {
            EmailMessage::VerificationLink { address } => {
                let mut reading = self.reads.connection().await?;
                let found = self.directory.verification(reading.get()?, payload.account, address).await;
                let Some(to) = reading.end(found)? else { return Ok(Prepared::Moot) };
                let token = self.links.keys.verification_token_for(address, &to.token_digest);
                let Some(token) = token else { return Ok(Prepared::Impossible(Reason::LinkKey)) };
                let link = self.links.pages.verification(&token);
                Ok(Prepared::letter(to.address, VerificationLink { handle: to.handle, link }))
            }
            EmailMessage::RecoveryLink { recovery, address } => {
                let mut reading = self.reads.connection().await?;
                let found = self.directory.recovery(reading.get()?, recovery, address).await;
                let Some(found) = reading.end(found)? else { return Ok(Prepared::Moot) };
                let (to, expires_at) = (found.to, found.expires_at);
                let token = self.links.keys.recovery_token_for(recovery, &to.token_digest);
                let Some(token) = token else { return Ok(Prepared::Impossible(Reason::LinkKey)) };
                let link = self.links.pages.recovery(&token);
                Ok(Prepared::letter(to.address, RecoveryLink { handle: to.handle, link, expires_at }))
            }
            EmailMessage::Notification { address, notice, .. } => {
                Ok(Prepared::Letter(Letter { to: address, content: *notice, unsubscribe: None }))
            }
        }
    }
}
