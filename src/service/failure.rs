//! The error of a failed command: the failure, its causes and the next steps. `main` prints it to stderr and exits with
//! its code.

use std::error::Error;
use std::process::ExitCode;

use super::tell::tell;

/// The exit codes other than 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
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
    Found = 8,
    /// SIGINT or SIGTERM interrupted the command.
    Interrupted = 130,
}

/// A failed command. Build it with `new`, then add causes and next steps.
#[derive(Debug)]
pub(super) struct Failure {
    exit: Exit,
    what: String,
    causes: Vec<String>,
    advice: Vec<String>,
}

impl Failure {
    pub(super) fn new(exit: Exit, what: impl Into<String>) -> Self {
        Self { exit, what: what.into(), causes: Vec::new(), advice: Vec::new() }
    }

    pub(super) fn interrupted() -> Self {
        Self::new(Exit::Interrupted, "interrupted")
    }

    /// Adds an error and its sources as causes. Many errors repeat their source in their own message: such a source is
    /// not added again.
    pub(super) fn because(mut self, error: &dyn Error) -> Self {
        let mut next = Some(error);
        while let Some(error) = next {
            let text = message(error);
            if !self.causes.last().unwrap_or(&self.what).ends_with(&text) {
                self.causes.push(text);
            }
            next = error.source();
        }
        self
    }

    /// Adds a next step for the user.
    pub(super) fn advise(mut self, advice: impl Into<String>) -> Self {
        self.advice.push(advice.into());
        self
    }

    /// Creates a failure with the error's own message, and its sources as causes.
    pub(super) fn of(exit: Exit, error: &dyn Error) -> Self {
        Self::new(exit, message(error)).because(error)
    }

    /// The failure with its causes, and the next steps if there are any: one line each.
    pub(super) fn told(&self) -> (String, Option<String>) {
        let what: Vec<&str> = std::iter::once(&self.what).chain(&self.causes).map(String::as_str).collect();
        (what.join(": "), (!self.advice.is_empty()).then(|| self.advice.join("; ")))
    }

    /// The text for stderr, with a line for each cause and each next step.
    fn text(&self) -> String {
        let mut text = format!("error: {}\n", self.what);
        self.causes.iter().for_each(|cause| text.push_str(&format!("  because: {cause}\n")));
        self.advice.iter().for_each(|advice| text.push_str(&format!("  next: {advice}\n")));
        text
    }

    /// Prints the failure to stderr and returns its exit code.
    pub(super) fn report(&self) -> ExitCode {
        tell(self.text().trim_end());
        ExitCode::from(self.exit as u8)
    }
}

/// sqlx ends an error of the server with a line number of PostgreSQL's source code, which readers take for one of theirs.
fn message(error: &dyn Error) -> String {
    let text = error.to_string();
    let before = text.rsplit_once(" at line ").filter(|(_, line)| line.parse::<u32>().is_ok());
    before.map_or(text.as_str(), |(before, _)| before).to_owned()
}

/// Whether the server refused because the role lacks a privilege.
pub(super) fn is_denied(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "42501")
}

/// `Unreachable` if there was no connection or the server turned it away, otherwise `Failed`.
pub(super) fn exit_of(error: &sqlx::Error) -> Exit {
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
    struct Outer(#[source] std::io::Error);

    #[test]
    fn a_source_that_its_error_already_repeats_is_told_once() {
        let error = Outer(std::io::Error::other("inner"));
        let failure = Failure::new(Exit::Failed, "it failed").because(&error).advise("do this");
        assert_eq!(failure.text(), "error: it failed\n  because: outer: inner\n  next: do this\n");
    }
}
