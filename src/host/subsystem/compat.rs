//! Superseded ways to start. Today a host starts a `Postrider`, or calls [`Subsystem::spawn`] for the actors alone.

use std::sync::Arc;
use std::time::Duration;

use ractor::ActorCell;
use sqlx::postgres::PgConnectOptions;
use sqlx::{Connection, PgPool};

use super::{SetupError, Subsystem, SubsystemConfig};
use crate::host::channel::{Channel, Channels};
use crate::model::boxed::BoxFuture;
use crate::primary::Primary;
use crate::queue::pooler::{SessionError, connect_to_session};
use crate::queue::{MigrateError, migrate, migrate_without_identity};

/// The reason that [`SubsystemBuilder::start`] failed. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The database cannot be reached.
    #[error("cannot reach the database: {0}")]
    Unreachable(#[from] sqlx::Error),
    /// The database could not be migrated.
    #[error(transparent)]
    Migrate(#[from] MigrateError),
    /// The settings, the schema or the connection do not allow a start.
    #[error(transparent)]
    Setup(#[from] SetupError),
}

/// Collects channels and settings, and starts the subsystem. [`Subsystem::builder`] creates one.
///
/// Most hosts start a [`Postrider`](crate::Postrider) instead, which adds settings, routes and reloads.
#[derive(Clone)]
pub struct SubsystemBuilder {
    database: Primary,
    channels: Vec<Arc<dyn Channel>>,
    config: SubsystemConfig,
    keep_events: Option<Duration>,
    adds_identity: bool,
}

impl Subsystem {
    /// Like [`Subsystem::spawn`], but linked to `parent`, an actor of the host. The parent's supervision is told when
    /// the subsystem ends. A supervisor that dies is not restarted: that is up to the parent.
    ///
    /// Most hosts use [`Builder::supervised_by`](crate::service::Builder::supervised_by) instead.
    ///
    /// # Errors
    /// Those of [`Subsystem::spawn`], and an error if `parent` is stopping.
    #[doc(hidden)]
    pub async fn spawn_linked(
        options: PgConnectOptions,
        channels: Channels,
        config: SubsystemConfig,
        parent: ActorCell,
    ) -> Result<Self, SetupError> {
        Self::start(options.into(), channels, config, Some(parent), None).await
    }

    /// Like [`Subsystem::spawn`], and cleanup also deletes rows of `postrider.events` at the age `keep_events`. That
    /// includes the actions of operators. No delivery depends on its event. `None` keeps them for ever.
    ///
    /// Most hosts use [`Settings::keep_events`](crate::Settings::keep_events) instead.
    ///
    /// # Errors
    /// Those of [`Subsystem::spawn`], and an error if the role may not delete events.
    #[doc(hidden)]
    pub async fn spawn_with_event_retention(
        options: PgConnectOptions,
        channels: Channels,
        config: SubsystemConfig,
        keep_events: Option<Duration>,
    ) -> Result<Self, SetupError> {
        Self::start(options.into(), channels, config, None, keep_events).await
    }

    /// Like [`Subsystem::spawn_with_event_retention`], on the server that `primary` finds, also after a failover.
    ///
    /// Most hosts use [`Builder::following`](crate::service::Builder::following) instead.
    ///
    /// # Errors
    /// Those of [`Subsystem::spawn_with_event_retention`].
    #[doc(hidden)]
    pub async fn spawn_following(
        primary: &Primary,
        channels: Channels,
        config: SubsystemConfig,
        keep_events: Option<Duration>,
    ) -> Result<Self, SetupError> {
        Self::start(primary.clone(), channels, config, None, keep_events).await
    }

    /// Begins with the database of the host's pool. The actors get connections of their own, so neither can use up
    /// those of the other. New connections follow [`PgPool::set_connect_options`], so the password may change.
    ///
    /// ```no_run
    /// # use postrider::Subsystem;
    /// # async fn host(pool: sqlx::PgPool, channel: postrider::channels::Webhook) -> Result<(), Box<dyn std::error::Error>> {
    /// let postrider = Subsystem::builder(&pool).channel(channel).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Most hosts start a [`Postrider`](crate::Postrider) instead, which adds settings, routes and reloads.
    #[doc(hidden)]
    pub fn builder(pool: &PgPool) -> SubsystemBuilder {
        let database = Primary::from_pool(pool);
        let config = SubsystemConfig::default();
        SubsystemBuilder { database, channels: Vec::new(), config, keep_events: None, adds_identity: true }
    }
}

impl SubsystemBuilder {
    /// Adds a channel.
    pub fn channel(mut self, channel: impl Channel) -> Self {
        self.channels.push(Arc::new(channel));
        self
    }

    /// Uses the server that `primary` finds, also after a failover, instead of the one that the pool leads to now.
    pub fn following(self, primary: &Primary) -> Self {
        Self { database: primary.clone(), ..self }
    }

    /// Replaces the default settings.
    pub fn config(self, config: SubsystemConfig) -> Self {
        Self { config, ..self }
    }

    /// Deletes events at this age: see [`Subsystem::spawn_with_event_retention`]. By default they are kept.
    pub fn keep_events(self, age: Duration) -> Self {
        Self { keep_events: Some(age), ..self }
    }

    /// Does not create the schema of the reference domain: see [`migrate_without_identity`].
    pub fn without_identity(self) -> Self {
        Self { adds_identity: false, ..self }
    }

    /// Migrates the database and starts the actors. Any number of replicas may do so at once. If your service must not
    /// migrate, use [`Subsystem::spawn`].
    ///
    /// # Errors
    /// See [`BuildError`].
    pub async fn start(self) -> Result<Subsystem, BuildError> {
        self.start_boxed().await
    }

    fn start_boxed(self) -> BoxFuture<'static, Result<Subsystem, BuildError>> {
        Box::pin(async move {
            let channels = Channels::new(self.channels).map_err(SetupError::from)?;
            self.config.prove(&channels)?;
            // The migration's lock and settings belong to a session, so a pooler that switches sessions is refused
            // first.
            let mut connection = connect_to_session(&self.database.options()).await.map_err(|error| match error {
                SessionError::Unreachable(source) => BuildError::Unreachable(source),
                error => SetupError::from(error).into(),
            })?;
            match self.adds_identity {
                true => migrate(&mut connection).await?,
                false => migrate_without_identity(&mut connection).await?,
            }
            connection.close().await?;
            Ok(Subsystem::spawn_following(&self.database, channels, self.config, self.keep_events).await?)
        })
    }
}

impl std::fmt::Debug for SubsystemBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let channels: Vec<_> = self.channels.iter().map(|channel| channel.policy().name().clone()).collect();
        f.debug_struct("SubsystemBuilder").field("channels", &channels).field("config", &self.config).finish()
    }
}
