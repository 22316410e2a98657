//! Reads database URLs as libpq does, finds the primary among their hosts, and follows it through failovers.
//!
//! A host needs this module only if its own pool should follow a failover too. [`Postrider::builder`] follows the hosts
//! of its database URL by itself.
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
//!
#![doc = embed_link!("Postrider::builder")]

mod address;
mod database_url;
mod follow;
mod pools;
mod search;
mod tls;

use std::fmt;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider_actors::RestartIntensity;
use postrider_actors::internal::SupervisedTask;
use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions, PgSslMode};
use tokio_util::task::AbortOnDropHandle;

pub use self::database_url::{DatabaseUrl, UrlError};
#[cfg(feature = "embed")]
pub(crate) use self::database_url::{TlsFiles, dialled_host};
pub(crate) use self::follow::PrimaryTracker;
pub(crate) use self::pools::{
    ConnectOptionsMapper, MAX_IDLE_WITHOUT_PING, PING_TIMEOUT, close_idle_connections, is_outside_a_transaction,
    responds_to_ping,
};
use self::pools::{PoolOwner, TrackedPools};
pub use self::search::NoPrimary;
pub(crate) use self::search::{NotPrimaryError, check_is_primary};
use crate::model::mutex::IgnorePoison;

/// The server of a URL that takes writes. Cheap to clone.
///
/// If the URL has several hosts or `target_session_attrs=read-write`, one connection checks the server every second. If
/// it is lost, a standby or fenced, the hosts are judged again and the pools move. That ends when the last clone is
/// dropped, so keep one for as long as you use its pools. A [`Subsystem`](crate::Subsystem) keeps one.
#[derive(Clone)]
pub struct Primary {
    tracker: PrimaryTracker,
    /// `None` if there is nothing to choose, and no certificate file to read again.
    follower: Option<Arc<FailoverFollower>>,
    pool_owner: Arc<PoolOwner>,
}

#[derive(Default)]
struct FailoverFollower {
    pools: TrackedPools,
    /// For [`Primary::from_pool`] it starts with the first pool, because a builder may be made outside a runtime.
    task: OnceLock<(SupervisedTask, AbortOnDropHandle<()>)>,
}

impl FailoverFollower {
    fn start(&self, tracker: &PrimaryTracker) {
        self.task.get_or_init(|| {
            let task = SupervisedTask::new("primary", RestartIntensity::default());
            let supervised = task.clone();
            let tracker = tracker.clone();
            let pools = self.pools.clone();
            let following = tokio::spawn(async move {
                supervised.keep_running(Box::pin(pending()), &|| Box::pin(tracker.follow(&pools))).await;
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
        if !url.needs_primary_check() {
            let follower = (!url.tls_files.is_empty()).then(Arc::default);
            return Ok(Self { tracker: PrimaryTracker::new(url, 0), follower, pool_owner: Arc::default() });
        }
        let mut no_primary = NoPrimary::from_url(&url);
        let searching = search::find_primary(&url, None, |so_far| {
            if so_far.has_tried_all() && !no_primary.has_tried_all() {
                tracing::warn!(cause = %so_far, "waiting for a primary of the database, for at most {timeout:?}");
            }
            no_primary = so_far.clone();
        });
        let Ok(host_index) = tokio::time::timeout(timeout, searching).await else { return Err(no_primary) };
        let tracker = PrimaryTracker::new(url, host_index);
        let follower = Arc::<FailoverFollower>::default();
        follower.start(&tracker);
        Ok(Self { tracker, follower: Some(follower), pool_owner: Arc::default() })
    }

    /// The server of a host's pool, with the options that the pool has at each moment, such as a new password. It takes
    /// no connection from the pool.
    #[cfg_attr(not(feature = "embed"), allow(dead_code))]
    pub(crate) fn from_pool(pool: &PgPool) -> Self {
        Self { tracker: PrimaryTracker::from_pool(pool), follower: Some(Arc::default()), pool_owner: Arc::default() }
    }

    /// A handle for pools that end sooner than this primary, which would otherwise keep their connections open.
    /// It lets go of them when the next pool is added, or at a failover.
    #[cfg(feature = "embed")]
    pub(crate) fn with_separate_pools(&self) -> Self {
        Self {
            pool_owner: Arc::new(PoolOwner { pools: Some(Default::default()), ..PoolOwner::default() }),
            ..self.clone()
        }
    }

    /// Lets the pools of a handle from [`Primary::with_separate_pools`] keep no idle connection, now or later. They
    /// stay usable.
    #[cfg(feature = "embed")]
    pub(crate) fn stop_keeping_idle_connections(&self) {
        self.pool_owner.closes_on_release.store(true, std::sync::atomic::Ordering::Relaxed);
        if let Some(pools) = &self.pool_owner.pools {
            pools.locked().iter().for_each(pools::drain_pool);
        }
    }

    /// Ends the checks of the server, which closes their connection. The pools stay with the last choice.
    #[cfg(feature = "embed")]
    pub(crate) fn stop_following(&self) {
        if let Some((_, task)) = self.follower.as_ref().and_then(|follower| follower.task.get()) {
            task.abort();
        }
    }

    /// The options that lead to the server that was last found to be the primary.
    pub fn options(&self) -> PgConnectOptions {
        self.tracker.options()
    }

    /// Creates a pool that follows the primary. It connects at its first use. This replaces `after_connect`,
    /// `before_acquire` and `after_release` of `options`, so put your sessions' settings into the URL or the role. A
    /// connection that comes back inside a transaction is closed.
    pub fn pool(&self, options: PgPoolOptions) -> PgPool {
        let tracker = self.tracker.clone();
        let options = options.after_connect(move |connection, _| {
            let tracker = tracker.clone();
            Box::pin(async move {
                tracker.reconnect_until_primary(connection, |options| options).await;
                Ok(())
            })
        });
        self.create_tracked_pool(options, |options| options)
    }

    /// Like [`Primary::pool`], for `options` whose `after_connect` calls [`PrimaryTracker::reconnect_until_primary`].
    pub(crate) fn create_tracked_pool(&self, options: PgPoolOptions, adapt: ConnectOptionsMapper) -> PgPool {
        let pool =
            self.tracker.with_connection_checks(options, &self.pool_owner).connect_lazy_with(adapt(self.options()));
        if let Some(pools) = &self.pool_owner.pools {
            pools.locked().push(pool.clone());
        }
        if let Some(follower) = &self.follower {
            follower.pools.add(&pool, adapt, &self.tracker, &self.pool_owner);
            follower.start(&self.tracker);
        }
        pool
    }

    /// The task that follows the primary, and keeps the pools' options current.
    pub(crate) fn follower_task(&self) -> Option<SupervisedTask> {
        Some(self.follower.as_ref()?.task.get()?.0.clone())
    }

    pub(crate) fn tracker(&self) -> &PrimaryTracker {
        &self.tracker
    }
}

/// One address, which must lead to the primary by itself.
impl From<PgConnectOptions> for Primary {
    fn from(options: PgConnectOptions) -> Self {
        // The options do not tell whether they name a certificate file.
        let may_have_files =
            matches!(options.get_ssl_mode(), PgSslMode::Require | PgSslMode::VerifyCa | PgSslMode::VerifyFull);
        let follower = may_have_files.then(Arc::default);
        Self { tracker: PrimaryTracker::new(options.into(), 0), follower, pool_owner: Arc::default() }
    }
}

impl fmt::Debug for Primary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Primary").field(&self.tracker).finish()
    }
}
