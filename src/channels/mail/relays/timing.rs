//! The timing of one attempt: how urgent the mail is, how long a relay may take, and how soon the next attempt may
//! follow.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Backoff, DeliveryId};
use tokio::time::Instant;
use uuid::Uuid;

use crate::model::diagnosis::max_backoff_before_stall;
use crate::queue::Reads;

/// A message with more bytes keeps a connection busy for long.
pub(crate) const LARGE_MESSAGE_BYTES: usize = 1024 * 1024;
const MAX_FRESH_AGE: Duration = Duration::from_secs(2);
const MAX_RECENT_AGE: Duration = Duration::from_secs(15);
/// The shortest wait of a mail that has met a relay's limit.
const MIN_THROTTLED_DELAY: Duration = Duration::from_millis(500);
/// Nothing brings a deferred mail forward, so this bounds its delay after the limit has ended.
const MAX_THROTTLED_DELAY: Duration = Duration::from_secs(15);
/// No throttle holds back a mail that has less time left, and no relay gets less for its reply.
const NEAR_EXPIRY_WINDOW: Duration = Duration::from_secs(15);

/// A message's rank at a relay with limits. The least goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Mail that was recorded just now, so a person may be waiting for it.
    Fresh,
    /// Mail that may have waited for a slot, or for an earlier mail to its person.
    Recent,
    /// Older mail. It may be an unmarked batch.
    Backlog,
    Large,
    Bulk,
    LargeBulk,
}

impl Priority {
    pub(super) fn is_urgent(self) -> bool {
        self <= Self::Backlog
    }

    pub(super) fn is_bulk(self) -> bool {
        self >= Self::Bulk
    }

    pub(super) fn is_large(self) -> bool {
        matches!(self, Self::Large | Self::LargeBulk)
    }
}

/// A mail, as the rules for a relay see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MailProfile {
    pub(super) priority: Priority,
    pub(super) recipient_hash: u64,
    pub(super) domain_hash: u64,
    /// All recipients of one call share this id.
    pub(super) call_id: Uuid,
    /// `None` outside a channel.
    pub(super) recorded_at: Option<Instant>,
    /// The mail has been neither refused nor deferred.
    pub(super) is_first_try: bool,
    /// An earlier attempt has counted.
    pub(super) is_retry: bool,
    /// A new urgent mail gets its first try whatever has been learned, and any mail gets its last.
    pub(super) bypasses_throttle: bool,
}

impl MailProfile {
    pub(super) fn is_urgent(&self) -> bool {
        self.priority.is_urgent()
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        self.recorded_at.map_or(Duration::ZERO, |recorded_at| now - recorded_at)
    }
}

/// How soon the next attempt may follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryPace {
    /// After the usual backoff.
    Usual,
    /// After the usual backoff, but once before the channel would count as down for this mail's fault.
    BeforeStall,
    /// Not soon, because the relay has said no for good and only Postrider doubts that.
    Late,
    /// The relay has the whole message and may have accepted it, so the next attempt may be a repeat.
    Unanswered,
}

/// The queue's knowledge of a message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AttemptInfo {
    pub(crate) is_bulk: bool,
    /// Counts from the end of the mail's delay. `None` outside a channel.
    pub(crate) age: Option<Duration>,
    pub(crate) expires_at: Option<Instant>,
    /// An earlier attempt got no reply to the whole message.
    pub(crate) was_unanswered: bool,
    /// The event that recorded the mail. Outside a channel, each message is a call of its own.
    pub(crate) call_id: Option<Uuid>,
    /// The mail has been refused or deferred before.
    pub(crate) has_error: bool,
    pub(crate) is_retry: bool,
    pub(crate) can_extend: bool,
    pub(crate) reply_timeout: Duration,
}

impl AttemptInfo {
    pub(super) fn mail_profile(&self, bytes: usize, recipient_hash: u64, domain_hash: u64) -> MailProfile {
        let priority = self.priority(bytes);
        MailProfile {
            priority,
            recipient_hash,
            domain_hash,
            call_id: self.call_id.unwrap_or_else(Uuid::new_v4),
            recorded_at: self.age.and_then(|age| Instant::now().checked_sub(age)),
            is_first_try: !self.has_error,
            is_retry: self.is_retry,
            bypasses_throttle: (priority == Priority::Fresh && !self.has_error) || self.is_near_expiry(),
        }
    }

    fn priority(&self, bytes: usize) -> Priority {
        match (self.is_bulk, bytes > LARGE_MESSAGE_BYTES, self.age) {
            (true, true, _) => Priority::LargeBulk,
            (true, false, _) => Priority::Bulk,
            (false, true, _) => Priority::Large,
            (false, false, Some(age)) if age <= MAX_FRESH_AGE => Priority::Fresh,
            (false, false, Some(age)) if age > MAX_RECENT_AGE => Priority::Backlog,
            (false, false, _) => Priority::Recent,
        }
    }

