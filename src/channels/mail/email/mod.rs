//! email: transactional messages, sent over SMTP or a provider's HTTP API.

mod fan_out;
mod notices;
mod payload;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{ChannelName, Lease, QueueError, Reason, Transport};
use sqlx::PgConnection;

pub(crate) use self::fan_out::deliveries_for_event;
pub use self::payload::{EmailMessage, EmailPayload};
use super::custom;
use super::transport::{LinkContext, MailTransport, PreparedMail};
use crate::channels::mail::Mailer;
use crate::channels::mail::content::{RecoveryLink, VerificationLink};
use crate::channels::mail::links::Links;
use crate::channels::start_queue::StartQueue;
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::Directory;
use crate::identity::reference_lookups::track;
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::{DeclaredBy, RECOVERY_ENDED, VERIFICATION_ENDED};
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::names;
use crate::queue::{Effect, Reads};

/// Each attempt needs a connection to a relay. Postfix allows a client 50; a relay that allows fewer gets fewer.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(16).unwrap();

/// The channel: no order, MAX_AGE 24 h.
///
/// Of the [`Directory`] it asks for `verification`, `recovery` and `notification`. A link's recipient is read when it
/// is sent; a notification is copied when it is recorded.
pub struct Email {
    link_context: Option<LinkContext>,
    mailer: Arc<Mailer>,
}

impl std::fmt::Debug for Email {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Email").finish_non_exhaustive()
    }
}

impl Email {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// Sends with `mailer`.
    pub fn new(directory: Arc<dyn Directory>, links: Links, mailer: Mailer) -> Self {
        Self { link_context: Some(LinkContext { directory, links }), mailer: Arc::new(mailer) }
    }

    /// Sends [`Mail`](super::Mail) and notices, and needs no directory, pages or link keys. It records nothing for
    /// events. Verification and recovery links of the [`Directory`] wait for a process that was set up with
    /// [`Email::new`].
    pub fn without_links(mailer: Mailer) -> Self {
        Self { link_context: None, mailer: Arc::new(mailer) }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::EMAIL)
    }
}

#[async_trait]
impl Channel for Email {
    fn policy(&self) -> ChannelPolicy {
        let policy = ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .exceeding_slots(true)
            .with_max_age(Self::MAX_AGE)
            .with_errors(DeclaredBy::Mail.kinds())
            .for_mail()
            .with_directory_tables(self.link_context.as_ref().map(|link_context| link_context.directory.tables()))
            .with_offers(self.mailer.advertised_capabilities());
        self.mailer.extend_policy(policy, self.link_context.as_ref().map(|link_context| &link_context.links))
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let Some(LinkContext { directory, links }) = &self.link_context else { return Ok(Vec::new()) };
        deliveries_for_event(&**directory, &links.pages, connection, event).await
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        self.mailer.init_metrics(&Self::channel_name());
        Arc::new(MailTransport {
            link_context: self.link_context.clone(),
            mailer: Arc::clone(&self.mailer),
            reads: reads.clone(),
            file_reads: StartQueue::for_long_reads(),
            recipient_reader: None,
            prepare: |transport, lease| Box::pin(track(prepare_account_mail(transport, lease))),
        })
    }
}

/// Prepares a link or a notification for an account. Any other payload is a host's own mail.
async fn prepare_account_mail(transport: &MailTransport, lease: &Lease) -> Result<PreparedMail, QueueError> {
    let Ok(EmailPayload { account, message }) = serde_json::from_str(&lease.delivery.payload) else {
        return custom::prepare_custom_mail(transport, lease).await;
    };

    match (message, &transport.link_context) {
        (EmailMessage::VerificationLink { address }, Some(LinkContext { directory, links })) => {
            let found = transport
                .reads
                .with_connection(async |connection| directory.verification(connection, account, address).await);
            let Some(to) = found.await? else {
                let prepared = transport.handle_missing_recipient(
                    lease,
                    directory.tables(),
                    &VERIFICATION_ENDED,
                    move |connection| ReferenceDirectory.verification(connection, account, address),
                );
                return prepared.await;
            };

            let token = links.keys.verification_token_for(address, &to.token_digest);
            let Some(token) = token else { return Ok(PreparedMail::Failed(Reason::LinkKey)) };
            let link = links.pages.verification(&token);
            Ok(PreparedMail::letter(to.address, VerificationLink { handle: to.handle, link }))
        }
        (EmailMessage::RecoveryLink { recovery, address }, Some(LinkContext { directory, links })) => {
            let found = transport
                .reads
                .with_connection(async |connection| directory.recovery(connection, recovery, address).await);
            let Some(found) = found.await? else {
                let prepared =
                    transport.handle_missing_recipient(lease, directory.tables(), &RECOVERY_ENDED, move |connection| {
                        ReferenceDirectory.recovery(connection, recovery, address)
                    });
                return prepared.await;
            };

            let to = found.to;
            let expires_at = found.expires_at;
            let token = links.keys.recovery_token_for(recovery, &to.token_digest);
            let Some(token) = token else { return Ok(PreparedMail::Failed(Reason::LinkKey)) };
            let link = links.pages.recovery(&token);
            Ok(PreparedMail::letter(to.address, RecoveryLink { handle: to.handle, link, expires_at }))
        }
        (EmailMessage::VerificationLink { .. } | EmailMessage::RecoveryLink { .. }, None) => {
            Ok(PreparedMail::missing_link_key())
        }
        (EmailMessage::Notification { address, notice, .. }, link_context) => {
            let pages = link_context.as_ref().map(|link_context| &link_context.links.pages);
            Ok(match notices::complete_links(*notice, pages) {
                Some(notice) => PreparedMail::letter(address, notice),
                None => PreparedMail::missing_link_key(),
            })
        }
    }
}
