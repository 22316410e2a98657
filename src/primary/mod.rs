//! Reads database URLs as libpq does, finds the primary among their hosts, and follows it through failovers.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use postrider::primary::Primary;
//! # #[cfg(feature = "embed")]
//! # async fn host() -> Result<(), Box<dyn std::error::Error>> {
//! let url = "postgresql://app@db1,db2/idp?target_session_attrs=read-write".parse()?;
//! let primary = Primary::find(url, Duration::from_secs(5)).await?;
//! let pool = primary.pool(sqlx::postgres::PgPoolOptions::new());
//! let post = postrider::Postrider::from_env()?.following(&primary).start().await?;
//! # Ok(())
//! # }
//! ```

mod database_url;
mod follow;
mod pools;
mod provider;
mod search;

use std::fmt;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider_actors::RestartIntensity;
use postrider_actors::internal::SupervisedTask;
use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use tokio_util::task::AbortOnDropHandle;

pub use self::database_url::{DatabaseUrl, UrlError};
pub(crate) use self::follow::Server;
pub(crate) use self::pools::{Adapt, FRESH, PING_TIMEOUT, answers, drop_idle, is_outside_a_transaction};
use self::pools::{Keeper, Pools};
pub use self::search::NoPrimary;
pub(crate) use self::search::{Unfit, judge};
use crate::model::mutex::IgnorePoison;

/// The server of a URL that takes writes. Cheap to clone.
///
/// If the URL has several hosts or `target_session_attrs=read-write`, one connection checks the server every second. If
/// it is lost, a standby or fenced, the hosts are judged again and the pools move. That ends when the last clone is
/// dropped, so keep one for as long as you use its pools. A [`Subsystem`](crate::Subsystem) keeps one.
#[derive(Clone)]
pub struct Primary {
    server: Server,
    /// `None` if there is nothing to choose.
    following: Option<Arc<Following>>,
    keeper: Arc<Keeper>,
}

#[derive(Default)]
struct Following {
    pools: Pools,
    /// For [`Primary::of_pool`] it starts with the first pool, because a builder may be made outside a runtime.
    task: OnceLock<(SupervisedTask, AbortOnDropHandle<()>)>,
}

impl Following {
    fn start(&self, server: &Server) {
        self.task.get_or_init(|| {
            let task = SupervisedTask::new("primary", RestartIntensity::default());
            let (supervised, server, pools) = (task.clone(), server.clone(), self.pools.clone());
            let following = tokio::spawn(async move {
                supervised.keep_running(Box::pin(pending()), &|| Box::pin(server.follow(&pools))).await;
            });
            (task, AbortOnDropHandle::new(following))
        });
    }
}

impl Primary {
    /// Finds the first host of `url` that is a primary, and asks again until `timeout` if there is none. It does not
    /// connect to a single host without `target_session_attrs=read-write`.
    ///
    /// # Errors
    /// No host was a primary in time. The error has the reason of each.
    pub async fn find(url: DatabaseUrl, timeout: Duration) -> Result<Self, NoPrimary> {
        if !url.needs_judging() {
            return Ok(Self { server: Server::new(url, 0), following: None, keeper: Arc::default() });
        }
        let mut none = NoPrimary::among(&url);
        let searching = search::search(&url, None, |so_far| none = so_far.clone());
        let Ok(place) = tokio::time::timeout(timeout, searching).await else { return Err(none) };
        let (server, following) = (Server::new(url, place), Arc::<Following>::default());
        following.start(&server);
        Ok(Self { server, following: Some(following), keeper: Arc::default() })
    }

    /// The server of a host's pool, with the options that the pool has at each moment, such as a new password. It takes no
    /// connection from the pool.
    pub(crate) fn of_pool(pool: &PgPool) -> Self {
        Self { server: Server::of_pool(pool), following: Some(Arc::default()), keeper: Arc::default() }
    }

    /// A handle for pools that end sooner than this primary, which would otherwise keep their connections open.
    /// It lets go of them when the next pool is added, or at a failover.
    #[cfg(feature = "embed")]
    pub(crate) fn apart(&self) -> Self {
        Self { keeper: Arc::new(Keeper { pools: Some(Default::default()), ..Keeper::default() }), ..self.clone() }
    }

    /// Lets the pools of a handle from [`Primary::apart`] keep no idle connection, now or later. They stay usable.
    #[cfg(feature = "embed")]
    pub(crate) fn keep_no_connections(&self) {
        self.keeper.keeps_none.store(true, std::sync::atomic::Ordering::Relaxed);
        if let Some(pools) = &self.keeper.pools {
            pools.locked().iter().for_each(pools::empty);
        }
    }

    /// Ends the checks of the server, which closes their connection. The pools stay with the last choice.
    #[cfg(feature = "embed")]
    pub(crate) fn stop_following(&self) {
        if let Some((_, task)) = self.following.as_ref().and_then(|following| following.task.get()) {
            task.abort();
        }
    }

    /// The options that lead to the server that was last found to be the primary.
    pub fn options(&self) -> PgConnectOptions {
        self.server.options()
    }

    /// Creates a pool that follows the primary. It connects at its first use. This replaces `after_connect`,
    /// `before_acquire` and `after_release` of `options`, so put your sessions' settings into the URL or the role. A
    /// connection that comes back inside a transaction is closed.
    pub fn pool(&self, options: PgPoolOptions) -> PgPool {
        let server = self.server.clone();
        let options = options.after_connect(move |connection, _| {
            let server = server.clone();
            Box::pin(async move {
                server.lead_to_primary(connection, |options| options).await;
                Ok(())
            })
        });
        self.adopt(options, |options| options)
    }

    /// Like [`Primary::pool`], for `options` whose `after_connect` calls [`Server::lead_to_primary`].
    pub(crate) fn adopt(&self, options: PgPoolOptions, adapt: Adapt) -> PgPool {
        let pool = self.server.tested(options, &self.keeper).connect_lazy_with(adapt(self.options()));
        if let Some(pools) = &self.keeper.pools {
            pools.locked().push(pool.clone());
        }
        if let Some(following) = &self.following {
            following.pools.add(&pool, adapt, &self.server, &self.keeper);
            following.start(&self.server);
        }
        pool
    }

    /// The task that follows the primary, or the options of a host's pool.
    pub(crate) fn task(&self) -> Option<SupervisedTask> {
        Some(self.following.as_ref()?.task.get()?.0.clone())
    }

    pub(crate) fn server(&self) -> &Server {
        &self.server
    }
}

/// One address, which must lead to the primary by itself.
impl From<PgConnectOptions> for Primary {
    fn from(options: PgConnectOptions) -> Self {
        Self { server: Server::new(options.into(), 0), following: None, keeper: Arc::default() }
    }
}

impl fmt::Debug for Primary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Primary").field(&self.server).finish()
    }
}
