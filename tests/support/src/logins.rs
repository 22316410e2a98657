//! A host that logs in without pause on connections of its own, and notices whether anything harms it.
//!
//! A login is a transaction that writes a row of the host's own and records through Postrider. One session logs in as
//! Postrider's role and one as a superuser. Each of the two also has an idle session in another database.
//!
//! ```text
//! let records = "select postrider.send_webhook('acme', 'user.login', jsonb_build_object('login', $1))";
//! let logins = Logins::start(Settings::new(database.options(), "app"), records).await;
//! // ... upgrade, or break things ...
//! let verdict = logins.stop().await;
//! assert!(verdict.is_clean(), "{verdict}");
//! ```

mod sessions;
mod verdict;
mod waits;

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection};
use tokio_util::sync::CancellationToken;

use self::sessions::Host;
pub use self::verdict::{Blocker, Excuse, Incident, Login, Mishap, Rule, Seen, Verdict, Wait, Who};

/// The `application_name` of the sessions that log in.
pub const APPLICATION: &str = "logins";

pub type Failure = Box<dyn Error + Send + Sync>;

/// The part of a login that goes through Postrider.
#[async_trait]
pub trait Records: Send + Sync + 'static {
    /// Runs in the login's transaction. No two logins have the same `number`.
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure>;
}

/// One SQL statement, which gets the login's number as `$1`.
#[async_trait]
impl<Sql: AsRef<str> + Send + Sync + 'static> Records for Sql {
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
        sqlx::query(AssertSqlSafe(self.as_ref())).bind(number).execute(connection).await?;
        Ok(())
    }
}

#[derive(Debug, Clone)]
pub struct Settings {
    /// Connects to Postrider's database as a superuser.
    pub superuser: PgConnectOptions,
    /// Connects to it as Postrider's role.
    pub shared_role: PgConnectOptions,
    /// The time between a login's own row and its recording, inside the transaction. It limits the rate of deliveries.
    pub work: Duration,
    /// A login that takes longer has failed.
    pub deadline: Duration,
    /// The longest time that one login may wait for locks. It is the promised second only in the full size, because a
    /// busy machine can pause the holder of a lock for longer.
    pub longest_wait: Duration,
}

impl Settings {
    /// `role` must be able to log in with the rest of the superuser's options.
    pub fn new(superuser: PgConnectOptions, role: &str) -> Self {
        let shared_role = superuser.clone().username(role);
        let longest_wait = Duration::from_secs(crate::sized(30, 1));
        Self {
            superuser,
            shared_role,
            work: Duration::from_millis(10),
            deadline: Duration::from_secs(60),
            longest_wait,
        }
    }
}

/// The running host. It stops when dropped.
pub struct Logins {
    host: Arc<Host>,
    excuses: Mutex<Vec<Excuse>>,
    has_stopped: CancellationToken,
}

impl Logins {
    /// Creates the host's table, and returns when all sessions are open and both roles have logged in.
    pub async fn start(settings: Settings, records: impl Records) -> Self {
        create_table(&settings).await;
        let (host, has_stopped) = (Arc::new(Host::new(settings, Box::new(records))), CancellationToken::new());
        let (theirs, stops) = (Arc::clone(&host), has_stopped.clone().drop_guard());
        // The host has a thread of its own, so that a busy or blocked test does not pause it.
        std::thread::spawn(move || {
            let _stops = stops;
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(theirs.run());
        });
        let logins = Self { host, excuses: Mutex::default(), has_stopped };
        logins.until_all_sessions_work().await;
        logins
    }

    /// Returns when each session has succeeded in something that it began after this call.
    pub async fn until_all_sessions_work(&self) {
        let (begun, deadline) = (Instant::now(), self.host.settings.deadline);
        while !self.host.all_worked_since(begun) {
            assert!(begun.elapsed() < deadline, "the host cannot log in:\n{}", self.verdict());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Notes a fault that the run itself inflicts on the host.
    pub fn excuse(&self, excuse: Excuse) {
        self.excuses.lock().unwrap().push(excuse);
    }

    /// Judges everything that the host has seen so far.
    pub fn verdict(&self) -> Verdict {
        self.host.seen.lock().unwrap().judge(&self.excuses.lock().unwrap(), self.host.settings.longest_wait)
    }

    /// Finishes the logins that are under way, closes the sessions and judges the whole run.
    pub async fn stop(&self) -> Verdict {
        self.host.stop.cancel();
        let stopped = tokio::time::timeout(self.host.settings.deadline * 3, self.has_stopped.cancelled());
        stopped.await.expect("the host did not stop");
        self.verdict()
    }

    pub fn seen(&self) -> Seen {
        self.host.seen.lock().unwrap().clone()
    }

    /// The numbers of the logins whose commit was acknowledged.
    pub fn committed(&self) -> Vec<i64> {
        let seen = self.host.seen.lock().unwrap();
        seen.logins.iter().filter(|login| login.is_committed).map(|login| login.number).collect()
    }
}

impl Drop for Logins {
    fn drop(&mut self) {
        self.host.stop.cancel();
    }
}

async fn create_table(settings: &Settings) {
    let role = settings.shared_role.get_username();
    let create = format!(
        r#"create schema if not exists host;
           create table if not exists host.logins (number bigint not null, role name not null default current_user);
           grant usage on schema host to "{role}";
           grant insert on host.logins to "{role}""#
    );
    let mut connection = settings.superuser.connect().await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut connection).await.unwrap();
    connection.close().await.unwrap();
}
