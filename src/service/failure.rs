//! The error of a start or a command: the failure, its causes and the next steps.

use std::error::Error;
use std::fmt;

use crate::receivers::ReceiverError;

/// The program's exit codes other than 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command failed for any other reason.
    Failed = 1,
    /// The arguments, a setting or the database's schema do not allow the command. clap uses the same code for
    /// arguments that it refuses.
    Usage = 2,
    /// There is no such delivery, receiver, hold or token.
    NotFound = 3,
    /// The delivery's status does not allow the change.
    NotAllowed = 5,
    /// The database cannot be reached, or no `serve` answers.
    Unreachable = 7,
    /// `audit` or `doctor` found a problem, or `health` found `serve` not ready. The details are on stdout.
    ProblemFound = 8,
    /// SIGINT or SIGTERM interrupted the command.
    Interrupted = 130,
}

/// The reason why Postrider did not start, reload or go on. The text has the failure, its causes and the next steps,
/// but no secret. `Debug` shows the same text, so `main` may return it. `source()` leads through the messages of the
/// causes.
///
/// ```no_run
/// #[tokio::main]
/// async fn main() -> Result<(), postrider::Failure> {
///     let post = postrider::Postrider::from_env()?.start().await?;
///     Err(post.failed().await)
/// }
/// ```
#[derive(Clone)]
pub struct Failure {
    exit: Exit,
    what: String,
    source: Option<SourceError>,
    advice: Vec<String>,
}

/// The message of an underlying error. The error itself is not kept, because its fields may hold a secret, such as a
/// URL's password.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
struct SourceError {
    message: String,
    source: Option<Box<SourceError>>,
}

impl SourceError {
    /// The first message is the outermost error.
    fn from_messages(messages: Vec<String>) -> Option<Self> {
        messages.into_iter().rfold(None, |source, message| Some(Self { message, source: source.map(Box::new) }))
    }
}

impl Failure {
    #[doc(hidden)]
    pub fn new(exit: Exit, what: impl Into<String>) -> Self {
        Self { exit, what: what.into(), source: None, advice: Vec::new() }
    }

    #[doc(hidden)]
    pub fn interrupted() -> Self {
        Self::new(Exit::Interrupted, "interrupted")
    }

    /// Adds an error and its sources as causes. Many errors repeat their source in their own message: such a source is
    /// not added again.
    #[doc(hidden)]
    pub fn because(mut self, error: &dyn Error) -> Self {
        let mut causes = Vec::from_iter(self.causes().cloned());
        let mut next = Some(error);
        while let Some(error) = next {
            let text = message_without_line_number(error);
            if !causes.last().unwrap_or(&self.what).ends_with(&text) {
                causes.push(text);
            }
            next = error.source();
        }
        self.source = SourceError::from_messages(causes);
        self
    }

    fn causes(&self) -> impl Iterator<Item = &String> {
        std::iter::successors(self.source.as_ref(), |error| error.source.as_deref()).map(|error| &error.message)
    }

    /// Adds a next step for the user.
    #[doc(hidden)]
    pub fn advise(mut self, advice: impl Into<String>) -> Self {
        self.advice.push(advice.into());
        self
    }

    /// Creates a failure with the error's own message, and its sources as causes.
    #[doc(hidden)]
    pub fn of(exit: Exit, error: &dyn Error) -> Self {
        Self::new(exit, message_without_line_number(error)).because(error)
    }

    /// The failure with its causes, and the next steps if there are any: one line each.
    #[doc(hidden)]
    pub fn told(&self) -> (String, Option<String>) {
        let what: Vec<&str> = std::iter::once(&self.what).chain(self.causes()).map(String::as_str).collect();
        (what.join(": "), (!self.advice.is_empty()).then(|| self.advice.join("; ")))
    }

    #[doc(hidden)]
    pub fn stopped(cause: &dyn Error) -> Self {
        Self::new(Exit::Failed, "postrider stopped unexpectedly").because(cause)
    }

    #[doc(hidden)]
    pub const fn exit(&self) -> Exit {
        self.exit
    }

