//! The kinds of refusal and failure of an action. Each interface turns them into its own errors.

use crate::model::event::RecordError;
use crate::model::sqlstate::is_lock_timeout;
use crate::queue::{OperateError, was_cut_off};
use crate::receivers::ReceiverError;

/// An action was refused or failed. Each text gives the cause and the next step.
#[derive(Debug)]
pub(crate) enum ActionError {
    NotFound(#[cfg_attr(not(feature = "http"), allow(dead_code))] String),
    /// Only an operator may ask for this. The text completes "a customer may not".
    OutOfScope(String),
    /// Only an operator may choose this value. The text completes "a customer may not".
    Restricted(&'static str),
    /// An operator's hold or limit forbids it.
    Forbidden(String),
    /// The present state does not allow it.
    Conflict(String),
    Invalid(String),
    /// The transaction gave way to another one and was rolled back, so the action can start over.
    LockTimeout,
    /// The server had ended the session and rolled back its transaction, so the action can start over.
    CutOff,
    /// The database is busy or cannot be reached.
    Unavailable(sqlx::Error),
    /// A test message is committed, but its result could not be read. The action must not start over.
    TestResultUnknown,
    Record(RecordError),
    Database(sqlx::Error),
}

impl ActionError {
    /// Another customer's data gets the same error, so that a customer cannot find out which ids exist.
    pub(crate) fn not_found(noun: &str) -> Self {
        Self::NotFound(format!("there is no such {noun}"))
    }

    pub(super) fn forbidden(why: impl Into<String>) -> Self {
        Self::Forbidden(why.into())
    }

    /// The error of an action without input, which only the current state can refuse.
    pub(super) fn from_refused_state(error: ReceiverError) -> Self {
        let is_refusal = matches!(error, ReceiverError::Refused { .. });
        match Self::from(error) {
            Self::Invalid(why) if is_refusal => Self::Conflict(why),
            error => error,
        }
    }
}

impl From<sqlx::Error> for ActionError {
    fn from(error: sqlx::Error) -> Self {
        if crate::receivers::refusal(&error).is_some() {
            return ReceiverError::from(error).into();
        }
        if is_lock_timeout(&error) {
            return Self::LockTimeout;
        }
        if was_cut_off(&error) {
            return Self::CutOff;
        }

        let refused = error.as_database_error();
        let code = refused.and_then(|error| error.code()).unwrap_or_default().into_owned();
        let message = refused.map(|error| error.message()).unwrap_or_default();
        match (&error, code.get(..2)) {
            // Rust checks the content of a mail before it seals it.
            (sqlx::Error::InvalidArgument(why), _) => {
                Self::Invalid(why.strip_prefix("postrider: ").unwrap_or(why).to_owned())
            }
            (sqlx::Error::Encode(_), _) => Self::Invalid("a value is out of the database's range; correct it".into()),
            // Data exceptions such as a NUL, violated constraints, and values that are too large for an index.
            (_, Some("22" | "23" | "54")) => {
                Self::Invalid(format!("the database refuses a value ({message}); correct it"))
            }
            (_, Some("3F" | "42")) if message.contains("postrider_identity") && code != "42501" => Self::NotFound(
                "this needs the identity schema; run `postrider migrate` without --without-identity".into(),
            ),
            (sqlx::Error::Io(_) | sqlx::Error::Tls(_) | sqlx::Error::PoolTimedOut | sqlx::Error::PoolClosed, _)
            | (_, Some("08" | "25" | "40" | "53" | "55" | "57")) => Self::Unavailable(error),
            _ => Self::Database(error),
        }
    }
}

impl From<ReceiverError> for ActionError {
    fn from(error: ReceiverError) -> Self {
        match error {
            ReceiverError::Missing(field) => Self::Invalid(format!("the field {field} is missing or empty")),
            ReceiverError::Invalid { .. } => Self::Invalid(error.to_string()),
            ReceiverError::WouldRedirect(_) => {
                Self::Conflict(format!("{error}; pass redirect_waiting=true, or wait until they are sent"))
            }
            ReceiverError::Unconfirmed(crate::receivers::AccessChange { added, disabled }) => Self::Conflict(format!(
                "{error}; to confirm that, repeat the request with max_added: {added} and max_disabled: {disabled}"
            )),
            ReceiverError::Refused { why, next: Some(next) } => Self::Invalid(format!("{why}; {next}")),
            ReceiverError::Refused { why, next: None } => Self::Invalid(why),
            ReceiverError::Database(error) => error.into(),
            ReceiverError::Record(error) => Self::Record(error),
        }
    }
}

impl From<OperateError> for ActionError {
    fn from(error: OperateError) -> Self {
        match error {
            OperateError::NotFound(_) => Self::not_found("delivery"),
            OperateError::NotAllowed { .. } => Self::Conflict(error.to_string()),
            OperateError::Database(error) => error.into(),
        }
    }
}
