//! The error kinds of the channel `scim` that are not in the protocol.

use postrider_actors::ErrorKind;

use crate::model::directory::{LEFT_TO_HOST_ERROR, MISSING_DIRECTORY_ERROR, MISSING_REFERENCE_TABLES_ERROR};
use crate::model::not_sent::UP_TO_DATE;

pub(super) const WAITING_FOR_MEMBERS: ErrorKind =
    ErrorKind::new("waiting_for_members", "the group waits until the destination has its new members");
pub(super) const WAITING_FOR_NAME: ErrorKind = ErrorKind::new(
    "waiting_for_name",
    "another account or group still has the name or address at the destination, and a delivery that changes that is on its way",
);
pub(super) const COMPRESSED_ANSWER: ErrorKind =
    ErrorKind::new("compressed_answer", "the destination compressed its answer although it was asked not to");
pub(super) const ANSWER_TOO_LARGE: ErrorKind =
    ErrorKind::new("answer_too_large", "the destination's answer is too large to be read");
pub(super) const UNCONFIRMED_DELETION: ErrorKind = ErrorKind::new(
    "unconfirmed_deletion",
    "the destination may still have the account or group, because it cannot be searched for it; look there and delete it",
);

/// All of them, for the channel's policy.
pub(crate) const ERROR_KINDS: &[ErrorKind] = &[
    WAITING_FOR_MEMBERS,
    WAITING_FOR_NAME,
    COMPRESSED_ANSWER,
    ANSWER_TOO_LARGE,
    UNCONFIRMED_DELETION,
    UP_TO_DATE,
    LEFT_TO_HOST_ERROR,
    MISSING_DIRECTORY_ERROR,
    MISSING_REFERENCE_TABLES_ERROR,
];
