//! Judges the hosts of a URL, and chooses a primary: the current server, or else the first one.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection, Row};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::database_url::{DatabaseUrl, format_address};
use super::tls::prepare_tls;
use crate::model::boxed::BoxFuture;

/// The time limit for connecting to a host and asking it.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a host that is no primary is asked again.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A primary is chosen after this time, even if a host that would be preferred has not answered yet.
const PREFERRED_HOST_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum NotPrimaryError {
    #[error("is a standby")]
    Standby,
    #[error("is fenced by default_transaction_read_only")]
    Fenced,
    #[error("does not answer")]
    TimedOut,
    #[error("failed: {0}")]
    Failed(Arc<sqlx::Error>),
}

impl From<sqlx::Error> for NotPrimaryError {
    fn from(error: sqlx::Error) -> Self {
        Self::Failed(Arc::new(error))
    }
}

/// No host of a URL is a primary.
#[derive(Debug, Clone)]
pub struct NoPrimary {
    /// The address of each host, and its latest error.
    hosts: Vec<(String, Option<NotPrimaryError>)>,
}

impl NoPrimary {
    pub(super) fn from_url(url: &DatabaseUrl) -> Self {
        Self { hosts: url.hosts().iter().map(|host| (format_address(host), None)).collect() }
    }

    /// The reason of each host, in the order of the URL.
    pub(crate) fn reasons(&self) -> impl Iterator<Item = &NotPrimaryError> {
        self.hosts.iter().map(|(_, error)| error.as_ref().unwrap_or(&NotPrimaryError::TimedOut))
    }

    pub(super) fn has_tried_all(&self) -> bool {
        self.hosts.iter().all(|(_, error)| error.is_some())
    }

    /// Whether the host said itself that it takes no writes. Any other failure may concern only one connection.
    pub(super) fn is_read_only(&self, index: usize) -> bool {
        matches!(self.hosts.get(index), Some((_, Some(NotPrimaryError::Standby | NotPrimaryError::Fenced))))
    }

    fn rules_out_preferred_hosts(&self, index: usize, current: Option<usize>) -> bool {
        current.is_none_or(|current| self.is_read_only(current))
            && self.hosts[..index].iter().all(|(_, error)| error.is_some())
    }
}

impl fmt::Display for NoPrimary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.hosts.iter().zip(self.reasons()).map(|((address, _), error)| format!("{address} {error}"));
        f.write_str(&hosts.collect::<Vec<_>>().join("; "))
    }
}

impl std::error::Error for NoPrimary {}

/// Probes all hosts concurrently and repeatedly until one is a primary, and returns its index. Calls `report` after
/// each probe that finds no primary.
///
/// The `current` server is preferred to all others, because an earlier primary may have restarted without a fence. A
/// failed connection does not end the current server's head start.
pub(super) async fn find_primary(
    url: &DatabaseUrl,
    current: Option<usize>,
    mut report: impl FnMut(&NoPrimary),
) -> usize {
    let mut no_primary = NoPrimary::from_url(url);
    let mut probes = JoinSet::new();
    let spawn_probe = |probes: &mut JoinSet<_>, index: usize, pause: Duration| {
        let options = url.hosts()[index].clone();
        let needs_writable = url.needs_writable();
        probes.spawn(async move {
            sleep(pause).await;
            let probed = timeout(PROBE_TIMEOUT, probe(options, needs_writable)).await;
            (index, probed.unwrap_or(Err(NotPrimaryError::TimedOut)))
        });
    };
    (0..url.hosts().len()).for_each(|index| spawn_probe(&mut probes, index, Duration::ZERO));

    let head_start_ends = Instant::now() + PREFERRED_HOST_TIMEOUT;
    let mut first_listed_primary = None::<usize>;
    loop {
        let result = match first_listed_primary {
            None => probes.join_next().await,
            Some(index) if no_primary.rules_out_preferred_hosts(index, current) => return index,
            Some(index) => match timeout_at(head_start_ends, probes.join_next()).await {
                Ok(result) => result,
                Err(_) => return index,
            },
        };

        match result {
            Some(Ok((index, Ok(())))) if Some(index) == current => return index,
            Some(Ok((index, Ok(())))) => {
                first_listed_primary = Some(first_listed_primary.map_or(index, |first| first.min(index)))
            }
            Some(Ok((index, Err(error)))) => {
                no_primary.hosts[index].1 = Some(error);
                report(&no_primary);
                spawn_probe(&mut probes, index, PROBE_INTERVAL);
            }
            // Only a panic or the end of the runtime ends a probe without a result.
            Some(Err(_)) | None => sleep(PROBE_INTERVAL).await,
        }
    }
}

fn probe(options: PgConnectOptions, needs_writable: bool) -> BoxFuture<'static, Result<(), NotPrimaryError>> {
    Box::pin(async move {
        let mut connection = connect(options).await?;
        let result = check_is_primary(&mut connection, needs_writable).await;
        let _ = connection.close().await; // the server notices
        result
    })
}

/// Leaves out `extra_float_digits`, which poolers refuse.
pub(super) async fn connect(options: PgConnectOptions) -> Result<PgConnection, sqlx::Error> {
    let options = prepare_tls(options).application_name("postrider");
    options.extra_float_digits(None).disable_statement_logging().connect().await
}

/// Judges a server as libpq does. The session must not have changed `default_transaction_read_only`.
pub(crate) async fn check_is_primary(
    connection: &mut PgConnection,
    needs_writable: bool,
) -> Result<(), NotPrimaryError> {
    let rows = sqlx::raw_sql("show in_hot_standby; show default_transaction_read_only").fetch_all(connection).await?;
    let is_on = |row: usize| {
        Ok::<_, sqlx::Error>(rows.get(row).ok_or(sqlx::Error::RowNotFound)?.try_get::<&str, _>(0)? == "on")
    };
    match (is_on(0)?, is_on(1)?) {
        (true, _) => Err(NotPrimaryError::Standby),
        (false, true) if needs_writable => Err(NotPrimaryError::Fenced),
        (false, _) => Ok(()),
    }
}
