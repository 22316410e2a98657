//! The errors of actions on receivers.

use sqlx::postgres::PgDatabaseError;

use crate::model::event::RecordError;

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

impl ReceiverError {
    pub(crate) fn refused(why: impl ToString) -> Self {
        Self::Refused { why: why.to_string(), next: None }
    }

    pub(crate) fn refused_with_hint(why: impl Into<String>, next: &str) -> Self {
        Self::Refused { why: why.into(), next: Some(next.to_owned()) }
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
    let refused = error.as_database_error()?.try_downcast_ref::<PgDatabaseError>()?;
    Some((refused.message().strip_prefix("postrider: ")?, refused.hint()))
}
