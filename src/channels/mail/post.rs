//! One attempt of a mail channel: prepare a letter, then send it.

use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ErrorKind, Lease, Outcome, QueueError, Reason, RunningAttempt};
use tokio::time::Instant;

use crate::channels::left_for_newer;
use crate::channels::mail::content::Content;
use crate::channels::mail::mailer::{no_relay, unmade};
use crate::channels::mail::smtp::{NO_RELAY, Pace, Patience, Priority, Wait};
use crate::channels::mail::unsent::NoMessage;
use crate::channels::mail::{Letter, Mailer, Message};
use crate::model::boxed::Boxed;
use crate::model::names;
use crate::queue::{Effect, Reads, UNTIL_READABLE, was_served};
use crate::telemetry::metrics::{Unsent, count_unsent};

/// By then, this process has usually stopped claiming.
const UNTIL_HEARTBEAT: Duration = Duration::from_secs(3);
/// The shortest and the longest wait of a mail that needs a setting which this process lacks.
const UNTIL_SET: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// The shortest and the longest wait of a mail that has met a relay's limit.
const AT_A_LIMIT: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(60));
/// A younger mail goes ahead of older ones at a relay with limits.
const FRESH: Duration = Duration::from_secs(2);
const RECENT: Duration = Duration::from_secs(15);

/// The time that a message gets again and again while the relay takes it (RFC 5321 4.5.3.2.5).
const FOR_BLOCKS: Duration = Duration::from_secs(180);
/// A message with more bytes keeps its slot while it waits for a slow relay, so that the slots limit the memory.
const LARGE: usize = 1024 * 1024;

/// The result of preparing a letter.
pub(super) enum Prepared {
    /// Send this letter.
    Letter(Letter),
    /// Send this message, if it could be made.
    Message(Result<Message, NoMessage>),
    /// There is nothing to send any more, for this reason.
    Moot(&'static ErrorKind),
    /// This process has no relay, and no other is expected to send it.
    Dropped,
    /// This process has no relay, and another one has started with one since the last heartbeat.
    LeftToOthers,
    /// It cannot be made.
    Impossible(Reason),
}

impl Prepared {
    /// A letter without an unsubscribe link.
    pub(super) fn letter(to: String, content: impl Into<Content>) -> Self {
        Self::Letter(Letter { to, content: content.into(), unsubscribe: None })
    }
}

/// An attempt of the engine. A slow relay gets more time from its lease.
pub(super) struct Attempt<'a> {
    pub(super) lease: &'a Lease,
    /// `None` if the attempt has a fixed time limit.
    pub(super) running: Option<&'a RunningAttempt>,
    pub(super) reads: &'a Reads,
    pub(super) mailer: &'a Mailer,
}

#[async_trait]
impl Patience for Attempt<'_> {
    async fn more_time(&self, wait: Wait) -> Option<Instant> {
        let time = match wait {
            Wait::Blocks => FOR_BLOCKS,
            Wait::Answer => self.mailer.answer_timeout(),
        };
        let until = Instant::now() + time;
        match self.reads.extend(self.lease, self.running?, time).await {
            Ok(true) => Some(until),
            Ok(false) => None,
            Err(error) => {
                tracing::warn!(delivery = %self.lease.delivery.id, error = %error, "no more time for a slow mail relay: the message may be sent twice");
                None
            }
        }
    }

    fn set_pace(&self, pace: Pace) {
        let Some(running) = self.running else { return };
        let late = running.longest_backoff();
        running.retry_no_sooner_than(match pace {
            Pace::Usual => Duration::ZERO,
            Pace::Late => late,
            // So the age doubles from one attempt to the next.
            Pace::Unanswered => late.max(self.lease.age),
        });
    }

    fn priority(&self, bytes: usize) -> Priority {
        if self.lease.delivery.channel.as_str() == names::ANNOUNCEMENT {
            if bytes > LARGE { Priority::LargeBulk } else { Priority::Bulk }
        } else if bytes > LARGE {
            Priority::Large
        } else if self.lease.age > RECENT {
            Priority::Backlog
        } else if self.lease.age > FRESH {
            Priority::Recent
        } else {
            Priority::Fresh
        }
    }

    fn wait_at_limit(&self) -> Duration {
        (self.lease.age / 4).clamp(AT_A_LIMIT.0, AT_A_LIMIT.1)
    }

    fn database(&self) -> Option<&Reads> {
        Some(self.reads)
    }
}

/// Performs one attempt. `prepare` reads the database and gives its connection back before the letter is sent.
pub(super) async fn post(
    attempt: Attempt<'_>,
    prepare: impl Future<Output = Result<Prepared, QueueError>>,
) -> Attempted<Effect> {
    let Attempt { lease, mailer, .. } = attempt;
    let channel = &lease.delivery.channel;
    let prepare = async { if mailer.has_relay() { prepare.await } else { without_relay(&attempt).await } };
    let outcome = match prepare.await {
        Ok(Prepared::Letter(letter)) => {
            send(&attempt, mailer.message_in(lease.delivery.id, &letter, "").map_err(NoMessage::from)).await
        }
        Ok(Prepared::Message(message)) => send(&attempt, message).await,
        Ok(Prepared::Moot(why)) => {
            count_unsent(channel, Unsent::Moot);
            return Effect::not_sent(why, None);
        }
        Ok(Prepared::Dropped) => {
            count_unsent(channel, Unsent::NoRelay);
            no_relay()
        }
        Ok(Prepared::LeftToOthers) => Outcome::Deferred { reason: Reason::declared(&NO_RELAY), wait: UNTIL_HEARTBEAT },
        Ok(Prepared::Impossible(reason)) => Outcome::failed(reason),
        Err(error) => {
            tracing::warn!(delivery = %lease.delivery.id, %channel, error = %error, "cannot read the e-mail's data; the delivery waits and is tried again");
            Outcome::Deferred { reason: Reason::Database, wait: UNTIL_READABLE }
        }
    };
    outcome.into()
}

async fn send(attempt: &Attempt<'_>, message: Result<Message, NoMessage>) -> Outcome {
    let Attempt { lease, mailer, .. } = attempt;
    match message {
        Ok(message) => {
            if let Some(running) = attempt.running.filter(|_| message.bytes().len() > LARGE) {
                running.keep_slot();
            }
            let sending: Boxed<'_, Outcome> = Box::pin(mailer.send_with(&message, attempt));
            sending.await
        }
        Err(NoMessage::Impossible(reason)) => unmade(reason),
        Err(NoMessage::Unreadable) => left_for_newer(),
        Err(NoMessage::Missing(kind, next)) => {
            mailer.name_missing(lease.delivery.id, kind, &next);
            // Soon at first, because another replica may have the setting and a code is wanted now.
            Outcome::Deferred { reason: Reason::declared(kind), wait: (lease.age / 4).clamp(UNTIL_SET.0, UNTIL_SET.1) }
        }
    }
}

async fn without_relay(Attempt { lease, reads, mailer, .. }: &Attempt<'_>) -> Result<Prepared, QueueError> {
    if mailer.always_drops() {
        return Ok(Prepared::Dropped);
    }
    let mut reading = reads.connection().await?;
    let was_served = was_served(reading.get()?, lease.delivery.channel.as_str()).await;
    Ok(if reading.end(was_served)? { Prepared::LeftToOthers } else { Prepared::Dropped })
}
