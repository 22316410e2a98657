//! announcement: an administrator's announcement, one e-mail for each recipient. The channel also sends bulk mail.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, QueueError, Reason, Transport};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use uuid::Uuid;

use super::custom;
use super::recipient_reader::RecipientReader;
use super::relays::OWN_BULK_CONNECTIONS;
use super::transport::{LinkContext, MailTransport, PreparedMail};
use crate::channels::UNREADABLE_PAYLOAD_DELAY;
use crate::channels::mail::content;
use crate::channels::mail::links::Links;
use crate::channels::mail::{Letter, Mailer};
use crate::channels::origin::{tables_for_event, with_directory_mark};
use crate::channels::start_queue::StartQueue;
use crate::host::channel::{Channel, ChannelPolicy, Page};
use crate::identity::ReferenceDirectory;
use crate::identity::announcement_batch::RecipientMail;
use crate::identity::directory::Directory;
use crate::identity::directory::events::AnnouncementSent;
use crate::identity::directory::ids::{AccountId, AnnouncementId};
use crate::identity::reference_lookups::track;
use crate::model::delivery::{InvalidDelivery, NewDelivery};
use crate::model::error_kinds::{DeclaredBy, NOT_A_RECIPIENT};
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::{Effect, Reads};

/// Few, so that an announcement leaves a relay's connections to recovery links. It borrows more if the relay has room.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(OWN_BULK_CONNECTIONS / 2).unwrap();

const RECIPIENTS_PER_PAGE: u32 = 2000;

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
/// If its mailer has the same settings as that of `email`, it sends [bulk mail](super::Mail::bulk) too.
///
/// Of the [`Directory`] it asks for `announcement_recipients`, `announcement` and `language`.
pub struct Announcement {
    directory: Option<Arc<dyn Directory>>,
    links: Option<Links>,
    mailer: Option<Arc<Mailer>>,
    /// The directory is known to be [`ReferenceDirectory`] itself. One that only wraps it may change its answers.
    reads_in_batches: bool,
}

impl std::fmt::Debug for Announcement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Announcement").finish_non_exhaustive()
    }
}

impl Announcement {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(3 * 24 * 3600);

    /// Sends with `mailer`.
    pub fn new(directory: Arc<dyn Directory>, links: Links, mailer: Mailer) -> Self {
        Self { directory: Some(directory), links: Some(links), mailer: Some(Arc::new(mailer)), reads_in_batches: false }
    }

    /// Sends only [bulk mail](super::Mail::bulk), and needs no directory, pages or link keys. Announcements wait for a
    /// process that was set up with [`Announcement::new`].
    pub fn without_links(mailer: Mailer) -> Self {
        Self { directory: None, links: None, mailer: Some(Arc::new(mailer)), reads_in_batches: false }
    }

    /// For a process that records announcements and sends none. If it claims a delivery anyway, it defers it for
    /// another replica.
    pub fn recording(directory: Arc<dyn Directory>) -> Self {
        Self { directory: Some(directory), links: None, mailer: None, reads_in_batches: false }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::ANNOUNCEMENT)
    }
}

/// Like [`Announcement::new`] with [`ReferenceDirectory`], but attempts that begin together read their recipients in
/// one statement.
pub fn reference_announcement(links: Links, mailer: Mailer) -> Announcement {
    Announcement { reads_in_batches: true, ..Announcement::new(Arc::new(ReferenceDirectory), links, mailer) }
}

