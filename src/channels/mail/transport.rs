//! One attempt of a mail channel: prepare a letter (the recipient and the content), then send it.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use chrono::{DateTime, Utc};
use postrider_actors::internal::{
    attempt_deadline, attempt_start, channel_backoff, channel_slots, expiry_within, release_slot, set_max_backoff,
    set_message_expiry, update_report,
};
use postrider_actors::{Attempted, DeliveryId, ErrorKind, Lease, Outcome, QueueError, Reason, Transport};
use sqlx::PgConnection;
use tokio::time::Instant;

use crate::channels::mail::content::Content;
use crate::channels::mail::links::Links;
use crate::channels::mail::mailer::{build_failure_outcome, no_relay_outcome};
use crate::channels::mail::recipient_reader::RecipientReader;
use crate::channels::mail::relays::{AttemptContext, AttemptInfo, ChannelSlots, LARGE_MESSAGE_BYTES, RetryPace};
use crate::channels::mail::unsent::BuildMessageError;
use crate::channels::mail::{Letter, Mailer, Message};
use crate::channels::origin::{defer_to_other_directory, needs_other_directory};
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::channels::{defer_for_missing_setting, defer_to_newer_replica};
use crate::identity::address_spellings;
use crate::identity::directory::Directory;
use crate::model::boxed::BoxFuture;
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::{MISSING_LINK_KEY, NO_RELAY};
use crate::model::names;
use crate::queue::owners::address_holds;
use crate::queue::{Effect, Reads, TEST_SUBJECT, defer_after_read_error, was_ever_served};
use crate::telemetry::metrics::{UnsentReason, count_unsent};

/// By then, this process has usually stopped claiming.
const NO_RELAY_DEFER_DELAY: Duration = Duration::from_secs(3);

/// The result of preparing a letter.
pub(super) enum PreparedMail {
    /// Send this letter.
    Letter(Letter),
    /// Send this message, if it could be made.
    Message(Result<Message, BuildMessageError>),
    /// There is nothing to send any more, for this reason.
    Obsolete(&'static ErrorKind),
    /// The recipient is in other tables than these, which this process reads.
    InOtherDirectory(DirectoryTables),
    /// This process has no relay, and no other is expected to send it.
    Dropped,
    /// This process has no relay, and another one has started with one since the last heartbeat.
    LeftToOthers,
    /// It cannot be made.
    Failed(Reason),
}

impl PreparedMail {
    /// The mail has a link, which this process cannot make.
    pub(super) fn missing_link_key() -> Self {
        let next = "start a replica with --link-key and --pages; in Rust, Settings.link_keys and .pages".to_owned();
        Self::Message(Err(BuildMessageError::MissingSetting(&MISSING_LINK_KEY, next)))
    }

    /// A letter without an unsubscribe link.
    pub(super) fn letter(to: String, content: impl Into<Content>) -> Self {
        Self::Letter(Letter { to, content: content.into(), unsubscribe: None })
    }
}

/// The parts that links, and the events of the identity domain, need.
#[derive(Clone)]
pub(super) struct LinkContext {
    pub(super) directory: Arc<dyn Directory>,
    pub(super) links: Links,
}

/// The transport of both mail channels.
pub(super) struct MailTransport {
    pub(super) link_context: Option<LinkContext>,
    pub(super) mailer: Arc<Mailer>,
    pub(super) reads: Reads,
    /// Mail with files queues here for its body, so that a reset does not wait behind all of it for a connection.
    pub(super) file_reads: StartQueue,
    /// Set if announcements are read from the reference tables, without asking the directory.
    pub(super) recipient_reader: Option<RecipientReader>,
    /// Reads and composes the channel's letter. Its connection is released when this returns.
    pub(super) prepare: for<'a> fn(&'a Self, &'a Lease) -> BoxFuture<'a, Result<PreparedMail, QueueError>>,
}

impl MailTransport {
    /// Decides about a mail whose recipient is not in this process's `own` tables. See [`needs_other_directory`].
    pub(super) async fn handle_missing_recipient<T>(
        &self,
        lease: &Lease,
        own: DirectoryTables,
        why: &'static ErrorKind,
        in_reference: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<Option<T>, sqlx::Error>>,
    ) -> Result<PreparedMail, QueueError> {
        let is_elsewhere = self
            .reads
            .with_connection(async |connection| needs_other_directory(connection, lease, own, in_reference).await);
        Ok(if is_elsewhere.await? { PreparedMail::InOtherDirectory(own) } else { PreparedMail::Obsolete(why) })
    }
}

#[async_trait]
impl Transport<Effect> for MailTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        run_attempt(self, lease).await
    }
}

