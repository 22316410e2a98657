//! announcement: an administrator's announcement, one e-mail for each recipient.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{
    Attempted, ChannelName, DeliveryId, Lease, Outcome, QueueError, Reason, RunningAttempt, Transport,
};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use uuid::Uuid;

use super::post::{Attempt, Prepared, post};
use super::unsent::NoMessage;
use crate::channels::mail::content;
use crate::channels::mail::links::Links;
use crate::channels::mail::smtp::ERRORS;
use crate::channels::mail::{Letter, Mailer};
use crate::channels::{LEFT_FOR_NEWER, left_for_newer};
use crate::host::channel::{Channel, ChannelPolicy, Page};
use crate::identity::directory::Directory;
use crate::identity::directory::events::AnnouncementSent;
use crate::identity::directory::ids::{AccountId, AnnouncementId};
use crate::model::delivery::{InvalidDelivery, NewDelivery};
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::{Effect, Reads};

/// Few, so that an announcement leaves a relay's connections to recovery links.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(2).unwrap();

/// Recipients that are read and written at a time.
const PAGE: u32 = 2000;

/// A row holds ids alone. Address and text are read at send time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AnnouncementPayload {
    /// The recipient.
    pub account: AccountId,
    /// What is announced.
    pub announcement: AnnouncementId,
}

/// The channel: no order, MAX_AGE 3 d. Apart from `email`, so that an announcement never delays a verification link.
///
/// Of the [`Directory`] it asks for `announcement_recipients`, `announcement` and `language`.
pub struct Announcement {
    directory: Arc<dyn Directory>,
    sending: Option<(Links, Arc<Mailer>)>,
}

impl Announcement {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(3 * 24 * 3600);

    /// Sends with `mailer`, whose connections are this channel's own.
    pub fn new(directory: Arc<dyn Directory>, links: Links, mailer: Mailer) -> Self {
        Self { directory, sending: Some((links, Arc::new(mailer))) }
    }

    /// For a process that records announcements and sends none. If it claims a delivery anyway, it defers it for another
    /// replica.
    pub fn recording(directory: Arc<dyn Directory>) -> Self {
        Self { directory, sending: None }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::named(names::ANNOUNCEMENT)
    }
}

#[async_trait]
impl Channel for Announcement {
    fn policy(&self) -> ChannelPolicy {
        let policy = ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_max_age(Self::MAX_AGE)
            .with_errors(ERRORS);
        match &self.sending {
            Some((links, mailer)) => mailer.describe(policy, Some(links)),
            None => policy.lacking("a mailer", false),
        }
    }

    /// None: there are too many for one list.
    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    async fn page(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
        after: Option<Uuid>,
    ) -> Result<Option<Page>, RecordError> {
        let Some(AnnouncementSent { announcement }) = event.of().copied() else { return Ok(None) };
        let after = after.map(AccountId);
        let recipients = self.directory.announcement_recipients(connection, announcement, after, PAGE).await?;
        let Some(last) = recipients.last().copied() else { return Ok(None) };
        let deliveries = recipients.into_iter().map(|account| delivery(account, announcement));
        Ok(Some(Page { deliveries: deliveries.collect::<Result<_, _>>()?, last: last.0 }))
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        let Some((links, mailer)) = self.sending.clone() else { return Arc::new(LeftToOthers) };
        mailer.start(&Self::channel_name());
        Arc::new(AnnouncementTransport { directory: Arc::clone(&self.directory), links, mailer, reads: reads.clone() })
    }
}

fn delivery(account: AccountId, announcement: AnnouncementId) -> Result<NewDelivery, InvalidDelivery> {
    let payload = AnnouncementPayload { account, announcement };
    NewDelivery::new(account.to_string(), format!("account {account}"), &payload)?.about(announcement.to_string())
}

struct LeftToOthers;

#[async_trait]
impl Transport<Effect> for LeftToOthers {
    async fn attempt(&self, _: &Lease) -> Attempted<Effect> {
        Outcome::Deferred { reason: Reason::LinkKey, wait: LEFT_FOR_NEWER }.into()
    }
}

struct AnnouncementTransport {
    directory: Arc<dyn Directory>,
    links: Links,
    mailer: Arc<Mailer>,
    reads: Reads,
}

#[async_trait]
impl Transport<Effect> for AnnouncementTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        self.send(lease, None).await.into()
    }

    async fn attempt_with(&self, lease: &Lease, running: &RunningAttempt) -> Attempted<Effect> {
        self.send(lease, Some(running)).await.into()
    }
}

impl AnnouncementTransport {
    async fn send(&self, lease: &Lease, running: Option<&RunningAttempt>) -> Outcome {
        let Ok(payload) = serde_json::from_str::<AnnouncementPayload>(&lease.delivery.payload) else {
            return left_for_newer();
        };
        let attempt = Attempt { lease, running, reads: &self.reads, mailer: &self.mailer };
        post(attempt, self.prepare(lease.delivery.id, payload)).await
    }

    /// Reads and composes the letter. No connection is held when this returns.
    async fn prepare(&self, delivery: DeliveryId, payload: AnnouncementPayload) -> Result<Prepared, QueueError> {
        let AnnouncementPayload { account, announcement } = payload;
        let mut reading = self.reads.connection().await?;
        let connection = reading.get()?;
        let found = async {
            let mail = self.directory.announcement(&mut *connection, announcement, account).await?;
            let language = match self.mailer.renderer().has_languages() {
                true => self.directory.language(connection, account).await?,
                false => None,
            };
            Ok(mail.map(|mail| (mail, language.unwrap_or_default())))
        };
        let found = found.await;
        let Some((mail, language)) = reading.end(found)? else { return Ok(Prepared::Moot) };
        let unsubscribe = (!mail.essential).then(|| {
            let token = self.links.keys.unsubscribe_token(account);
            self.links.pages.unsubscribe(&token)
        });
        // RFC 8058 3.1 knows https alone; pages on this machine may have none.
        let one_click = unsubscribe.clone().filter(|link| link.starts_with("https://"));
        let content = content::Announcement {
            handle: mail.handle,
            subject: mail.subject,
            text: mail.text,
            page: self.links.pages.notification(mail.notification),
            unsubscribe,
        };
        let letter = Letter { to: mail.address, content: content.into(), unsubscribe: one_click };
        Ok(Prepared::Message(self.mailer.message_in(delivery, &letter, &language).map_err(NoMessage::from)))
    }
}