#[async_trait]
impl Channel for Announcement {
    fn policy(&self) -> ChannelPolicy {
        let policy = ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .exceeding_slots(true)
            .with_max_age(Self::MAX_AGE)
            .with_errors(DeclaredBy::Mail.kinds())
            .with_directory_tables(self.directory.as_ref().map(|directory| directory.tables()))
            .for_mail();
        match &self.mailer {
            Some(mailer) => {
                mailer.extend_policy(policy.with_offers(mailer.advertised_capabilities()), self.links.as_ref())
            }
            None => policy.with_missing_setting("a mailer", false),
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
        let Some(directory) = &self.directory else { return Ok(None) };
        let after = after.map(AccountId);
        let recipients =
            directory.announcement_recipients(connection, announcement, after, RECIPIENTS_PER_PAGE).await?;
        let Some(last) = recipients.last().copied() else { return Ok(None) };
        let deliveries = recipients.into_iter().map(|account| {
            with_directory_mark(build_delivery(account, announcement)?, tables_for_event(event, directory.tables()))
        });
        Ok(Some(Page { deliveries: deliveries.collect::<Result<_, _>>()?, last: last.0 }))
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        let Some(mailer) = self.mailer.clone() else { return Arc::new(DeferringTransport) };
        mailer.init_metrics(&Self::channel_name());
        let link_context =
            self.directory.clone().zip(self.links.clone()).map(|(directory, links)| LinkContext { directory, links });
        Arc::new(MailTransport {
            link_context,
            mailer,
            reads: reads.clone(),
            file_reads: StartQueue::for_long_reads(),
            recipient_reader: self.reads_in_batches.then(RecipientReader::default),
            prepare: |transport, lease| Box::pin(track(prepare_announcement(transport, lease))),
        })
    }
}

fn build_delivery(account: AccountId, announcement: AnnouncementId) -> Result<NewDelivery, InvalidDelivery> {
    let payload = AnnouncementPayload { account, announcement };
    NewDelivery::new(account.to_string(), format!("account {account}"), &payload)?.about(announcement.to_string())
}

struct DeferringTransport;

#[async_trait]
impl Transport<Effect> for DeferringTransport {
    async fn attempt(&self, _: &Lease) -> Attempted<Effect> {
        Outcome::Deferred { reason: Reason::LinkKey, wait: UNREADABLE_PAYLOAD_DELAY }.into()
    }
}

async fn read_recipient(
    transport: &MailTransport,
    directory: &dyn Directory,
    announcement: AnnouncementId,
    account: AccountId,
) -> Result<Option<RecipientMail>, QueueError> {
    if let Some(reader) = &transport.recipient_reader {
        return reader.read(&transport.reads, (announcement, account)).await;
    }

    let found = transport.reads.with_connection(async |connection| {
        let mail = directory.announcement(&mut *connection, announcement, account).await?;
        let language = match transport.mailer.renderer.has_languages() {
            true => directory.language(connection, account).await?,
            false => None,
        };
        Ok(mail.map(|mail| RecipientMail { mail, language }))
    });
    found.await
}

/// Prepares an announcement for one account. Any other payload is a host's own bulk mail.
async fn prepare_announcement(transport: &MailTransport, lease: &Lease) -> Result<PreparedMail, QueueError> {
    let Ok(AnnouncementPayload { account, announcement }) = serde_json::from_str(&lease.delivery.payload) else {
        return custom::prepare_custom_mail(transport, lease).await;
    };
    let Some(LinkContext { directory, links }) = &transport.link_context else {
        return Ok(PreparedMail::missing_link_key());
    };

    let found = read_recipient(transport, &**directory, announcement, account).await?;
    let Some(RecipientMail { mail, language }) = found else {
        // The mail is obsolete, unless it belongs to a replica with another directory. This lookup only tests that.
        let prepared =
            transport.handle_missing_recipient(lease, directory.tables(), &NOT_A_RECIPIENT, move |connection| {
                ReferenceDirectory.announcement(connection, announcement, account)
            });
        return prepared.await;
    };

    let unsubscribe = (!mail.essential).then(|| {
        let token = links.keys.unsubscribe_token(account);
        links.pages.unsubscribe(&token)
    });
    // One-click unsubscribe requires https (RFC 8058 3.1), but pages on localhost may use http.
    let one_click = unsubscribe.clone().filter(|link| link.starts_with("https://"));
    let page = if mail.is_in_inbox() { links.pages.notification(mail.notification) } else { String::new() };

    // Even a short text takes most of a millisecond to render, and announcements come by thousands. So
    // count every text as large enough to be built on another thread.
    let counted_bytes = mail.text.len().max(super::mailer::MIN_THREADED_BUILD_BYTES);
    let content =
        content::Announcement { handle: mail.handle, subject: mail.subject, text: mail.text, page, unsubscribe };
    let letter = Letter { to: mail.address, content: content.into(), unsubscribe: one_click };
    let language = language.filter(|_| transport.mailer.renderer.has_languages()).unwrap_or_default();
    let delivery = lease.delivery.id;
    let message = transport.mailer.build_or_offload(counted_bytes, move |mailer| {
        Ok(mailer.build_message(delivery, Duration::ZERO, &letter, &language)?)
    });
    Ok(PreparedMail::Message(message.await))
}
