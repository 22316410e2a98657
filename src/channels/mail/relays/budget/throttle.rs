//! Slows mail down after a relay has refused some at a limit.
//!
//! Mail stops for a second. Then single mails probe the relay, at growing intervals, until it accepts one. Mail then goes on with at
//! most half as many at once, and that number doubles every two seconds after the last refusal.
//! No rate is measured, so none can outlast the limit.

use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::attempt::Candidate;
use crate::channels::mail::relays::judge::Refused;
use crate::channels::mail::relays::limit::Limit;

/// The stop after a refusal, and the shortest time between probes. Most rates are counted by the second.
const REST: Duration = Duration::from_secs(1);
/// The longest time between the probes of young urgent mail, and of urgent mail that follows its backoff.
const BETWEEN_URGENT_PROBES: Duration = Duration::from_secs(2);
const BETWEEN_BULK_PROBES: Duration = Duration::from_secs(300);
/// Older mail holds up no bulk mail, because the limit may concern only a few mails.
const SHARE_IS_KEPT_FOR: Duration = Duration::from_secs(3600);
/// Applies while the relay has refused only one recipient, and outlasts a limit by the minute.
const SHARE_IS_KEPT_FOR_ONE: Duration = Duration::from_secs(120);
const DOUBLES_IN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
pub(super) struct Throttle {
    pub(super) why: Refused,
    refused_at: Instant,
    /// The first of the refusals in a row. `None` once the relay has accepted a mail again.
    stopped_since: Option<Instant>,
    /// The recipient of all those refusals. `None` if there were several.
    only_recipient: Option<u64>,
    /// The last refusal or probe.
    tried_at: Instant,
    /// The mails that may be under way at once when mail goes on.
    first_window: usize,
}

impl Throttle {
    /// The throttle after a refusal, which came while `under_way` mails were at the relay.
    pub(super) fn after(earlier: Option<Self>, mail: &Candidate, why: Refused, under_way: usize, now: Instant) -> Self {
        let stopped_since = earlier.and_then(|earlier| earlier.stopped_since).or(Some(now));
        let only_recipient = match earlier.filter(|earlier| earlier.stopped_since.is_some()) {
            Some(stop) => stop.only_recipient.filter(|recipient| *recipient == mail.recipient),
            None => Some(mail.recipient),
        };
        Self {
            why,
            refused_at: now,
            stopped_since,
            only_recipient,
            tried_at: now,
            first_window: (under_way / 2).max(1),
        }
    }

    /// Urgent mail waits only for a limit that the relay has named.
    pub(super) fn binds(&self, mail: &Candidate) -> bool {
        !mail.is_urgent() || self.why.is_senders_limit()
    }

    /// Whether mail is stopped at a named limit on messages, and this mail gets the relay's next share before bulk mail does.
    pub(super) fn keeps_share_for(&self, mail: &Candidate) -> bool {
        let counts_messages = matches!(self.why.limit(), Some(Limit::Rate | Limit::UnknownRate | Limit::Quota));
        let is_spent = counts_messages && self.why.is_senders_limit() && self.stopped_since.is_some();
        let is_alone = self.only_recipient == Some(mail.recipient);
        let kept_for = if is_alone { SHARE_IS_KEPT_FOR_ONE } else { SHARE_IS_KEPT_FOR };
        is_spent && mail.is_urgent() && mail.age(self.tried_at) < kept_for
    }

    /// The end of the stop, or the time of the next probe.
    pub(super) fn stops_until(&self, mail: &Candidate) -> Instant {
        let Some(since) = self.stopped_since else { return self.refused_at + REST };
        let longest = if self.keeps_share_for(mail) {
            // These probes use no attempt, so no backoff spaces them.
            (mail.age(self.tried_at) / 3).clamp(BETWEEN_URGENT_PROBES, BETWEEN_BULK_PROBES)
        } else if mail.is_urgent() {
            BETWEEN_URGENT_PROBES
        } else {
            BETWEEN_BULK_PROBES
        };
        self.tried_at + ((self.refused_at - since) / 2).clamp(REST, longest)
    }

    /// The most mails that may be under way.
    pub(super) fn window(&self, now: Instant) -> usize {
        let doublings = (now - (self.refused_at + REST)).div_duration_f64(DOUBLES_IN);
        (self.first_window as f64 * doublings.exp2()) as usize
    }

    pub(super) fn probe_began(&mut self, now: Instant) {
        self.tried_at = now;
    }

    /// Lets the next probe follow at once, because this one has shown nothing about the limit.
    pub(super) fn probe_bounced(&mut self) {
        self.tried_at = self.refused_at;
    }

    /// A mail that `began` before the stop says nothing about it.
    pub(super) fn accepted(&mut self, began: Instant) {
        self.stopped_since.take_if(|since| began > *since);
    }
}