    /// Whether the database could not be reached, or refused the credentials. Limit your retries, because a wrong
    /// password stays wrong.
    pub fn is_unreachable(&self) -> bool {
        self.exit == Exit::Unreachable
    }

    pub(in crate::service) fn map_messages(self, reword: impl Fn(&str) -> String) -> Self {
        Self {
            exit: self.exit,
            what: reword(&self.what),
            source: SourceError::from_messages(self.causes().map(|cause| reword(cause)).collect()),
            advice: self.advice.iter().map(|advice| reword(advice)).collect(),
        }
    }
}

/// A line for the failure, for each cause and for each next step.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.causes().try_for_each(|cause| write!(f, "\n  because: {cause}"))?;
        self.advice.iter().try_for_each(|advice| write!(f, "\n  next: {advice}"))
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Failure {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.source.as_ref().map(|error| error as _)
    }
}

#[doc(hidden)]
impl From<ReceiverError> for Failure {
    fn from(error: ReceiverError) -> Self {
        match error {
            ReceiverError::Missing("id") => Self::new(Exit::Usage, "the id must not be empty"),
            ReceiverError::Missing(flag) => Self::new(Exit::Usage, format!("--{flag} is missing"))
                .advise("a new receiver needs it; --help lists all settings"),
            ReceiverError::Invalid { .. } => Self::of(Exit::Usage, &error),
            ReceiverError::WouldRedirect(_) => {
                Self::of(Exit::Usage, &error).advise("pass --redirect-waiting, or wait until they are sent")
            }
            ReceiverError::Refused { why, next } => next.into_iter().fold(Self::new(Exit::Usage, why), Self::advise),
            ReceiverError::Database(source) => {
                Self::new(exit_code_for(&source), "nothing was changed").because(&source)
            }
            error => Self::of(Exit::Failed, &error),
        }
    }
}

/// sqlx ends an error of the server with a line number of PostgreSQL's source code, which readers take for one of
/// theirs.
fn message_without_line_number(error: &dyn Error) -> String {
    let text = error.to_string();
    let before = text.rsplit_once(" at line ").filter(|(_, line)| line.parse::<u32>().is_ok());
    before.map_or(text.as_str(), |(before, _)| before).to_owned()
}

/// Whether the server refused because the role lacks a privilege.
pub fn is_permission_denied(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "42501")
}

/// `Unreachable` if there was no connection or the server turned it away, otherwise `Failed`.
pub fn exit_code_for(error: &sqlx::Error) -> Exit {
    use sqlx::Error as E;
    match error {
        // SQLSTATE classes 08 (connection), 53 (resources) and 57 (operator intervention).
        E::Database(refused) => {
            let away = |code: &str| ["08", "53", "57"].iter().any(|class| code.starts_with(class));
            if refused.code().is_some_and(|code| away(&code)) { Exit::Unreachable } else { Exit::Failed }
        }
        E::Io(_) | E::Tls(_) | E::PoolTimedOut | E::PoolClosed | E::WorkerCrashed | E::Protocol(_) => Exit::Unreachable,
        _ => Exit::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer: {0}")]
    struct OuterError(#[source] std::io::Error);

    #[test]
    fn the_sources_are_the_causes_without_their_secrets() {
        let failure = Failure::new(Exit::Failed, "it failed")
            .because(&std::io::Error::other("no login"))
            .because(&std::io::Error::other("hunter2 is wrong"))
            .map_messages(|text| text.replace("hunter2", "[hidden]"));
        let sources = Vec::from_iter(std::iter::successors(failure.source(), |&error| error.source()));
        assert_eq!(Vec::from_iter(sources.iter().map(ToString::to_string)), ["no login", "[hidden] is wrong"]);
        assert!(!format!("{sources:?}").contains("hunter2"));
    }

    #[test]
    fn a_source_that_its_error_already_repeats_is_printed_once() {
        let error = OuterError(std::io::Error::other("inner"));
        let failure = Failure::new(Exit::Failed, "it failed").because(&error).advise("do this");
        assert_eq!(failure.to_string(), "it failed\n  because: outer: inner\n  next: do this");
    }
}
