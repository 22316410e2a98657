//! Judges a channel by the outcomes of its deliveries. The headline, `summary`, the API and the gauges all read this
//! verdict.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::Backoff;

use super::Severity;
use crate::model::names;

/// The channels that logins depend on, each with the words for one of its messages and for all.
pub(crate) const LOGIN_CRITICAL_CHANNELS: [(&str, &str, &str); 2] =
    [(names::EMAIL, "e-mail", "resets and other e-mails"), (names::BACKCHANNEL_LOGOUT, "logout", "logouts")];

/// A channel is down if enough deliveries have been due for this long, and nothing has been delivered.
const STALL_TIMEOUT: TimeDelta = TimeDelta::minutes(5);
/// A retry at this time has its outcome before the [`STALL_TIMEOUT`], even if the relay is slow.
const RETRY_BEFORE_STALL: Duration = Duration::from_secs(270);
/// An attempt that ends this close to [`RETRY_BEFORE_STALL`] counts as that retry.
const RETRY_BEFORE_STALL_TOLERANCE: Duration = Duration::from_secs(5);
/// A success within this time outweighs a fault that seems to concern all deliveries.
const RECENT_SUCCESS_WINDOW: TimeDelta = TimeDelta::seconds(20);
/// This many deliveries must have met a fault that may concern only one of them.
pub(super) const MIN_AFFECTED_DELIVERIES: i64 = 3;
/// A few mistyped addresses can be all the mail of a night.
pub(super) const MIN_AFFECTED_RECIPIENTS: i64 = 10;

/// The longest backoff of a mail that has been due for `waited`, and whose fault would count as a stall. `None` if
/// there is no limit.
///
/// Only an attempt shows that a fault has ended. Without one just before the stall, a fault of three minutes would
/// raise a critical alarm after its end. An operator who has chosen a longer first backoff wants no such attempt.
///
/// That attempt counts like any other, so each later backoff would double. Those therefore take at most as long as the
/// mail has waited. Otherwise it would arrive later than without the attempt.
pub fn max_backoff_before_stall(backoff: Backoff, waited: Duration) -> Option<Duration> {
    let until_retry = RETRY_BEFORE_STALL.saturating_sub(waited);
    let longest = if until_retry > RETRY_BEFORE_STALL_TOLERANCE { until_retry } else { waited };

    (backoff.first <= RETRY_BEFORE_STALL).then_some(longest)
}

/// How well a channel delivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeliveryHealth {
    Sending,
    /// Nothing has been delivered lately, and nothing is missing.
    Quiet,
    /// Some deliveries do not arrive, and an operator should look.
    Degraded,
    /// An operator holds the whole channel.
    Held,
    /// No replica sends in it, but that is on purpose or nothing is late yet.
    Idle,
    /// Nothing is delivered: the channel's actors do not run, a fault concerns all deliveries, or they have stalled.
    Down,
}

impl DeliveryHealth {
    /// The severity of this state in one of the [`LOGIN_CRITICAL_CHANNELS`]. The headline and the monitor share it.
    pub(crate) const fn severity_for_logins(self) -> Severity {
        match self {
            Self::Sending | Self::Quiet => Severity::Notice,
            Self::Degraded | Self::Idle => Severity::Warning,
            Self::Held | Self::Down => Severity::Critical,
        }
    }
}

#[derive(Debug, Clone, Default, sqlx::FromRow)]
pub(crate) struct RecentSuccesses {
    /// The start of the period that is counted: an hour ago, or later in a busy channel.
    pub(crate) counted_since: DateTime<Utc>,
    pub(crate) count: i64,
    /// The time of the last one. If none is stored: a time since which there has been none.
    pub(crate) last_at: DateTime<Utc>,
    #[sqlx(json)]
    pub(crate) last_of_owner: HashMap<String, DateTime<Utc>>,
    /// The owner of each success in the day before the last one, or of the latest ones in a busy channel.
    pub(crate) owners: Vec<String>,
}

