//! Counts failed database calls by the kind of error.

use metrics::counter;

use super::DB_ERRORS_COUNTER;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatabaseErrorKind {
    /// A connection could not be opened, or it broke.
    Connection,
    /// The pool had no free connection in time.
    PoolTimeout,
    /// The server cancelled a statement that took too long.
    Timeout,
    /// A lock was not granted in time.
    LockTimeout,
    /// The server has run out of connections, memory or disk space.
    Resources,
    /// The server is shutting down, or an administrator ended the connection.
    Shutdown,
    /// PostgreSQL ended the call to resolve a deadlock. The call is made again.
    Deadlock,
    /// The call hit a serialization failure. It is made again.
    Serialization,
    /// The server refused the call for any other reason.
    Refused,
    /// The caller's deadline passed, or the caller ended, before the result came.
    GivenUp,
}

impl DatabaseErrorKind {
    const ALL: [(Self, &'static str); 10] = [
        (Self::Connection, "connection"),
        (Self::PoolTimeout, "pool_timeout"),
        (Self::Timeout, "timeout"),
        (Self::LockTimeout, "lock_timeout"),
        (Self::Resources, "resources"),
        (Self::Shutdown, "shutdown"),
        (Self::Deadlock, "deadlock"),
        (Self::Serialization, "serialization"),
        (Self::Refused, "refused"),
        (Self::GivenUp, "given_up"),
    ];

    /// Returns the kind of an error. Returns `None` if the pool was closed, because a subsystem closes it when it ends.
    fn from_error(error: &sqlx::Error) -> Option<Self> {
        use sqlx::Error as E;
        Some(match error {
            E::PoolClosed => return None,
            E::PoolTimedOut => Self::PoolTimeout,
            E::Database(refused) => match refused.code().as_deref() {
                Some("40P01") => Self::Deadlock,
                Some("40001") => Self::Serialization,
                Some("55P03") => Self::LockTimeout,
                Some("57014") => Self::Timeout,
                Some(code) if code.starts_with("08") => Self::Connection,
                Some(code) if code.starts_with("53") => Self::Resources,
                Some(code) if code.starts_with("57") => Self::Shutdown,
                _ => Self::Refused,
            },
            E::Io(_) | E::Tls(_) | E::Protocol(_) | E::WorkerCrashed => Self::Connection,
            _ => Self::Refused,
        })
    }
}

/// Sets the counter of each kind to zero.
pub(super) fn init_counters() {
    DatabaseErrorKind::ALL.iter().for_each(|(_, kind)| counter!(DB_ERRORS_COUNTER, "kind" => *kind).increment(0));
}

/// Counts an error. Errors are rare, so the counter is looked up each time.
pub(crate) fn count_error(kind: DatabaseErrorKind) {
    if let Some((_, kind)) = DatabaseErrorKind::ALL.iter().find(|(known, _)| *known == kind) {
        counter!(DB_ERRORS_COUNTER, "kind" => *kind).increment(1);
    }
}

pub(crate) fn count_database_error(error: &sqlx::Error) {
    DatabaseErrorKind::from_error(error).into_iter().for_each(count_error);
}
