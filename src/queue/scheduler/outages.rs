//! Collects the [outages](crate::model::outage) that have ended, until their retries are brought forward.
//!
//! Only the backoff is skipped: Retry-After, holds, delays, deferrals, rate limits and ordering still apply. The end of
//! an outage goes unnoticed if the replica has just started, or if the database fails at that moment.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{Ended, Verdict};

use super::{Scheduler, SchedulerPolicy};
use crate::model::outage::EndedAttempt;
use crate::model::receiver_signal::ReceiverSignal;
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::report::receiver_signal;

/// The receiver that had an outage.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::queue) enum OutageScope {
    /// The provider that all deliveries of the channel share.
    Provider,
    Owner(String),
}

impl OutageScope {
    pub(in crate::queue) fn owner(&self) -> Option<&str> {
        match self {
            Self::Provider => None,
            Self::Owner(owner) => Some(owner),
        }
    }
}

/// For each receiver, the time of its last success before the outage.
pub(in crate::queue) type EndedOutages = BTreeMap<OutageScope, DateTime<Utc>>;

impl Scheduler {
    /// Learns from an attempt whose outcome is stored.
    pub(super) fn track_outage(&mut self, ended: &Ended<Effect>) {
        let Some(attempt) = self.attempts.get(&ended.token) else { return };
        let claimed_at = attempt.facts.claimed_at;
        let attempt = EndedAttempt { number: attempt.number, recorded_at: claimed_at - attempt.facts.age, claimed_at };
        let outage = match self.turns.receiver_mut(&ended.owner) {
            _ if self.policy.has_one_provider => &mut self.provider_outage,
            Some(receiver) if self.policy.is_adaptive => &mut receiver.outage,
            _ => return,
        };
        let was_sent = ended.report.not_sent.is_none();
        let since = match ended.verdict {
            Verdict::Succeeded if was_sent => outage.on_success(attempt),
            Verdict::Retry { .. } if receiver_signal(ended) != ReceiverSignal::NotContacted => {
                outage.on_failure(attempt)
            }
            _ => None,
        };
        if let Some(since) = since {
            let receiver = if self.policy.has_one_provider {
                OutageScope::Provider
            } else {
                OutageScope::Owner(ended.owner.clone())
            };
            self.ended_outages.entry(receiver).or_insert(since);
        }
    }

    pub(in crate::queue) fn take_ended_outages(&mut self) -> EndedOutages {
        std::mem::take(&mut self.ended_outages)
    }

    /// Notes that retries are due now. The next write of outcomes goes on with the `unfinished` outages.
    pub(in crate::queue) fn on_retries_brought_forward(&mut self, unfinished: EndedOutages, now: Instant) {
        self.ended_outages.extend(unfinished);
        self.poll_after(Duration::ZERO, now);
    }
}

impl SchedulerPolicy {
    /// The end of an outage may shorten the wait after this attempt to this time. `None` if it may not shorten it.
    pub(in crate::queue) fn min_wait_after_outage(&self, ended: &Ended<Effect>) -> Option<Duration> {
        let Verdict::Retry { owner_waits, .. } = ended.verdict else { return None };
        if receiver_signal(ended) == ReceiverSignal::NotContacted {
            return None;
        }
        if self.is_mail {
            // A relay that hangs or refuses all mail causes long waits too. Any other mail with such a wait gains only
            // one try.
            return Some(Duration::ZERO);
        }
        Some(owner_waits.unwrap_or_default().max(ended.min_retry_wait))
    }
}
