//! Keeps the choice of a server, watches that server, and chooses again when it is no longer the primary.

use std::convert::Infallible;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::postgres::PgConnectOptions;
use sqlx::{PgConnection, PgPool, Row};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::address::name_address;
use super::database_url::{DatabaseUrl, format_address};
use super::pools::TrackedPools;
use super::search::{NoPrimary, NotPrimaryError, PROBE_TIMEOUT, check_is_primary, connect, find_primary};
use super::tls::prepare_tls;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Nothing announces a change of a host's options or of a certificate file, so the pools get their options this often.
const OPTIONS_REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// A check that takes longer starts a search. A server that is only slow wins it again.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// `alter database` and `alter role` can fence a server too, but only new sessions get their settings.
const READ_ONLY_SETTINGS_SQL: &str = "select s::pg_catalog.text from pg_catalog.pg_db_role_setting s
     where s::pg_catalog.text operator(pg_catalog.~) 'transaction_read_only' order by 1";

/// The chosen server. Pools hold this instead of a [`Primary`](super::Primary), because that holds them.
#[derive(Clone)]
pub(crate) struct PrimaryTracker {
    pub(super) url: Arc<DatabaseUrl>,
    choice: watch::Sender<PrimaryChoice>,
    /// A host's pool, whose current options replace those of the URL. Only they are read, so a panic leaves nothing
    /// half done.
    source_pool: Option<Arc<AssertUnwindSafe<PgPool>>>,
}

#[derive(Default)]
struct PrimaryChoice {
    host_index: usize,
    /// Connections from before this moment lead to another server.
    moved_at: Option<Instant>,
    /// The results of the search in progress.
    search: Option<NoPrimary>,
}

impl PrimaryTracker {
    pub(super) fn new(url: DatabaseUrl, host_index: usize) -> Self {
        Self {
            url: Arc::new(url),
            choice: watch::Sender::new(PrimaryChoice { host_index, ..PrimaryChoice::default() }),
            source_pool: None,
        }
    }

    pub(super) fn from_pool(pool: &PgPool) -> Self {
        let url = pool.connect_options().as_ref().clone().into();
        Self { source_pool: Some(Arc::new(AssertUnwindSafe(pool.clone()))), ..Self::new(url, 0) }
    }

    fn host_index(&self) -> usize {
        self.choice.borrow().host_index
    }

    pub(super) fn options(&self) -> PgConnectOptions {
        prepare_tls(match &self.source_pool {
            Some(pool) => pool.connect_options().as_ref().clone(),
            None => self.url.hosts()[self.host_index()].clone(),
        })
    }

    /// A name for each host of the URL. A database stores these, so that a copy at another address is recognised.
    pub(crate) fn addresses(&self) -> Vec<String> {
        match &self.source_pool {
            Some(pool) => vec![name_address(&pool.connect_options())],
            None => self.url.hosts().iter().map(name_address).collect(),
        }
    }

    /// The errors of all hosts, while none is known to be the primary.
    pub(crate) fn no_primary_error(&self) -> Option<NoPrimary> {
        self.choice.borrow().search.clone()
    }

    /// Like [`PrimaryTracker::no_primary_error`], but only if the chosen server must not be used meanwhile.
    pub(crate) fn demotion_error(&self) -> Option<NoPrimary> {
        let choice = self.choice.borrow();
        choice.search.as_ref().filter(|no_primary| no_primary.is_read_only(choice.host_index)).cloned()
    }

    /// Whether a connection of this age may still be used.
    pub(crate) fn is_connection_current(&self, age: Duration) -> bool {
        let moved_at = self.choice.borrow().moved_at;
        moved_at.is_none_or(|at| age < at.elapsed()) && self.demotion_error().is_none()
    }

    /// Waits until another host is chosen.
    pub(crate) async fn wait_for_failover(&self) {
        let mut choice = self.choice.subscribe();
        let before = choice.borrow().moved_at;
        // This value has a sender, so the wait cannot fail.
        let _ = choice.wait_for(|choice| choice.moved_at != before).await;
    }

    /// Keeps `pools` on the primary and their options current, until it is dropped. New options leave open connections
    /// as they are.
    pub(super) async fn follow(&self, pools: &TrackedPools) {
        let refreshing = async {
            loop {
                match self.source_pool {
                    Some(_) => pools.refresh_connect_options(self),
                    None => pools.forget_certificates(),
                }
                sleep(OPTIONS_REFRESH_INTERVAL).await;
            }
        };
        if self.url.needs_primary_check() {
            tokio::join!(refreshing, self.follow_failovers(pools));
        } else {
            refreshing.await;
        }
    }

    async fn follow_failovers(&self, pools: &TrackedPools) {
        // A run that died may have left the results of its search, which would keep the server from being used.
        self.choice.send_modify(|choice| choice.search = None);
        loop {
            // A short command ends before this pause does, and so needs no connection for checks.
            sleep(CHECK_INTERVAL).await;
            let Err(error) = self.watch_until_lost().await;
            let from = self.host_index();
            let began = Instant::now();
            let report =
                |no_primary: &NoPrimary| self.choice.send_modify(|choice| choice.search = Some(no_primary.clone()));
            let host_index = find_primary(&self.url, Some(from), report).await;
            if host_index == from {
                self.choice.send_modify(|choice| choice.search = None);
                continue;
            }
            let hosts = self.url.hosts();
            pools.switch_to_host(&hosts[host_index], || {
                self.choice.send_replace(PrimaryChoice { host_index, moved_at: Some(Instant::now()), search: None });
            });
            tracing::info!(
                to = format_address(&hosts[host_index]),
                cause = format!("{} {error}", format_address(&hosts[from])),
                after_seconds = began.elapsed().as_secs(),
                "following the new primary"
            );
        }
    }

    /// Checks the server until it is no longer fit, or its connection fails.
    async fn watch_until_lost(&self) -> Result<Infallible, NotPrimaryError> {
        loop {
            let mut connection =
                timeout(PROBE_TIMEOUT, connect(self.options())).await.map_err(|_| NotPrimaryError::TimedOut)??;
            let fences = self.check_still_primary(&mut connection).await?;
            sleep(CHECK_INTERVAL).await;
            while self.check_still_primary(&mut connection).await? == fences {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Returns the settings that can fence new sessions.
    async fn check_still_primary(&self, connection: &mut PgConnection) -> Result<Vec<String>, NotPrimaryError> {
        let checking = async {
            check_is_primary(&mut *connection, self.url.needs_writable()).await?;
            if !self.url.needs_writable() {
                return Ok(Vec::new());
            }
            let fences = sqlx::raw_sql(READ_ONLY_SETTINGS_SQL).fetch_all(connection).await?;
            Ok(fences.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?)
        };
        timeout(CHECK_TIMEOUT, checking).await.unwrap_or(Err(NotPrimaryError::TimedOut))
    }
}

/// The options have the password, so this shows only the address.
impl fmt::Debug for PrimaryTracker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_address(&self.options()))
    }
}
