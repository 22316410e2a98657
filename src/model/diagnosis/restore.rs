//! The words for a database that is held because it was restored.

use super::{Diagnosis, Party, Remedy, Severity, StateLabel};
use crate::model::names;

/// The one channel that still sends its new deliveries after a restore.
pub(crate) const URGENT_MAIL_CHANNEL: &str = names::EMAIL;

/// Stands where the hold of an operator has a name.
pub(crate) const RESTORE_HOLD_AUTHOR: &str = "the restore of this database";

pub(crate) const RESTORED_MESSAGE: &str = "this database was restored or copied, so only new urgent mail is sent";

/// The command that ends the holds of a restore.
pub const RELEASE_RESTORED_COMMAND: &str = "postrider deliveries release --restored";

/// The next step. A copy's operator must not take the command for a repair.
pub(crate) fn restore_advice() -> String {
    format!(
        "if it is the real database and no copy, as after a move or a crash with a new address, \
         `{RELEASE_RESTORED_COMMAND}` sends the rest"
    )
}

/// Says what a restore has caused, and names the next step.
pub(crate) fn describe_restore() -> String {
    format!("{RESTORED_MESSAGE}; {}", restore_advice())
}

pub(super) fn diagnose_restore(channel: &str) -> Diagnosis {
    let held = if channel == URGENT_MAIL_CHANNEL { "the mail that came with it" } else { "the whole channel" };
    Diagnosis::new(StateLabel::Held, format!("this database was restored or copied, so {held} is held"))
        .with_advice(Party::Operator, Severity::Warning, "release the database if it is the real one and no copy")
        .with_remedy(Remedy::ReleaseRestored)
}
