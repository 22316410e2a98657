//! Why calls to the database fail, in words for operators.

use std::error::Error;
use std::fmt;
use std::time::Duration;

/// A call to the queue failed. It may have done all of its work or none.
#[derive(Debug, thiserror::Error)]
pub enum QueueError {
    /// No connection, no answer in time, or the connection broke.
    #[error("the database was unreachable while {during}")]
    Unreachable {
        /// The purpose of the call.
        during: &'static str,
        /// The driver's error. It is never stored and never shown to receivers.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The database answered with an error.
    #[error("the database refused while {during}")]
    Refused {
        /// The purpose of the call.
        during: &'static str,
        /// The driver's error.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// No answer within the engine's deadline for a call.
    #[error("the database gave no answer in {deadline:?} while {during}")]
    TimedOut {
        /// The purpose of the call.
        during: &'static str,
        /// The deadline.
        deadline: Duration,
    },
}

/// Why a call to the database failed, for the log and for health.
///
/// The text is logged and served without authentication, so a queue must not put rows, passwords or URLs into it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseFault {
    refuses: bool,
    /// The database answers other calls.
    pub(crate) is_slow: bool,
    sqlstate: Option<String>,
    message: String,
}

impl DatabaseFault {
    const MAX_MESSAGE_CHARS: usize = 300;

    /// The database gave no answer: there is no connection, the connection broke, or time ran out.
    pub fn unreachable(message: &str) -> Self {
        Self { refuses: false, is_slow: false, sqlstate: None, message: to_single_line(message) }
    }

    /// The database answered with an error. For example, it is read-only, or a right is missing.
    pub fn refusal(message: &str) -> Self {
        Self { refuses: true, ..Self::unreachable(message) }
    }

    /// Adds PostgreSQL's code for the error.
    #[must_use]
    pub fn with_sqlstate(self, code: &str) -> Self {
        Self { sqlstate: Some(to_single_line(code)), ..self }
    }

    /// Whether the database works, and only this call took too long. 57014 is the server's own timeout.
    pub(crate) fn is_only_slow(&self) -> bool {
        self.is_slow || self.sqlstate() == Some("57014")
    }

    /// True if the database answered with an error, false if it gave no answer.
    pub fn refuses(&self) -> bool {
        self.refuses
    }

    /// PostgreSQL's code for the error, if it gave one.
    pub fn sqlstate(&self) -> Option<&str> {
        self.sqlstate.as_deref()
    }

    /// The cause, in one line.
    pub fn message(&self) -> &str {
        &self.message
    }
}

/// The fault of a call that has passed its deadline while the database answered others.
pub fn slow_call_fault(deadline: Duration) -> DatabaseFault {
    DatabaseFault { is_slow: true, ..DatabaseFault::unreachable(&format!("no answer in {deadline:?}")) }
}

/// Names only the kind of error: the source is unknown here, and its text could hold anything.
impl From<&QueueError> for DatabaseFault {
    fn from(error: &QueueError) -> Self {
        match error {
            QueueError::Unreachable { .. } => Self::unreachable("the connection failed"),
            QueueError::Refused { .. } => Self::refusal("the call returned an error"),
            QueueError::TimedOut { deadline, .. } => Self::unreachable(&format!("no answer in {deadline:?}")),
        }
    }
}

impl fmt::Display for DatabaseFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.refuses {
            "refuses"
        } else if self.is_slow {
            "slow"
        } else {
            "unreachable"
        };
        write!(f, "database {what}: {}", self.message)?;
        self.sqlstate.iter().try_for_each(|code| write!(f, " (SQLSTATE {code})"))
    }
}

/// Keeps each fault on one line in health reports and logs, whatever the server wrote.
fn to_single_line(text: &str) -> String {
    let printable = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    printable.take(DatabaseFault::MAX_MESSAGE_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_one_line_of_bounded_length_whatever_the_server_wrote() {
        let fault = DatabaseFault::refusal("disk\nfull\x1b[31m").with_sqlstate("53100");
        assert_eq!(fault.to_string(), "database refuses: disk full [31m (SQLSTATE 53100)");
        assert_eq!(DatabaseFault::unreachable(&"é".repeat(1000)).message().chars().count(), 300);
    }

    #[test]
    fn the_text_of_an_unknown_source_is_never_shown() {
        let source = || "password=hunter2".into();
        for error in [
            QueueError::Refused { during: "claiming", source: source() },
            QueueError::Unreachable { during: "claiming", source: source() },
        ] {
            assert!(!DatabaseFault::from(&error).to_string().contains("hunter2"));
        }
    }
}
