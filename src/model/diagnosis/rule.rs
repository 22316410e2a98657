//! The one rule that says why a delivery waits or has ended. Counts and single deliveries both pass through it, so each delivery
//! is counted once, under the reason that is shown for it alone.

use chrono::{DateTime, TimeDelta, Utc};
use uuid::Uuid;

use super::{Diagnosis, Fault, Obsolete, Obstacle, Remedy, Situation};
use crate::model::hold::HoldKind;
use crate::model::names;

/// A relay that works answers within this time, even if it scans the mail first.
const USUAL_ANSWER: TimeDelta = TimeDelta::seconds(45);

/// A delivery's status, with the kinds of cancel told apart. `facts.sql` returns it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type)]
#[sqlx(type_name = "text", rename_all = "snake_case")]
pub(crate) enum DeliveryState {
    Pending,
    Succeeded,
    Failed,
    /// By an operator or by the host.
    Cancelled,
    CancelledByPostrider,
    /// A newer delivery has replaced it, but its row was locked and is still pending.
    CancelPostponed,
}

/// The facts that one or more deliveries of an owner have in common.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct Facts {
    /// Set if the delivery was read by its id.
    pub(crate) id: Option<Uuid>,
    pub(crate) channel: String,
    pub(crate) owner: String,
    /// The person that the messages are for. Set only in a simple channel.
    pub(crate) account: Option<String>,
    pub(crate) status: DeliveryState,
    /// The fault of these deliveries, or of the head that blocks their key.
    #[sqlx(flatten)]
    pub(crate) fault: Fault,
    /// If they or their links have expired: the error of the attempt before that, and its cause.
    earlier_fault: Option<Vec<String>>,
    /// The last attempt did not succeed, and was no ordinary deferral.
    pub(crate) has_fault: bool,
    /// They wait behind no other delivery of their ordering key.
    pub(crate) is_head: bool,
    /// Set if they wait behind a head that has failed or has a fault.
    pub(crate) head_has_failed: Option<bool>,
    pub(crate) is_claimed: bool,
    pub(crate) is_deferred: bool,
    pub(crate) is_due: bool,
    pub(crate) is_late: bool,
    pub(crate) is_test: bool,
    /// They failed over a day ago.
    pub(crate) is_old: bool,
    is_erased: bool,
    is_past_own_max_age: bool,
    #[sqlx(flatten)]
    pub(crate) counts: Counts,
}

impl Facts {
    /// Whether these mails are being sent to a relay that has stopped answering. Such an attempt lasts for ten minutes before it has an
    /// error. A row does not show when its attempt began, so the time counts from its turn or from the channel's last success.
    pub(crate) fn hangs(&self, last_success: DateTime<Utc>, now: DateTime<Utc>) -> bool {
        let is_under_way = self.channel == names::EMAIL && self.is_claimed && !self.is_due && !self.is_test;
        is_under_way && now - self.counts.ready_at.max(last_success) > USUAL_ANSWER
    }

    fn obsolete(&self) -> Option<Obsolete> {
        if self.is_erased {
            Some(Obsolete::Erased)
        } else {
            self.is_past_own_max_age.then_some(Obsolete::PastOwnMaxAge)
        }
    }

    /// The fault that kept them from getting out. An expiry is only its result.
    pub(super) fn root_fault(&self) -> Fault {
        let Some([error, cause @ ..]) = self.earlier_fault.as_deref() else { return self.fault.clone() };
        let cause = cause.first().map(|cause| cause.trim_end_matches(char::is_numeric).to_owned());
        Fault { cause, ..Fault::of(error) }
    }
}

/// The number of the deliveries that share some [`Facts`], and their times.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct Counts {
    pub(crate) deliveries: i64,
    /// There may be more than were read.
    #[sqlx(skip)]
    pub(crate) is_cut: bool,
    /// The deliveries that wait behind these.
    pub(crate) blocked: i64,
    /// When the first was recorded.
    pub(crate) recorded: DateTime<Utc>,
    /// When the trouble of the first began.
    pub(crate) since: DateTime<Utc>,
    /// When the trouble of the last began.
    pub(crate) latest: DateTime<Utc>,
    pub(crate) due_at: DateTime<Utc>,
    /// When the first could be claimed. Unlike `due_at`, it stays during an attempt.
    pub(crate) ready_at: DateTime<Utc>,
    /// The number of deliveries whose trouble began lately. The channel's successes are counted over the same period.
    pub(crate) lately: i64,
    /// Those that were recorded after the channel's last success, and when the first of them was.
    pub(crate) after_success: i64,
    pub(crate) first_after_success: Option<DateTime<Utc>>,
    /// The event and the subject of one of them.
    pub(crate) event: String,
    pub(crate) subject: Option<String>,
}

