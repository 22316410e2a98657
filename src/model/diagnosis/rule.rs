//! The one rule that says why a delivery waits or has ended. Counts and single deliveries both pass through it, so each
//! delivery is counted once, under the reason that is shown for it alone.

use chrono::{DateTime, TimeDelta, Utc};
use uuid::Uuid;

use super::{AttemptError, DelayCause, DeliverySituation, Diagnosis, ObsoleteReason, Remedy};
use crate::model::hold::HoldKind;
use crate::model::names;

/// A relay that works replies within this time, even if it scans the mail first.
pub(crate) const MAX_NORMAL_REPLY_TIME: TimeDelta = TimeDelta::seconds(45);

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
pub(crate) struct DeliveryGroup {
    /// Set if the delivery was read by its id.
    pub(crate) id: Option<Uuid>,
    pub(crate) channel: String,
    pub(crate) owner: String,
    /// The person that the messages are for. Set only in a simple channel.
    pub(crate) account: Option<String>,
    pub(crate) status: DeliveryState,
    /// The fault of these deliveries, or of the head that blocks their key.
    #[sqlx(flatten)]
    pub(crate) fault: AttemptError,
    /// If they or their links have expired: the error of the attempt before that, and its cause.
    earlier_fault: Option<Vec<String>>,
    /// The meaning that the channel has declared for that error.
    earlier_meaning: Option<String>,
    /// For each mail, the detail of the attempt that met the [root cause](Self::root_cause). It may be empty.
    fault_details: Option<Vec<String>>,
    /// The error and the detail of each attempt just before those, with a space between them.
    previous_faults: Option<Vec<String>>,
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
    /// They are urgent mail that came with a dump, and wait for its release.
    pub(crate) is_set_aside: bool,
    /// They failed over a day ago.
    pub(crate) is_old: bool,
    is_erased: bool,
    is_past_own_max_age: bool,
    #[sqlx(flatten)]
    pub(crate) counts: GroupCounts,
}

impl DeliveryGroup {
    /// Whether these mails are being sent to a relay that has stopped answering. Such an attempt lasts for ten minutes
    /// before it has an error. A row does not show when its attempt began, so the time counts from its turn or from the
    /// channel's last success.
    pub(crate) fn is_hanging(&self, last_success: DateTime<Utc>, now: DateTime<Utc>) -> bool {
        let is_in_flight = self.channel == names::EMAIL && self.is_claimed && !self.is_due && !self.is_test;
        is_in_flight && now - self.counts.ready_at.max(last_success) > MAX_NORMAL_REPLY_TIME
    }

    fn obsolete_reason(&self) -> Option<ObsoleteReason> {
        if self.is_erased {
            Some(ObsoleteReason::Erased)
        } else {
            self.is_past_own_max_age.then_some(ObsoleteReason::PastOwnMaxAge)
        }
    }

    /// The old failures that need no operator, because a retry is of no use and they block no key.
    pub(crate) fn count_obsolete(&self) -> i64 {
        let is_obsolete = self.is_old && self.obsolete_reason().is_some();
        if is_obsolete { self.counts.deliveries - self.counts.ordered } else { 0 }
    }

    /// The fault that kept them from being delivered. An expiry is only its result.
    pub(super) fn root_cause(&self) -> AttemptError {
        match parse_attempt_error(self.earlier_fault.as_deref()) {
            Some(earlier) => AttemptError { meaning: self.earlier_meaning.clone(), ..earlier },
            None => self.fault.clone(),
        }
    }

    /// The status codes of the root cause, as far as they are known.
    pub(super) fn fault_codes(&self) -> Vec<u16> {
        self.fault_details.iter().flatten().filter_map(|detail| detail.parse().ok()).collect()
    }

    /// The fault that each delivery met in the attempt before that of the root cause, if there was one.
    pub(super) fn previous_faults(&self) -> Vec<AttemptError> {
        let parse = |fault: &String| parse_attempt_error(Some(&Vec::from_iter(fault.split(' ').map(str::to_owned))));
        self.previous_faults.iter().flatten().filter_map(parse).collect()
    }
}

