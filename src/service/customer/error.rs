//! The error of a customer's calls.

use crate::customer::{ActionError, NameError};
use crate::model::delivery::MAX_KEY_BYTES;
use crate::model::event::RecordError;

/// A call of a [`Customer`](super::Customer) was refused or failed. No text has a secret or another customer's data.
///
/// The first four are refusals, which change nothing. Each variant names the status that the HTTP API gives a
/// customer's token.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CustomerError {
    /// The endpoint or delivery does not exist, or is another customer's. The two cases look the same. 404.
    #[error("there is no such endpoint or delivery")]
    NotFound,
    /// Only an operator may do this, or an operator's hold or limit forbids it. 403.
    #[error("{0}")]
    Forbidden(String),
    /// The present state does not allow it, such as the status of a delivery or the number of endpoints. 409.
    #[error("{0}")]
    Conflict(String),
    /// A value is not valid, such as a URL. 422.
    #[error("{0}")]
    Invalid(String),
    /// The database cannot be reached, or a lock or a connection was not free within 5 s. Try again later. The change
    /// may have been made, if the connection broke during the commit. 503.
    #[error("the database is busy or cannot be reached; try again")]
    Busy,
    /// The database failed in another way. Log the source. 500.
    #[error("database error")]
    Database(#[source] sqlx::Error),
}

// These are no `From` impls, because those would be public.
impl CustomerError {
    pub(super) fn from_action(error: ActionError) -> Self {
        let denied = |action: &str| Self::Forbidden(format!("a customer may not {action}"));
        match error {
            ActionError::NotFound(_) => Self::NotFound,
            ActionError::OutOfScope(action) => denied(&action),
            ActionError::Restricted(action) => denied(action),
            ActionError::Forbidden(why) => Self::Forbidden(why),
            ActionError::Conflict(why) => Self::Conflict(why),
            ActionError::Invalid(why) => Self::Invalid(why),
            ActionError::LockTimeout | ActionError::CutOff | ActionError::TestResultUnknown => Self::Busy,
            ActionError::Unavailable(error) => {
                tracing::debug!(%error, "the database did not answer a customer's call");
                Self::Busy
            }
            ActionError::Database(error) | ActionError::Record(RecordError::Database(error)) => Self::Database(error),
            ActionError::Record(error) => Self::Invalid(error.to_string()),
        }
    }

    pub(super) fn from_name(error: NameError) -> Self {
        Self::Invalid(match error {
            NameError::Length => {
                format!("a customer's name has 1 to {MAX_KEY_BYTES} bytes; pass your own id for the customer")
            }
            NameError::Reserved => {
                "the customer `postrider` hears of the holds of all customers; give this customer another name".into()
            }
        })
    }
}
