//! Slows mail down after a relay has refused some at a limit.
//!
//! Mail pauses for a second. Then single mails probe the relay, at growing intervals, until it accepts one. Mail then
//! goes on with at most half as many at once, and that number doubles every two seconds after the last refusal. No rate
//! is measured, so none can outlast the limit.

use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::judge::RelaySendError;
use crate::channels::mail::relays::limit::RelayLimit;
use crate::channels::mail::relays::timing::MailProfile;

/// The pause after a refusal, and the shortest time between probes. Most rates are counted by the second.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest time between the probes of young urgent mail, and of urgent mail that follows its backoff.
const URGENT_PROBE_INTERVAL: Duration = Duration::from_secs(2);
const MAX_BULK_PROBE_INTERVAL: Duration = Duration::from_secs(300);
/// Older mail holds up no bulk mail, because the limit may concern only a few mails.
const MAX_PRIORITY_AGE: Duration = Duration::from_secs(3600);
/// Applies while the relay has refused only one recipient, and outlasts a limit by the minute.
const MAX_PRIORITY_AGE_SINGLE_RECIPIENT: Duration = Duration::from_secs(120);
const WINDOW_DOUBLING_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
pub(super) struct Throttle {
    pub(super) error: RelaySendError,
    refused_at: Instant,
    /// The first of the refusals in a row. `None` once the relay has accepted a mail again.
    paused_since: Option<Instant>,
    /// The recipient of all those refusals. `None` if there were several.
    only_recipient: Option<u64>,
    /// The last refusal or probe.
    tried_at: Instant,
    /// The mails that may be in flight at once when mail goes on.
    initial_window: usize,
}

impl Throttle {
    /// The throttle after a refusal, which came while `in_flight` mails were at the relay.
    pub(super) fn from_refusal(
        earlier: Option<Self>,
        mail: &MailProfile,
        error: RelaySendError,
        in_flight: usize,
        now: Instant,
    ) -> Self {
        let paused_since = earlier.and_then(|earlier| earlier.paused_since).or(Some(now));
        let only_recipient = match earlier.filter(|earlier| earlier.paused_since.is_some()) {
            Some(stop) => stop.only_recipient.filter(|recipient| *recipient == mail.recipient_hash),
            None => Some(mail.recipient_hash),
        };
        Self {
            error,
            refused_at: now,
            paused_since,
            only_recipient,
            tried_at: now,
            initial_window: (in_flight / 2).max(1),
        }
    }

    /// Urgent mail waits only for a limit that the relay has named.
    pub(super) fn applies_to(&self, mail: &MailProfile) -> bool {
        !mail.is_urgent() || self.error.is_sender_limit()
    }

    /// Whether mail is paused at a named limit on messages, and this mail gets the relay's next share before bulk mail
    /// does.
    pub(super) fn is_quota_reserved_for(&self, mail: &MailProfile) -> bool {
        let counts_messages =
            matches!(self.error.limit(), Some(RelayLimit::Rate | RelayLimit::UnknownRate | RelayLimit::Quota));
        let is_spent = counts_messages && self.error.is_sender_limit() && self.paused_since.is_some();
        let is_alone = self.only_recipient == Some(mail.recipient_hash);
        let kept_for = if is_alone { MAX_PRIORITY_AGE_SINGLE_RECIPIENT } else { MAX_PRIORITY_AGE };
        is_spent && mail.is_urgent() && mail.age(self.tried_at) < kept_for
    }

    /// The end of the pause, or the time of the next probe.
    pub(super) fn paused_until(&self, mail: &MailProfile) -> Instant {
        let Some(since) = self.paused_since else { return self.refused_at + MIN_PAUSE };
        let max_interval = if self.is_quota_reserved_for(mail) {
            // These probes use no attempt, so no backoff spaces them.
            (mail.age(self.tried_at) / 3).clamp(URGENT_PROBE_INTERVAL, MAX_BULK_PROBE_INTERVAL)
        } else if mail.is_urgent() {
            URGENT_PROBE_INTERVAL
        } else {
            MAX_BULK_PROBE_INTERVAL
        };
        self.tried_at + ((self.refused_at - since) / 2).clamp(MIN_PAUSE, max_interval)
    }

    pub(super) fn max_in_flight(&self, now: Instant) -> usize {
        let doublings = (now - (self.refused_at + MIN_PAUSE)).div_duration_f64(WINDOW_DOUBLING_INTERVAL);
        (self.initial_window as f64 * doublings.exp2()) as usize
    }

    pub(super) fn observe_probe_start(&mut self, now: Instant) {
        self.tried_at = now;
    }

    /// Lets the next probe follow at once, because this one has shown nothing about the limit.
    pub(super) fn observe_inconclusive_probe(&mut self) {
        self.tried_at = self.refused_at;
    }

    /// A mail that `began` before the pause says nothing about it.
    pub(super) fn observe_acceptance(&mut self, began: Instant) {
        self.paused_since.take_if(|since| began > *since);
    }
}