/// An attempt of the engine. A slow relay gets more time from its lease.
pub(super) struct MailAttempt<'a> {
    pub(super) lease: &'a Lease,
    pub(super) reads: &'a Reads,
    pub(super) mailer: &'a Mailer,
    /// The mail's link ends before the delivery does.
    pub(super) link_expires_at: Option<DateTime<Utc>>,
}

#[async_trait]
impl AttemptContext for MailAttempt<'_> {
    fn granted_period(&self) -> Option<Range<Instant>> {
        let running = self.lease.running();
        Some(attempt_start(running)..attempt_deadline(running))
    }

    async fn extend_deadline(&self, time: Duration) -> Option<Instant> {
        let until = Instant::now() + time;
        match self.reads.extend(self.lease, time).await {
            Ok(true) => Some(until),
            Ok(false) => None,
            Err(error) => {
                tracing::warn!(
                    delivery = %self.lease.delivery.id,
                    error = %error,
                    "no more time for a slow mail relay: the message may be sent twice"
                );
                None
            }
        }
    }

    fn slots_to_exceed(&self) -> Option<ChannelSlots> {
        // Each transport has its own `Reads`, which never moves.
        let id = std::ptr::from_ref(self.reads).addr();
        self.reads.can_exceed_slots(self.lease).then(|| ChannelSlots { id, count: channel_slots(self.lease.running()) })
    }

    fn release_slot(&self) {
        release_slot(self.lease.running());
    }

    fn set_retry_pace(&self, pace: RetryPace) {
        let running = self.lease.running();
        let info = self.info();
        running.retry_no_sooner_than(info.min_retry_delay(pace, running.longest_backoff()));
        if let Some(wait) = info.max_retry_delay(pace, channel_backoff(running), attempt_start(running).elapsed()) {
            set_max_backoff(running, wait);
        }
    }

    fn info(&self) -> AttemptInfo {
        let facts = &self.lease.facts;
        let link_time_left =
            self.link_expires_at.and_then(|ends| SystemTime::from(ends).duration_since(facts.claimed_at?).ok());
        AttemptInfo {
            is_bulk: self.lease.delivery.channel.as_str() == names::ANNOUNCEMENT,
            age: Some(self.lease.age),
            expires_at: expiry_within(self.lease.running(), link_time_left),
            was_unanswered: facts.was_unanswered,
            call_id: facts.event,
            has_error: facts.has_error,
            is_retry: self.lease.attempt_since_retry > 1,
            can_extend: true,
            reply_timeout: self.mailer.answer_timeout,
        }
    }

    fn delivery_id(&self) -> Option<DeliveryId> {
        Some(self.lease.delivery.id)
    }

    fn database(&self) -> Option<&Reads> {
        Some(self.reads)
    }
}

/// A mail's `Date` includes its delay, so that a reminder is not sorted among old mail. But an operator can send it
/// early, and spam filters distrust a date in the future.
pub(super) fn date_header_delay(lease: &Lease) -> Duration {
    let delay = Duration::from_secs(lease.facts.delay_seconds.into());
    let soon = chrono::Utc::now() + Duration::from_secs(15 * 60);
    if super::mailer::delivery_created_at(lease.delivery.id) > Some(soon - delay) { Duration::ZERO } else { delay }
}

