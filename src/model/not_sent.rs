//! The reasons why a delivery succeeds without a send. Each is stored as the delivery's `last_error`, which no other success has.

use postrider_actors::ErrorKind;

pub(crate) const VERIFICATION_ENDED: ErrorKind = ErrorKind::new(
    "verification_ended",
    "the link was no longer needed: the address was verified, removed or replaced, or the account is disabled",
);
pub(crate) const RECOVERY_ENDED: ErrorKind = ErrorKind::new(
    "recovery_ended",
    "the link was no longer needed: the recovery was used, cancelled or expired, its address is gone, or the account is disabled",
);
pub(crate) const NOT_A_RECIPIENT: ErrorKind =
    ErrorKind::new("not_a_recipient", "the account is disabled, has opted out or no longer has a verified address");
pub(crate) const UP_TO_DATE: ErrorKind =
    ErrorKind::new("up_to_date", "nothing had changed since the destination's last update");

/// The meaning of `error`, if it is one of these reasons.
pub(crate) fn reason_meaning(error: &str) -> Option<&'static str> {
    let all = [VERIFICATION_ENDED, RECOVERY_ENDED, NOT_A_RECIPIENT, UP_TO_DATE];
    all.iter().find(|kind| kind.name() == error).map(ErrorKind::meaning)
}
