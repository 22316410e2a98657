//! Renders a channel's letter into a message and hands it to the relays.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId, Outcome, Reason};

use super::dkim::DkimSigner;
use super::links::Links;
use super::message::{Draft, Mailbox, Message, compose};
use super::smtp::{NO_RELAY, Patience, Smtp};
use crate::channels::mail::content::{Content, Renderer};
use crate::identity::email_address::EmailAddress;
use crate::model::policy::ChannelPolicy;
use crate::model::service::SharedSetting;

/// The recipient and the content of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letter {
    /// The recipient's address, as the domain stores it.
    pub to: String,
    /// The content, to be rendered for each attempt.
    pub content: Content,
    /// The one-click unsubscribe link (RFC 8058), for messages that have a subscription.
    pub unsubscribe: Option<String>,
}

/// Renders letters into messages and hands them to the relays. Each channel has its own mailer, with its own
/// connections.
#[derive(Debug)]
pub struct Mailer {
    from: Mailbox,
    renderer: Renderer,
    smtp: Option<Smtp>,
    dkim: Option<Arc<DkimSigner>>,
    answer_timeout: Duration,
    always_drops: bool,
}

/// RFC 5321 4.5.3.2.6.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);

impl Mailer {
    /// Sends as `from`. Without `smtp`, the channels leave their deliveries to other processes. If the database has never
    /// been served with a relay, the deliveries fail with `no_relay` instead, so that none waits for ever.
    pub fn new(from: Mailbox, renderer: Renderer, smtp: Option<Smtp>) -> Self {
        Self { from, renderer, smtp, dkim: None, answer_timeout: ANSWER_TIMEOUT, always_drops: false }
    }

    /// Makes a mailer without a relay drop e-mail even if the database has been served with one.
    pub fn always_dropping(self) -> Self {
        Self { always_drops: true, ..self }
    }

    pub(super) fn always_drops(&self) -> bool {
        self.always_drops
    }

    /// Adds to the `policy` of a channel what other processes must know about this mailer.
    pub(super) fn describe(&self, policy: ChannelPolicy, links: &Links) -> ChannelPolicy {
        match self.smtp {
            Some(_) => policy.sharing([SharedSetting::advised("--link-key", links.keys.fingerprints())]),
            None => policy.lacking("a mail relay (--smtp-url)", self.always_drops),
        }
    }

    /// Signs every message with `dkim`, for relays that do not sign.
    pub fn signing(self, dkim: Arc<DkimSigner>) -> Self {
        Self { dkim: Some(dkim), ..self }
    }

    /// Sets how long [`Email`](crate::channels::Email) and [`Announcement`](crate::channels::Announcement) wait for a
    /// relay that has the whole message. 10 min by default, as RFC 5321 4.5.3.2.6 recommends. A message whose answer
    /// comes later is sent again.
    pub fn with_answer_timeout(self, answer_timeout: Duration) -> Self {
        Self { answer_timeout, ..self }
    }

    pub(crate) fn answer_timeout(&self) -> Duration {
        self.answer_timeout
    }

    /// Whether a relay is configured.
    pub fn has_relay(&self) -> bool {
        self.smtp.is_some()
    }

    /// Creates the counters of `channel`, before its first delivery.
    pub(crate) fn start(&self, channel: &ChannelName) {
        crate::telemetry::metrics::start_mail(channel, self.smtp.as_ref().map_or(0, Smtp::relays));
    }

    /// Makes one attempt. It fails at once if no message can be made of the letter.
    pub async fn send(&self, delivery: DeliveryId, letter: &Letter) -> Outcome {
        let Some(smtp) = &self.smtp else { return no_relay() };
        match self.message(delivery, letter) {
            Ok(message) => smtp.send(&message).await,
            Err(reason) => unmade(reason),
        }
    }

    /// Like [`send`](Self::send), in an attempt that can give a slow relay more time.
    pub(crate) async fn send_with(&self, delivery: DeliveryId, letter: &Letter, patience: &dyn Patience) -> Outcome {
        let Some(smtp) = &self.smtp else { return no_relay() };
        match self.message(delivery, letter) {
            Ok(message) => smtp.send_with(&message, patience).await,
            Err(reason) => unmade(reason),
        }
    }

    /// Builds the message. Every attempt in every process builds the same bytes from the same delivery and letter.
    ///
    /// # Errors
    /// [`Reason::InvalidAddress`] or [`Reason::InvalidMessage`]; [`Reason::UnreadablePayload`] if the delivery's id
    /// contains no time; [`Reason::SigningKey`] if the DKIM key cannot sign.
    pub fn message(&self, delivery: DeliveryId, letter: &Letter) -> Result<Message, Reason> {
        let (_, to) = EmailAddress::parse_with_name(&letter.to).map_err(|_| Reason::InvalidAddress)?;
        let rendered = self.renderer.render(&letter.content).map_err(|_| Reason::InvalidMessage)?;
        let draft = Draft {
            delivery,
            date: created_at(delivery).ok_or(Reason::UnreadablePayload)?,
            from: &self.from,
            reply_to: None,
            to: &to,
            subject: &rendered.subject,
            text: &rendered.text,
            html: &rendered.html,
            unsubscribe: letter.unsubscribe.as_deref(),
        };
        let message = compose(&draft)?;
        match &self.dkim {
            Some(dkim) => dkim.sign(message).map_err(|_| Reason::SigningKey),
            None => Ok(message),
        }
    }
}

pub(super) fn no_relay() -> Outcome {
    Outcome::failed(Reason::declared(&NO_RELAY))
}

/// The outcome if no message could be made. An operator can fix the key, so the delivery waits for that.
fn unmade(reason: Reason) -> Outcome {
    match reason {
        Reason::SigningKey => Outcome::retry(reason),
        _ => Outcome::failed(reason),
    }
}

/// The time in a delivery's id (UUIDv7, RFC 9562 5.7). It is the `Date` of every attempt.
fn created_at(delivery: DeliveryId) -> Option<DateTime<Utc>> {
    let (seconds, nanoseconds) = delivery.as_uuid().get_timestamp()?.to_unix();
    DateTime::from_timestamp(i64::try_from(seconds).ok()?, nanoseconds)
}