/// The fate of a channel's latest deliveries.
#[derive(Debug, Default)]
pub(crate) struct ChannelOutcomes {
    pub(crate) is_held: bool,
    pub(crate) has_sender: bool,
    /// The actors are down, or deliveries are late for lack of a replica.
    pub(crate) is_stopped: bool,
    pub(crate) delivered: RecentSuccesses,
    /// Deliveries that have failed, have expired or are stuck, whoever is to blame. Bounces are counted apart.
    pub(crate) missing: i64,
    /// The people whose messages are missing. Only a simple channel knows them.
    pub(crate) missing_accounts: HashSet<String>,
    /// Also the people whose mail was deferred over an hour ago, if other mail has been delivered since.
    pub(crate) bounced: i64,
    /// The people whose mail has bounced in the period that is counted.
    pub(crate) bounced_people: i64,
    /// The bounces are those of a simple channel, whose own code has blamed the recipient.
    pub(crate) has_declared_bounces: bool,
    /// The missing mails whose attempts hang. No list of problems has them.
    pub(crate) hanging: i64,
    /// Deliveries that wait on purpose, or were deferred only a moment ago.
    pub(crate) deferred: i64,
    /// A delivery is missing for a reason that needs an operator.
    pub(crate) has_warning: bool,
    /// Since the last success, a delivery has met a fault that is known to concern all of them.
    pub(crate) has_common_fault: bool,
    /// The fault that a reset link has met since the last success, if the link has ended. No list of problems has that
    /// delivery.
    pub(crate) ended_link_error: Option<String>,
    /// Deliveries that speak for the whole channel have been due since this time, and nothing has been delivered.
    pub(crate) stalled_since: Option<DateTime<Utc>>,
}

impl ChannelOutcomes {
    pub(crate) fn health(&self, now: DateTime<Utc>) -> DeliveryHealth {
        let is_cut_off = self.has_common_fault && now - self.delivered.last_at > RECENT_SUCCESS_WINDOW;
        let is_stalled = self.stalled_since.is_some_and(|since| now - since > STALL_TIMEOUT);
        if self.is_held {
            DeliveryHealth::Held
        } else if self.is_stopped {
            DeliveryHealth::Down
        } else if !self.has_sender {
            DeliveryHealth::Idle
        } else if is_cut_off || is_stalled {
            DeliveryHealth::Down
        } else if self.has_warning
            || self.is_mostly_undelivered()
            || self.has_many_undelivered()
            || self.has_many_bounces()
        {
            DeliveryHealth::Degraded
        } else if self.delivered.count > 0 {
            DeliveryHealth::Sending
        } else {
            DeliveryHealth::Quiet
        }
    }

    /// Whether more is wrong than a few messages among many.
    pub(crate) fn is_widely_affected(&self) -> bool {
        self.stalled_since.is_some()
            || self.is_mostly_undelivered()
            || self.has_many_undelivered()
            || self.has_many_bounces()
    }

    pub(super) fn is_mostly_undelivered(&self) -> bool {
        self.missing > self.delivered.count
    }

    pub(crate) fn has_many_undelivered(&self) -> bool {
        // One person may ask for a code again and again.
        if (1..MIN_AFFECTED_DELIVERIES).contains(&(self.missing_accounts.len() as i64)) {
            return false;
        }
        self.missing >= MIN_AFFECTED_DELIVERIES && self.missing * 10 > self.delivered.count + self.missing
    }

    /// A relay's policy refuses with the same codes as a missing mailbox, so only the share tells them apart.
    pub(crate) fn has_many_bounces(&self) -> bool {
        // One person may try a mistyped number again and again.
        if self.has_declared_bounces && self.bounced_people < MIN_AFFECTED_DELIVERIES {
            return false;
        }
        let is_half = self.bounced >= MIN_AFFECTED_RECIPIENTS.max(self.delivered.count);
        let is_a_fifth = self.bounced_people * 5 >= self.delivered.count + self.bounced_people;
        is_half || (is_a_fifth && self.bounced_people >= MIN_AFFECTED_RECIPIENTS)
    }

    /// The deliveries that should have been delivered.
    pub(crate) fn due_count(&self) -> i64 {
        self.delivered.count + self.missing + self.bounced + self.deferred
    }
}