/// Performs one attempt. `prepare_attempt` reads the database and releases its connection before the letter is sent.
async fn run_attempt(transport: &MailTransport, lease: &Lease) -> Attempted<Effect> {
    let MailTransport { reads, mailer, .. } = transport;
    let attempt = MailAttempt { lease, reads, mailer, link_expires_at: None };
    let channel = &lease.delivery.channel;

    let outcome = match prepare_attempt(transport, &attempt).await {
        Ok(PreparedMail::Letter(letter)) => {
            let link_expires_at =
                if let Content::RecoveryLink(link) = &letter.content { Some(link.expires_at) } else { None };
            let attempt = MailAttempt { link_expires_at, ..attempt };
            let delivery = lease.delivery.id;
            let delay = date_header_delay(lease);
            let message = mailer
                .build_or_offload(lease.delivery.payload.len(), move |mailer| {
                    let no_language = "";
                    Ok(mailer.build_message(delivery, delay, &letter, no_language)?)
                })
                .await;
            return send_unless_held(&attempt, message).await;
        }
        Ok(PreparedMail::Message(message)) => return send_unless_held(&attempt, message).await,
        Ok(PreparedMail::Obsolete(why)) => {
            count_unsent(channel, UnsentReason::Moot);
            update_report(lease.running(), |report| report.not_sent = Some(why));
            Outcome::Succeeded
        }
        Ok(PreparedMail::InOtherDirectory(own_tables)) => defer_to_other_directory(reads, lease, own_tables),
        Ok(PreparedMail::Dropped) => {
            count_unsent(channel, UnsentReason::NoRelay);
            no_relay_outcome()
        }
        Ok(PreparedMail::LeftToOthers) => {
            Outcome::Deferred { reason: Reason::declared(&NO_RELAY), wait: NO_RELAY_DEFER_DELAY }
        }
        Ok(PreparedMail::Failed(reason)) => Outcome::failed(reason),
        Err(error) => defer_after_read_error("the e-mail's data", Some(lease), &error),
    };
    outcome.into()
}

async fn prepare_attempt(transport: &MailTransport, attempt: &MailAttempt<'_>) -> Result<PreparedMail, QueueError> {
    let prepared = if transport.mailer.has_relay() {
        (transport.prepare)(transport, attempt.lease).await?
    } else {
        prepare_without_relay(attempt).await?
    };

    // A row that row-level security hides would look like one that is gone.
    if matches!(prepared, PreparedMail::Obsolete(_)) {
        let tables = &["accounts", "announcements", "email_addresses", "notifications", "recoveries"];
        Box::pin(transport.reads.require_visible(tables)).await?;
    }
    Ok(prepared)
}

/// The claim has applied the holds of owners. That of an address needs the recipient, who is known only now.
async fn send_unless_held(attempt: &MailAttempt<'_>, message: Result<Message, BuildMessageError>) -> Attempted<Effect> {
    let MailAttempt { lease, reads, .. } = attempt;
    if lease.facts.may_have_holds
        && lease.delivery.subject.as_deref() != Some(TEST_SUBJECT)
        && let Ok(message) = &message
    {
        let spellings = address_spellings(&message.to().to_string());
        let channel = &lease.delivery.channel;
        let hold =
            reads.with_connection(async |connection| address_holds::find_hold(connection, channel, &spellings).await);
        match Box::pin(hold).await {
            Ok(None) => {}
            Ok(Some(held_owner)) => return address_holds::defer_for_hold(lease, held_owner),
            Err(error) => return defer_after_read_error("the holds", Some(lease), &error).into(),
        }
    }
    send_message(attempt, message).await.into()
}

async fn send_message(attempt: &MailAttempt<'_>, message: Result<Message, BuildMessageError>) -> Outcome {
    let MailAttempt { lease, mailer, .. } = attempt;
    match message {
        Ok(message) => {
            // The slots limit the memory, so a large message keeps its own while it waits for a slow relay.
            if message.bytes().len() > LARGE_MESSAGE_BYTES {
                lease.running().keep_slot();
            }
            if let Some(expires_at) = attempt.info().expires_at {
                set_message_expiry(lease.running(), expires_at);
            }
            let sending: BoxFuture<'_, Outcome> = Box::pin(mailer.send_with_context(&message, attempt));
            sending.await
        }
        Err(BuildMessageError::Failed(reason)) => build_failure_outcome(reason),
        Err(BuildMessageError::UnreadablePayload) => defer_to_newer_replica(),
        Err(BuildMessageError::Overloaded(error)) => defer_for_overload(error),
        Err(BuildMessageError::MissingSetting(kind, next)) => {
            mailer.log_missing_setting(lease.delivery.id, kind, &next);
            defer_for_missing_setting(kind, lease.age)
        }
    }
}

async fn prepare_without_relay(
    MailAttempt { lease, reads, mailer, .. }: &MailAttempt<'_>,
) -> Result<PreparedMail, QueueError> {
    if mailer.always_drops {
        return Ok(PreparedMail::Dropped);
    }
    let was_served =
        reads.with_connection(async |connection| was_ever_served(connection, lease.delivery.channel.as_str()).await);
    Ok(if was_served.await? { PreparedMail::LeftToOthers } else { PreparedMail::Dropped })
}