/// The hold or the lane that keeps back an owner's deliveries. A hold of the whole channel hides the owner's own.
#[derive(Debug, Clone, Default, sqlx::FromRow)]
pub(crate) struct Restraint {
    pub(crate) channel: String,
    pub(crate) owner: String,
    pub(crate) held_since: Option<DateTime<Utc>>,
    pub(crate) held_by: Option<String>,
    /// The kind of the owner's own hold.
    pub(crate) hold_kind: Option<HoldKind>,
    pub(crate) is_probed: bool,
    pub(crate) turn_at: Option<DateTime<Utc>>,
    pub(crate) was_asked_to_wait: bool,
    pub(crate) is_paused: bool,
    pub(crate) has_rate: bool,
    #[sqlx(flatten)]
    last_fault: Fault,
}

impl Restraint {
    /// The fault that led to a pause or to an automatic hold.
    pub(crate) fn last_fault(&self) -> Option<Fault> {
        Some(self.last_fault.clone()).filter(|fault| !fault.error.is_empty())
    }

    fn pacing(&self) -> Option<Obstacle> {
        if self.was_asked_to_wait {
            Some(Obstacle::AskedToWait)
        } else if self.is_paused {
            Some(Obstacle::Failing(self.last_fault()))
        } else {
            self.has_rate.then_some(Obstacle::Rate)
        }
    }
}

/// Deliveries with their reason.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) facts: Facts,
    pub(crate) restraint: Restraint,
    pub(crate) situation: Situation,
    pub(crate) diagnosis: Diagnosis,
}

impl Finding {
    /// `stoppage` is the reason why nothing is attempted in the whole channel, if there is one.
    pub(crate) fn new(facts: Facts, restraint: Restraint, stoppage: Option<Obstacle>) -> Self {
        let fault = facts.fault.clone();
        let situation = match facts.status {
            DeliveryState::Succeeded if fault.error.is_empty() => Situation::Delivered,
            DeliveryState::Succeeded => Situation::NotNeeded(fault),
            DeliveryState::Cancelled if facts.is_test && !fault.error.is_empty() => Situation::TestFailed(fault),
            DeliveryState::Cancelled if !facts.is_deferred && !fault.error.is_empty() => {
                Situation::CancelledAfter(fault)
            }
            DeliveryState::Cancelled => Situation::Cancelled(None),
            DeliveryState::CancelledByPostrider => Situation::Cancelled(Some(Fault { cause: None, ..fault })),
            DeliveryState::CancelPostponed => Situation::Cancelled(Some(Fault::of("superseded"))),
            DeliveryState::Failed => Situation::Failed(fault),
            DeliveryState::Pending => why_pending(&facts, &restraint, stoppage),
        };
        let mut diagnosis = situation.diagnose(&facts.channel);
        if diagnosis.remedy == Some(Remedy::Retry) {
            if let Some(obsolete) = facts.obsolete() {
                diagnosis = diagnosis.without_retry(obsolete, &facts.channel, &facts.fault);
            } else if restraint.held_since.is_some() {
                diagnosis = diagnosis.with_remedy_note("A retry waits until the hold is released.");
            }
        }
        Self { diagnosis, facts, restraint, situation }
    }
}

fn why_pending(facts: &Facts, restraint: &Restraint, stoppage: Option<Obstacle>) -> Situation {
    let fault = facts.fault.clone();
    if restraint.held_since.is_some() {
        Situation::Held {
            kind: restraint.hold_kind.unwrap_or(HoldKind::Operator),
            by: restraint.held_by.clone(),
            is_whole_channel: restraint.hold_kind.is_none(),
            last: restraint.last_fault(),
        }
    } else if let Some(has_failed) = facts.head_has_failed {
        Situation::Blocked { fault, has_failed }
    } else if facts.has_fault {
        Situation::Retrying(fault)
    } else if facts.is_late {
        Situation::Late(stoppage.or(restraint.pacing()).unwrap_or(Obstacle::Backlog))
    } else if !facts.is_head {
        Situation::Behind
    } else if facts.is_due {
        // A lane is a reason at once, although a delivery counts as late only after a while.
        restraint.pacing().map_or(Situation::Due, Situation::Late)
    } else if facts.is_claimed {
        Situation::UnderWay
    } else if facts.is_deferred {
        Situation::Deferred(fault)
    } else {
        Situation::Delayed
    }
}
