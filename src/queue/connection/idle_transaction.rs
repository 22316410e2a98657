//! The limit for a transaction whose client has gone silent.
//!
//! The server cannot tell a lost network from a busy machine, and ends the session in both cases. So a client that
//! still runs repeats its transaction on a new connection.

use std::io;
use std::time::Duration;

use crate::model::sqlstate::has_code;

/// How long the server waits for the next statement of a transaction that may lock what a login needs. The rest of the
/// login's second is for the statements themselves.
pub const LONGEST_SILENCE: Duration = Duration::from_millis(700);

/// Lets a host's own code, or an audit, pause in a transaction for as long as a statement may take.
pub(in crate::queue) const EXTEND_IDLE_TIMEOUT_SQL: &str =
    "select set_config('idle_in_transaction_session_timeout', current_setting('statement_timeout'), true)";

/// Whether the server had ended the session before a statement reached it. The open transaction was then rolled back,
/// also if that statement was its commit. Other ways to lose a connection leave this in doubt.
pub fn was_cut_off(error: &sqlx::Error) -> bool {
    match error {
        // On a Unix socket the write fails, so the server's last message is never read.
        sqlx::Error::Io(error) => error.kind() == io::ErrorKind::BrokenPipe,
        _ => has_code(error, &["25P03"]),
    }
}
