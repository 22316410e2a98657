//! The demo: an identity provider ends sessions and tells a dozen receivers, good and bad ones; then it sends e-mail.
//!
//! Everything is real: a database, the subsystem, HTTPS receivers on this machine that check each logout token against
//! the published keys, and a mail server that keeps each message. At the end the demo compares the results with its
//! expectations.
//!
//! The demo leaves nothing running. Dropping its future ends the receivers and the actors too, as a crash would.

mod authority;
mod cast;
mod database;
mod domain;
mod endings;
mod error;
mod facts;
mod health;
mod mail;
mod narrator;
mod opening;
mod pace;
mod plan;
mod receiver;
mod report;
#[cfg(test)]
mod report_tests;
mod script;
mod stage;
#[cfg(test)]
mod tests;
mod watch;

use std::io::Write;
use std::time::Duration;

use postrider::local::mailbox;
use sqlx::postgres::PgConnectOptions;

pub use self::error::DemoError;
pub use self::report::DemoReport;

/// The demo's timing and output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DemoOptions {
    /// The time limit of one attempt, 10 s by default. A hanging receiver uses all of it. All other times follow from
    /// it.
    pub send_timeout: Duration,
    /// Whether the output is a terminal, so that its last line can be redrawn as a status line. Off by default.
    pub redraws_status: bool,
    /// The arguments that point other commands at the same database, for the hints at the end.
    pub database_arguments: String,
    /// The program's name in the hints at the end.
    pub program: String,
    /// For tests of the demo: makes the first receiver and the mailbox break the demo's expectations.
    pub misbehaving: bool,
}

impl Default for DemoOptions {
    fn default() -> Self {
        Self {
            send_timeout: Duration::from_secs(10),
            redraws_status: false,
            database_arguments: String::new(),
            program: "postrider".into(),
            misbehaving: false,
        }
    }
}

/// Runs the demo and describes on `output` what happens. The database must be empty or used by demos alone.
///
/// # Errors
/// Returned if the demo could not run to its end. An unexpected result is not an error: see
/// [`differs`](DemoReport::differs).
pub async fn run(
    database: PgConnectOptions,
    options: &DemoOptions,
    output: &mut (dyn Write + Send),
) -> Result<DemoReport, DemoError> {
    script::perform(&database, options, output).await
}
