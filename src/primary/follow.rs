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

use super::database_url::{DatabaseUrl, address};
use super::pools::Pools;
use super::provider::with_provider;
use super::search::{NoPrimary, PROBE_TIMEOUT, Unfit, connect, judge, search};

const BETWEEN_CHECKS: Duration = Duration::from_secs(1);
/// sqlx does not announce a change of a pool's options, so they are compared this often.
const BETWEEN_COMPARISONS: Duration = Duration::from_millis(250);
/// A check that takes longer starts a search. A server that is only slow wins it again.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// `alter database` and `alter role` can fence a server too, but only new sessions get their settings.
const FENCES_OF_NEW_SESSIONS: &str = "select s::pg_catalog.text from pg_catalog.pg_db_role_setting s
     where s::pg_catalog.text operator(pg_catalog.~) 'transaction_read_only' order by 1";

/// The chosen server. Pools hold this instead of a [`Primary`](super::Primary), because that holds them.
#[derive(Clone)]
pub(crate) struct Server {
    pub(super) url: Arc<DatabaseUrl>,
    choice: watch::Sender<Choice>,
    /// A host's pool, whose current options replace those of the URL. Only they are read, so a panic leaves nothing half done.
    origin: Option<Arc<AssertUnwindSafe<PgPool>>>,
}

#[derive(Default)]
struct Choice {
    /// The server's place among the hosts.
    place: usize,
    /// Connections from before this moment lead to another server.
    moved_at: Option<Instant>,
    /// The answers of the search that is under way.
    search: Option<NoPrimary>,
}

impl Server {
    pub(super) fn new(url: DatabaseUrl, place: usize) -> Self {
        Self { url: Arc::new(url), choice: watch::Sender::new(Choice { place, ..Choice::default() }), origin: None }
    }

    pub(super) fn of_pool(pool: &PgPool) -> Self {
        let url = pool.connect_options().as_ref().clone().into();
        Self { origin: Some(Arc::new(AssertUnwindSafe(pool.clone()))), ..Self::new(url, 0) }
    }

    fn place(&self) -> usize {
        self.choice.borrow().place
    }

    pub(super) fn options(&self) -> PgConnectOptions {
        with_provider(match &self.origin {
            Some(pool) => pool.connect_options().as_ref().clone(),
            None => self.url.hosts()[self.place()].clone(),
        })
    }

    /// The answers of all hosts, while none is known to be the primary.
    pub(crate) fn missing(&self) -> Option<NoPrimary> {
        self.choice.borrow().search.clone()
    }

    /// Like [`Server::missing`], but only if the chosen server must not be used meanwhile.
    pub(crate) fn declined(&self) -> Option<NoPrimary> {
        let choice = self.choice.borrow();
        choice.search.as_ref().filter(|none| none.has_declined(choice.place)).cloned()
    }

    /// Whether a connection of this age may still be used.
    pub(crate) fn is_current(&self, age: Duration) -> bool {
        let moved_at = self.choice.borrow().moved_at;
        moved_at.is_none_or(|at| age < at.elapsed()) && self.declined().is_none()
    }

    /// Waits until another host is chosen.
    pub(crate) async fn moved(&self) {
        let mut choice = self.choice.subscribe();
        let before = choice.borrow().moved_at;
        // This value has a sender, so the wait cannot fail.
        let _ = choice.wait_for(|choice| choice.moved_at != before).await;
    }

    /// Keeps `pools` on the primary, until it is dropped.
    pub(super) async fn follow(&self, pools: &Pools) {
        match self.origin {
            Some(_) => self.follow_origin(pools).await,
            None => self.follow_failovers(pools).await,
        }
    }

    /// Passes each change of the host's options on to `pools`. Open connections stay, as the host's do.
    async fn follow_origin(&self, pools: &Pools) {
        let mut passed_on = None;
        while let Some(current) = self.origin.as_ref().map(|pool| pool.connect_options()) {
            if passed_on.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &current)) {
                pools.renew(self);
                passed_on = Some(current);
            }
            sleep(BETWEEN_COMPARISONS).await;
        }
    }

    async fn follow_failovers(&self, pools: &Pools) {
        // A run that died may have left the answers of its search, which would keep the server from being used.
        self.choice.send_modify(|choice| choice.search = None);
        loop {
            // A short command ends before this pause does, and so needs no connection for checks.
            sleep(BETWEEN_CHECKS).await;
            let Err(unfit) = self.watch().await;
            let (from, began) = (self.place(), Instant::now());
            let tell = |none: &NoPrimary| self.choice.send_modify(|choice| choice.search = Some(none.clone()));
            let place = search(&self.url, Some(from), tell).await;
            if place == from {
                self.choice.send_modify(|choice| choice.search = None);
                continue;
            }
            let hosts = self.url.hosts();
            pools.move_to(&hosts[place], || {
                self.choice.send_replace(Choice { place, moved_at: Some(Instant::now()), search: None });
            });
            tracing::info!(
                to = address(&hosts[place]),
                cause = format!("{} {unfit}", address(&hosts[from])),
                after_seconds = began.elapsed().as_secs(),
                "following the new primary"
            );
        }
    }

    /// Checks the server until it is no longer fit, or its connection fails.
    async fn watch(&self) -> Result<Infallible, Unfit> {
        loop {
            let mut connection = timeout(PROBE_TIMEOUT, connect(self.options())).await.map_err(|_| Unfit::Silent)??;
            let fences = self.check(&mut connection).await?;
            sleep(BETWEEN_CHECKS).await;
            while self.check(&mut connection).await? == fences {
                sleep(BETWEEN_CHECKS).await;
            }
        }
    }

    /// Returns the settings that can fence new sessions.
    async fn check(&self, connection: &mut PgConnection) -> Result<Vec<String>, Unfit> {
        let checking = async {
            judge(&mut *connection, self.url.needs_writable()).await?;
            if !self.url.needs_writable() {
                return Ok(Vec::new());
            }
            let fences = sqlx::raw_sql(FENCES_OF_NEW_SESSIONS).fetch_all(connection).await?;
            Ok(fences.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?)
        };
        timeout(CHECK_TIMEOUT, checking).await.unwrap_or(Err(Unfit::Silent))
    }
}

/// The options have the password, so this shows only the address.
impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&address(&self.options()))
    }
}
