//! Judges a channel by the outcomes of its deliveries. The headline, `summary`, the API and the gauges all read this verdict.

use std::collections::HashMap;

use chrono::{DateTime, TimeDelta, Utc};

/// A channel is down if several deliveries have been due for this long, and nothing has got out.
const STALLED_FOR: TimeDelta = TimeDelta::minutes(5);
/// A success within this time outweighs a fault that seems to concern all deliveries.
const JUST_NOW: TimeDelta = TimeDelta::seconds(20);
/// This many deliveries must have met a fault that may concern only one of them.
pub(super) const SEVERAL: i64 = 3;
/// A few mistyped addresses can be all the mail of a night.
pub(super) const MANY_PEOPLE: i64 = 10;

/// How well a channel gets its deliveries out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    Sending,
    /// Nothing has got out lately, and nothing is missing.
    Quiet,
    /// Some deliveries do not get out, and an operator should look.
    Troubled,
    /// An operator holds the whole channel.
    Held,
    /// No replica sends in it, but that is on purpose or nothing is late yet.
    Idle,
    /// Nothing is delivered: the channel's actors do not run, a fault concerns all deliveries, or several have stalled.
    Down,
}

/// The latest deliveries that got out of a channel.
#[derive(Debug, Clone, Default, sqlx::FromRow)]
pub(crate) struct Successes {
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
pub(crate) struct Outcomes {
    pub(crate) is_held: bool,
    pub(crate) has_sender: bool,
    /// The actors are down, or deliveries are late for lack of a replica.
    pub(crate) is_stopped: bool,
    pub(crate) got_out: Successes,
    /// Deliveries that have failed, have expired or are stuck, whoever is to blame. Bounces are counted apart.
    pub(crate) missing: i64,
    /// Also the people whose mail was put off over an hour ago, if other mail has got out since.
    pub(crate) bounced: i64,
    /// The people whose mail has bounced in the period that is counted.
    pub(crate) bounced_people: i64,
    /// The missing mails whose attempts hang. No list of problems has them.
    pub(crate) unanswered: i64,
    /// Deliveries that wait on purpose, or were put off only a moment ago.
    pub(crate) put_off: i64,
    /// A delivery is missing for a reason that needs an operator.
    pub(crate) has_warning: bool,
    /// Since the last success, a delivery has met a fault that is known to concern all of them.
    pub(crate) has_common_fault: bool,
    /// The fault that a reset link has met since the last success, if the link has ended. No list of problems has that delivery.
    pub(crate) fault_of_ended_link: Option<String>,
    /// Several deliveries have been due since this time, and nothing has got out.
    pub(crate) stalled_since: Option<DateTime<Utc>>,
}

impl Outcomes {
    pub(crate) fn flow(&self, now: DateTime<Utc>) -> Flow {
        let is_cut_off = self.has_common_fault && now - self.got_out.last_at > JUST_NOW;
        let is_stalled = self.stalled_since.is_some_and(|since| now - since > STALLED_FOR);
        if self.is_held {
            Flow::Held
        } else if self.is_stopped {
            Flow::Down
        } else if !self.has_sender {
            Flow::Idle
        } else if is_cut_off || is_stalled {
            Flow::Down
        } else if self.has_warning || self.misses_most() || self.misses_many() || self.bounces_many() {
            Flow::Troubled
        } else if self.got_out.count > 0 {
            Flow::Sending
        } else {
            Flow::Quiet
        }
    }

    /// Whether more is wrong than a few messages among many.
    pub(crate) fn is_widely_affected(&self) -> bool {
        self.stalled_since.is_some() || self.misses_most() || self.misses_many() || self.bounces_many()
    }

    pub(super) fn misses_most(&self) -> bool {
        self.missing > self.got_out.count
    }

    pub(crate) fn misses_many(&self) -> bool {
        self.missing >= SEVERAL && self.missing * 10 > self.got_out.count + self.missing
    }

    /// A relay's policy refuses with the same codes as a missing mailbox, so only the share tells them apart.
    pub(crate) fn bounces_many(&self) -> bool {
        let is_half = self.bounced >= MANY_PEOPLE.max(self.got_out.count);
        let is_a_fifth = self.bounced_people * 5 >= self.got_out.count + self.bounced_people;
        is_half || (is_a_fifth && self.bounced_people >= MANY_PEOPLE)
    }

    /// The deliveries that should have got out.
    pub(crate) fn due(&self) -> i64 {
        self.got_out.count + self.missing + self.bounced + self.put_off
    }
}
