//! Turns any error into the failure of a command.

use std::error::Error;

use super::failure::{Exit, Failure};

pub(super) trait OrFail<T> {
    /// Fails with the error's own message.
    fn or_exit(self, exit: Exit) -> Result<T, Failure>;

    /// Fails with [`Exit::Failed`] and the message `what`. The error is its cause.
    fn or_fail(self, what: impl Into<String>) -> Result<T, Failure>;
}

impl<T, E: Error> OrFail<T> for Result<T, E> {
    fn or_exit(self, exit: Exit) -> Result<T, Failure> {
        self.map_err(|error| Failure::of(exit, &error))
    }

    fn or_fail(self, what: impl Into<String>) -> Result<T, Failure> {
        self.map_err(|error| Failure::new(Exit::Failed, what).because(&error))
    }
}