/// Reads the error and the detail of an attempt in the history. The detail may end with a code.
fn parse_attempt_error(fields: Option<&[String]>) -> Option<AttemptError> {
    let (error, detail) = fields?.split_first()?;
    let cause = detail.first().map(|cause| cause.trim_end_matches(char::is_numeric).to_owned());
    Some(AttemptError { cause: cause.filter(|cause| !cause.is_empty()), ..AttemptError::new(error) })
}

/// The number of the deliveries in a [`DeliveryGroup`], and their times.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct GroupCounts {
    pub(crate) deliveries: i64,
    /// Those that have an ordering key.
    ordered: i64,
    /// There may be more than were read.
    #[sqlx(skip)]
    pub(crate) is_truncated: bool,
    /// The deliveries that wait behind these.
    pub(crate) blocked: i64,
    /// When the first was recorded.
    pub(crate) recorded: DateTime<Utc>,
    /// When the problem of the first began.
    pub(crate) since: DateTime<Utc>,
    /// Like `since`, but without the time that a mail waited for its mailbox before it met this error.
    pub(crate) error_since: DateTime<Utc>,
    /// When the problem of the last began.
    pub(crate) latest: DateTime<Utc>,
    pub(crate) due_at: DateTime<Utc>,
    /// When the first could be claimed. Unlike `due_at`, it stays during an attempt.
    pub(crate) ready_at: DateTime<Utc>,
    /// The number of deliveries whose problem began lately. The channel's successes are counted over the same period.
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
pub(crate) struct OwnerRestrictions {
    pub(crate) channel: String,
    pub(crate) owner: String,
    pub(crate) held_since: Option<DateTime<Utc>>,
    pub(crate) held_by: Option<String>,
    /// The kind of the owner's own hold.
    pub(crate) hold_kind: Option<HoldKind>,
    /// A restore of the database has caused the hold.
    pub(crate) is_restored: bool,
    pub(crate) is_probed: bool,
    pub(crate) turn_at: Option<DateTime<Utc>>,
    pub(crate) was_asked_to_wait: bool,
    pub(crate) is_paused: bool,
    pub(crate) has_rate: bool,
    #[sqlx(flatten)]
    last_error: AttemptError,
}

impl OwnerRestrictions {
    /// Those of mail that is [set aside](DeliveryGroup::is_set_aside).
    pub(crate) fn restored(since: DateTime<Utc>) -> Self {
        let held_by = Some(super::RESTORE_HOLD_AUTHOR.to_owned());
        Self { held_since: Some(since), held_by, is_restored: true, ..Self::default() }
    }

    /// The fault that led to a pause or to an automatic hold.
    pub(crate) fn last_error(&self) -> Option<AttemptError> {
        Some(self.last_error.clone()).filter(|fault| !fault.error.is_empty())
    }

    fn throttle_cause(&self) -> Option<DelayCause> {
        if self.was_asked_to_wait {
            Some(DelayCause::RetryAfter)
        } else if self.is_paused {
            Some(DelayCause::ReceiverFailing(self.last_error()))
        } else {
            self.has_rate.then_some(DelayCause::RateLimit)
        }
    }
}

/// Deliveries with their reason.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) group: DeliveryGroup,
    pub(crate) restrictions: OwnerRestrictions,
    pub(crate) situation: DeliverySituation,
    pub(crate) diagnosis: Diagnosis,
    /// The cause by the situation alone.
    pub(crate) plain_cause: String,
}

/// The diagnoses of the latest situations. Thousands of receivers can have the same few, and wording one is slow.
#[derive(Debug, Default)]
pub(crate) struct KnownDiagnoses(Vec<(DeliverySituation, String, Diagnosis)>);

impl KnownDiagnoses {
    const MAX_COUNT: usize = 32;

