//! The errors of the check that a connection has its own session.

use std::time::Duration;

/// The advice at the end of every refusal.
macro_rules! instead {
    () => {
        "set DATABASE_URL to the server's own address, or to a pool with pool_mode = session (see docs/poolers.md)"
    };
}

/// A pooler in front of PostgreSQL that does not give each connection its own session. Prepared statements, settings,
/// locks and LISTEN would then reach another session, which answers wrongly or loses them without an error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PoolerError {
    /// The pooler assigns a server connection to each transaction or statement, not to each session.
    #[error(
        "the database URL leads to a pooler in transaction or statement mode, which does not keep sessions: {}",
        instead!()
    )]
    SharedSessions,
    /// The pooler refuses connections that set a parameter at their start, such as `options` in the database's URL.
    #[error(
        "the pooler refuses the start-up parameter {parameter:?}: remove it from the URL (`options` can also come from PGOPTIONS) and set it with ALTER ROLE, or {}",
        instead!()
    )]
    Parameter {
        /// The parameter's name.
        parameter: String,
    },
    /// The session stays the same, but the pooler does not pass settings on to it.
    #[error("the pooler accepts `set` but does not pass it on to PostgreSQL: {}", instead!())]
    Settings,
}

/// The reason that no lasting session could be opened.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// A pooler shares sessions.
    #[error(transparent)]
    Pooler(#[from] PoolerError),
    /// The server did not accept a second connection. One connection alone cannot show whether its session is shared.
    #[error(
        "the database did not accept a second connection within {0:?}: raise max_connections of the server, or pool_size of a pooler in session mode"
    )]
    NoSecondConnection(Duration),
    /// The database cannot be reached or stopped answering.
    #[error("cannot reach the database")]
    Unreachable(#[source] sqlx::Error),
}

impl From<sqlx::Error> for SessionError {
    fn from(error: sqlx::Error) -> Self {
        parse_pgbouncer_refusal(&error).map_or(Self::Unreachable(error), Self::Pooler)
    }
}

/// Recognizes PgBouncer's refusals by their message, because their code is only "protocol violation".
fn parse_pgbouncer_refusal(error: &sqlx::Error) -> Option<PoolerError> {
    let message = error.as_database_error()?.message();
    if let Some((_, parameter)) = message.split_once("unsupported startup parameter") {
        // "unsupported startup parameter: options", "unsupported startup parameter in options: geqo"
        let parameter = parameter.rsplit(": ").next().unwrap_or_default().trim();
        let name = parameter.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.')).take(63).collect();
        return Some(PoolerError::Parameter { parameter: name });
    }
    message.contains("statement pooling mode").then_some(PoolerError::SharedSessions)
}
