//! Reads the report of an ended attempt: the values for its row, and the signal for the scheduler.

use postrider_actors::internal::{EnhancedStatus, Receipt};
use postrider_actors::{Ended, Reason, Verdict};

use crate::model::cause::ErrorCause;
use crate::model::receiver_signal::ReceiverSignal;
use crate::queue::outcome::effect::Effect;

/// What an attempt says about its receiver.
pub(in crate::queue) fn receiver_signal(ended: &Ended<Effect>) -> ReceiverSignal {
    ReceiverSignal::from_verdict(&ended.verdict, ended.report.was_sent == Some(true), ended.report.was_connection_stale)
}

/// The HTTP status or SMTP code that the receiver answered with.
pub(super) fn response_code(ended: &Ended<Effect>) -> Option<i16> {
    let in_reason = match ended.verdict {
        Verdict::Retry { reason: Reason::Code(code), .. }
        | Verdict::Failed { reason: Reason::Code(code) }
        | Verdict::Cancelled { reason: Reason::Code(code) } => Some(code),
        _ => None,
    };
    in_reason.or(ended.report.code)?.get().try_into().ok()
}

/// The receipt of a success. A host's channel may send a mail and then fail at a later step.
pub(super) fn receipt(ended: &Ended<Effect>) -> Option<&Receipt> {
    ended.report.receipt.as_deref().filter(|_| ended.verdict == Verdict::Succeeded)
}

/// The cause of the error, if the attempt has noted one that fits.
pub(super) fn error_cause(ended: &Ended<Effect>) -> Option<ErrorCause> {
    match ended.verdict {
        Verdict::Retry { reason, .. } | Verdict::Defer { reason, .. } | Verdict::Failed { reason } => {
            ErrorCause::of_report(&ended.report).filter(|cause| cause.can_explain(reason))
        }
        _ => None,
    }
}

/// The code of a relay's refusal with its enhanced status code, as in `550 5.1.1`.
pub(super) fn enhanced_code(ended: &Ended<Effect>) -> Option<String> {
    let EnhancedStatus { subject, detail } = ended.report.enhanced_status?;
    match ended.verdict {
        Verdict::Retry { reason: Reason::Code(code), .. } | Verdict::Failed { reason: Reason::Code(code) } => {
            Some(format!("{} {}.{subject}.{detail}", code.get(), code.get() / 100))
        }
        _ => None,
    }
}
