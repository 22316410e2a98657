//! The demo and `dev` only pretend to send, so a real message that they claim is lost. This guard keeps them out of a
//! real service's database, and out of each other's.

mod demo_data;

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider::channels::built_in;
use postrider::internal::{has_other_sender, last_heartbeat_of_other_senders};
use postrider::queue::replicas;
use sqlx::postgres::PgConnectOptions;
use sqlx::{Connection, PgConnection};

pub(crate) use self::demo_data::{DEMO_NAME_PREFIX, demo_owners, was_demo_started_last};
use self::demo_data::{find_foreign_data, has_demo_run};
use crate::connection::{ConnectAttempts, connect, query_failure};
use crate::database::CommandDatabase;
use crate::dev_mark::{ServedBy, mark_as_dev, mark_as_service, served_by};
use crate::failure::{Exit, Failure};

/// The advisory locks of a running `dev` and demo. Each key is the command's name in ASCII.
/// Other releases take these locks too.
const DEV_LOCK_KEY: i64 = 0x64_6576;
const DEMO_LOCK_KEY: i64 = 0x6465_6d6f;
/// Longer than a start takes. If this process dies meanwhile, its next start still knows the database as its own.
const STARTUP_WINDOW_SECONDS: f64 = 60.0;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const OTHER_DATABASE_HINT: &str = "unset DATABASE_URL to get a private PostgreSQL, or use another database";

/// The command that asks for a database.
#[derive(Debug, Clone, Copy)]
pub(crate) enum GuardedCommand {
    Dev {
        take_over: bool,
    },
    Demo {
        /// No setting named a database or a folder.
        is_in_own_folder: bool,
        is_admin_page: bool,
    },
}

impl GuardedCommand {
    const fn lock_key(self) -> i64 {
        match self {
            Self::Dev { .. } => DEV_LOCK_KEY,
            Self::Demo { .. } => DEMO_LOCK_KEY,
        }
    }

    /// Both exit codes are released.
    fn refusal(self, what: String) -> Failure {
        let exit = match self {
            Self::Dev { .. } => Exit::Usage,
            Self::Demo { .. } => Exit::Failed,
        };
        Failure::new(exit, what).advise(OTHER_DATABASE_HINT)
    }
}

/// This process's use of a database. It ends when the value is dropped.
pub(crate) struct DatabaseGuard {
    command: GuardedCommand,
    connection: PgConnection,
    options: PgConnectOptions,
    description: String,
    /// That of a killed predecessor, which is still among the replicas.
    earlier_heartbeat: Option<DateTime<Utc>>,
}

impl DatabaseGuard {
    /// Changes nothing, so a refused database is not even migrated.
    pub(crate) async fn acquire(database: &CommandDatabase, command: GuardedCommand) -> Result<Self, Failure> {
        let mut guard = Self {
            command,
            connection: connect(database, ConnectAttempts::UntilTimeout).await?,
            options: database.options.clone(),
            description: database.describe(),
            earlier_heartbeat: None,
        };
        // The page sends nothing, so it may watch a running demo.
        if !matches!(command, GuardedCommand::Demo { is_admin_page: true, .. }) {
            guard.lock().await?;
        }
        guard.check_demo_data().await?;
        guard.check_for_real_service().await?;
        let heartbeat = last_heartbeat_of_other_senders(&mut guard.connection, &built_in()).await;
        guard.earlier_heartbeat = heartbeat.map_err(query_failure("reading the replicas"))?;
        Ok(guard)
    }

    pub(crate) const fn is_in_own_folder(&self) -> bool {
        matches!(self.command, GuardedCommand::Demo { is_in_own_folder: true, .. })
    }

    /// Takes both locks, but keeps only this command's, so that the next process can say which command runs.
    async fn lock(&mut self) -> Result<(), Failure> {
        let locks = [(DEV_LOCK_KEY, "`postrider dev`"), (DEMO_LOCK_KEY, "demo")];
        for (key, holder) in locks {
            if !try_advisory_lock(&mut self.connection, key).await.map_err(query_failure("locking"))? {
                let article = if key == self.command.lock_key() { "another" } else { "a" };
                let what = format!("{article} {holder} is running on the {}", self.description);
                return Err(self.command.refusal(what));
            }
        }
        for (key, _) in locks {
            if key != self.command.lock_key() {
                let unlock = sqlx::query("select pg_advisory_unlock($1)").bind(key);
                unlock.execute(&mut self.connection).await.map_err(query_failure("locking"))?;
            }
        }
        Ok(())
    }

