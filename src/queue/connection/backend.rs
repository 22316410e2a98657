//! Identifies the server's process behind one of Postrider's connections, and ends it.
//!
//! A process id alone proves nothing. After a failover or a restart, the same id may belong to one of the host's
//! sessions.

use chrono::{DateTime, Utc};
use sqlx::{FromRow, PgConnection};

/// One session on one server.
#[derive(Debug, Clone, Copy, FromRow)]
pub(in crate::queue) struct BackendId {
    pid: i32,
    /// The server's start, which tells it from a promoted standby.
    pub(in crate::queue) server: DateTime<Utc>,
    /// A moment at which the session had this process id. Any later session with the same id starts after it. Reading
    /// the session's own start instead would copy the state of all sessions for each call.
    seen_at: DateTime<Utc>,
}

impl BackendId {
    pub(in crate::queue) async fn from_connection(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let own = "select pg_backend_pid() as pid, pg_postmaster_start_time() as server, clock_timestamp() as seen_at";
        sqlx::query_as(own).fetch_one(connection).await
    }

    /// Tells the server of `other` to end the session. Returns false if that server has no such session.
    pub(super) async fn terminate(self, other: &mut PgConnection) -> Result<bool, sqlx::Error> {
        // The signal must stay in the select list. In a condition, the planner may send it before it tests the others.
        // The name matters behind a pooler, which passes the same process on to its next client.
        let signalled = sqlx::query(
            "select pg_terminate_backend(a.pid)
               from pg_stat_activity a
              where a.pid = $1 and pg_postmaster_start_time() = $2 and a.backend_start <= $3
                and a.datname = current_database() and a.usename = session_user and a.application_name = 'postrider'",
        );
        Ok(signalled.bind(self.pid).bind(self.server).bind(self.seen_at).fetch_optional(other).await?.is_some())
    }
}
