//! Asks the server how long a login has waited for locks, and for whom. A login's own duration cannot tell a lock from
//! a busy machine, and `lock_timeout` would end the login and hide a deadlock.

use std::convert::Infallible;
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tokio::time::sleep;

use super::verdict::{Blocker, Wait};

const BETWEEN_LOOKS: Duration = Duration::from_millis(50);

/// Returns one row for each direct blocker. A session that only queues for a lock counts, even if it waits for a host
/// itself: that is how a migration stops logins.
const WAITS: &str = "
    select l.waitstart as since, extract(epoch from clock_timestamp() - l.waitstart)::float8 as seconds,
           coalesce(a.application_name, '') as application, coalesce(a.state || ': ' || a.query, '') as statement
      from pg_locks l
     cross join unnest(pg_blocking_pids(l.pid)) as blocking (pid)
      left join pg_stat_activity a on a.pid = blocking.pid
     where l.pid = $1 and not l.granted and l.waitstart is not null";

#[derive(sqlx::FromRow)]
struct Row {
    since: DateTime<Utc>,
    seconds: f64,
    application: String,
    statement: String,
}

/// Connects when a login is slow for the first time.
pub(super) struct Watcher {
    options: PgConnectOptions,
    connection: Option<PgConnection>,
}

impl Watcher {
    pub fn new(superuser: &PgConnectOptions) -> Self {
        let options = superuser.clone().application_name("watcher of logins").disable_statement_logging();
        Self { options, connection: None }
    }

    /// Adds to `waits` until the caller drops the future. A login that takes only its `usual` time costs no query.
    pub async fn watch(&mut self, backend: i32, usual: Duration, waits: &mut Vec<Wait>) -> Infallible {
        let mut counted = None;
        sleep(usual).await;
        loop {
            sleep(BETWEEN_LOOKS).await;
            let rows = match self.look(backend).await {
                Ok(rows) => rows,
                Err(error) if is_mistake(&error) => panic!("cannot watch the locks of logins: {error}"),
                // The server's next answer covers the whole wait, so a look that a fault prevents loses little.
                Err(_) => continue,
            };
            let Some(&Row { since, seconds, .. }) = rows.first() else { continue };
            let before = counted.filter(|(start, _)| *start == since).map_or(0.0, |(_, before)| before);
            counted = Some((since, seconds));
            let blockers =
                rows.into_iter().map(|row| Blocker { application: row.application, statement: row.statement });
            waits.push(Wait {
                lasted: Duration::from_secs_f64((seconds - before).max(0.0)),
                blockers: blockers.collect(),
            });
        }
    }

    /// Keeps the connection only if it has answered.
    async fn look(&mut self, backend: i32) -> Result<Vec<Row>, sqlx::Error> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.options.connect().await?,
        };
        let rows = sqlx::query_as(WAITS).bind(backend).fetch_all(&mut connection).await?;
        self.connection = Some(connection);
        Ok(rows)
    }
}

/// SQLSTATE class 42 means a wrong statement or a missing privilege.
fn is_mistake(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code.starts_with("42"))
}