    fn diagnose(&mut self, situation: &DeliverySituation, channel: &str) -> &Diagnosis {
        let position = self.0.iter().position(|(known, of_channel, _)| known == situation && of_channel == channel);
        if position.is_none() {
            self.0.truncate(Self::MAX_COUNT - 1);
            self.0.insert(0, (situation.clone(), channel.to_owned(), situation.diagnose(channel)));
        }
        let (.., diagnosis) = &self.0[position.unwrap_or(0)];
        diagnosis
    }
}

impl Finding {
    /// `stoppage` is the reason why nothing is attempted in the whole channel, if there is one.
    pub(crate) fn new(
        group: DeliveryGroup,
        restrictions: OwnerRestrictions,
        stoppage: Option<DelayCause>,
        known: &mut KnownDiagnoses,
    ) -> Self {
        let fault = group.fault.clone();
        let situation = match group.status {
            DeliveryState::Succeeded if fault.error.is_empty() => DeliverySituation::Delivered,
            DeliveryState::Succeeded => DeliverySituation::NotNeeded(fault),
            DeliveryState::Cancelled if group.is_test && !fault.error.is_empty() => {
                DeliverySituation::TestFailed(fault)
            }
            DeliveryState::Cancelled if !group.is_deferred && !fault.error.is_empty() => {
                DeliverySituation::CancelledAfter(fault)
            }
            DeliveryState::Cancelled => DeliverySituation::Cancelled(None),
            DeliveryState::CancelledByPostrider => {
                DeliverySituation::Cancelled(Some(AttemptError { cause: None, ..fault }))
            }
            DeliveryState::CancelPostponed => DeliverySituation::Cancelled(Some(AttemptError::new("superseded"))),
            DeliveryState::Failed => DeliverySituation::Failed(fault),
            DeliveryState::Pending => classify_pending(&group, &restrictions, stoppage),
        };

        let plain = known.diagnose(&situation, &group.channel);
        let mut diagnosis = plain.clone();
        if group.status == DeliveryState::Failed {
            let root_cause = group.root_cause();
            if root_cause.error != group.fault.error {
                diagnosis = diagnosis.with_root_cause(&group.channel, &root_cause);
            }
        }
        if diagnosis.remedy == Some(Remedy::Retry) {
            if let Some(obsolete) = group.obsolete_reason() {
                diagnosis = diagnosis.without_retry_advice(obsolete, &group.channel, &group.fault);
            } else if restrictions.held_since.is_some() {
                diagnosis = diagnosis.with_remedy_note("A retry waits until the hold is released.");
            }
        }
        Self { plain_cause: plain.cause.clone(), diagnosis, group, restrictions, situation }
    }
}

fn classify_pending(
    group: &DeliveryGroup,
    restrictions: &OwnerRestrictions,
    stoppage: Option<DelayCause>,
) -> DeliverySituation {
    let fault = group.fault.clone();
    if restrictions.is_restored {
        DeliverySituation::Restored
    } else if restrictions.held_since.is_some() {
        // A hold of the whole channel has no kind, and hides the owner's own hold.
        DeliverySituation::Held {
            kind: restrictions.hold_kind.unwrap_or(HoldKind::Operator),
            by: restrictions.held_by.clone(),
            is_whole_channel: restrictions.hold_kind.is_none(),
            last_error: restrictions.last_error(),
        }
    } else if let Some(has_failed) = group.head_has_failed {
        // The head is the first delivery of the ordering key. These wait behind one that has failed or has a fault.
        DeliverySituation::Blocked { fault, has_failed }
    } else if group.has_fault {
        DeliverySituation::Retrying(fault)
    } else if group.is_late {
        let known_cause = stoppage.or(restrictions.throttle_cause());
        DeliverySituation::Late(known_cause.unwrap_or(DelayCause::Backlog))
    } else if !group.is_head {
        DeliverySituation::Behind
    } else if group.is_due {
        // A throttled owner explains the wait at once, even before the delivery counts as late.
        restrictions.throttle_cause().map_or(DeliverySituation::Due, DeliverySituation::Late)
    } else if group.is_claimed {
        DeliverySituation::InFlight
    } else if group.is_deferred {
        DeliverySituation::Deferred(fault)
    } else {
        DeliverySituation::Delayed
    }
}
