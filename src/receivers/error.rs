//! The errors of actions on receivers.

use sqlx::postgres::PgDatabaseError;

use crate::model::event::RecordError;
use crate::model::quotes::trim_whitespace_and_bom;
use crate::queue::record::Refusal;

/// An action on a receiver was refused or failed. Nothing changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReceiverError {
    /// A new receiver needs this setting.
    #[error("the setting {0} is missing")]
    Missing(&'static str),
    /// The value of a setting is not valid.
    #[error("{setting}: {why}")]
    #[non_exhaustive]
    Invalid {
        /// The name of the setting.
        setting: &'static str,
        /// The rule that the value breaks.
        why: String,
    },
    /// Deliveries wait that cannot keep the old URL, and the change does not ask to redirect them.
    #[error("{0} unfinished deliveries cannot stay at the old URL")]
    WouldRedirect(usize),
    /// New groups of a SCIM destination change the access of more people than the settings confirm.
    #[error("the new groups would {0}")]
    Unconfirmed(AccessChange),
    /// A value or the receiver's state does not allow the action.
    #[error("{why}")]
    Refused {
        /// The reason. It never contains a URL or a secret.
        why: String,
        /// The next step, if the reason does not imply it.
        next: Option<String>,
    },
    /// A test message could not be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The database failed.
    #[error("database error")]
    Database(#[source] sqlx::Error),
}

/// The numbers of people who gain and lose access at a SCIM destination.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessChange {
    /// The people who are created or enabled there.
    pub added: u64,
    /// The people who are disabled there.
    pub disabled: u64,
}

impl AccessChange {
    /// A change of so many people.
    pub const fn new(added: u64, disabled: u64) -> Self {
        Self { added, disabled }
    }
}

impl std::fmt::Display for AccessChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let noun = if self.added == 1 { "person" } else { "people" };
        write!(f, "add {} {noun} at the destination and disable {}", self.added, self.disabled)
    }
}

impl ReceiverError {
    pub(crate) fn refused(why: impl ToString) -> Self {
        Self::Refused { why: why.to_string(), next: None }
    }

    pub(crate) fn refused_with_hint(why: impl Into<String>, next: &str) -> Self {
        Self::Refused { why: why.into(), next: Some(next.to_owned()) }
    }

    /// Refuses a name with white space around it. Nobody sees that space, and no call would match the name.
    pub(crate) fn check_trimmed(setting: &'static str, name: Option<&str>) -> Result<(), Self> {
        if name.is_none_or(|name| trim_whitespace_and_bom(name) == name) {
            return Ok(());
        }
        Err(Self::Invalid { setting, why: "it begins or ends with white space; remove that".to_owned() })
    }
}

impl From<sqlx::Error> for ReceiverError {
    fn from(error: sqlx::Error) -> Self {
        match refusal(&error) {
            Some((why, next)) => Self::Refused { why: why.to_owned(), next: next.map(str::to_owned) },
            None if error.as_database_error().is_some_and(|error| error.is_unique_violation()) => {
                Self::refused_with_hint("another receiver of this kind has the name", "choose another name")
            }
            None => Self::Database(error),
        }
    }
}

/// The reason and the next step, if one of Postrider's functions in the database refused an argument.
pub fn refusal(error: &sqlx::Error) -> Option<(&str, Option<&str>)> {
    let refused = error.as_database_error()?;
    let hint = match Refusal::from_sqlx_error(error) {
        Some(refusal) => refusal.hint(),
        None => refused.try_downcast_ref::<PgDatabaseError>()?.hint(),
    };
    Some((refused.message().strip_prefix("postrider: ")?, hint))
}
