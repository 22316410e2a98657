//! Decides whether a permanent refusal may be due to Postrider's own load. A firewall may answer 403 above its limit,
//! and go on with that for minutes. Such a refusal is *doubted*: the delivery is retried, at most until it expires.
//!
//! The doubt begins with a refusal under extra load, and lasts until the receiver accepts a message that was claimed
//! after it. The deliveries themselves carry the doubt to other replicas and over a restart, as the cause in their
//! history. So there is no further state to write or to clean up.
//!
//! If the guess is wrong, a message that the receiver really refuses is retried until another one is accepted. If it
//! answers many single messages of a backlog with 403, they are retried until those answers become rare.

use std::time::Instant;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::ClaimToken;

use super::Scheduler;
use super::receiver::ReceiverHealth;
use super::window::DEFAULT_MAX_WINDOW_SIZE;

/// The only status that the load of all replicas together puts in doubt. Others, such as 400, often concern single
/// messages, and many of those would be retried in each backlog.
const FIREWALL_STATUS: u16 = 403;
/// The receiver wants no more messages, so it would never accept one again.
const GONE_STATUS: u16 = 410;
/// Each replica notices an accepted message within this time. Until then it stores doubted refusals, and those must
/// not renew a doubt that has ended. Those of a firewall may, because its next ban can begin at once.
const DOUBT_ECHO_DURATION: TimeDelta = TimeDelta::seconds(2);

/// This process's latest doubt about a receiver's refusals, by the database's clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct RefusalDoubt {
    /// A success that was claimed after this time ends the doubt.
    since: DateTime<Utc>,
    last_refused_at: DateTime<Utc>,
}

/// The verdict on a permanent refusal, as far as this process can give it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum RefusalJudgement {
    Final,
    Doubted,
    /// It is doubted if the owner's deliveries show either of these things. Then call [`Scheduler::begin_doubt`].
    AskDatabase {
        /// A refusal with the same error was doubted after this time.
        doubted_after: DateTime<Utc>,
        /// More attempts than this are in flight in all replicas. That shows another replica's extension before its
        /// first refusal is stored.
        max_in_flight: Option<u32>,
    },
}

impl Scheduler {
    /// Judges the permanent refusal of an attempt in flight. One that is doubted beyond the plain window also ends the
    /// extension.
    pub(in crate::queue) fn judge_refusal(&mut self, token: ClaimToken, status: u16, now: Instant) -> RefusalJudgement {
        let at_start = self.attempts.get(&token).and_then(|attempt| attempt.window_at_start);
        let provider_accepted_at = self.policy.has_one_provider.then(|| self.provider_outage.accepted_at());
        let Some((receiver, refused_at)) = self.refusing_receiver(token, now).filter(|_| status != GONE_STATUS) else {
            return RefusalJudgement::Final;
        };

        if at_start.is_some_and(|at_start| at_start.in_flight > DEFAULT_MAX_WINDOW_SIZE) {
            receiver.extension.suspend(now);
            self.begin_doubt(token, now);
            return RefusalJudgement::Doubted;
        }

        let accepted_at = provider_accepted_at.unwrap_or(receiver.outage.accepted_at());
        let doubted_after = match &mut receiver.refusal_doubt {
            Some(doubt) if doubt.since >= accepted_at => {
                doubt.last_refused_at = refused_at;
                return RefusalJudgement::Doubted;
            }
            Some(ended) if status != FIREWALL_STATUS => accepted_at.max(ended.last_refused_at + DOUBT_ECHO_DURATION),
            _ => accepted_at,
        };
        let max_in_flight = (status == FIREWALL_STATUS).then_some(DEFAULT_MAX_WINDOW_SIZE);
        RefusalJudgement::AskDatabase { doubted_after, max_in_flight }
    }

    /// Doubts the refusals of this attempt's receiver from now on, until it accepts a later message.
    pub(in crate::queue) fn begin_doubt(&mut self, token: ClaimToken, now: Instant) {
        if let Some((receiver, refused_at)) = self.refusing_receiver(token, now) {
            receiver.refusal_doubt = Some(RefusalDoubt { since: refused_at, last_refused_at: refused_at });
        }
    }

    /// The receiver of an attempt in flight and the database's time, if the channel's windows can get an extension.
    fn refusing_receiver(&mut self, token: ClaimToken, now: Instant) -> Option<(&mut ReceiverHealth, DateTime<Utc>)> {
        let attempt = self.attempts.get(&token).filter(|_| self.turns.can_extend())?;
        let refused_at = attempt.facts.claimed_at + (now - attempt.claimed_at);
        Some((self.turns.receiver_mut(&attempt.owner)?, refused_at))
    }
}
