//! The timing of one attempt: how urgent the mail is, how long a relay may take, and how soon the next attempt may follow.

use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::DeliveryId;
use tokio::time::Instant;
use uuid::Uuid;

use crate::queue::Reads;

/// A message with more bytes keeps a connection busy for long.
pub(crate) const LARGE: usize = 1024 * 1024;
const FRESH: Duration = Duration::from_secs(2);
const RECENT: Duration = Duration::from_secs(15);
/// The shortest wait of a mail that has met a relay's limit.
const SHORTEST_AT_A_LIMIT: Duration = Duration::from_millis(500);
/// Nothing brings a deferred mail forward, so this bounds its delay after the limit has ended.
const LONGEST_AT_A_LIMIT: Duration = Duration::from_secs(15);
/// No throttle holds back a mail that has less time left, and no relay gets less for its answer.
const LAST_CHANCE: Duration = Duration::from_secs(15);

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
pub(crate) struct Candidate {
    pub(super) priority: Priority,
    /// A hash of the address.
    pub(super) recipient: u64,
    /// A hash of its domain.
    pub(super) domain: u64,
    /// All recipients of one call share this id.
    pub(super) call: Uuid,
    /// `None` outside a channel.
    pub(super) recorded: Option<Instant>,
    /// The mail has been neither refused nor deferred.
    pub(super) is_first_try: bool,
    /// An earlier attempt has counted.
    pub(super) is_retry: bool,
    /// A new urgent mail gets its first try whatever has been learned, and any mail gets its last.
    pub(super) passes_throttle: bool,
}

impl Candidate {
    pub(super) fn is_urgent(&self) -> bool {
        self.priority.is_urgent()
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        self.recorded.map_or(Duration::ZERO, |recorded| now - recorded)
    }
}

/// How soon the next attempt may follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// After the usual backoff.
    Usual,
    /// Not soon, because the relay has said no for good and only Postrider doubts that.
    Late,
    /// The relay has the whole message and may have accepted it, so the next attempt may be a repeat.
    Unanswered,
}

/// The queue's knowledge of a message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Facts {
    pub(crate) is_bulk: bool,
    /// `None` outside a channel.
    pub(crate) age: Option<Duration>,
    pub(crate) expires: Option<Instant>,
    /// An earlier attempt got no answer to the whole message.
    pub(crate) was_unanswered: bool,
    /// The event that recorded the mail. Outside a channel, each message is a call of its own.
    pub(crate) call: Option<Uuid>,
    /// The mail has been refused or deferred before.
    pub(crate) has_error: bool,
    pub(crate) is_retry: bool,
    pub(crate) can_extend: bool,
    pub(crate) answer_timeout: Duration,
}

impl Facts {
    pub(super) fn candidate(&self, bytes: usize, recipient: u64, domain: u64) -> Candidate {
        let priority = self.priority(bytes);
        Candidate {
            priority,
            recipient,
            domain,
            call: self.call.unwrap_or_else(Uuid::new_v4),
            recorded: self.age.and_then(|age| Instant::now().checked_sub(age)),
            is_first_try: !self.has_error,
            is_retry: self.is_retry,
            passes_throttle: (priority == Priority::Fresh && !self.has_error) || self.is_last_chance(),
        }
    }

    fn priority(&self, bytes: usize) -> Priority {
        match (self.is_bulk, bytes > LARGE, self.age) {
            (true, true, _) => Priority::LargeBulk,
            (true, false, _) => Priority::Bulk,
            (false, true, _) => Priority::Large,
            (false, false, Some(age)) if age <= FRESH => Priority::Fresh,
            (false, false, Some(age)) if age > RECENT => Priority::Backlog,
            (false, false, _) => Priority::Recent,
        }
    }

    fn left(&self) -> Duration {
        self.expires.map_or(Duration::MAX, |expires| expires - Instant::now())
    }

    fn is_last_chance(&self) -> bool {
        self.left() < LAST_CHANCE
    }

    pub(super) fn wait_at_limit(&self) -> Duration {
        (self.age.unwrap_or(RECENT) / 4).clamp(SHORTEST_AT_A_LIMIT, LONGEST_AT_A_LIMIT)
    }

    /// The least wait before a retry. A long one doubles the age, but leaves time for another attempt. Each attempt may be a
    /// repeat, so only one comes in the last third of the mail's life: just before its end.
    pub(crate) fn least_wait(&self, pace: Pace, longest_backoff: Duration) -> Duration {
        let is_long = pace == Pace::Late || (pace == Pace::Unanswered && (self.is_bulk || self.was_unanswered));
        let (age, left) = (self.age.unwrap_or_default(), self.left());
        match longest_backoff.max(age) {
            _ if !is_long => Duration::ZERO,
            long if self.is_last_chance() => long,
            long => long.min(if left > age / 2 { left / 2 } else { left - LAST_CHANCE * 2 / 3 }),
        }
    }

    /// The wait for an answer leaves half of the message's time to another attempt.
    pub(crate) fn time_for_answer(&self) -> Duration {
        self.answer_timeout.min(LAST_CHANCE.max(self.left() / 2))
    }
}

/// The attempt that sends a message, as the SMTP client needs it. The defaults are those of a call outside a channel.
#[async_trait]
pub(crate) trait AttemptContext: Send + Sync {
    /// Asks for time to wait for a relay. Returns when the wait must end; `None` if the old time limit stays.
    async fn more_time(&self, _time: Duration) -> Option<Instant> {
        None
    }

    /// Sets how soon the next attempt may follow, if this one ends now without success.
    fn set_pace(&self, _pace: Pace) {}

    fn facts(&self) -> Facts {
        Facts { answer_timeout: Duration::from_secs(86_400), ..Facts::default() }
    }

    fn delivery(&self) -> Option<DeliveryId> {
        None
    }

    /// The database through which replicas share the relays.
    fn database(&self) -> Option<&Reads> {
        None
    }
}

/// An attempt with a fixed time limit, whose caller decides about the next one.
pub(super) struct FixedTime;

impl AttemptContext for FixedTime {}