    fn time_to_expiry(&self) -> Duration {
        self.expires_at.map_or(Duration::MAX, |expires_at| expires_at - Instant::now())
    }

    fn is_near_expiry(&self) -> bool {
        self.time_to_expiry() < NEAR_EXPIRY_WINDOW
    }

    pub(super) fn throttled_delay(&self) -> Duration {
        (self.age.unwrap_or(MAX_RECENT_AGE) / 4).clamp(MIN_THROTTLED_DELAY, MAX_THROTTLED_DELAY)
    }

    /// The minimum wait before a retry. A long one doubles the age, but leaves time for another attempt. Each attempt
    /// may be a repeat, so only one comes in the last third of the mail's life: just before its end.
    pub(crate) fn min_retry_delay(&self, pace: RetryPace, max_backoff: Duration) -> Duration {
        let is_long =
            pace == RetryPace::Late || (pace == RetryPace::Unanswered && (self.is_bulk || self.was_unanswered));
        let age = self.age.unwrap_or_default();
        let left = self.time_to_expiry();
        match max_backoff.max(age) {
            _ if !is_long => Duration::ZERO,
            long if self.is_near_expiry() => long,
            long => long.min(if left > age / 2 { left / 2 } else { left - NEAR_EXPIRY_WINDOW * 2 / 3 }),
        }
    }

    /// The longest backoff after an attempt that `took` so long. `None` if there is no limit.
    pub(crate) fn max_retry_delay(&self, pace: RetryPace, backoff: Backoff, took: Duration) -> Option<Duration> {
        if pace != RetryPace::BeforeStall || self.is_bulk {
            return None;
        }

        max_backoff_before_stall(backoff, self.age? + took)
    }

    /// The wait for a reply leaves half of the message's time to another attempt.
    pub(crate) fn effective_reply_timeout(&self) -> Duration {
        self.reply_timeout.min(NEAR_EXPIRY_WINDOW.max(self.time_to_expiry() / 2))
    }
}

/// The slots of one channel in one set of actors. Several such sets can share a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ChannelSlots {
    pub(crate) id: usize,
    pub(crate) count: usize,
}

/// The attempt that sends a message, as the SMTP client needs it. The defaults are those of a call outside a channel.
#[async_trait]
pub(crate) trait AttemptContext: Send + Sync {
    /// When the attempt began, and when its sender drops it unless it is extended.
    fn granted_period(&self) -> Option<Range<Instant>> {
        None
    }

    /// Asks for time to wait for a relay. Returns when the wait must end; `None` if the old time limit stays.
    async fn extend_deadline(&self, _time: Duration) -> Option<Instant> {
        None
    }

    /// The slots of the attempt's channel, if it may have more attempts in flight than that.
    fn slots_to_exceed(&self) -> Option<ChannelSlots> {
        None
    }

    /// Gives the attempt's slot to the channel's next mail.
    fn release_slot(&self) {}

    /// Sets how soon the next attempt may follow, if this one ends now without success.
    fn set_retry_pace(&self, _pace: RetryPace) {}

    fn info(&self) -> AttemptInfo {
        AttemptInfo { reply_timeout: Duration::from_secs(86_400), ..AttemptInfo::default() }
    }

    fn delivery_id(&self) -> Option<DeliveryId> {
        None
    }

    /// The database through which replicas share the relays.
    fn database(&self) -> Option<&Reads> {
        None
    }
}

/// An attempt with a fixed time limit, whose caller decides about the next one.
pub(super) struct FixedDeadlineContext;

impl AttemptContext for FixedDeadlineContext {}

#[cfg(test)]
mod tests {
    use super::*;

    fn reset_at(age: u64) -> AttemptInfo {
        AttemptInfo { age: Some(Duration::from_secs(age)), ..AttemptInfo::default() }
    }

    fn max_delay(info: AttemptInfo, pace: RetryPace) -> Option<u64> {
        info.max_retry_delay(pace, Backoff::default(), Duration::from_secs(10)).map(|delay| delay.as_secs())
    }

    #[test]
    fn a_backoff_ends_before_a_stall_and_later_within_the_time_so_far() {
        let delays = [0, 240, 259, 270, 3600].map(|age| max_delay(reset_at(age), RetryPace::BeforeStall));
        assert_eq!(delays, [260, 20, 269, 280, 3610].map(Some));
    }

    #[test]
    fn bulk_mail_other_faults_and_a_long_first_backoff_are_not_cut() {
        assert_eq!(max_delay(AttemptInfo { is_bulk: true, ..reset_at(60) }, RetryPace::BeforeStall), None);
        assert_eq!(max_delay(reset_at(60), RetryPace::Usual), None);

        let long = Backoff { first: Duration::from_secs(600), ..Backoff::default() };
        assert_eq!(reset_at(60).max_retry_delay(RetryPace::BeforeStall, long, Duration::ZERO), None);
    }
}