    /// `dev` is meant for an application's data, but the demo is not.
    async fn check_demo_data(&mut self) -> Result<(), Failure> {
        let GuardedCommand::Demo { is_admin_page, .. } = self.command else { return Ok(()) };
        let failed = query_failure("looking for other programs' data");
        let description = &self.description;
        if is_admin_page && !has_demo_run(&mut self.connection).await.map_err(&failed)? {
            return Err(Failure::new(Exit::Failed, format!("no demo has run on the {description}"))
                .advise("run it first, without --admin; after `make demo`, unset DATABASE_URL"));
        }
        match find_foreign_data(&mut self.connection).await.map_err(&failed)? {
            Some(what) => Err(self.command.refusal(format!(
                "the {description} has {what} of other programs, and the demo's temporary keys and settings do not \
                 fit them"
            ))),
            None => Ok(()),
        }
    }

    async fn check_for_real_service(&mut self) -> Result<(), Failure> {
        let failed = query_failure("looking for a real service");
        let Self { command, connection, description, .. } = self;
        if served_by(connection).await.map_err(&failed)? != ServedBy::Service {
            return Ok(());
        }
        let refusal = |consequence: &str| {
            command.refusal(format!("a real service has delivered from the {description}, and {consequence}"))
        };
        match *command {
            GuardedCommand::Dev { take_over: false } => Err(refusal("`dev` would catch its messages")
                .advise("if the database is a copy or your own, pass --take-over")),
            GuardedCommand::Dev { take_over: true } => {
                // The database is not migrated yet, so it may lack the list of replicas.
                if replicas(connection).await.is_ok_and(|running| running.iter().next().is_some()) {
                    return Err(refusal("it is still running, so --take-over does not apply"));
                }
                Ok(())
            }
            GuardedCommand::Demo { is_in_own_folder, .. } => {
                if !is_in_own_folder || has_other_sender(connection, &built_in()).await.map_err(&failed)? {
                    return Err(refusal("the demo would take its messages"));
                }
                Ok(())
            }
        }
    }

    /// Runs `start`, and marks the channels that it declares as not those of a real service. Migrate first.
    pub(crate) async fn start<T>(&mut self, start: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let failed = query_failure("marking the database");
        mark_as_dev(&mut self.connection, STARTUP_WINDOW_SECONDS).await.map_err(&failed)?;
        let started = start.await;
        let marked = mark_as_dev(&mut self.connection, 0.0).await;
        let started = started?;
        marked.map_err(&failed)?;
        Ok(started)
    }

    /// Waits until a real service has started on the database.
    pub(crate) async fn wait_for_real_service(&mut self) -> Failure {
        loop {
            match self.has_real_service_started().await {
                Ok(true) => break,
                Ok(false) => {}
                // The actors report an unreachable database.
                Err(_) => {
                    if let Ok(connection) = PgConnection::connect_with(&self.options).await {
                        self.connection = connection;
                        let _ = try_advisory_lock(&mut self.connection, self.command.lock_key()).await;
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let what = format!("stopped, because a real service has started on the {}", self.description);
        Failure::new(Exit::Failed, what).advise(OTHER_DATABASE_HINT)
    }

    async fn has_real_service_started(&mut self) -> Result<bool, sqlx::Error> {
        if served_by(&mut self.connection).await? == ServedBy::Service {
            return Ok(true);
        }
        // The mark also covers a service that started together with this process, so only its heartbeat shows it.
        if last_heartbeat_of_other_senders(&mut self.connection, &built_in()).await? > self.earlier_heartbeat {
            mark_as_service(&mut self.connection).await?;
            return Ok(true);
        }
        Ok(false)
    }
}

/// Tries for two seconds, because the session of a process that has just ended may still hold the lock.
async fn try_advisory_lock(connection: &mut PgConnection, key: i64) -> Result<bool, sqlx::Error> {
    for _ in 0..20 {
        let lock = sqlx::query_scalar::<_, bool>("select pg_try_advisory_lock($1)").bind(key);
        if lock.fetch_one(&mut *connection).await? {
            return Ok(true);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(false)
}
