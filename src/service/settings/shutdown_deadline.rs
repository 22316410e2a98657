//! Lets the shutdown deadline follow the send timeout, unless the deadline is set too.
//!
//! The deadline's public field is a plain `Duration`, and a settings file reaches clap as defaults. So neither shows
//! whether the deadline is set. The flag's default is therefore the empty text, which stands for 15 s.

use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::Settings;
use crate::model::time::duration::{self, ParseDurationError};

const DEFAULT_DEADLINE: Duration = Duration::from_secs(15);
/// The time for storing the outcome of an attempt that takes its whole timeout.
const MARGIN: Duration = Duration::from_secs(5);

impl Settings {
    /// A host's code that assigns exactly the default cannot be told from code that assigns nothing.
    pub(crate) fn effective_shutdown_deadline(&self) -> Duration {
        if self.shutdown_deadline_source.is_given || self.shutdown_deadline != DEFAULT_DEADLINE {
            return self.shutdown_deadline;
        }
        self.send_timeout.saturating_add(MARGIN).max(DEFAULT_DEADLINE)
    }
}

pub(super) fn parse(text: &str) -> Result<Duration, ParseDurationError> {
    if text.is_empty() { Ok(DEFAULT_DEADLINE) } else { duration::parse(text) }
}

/// Whether a flag, a variable or a settings file gives the deadline. It adds no flag of its own.
#[derive(Clone)]
pub(in crate::service) struct ShutdownDeadlineSource {
    is_given: bool,
}

impl FromArgMatches for ShutdownDeadlineSource {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut texts = matches.get_raw("shutdown_deadline").into_iter().flatten();
        Ok(Self { is_given: texts.any(|text| !text.is_empty()) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for ShutdownDeadlineSource {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
