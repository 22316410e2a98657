//! Judges the hosts of a URL, and chooses a primary: the current server, or else the first one.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection, Row};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::database_url::{DatabaseUrl, address};
use super::provider::with_provider;
use crate::model::boxed::BoxFuture;

/// The time limit for connecting to a host and asking it.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a host that is no primary is asked again.
pub(super) const BETWEEN_PROBES: Duration = Duration::from_millis(500);
/// A primary is chosen after this time, even if a host that would be preferred has not answered yet.
const HEAD_START: Duration = Duration::from_secs(2);

/// Why a host is not the primary.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("is a standby")]
    Standby,
    #[error("is fenced by default_transaction_read_only")]
    Fenced,
    #[error("does not answer")]
    Silent,
    #[error("failed: {0}")]
    Failed(Arc<sqlx::Error>),
}

impl From<sqlx::Error> for Unfit {
    fn from(error: sqlx::Error) -> Self {
        Self::Failed(Arc::new(error))
    }
}

/// No host of a URL is a primary.
#[derive(Debug, Clone)]
pub struct NoPrimary {
    /// The address of each host, and its latest answer.
    hosts: Vec<(String, Option<Unfit>)>,
}

impl NoPrimary {
    pub(super) fn among(url: &DatabaseUrl) -> Self {
        Self { hosts: url.hosts().iter().map(|host| (address(host), None)).collect() }
    }

    /// The reason of each host, in the order of the URL.
    pub(crate) fn reasons(&self) -> impl Iterator<Item = &Unfit> {
        self.hosts.iter().map(|(_, unfit)| unfit.as_ref().unwrap_or(&Unfit::Silent))
    }

    /// Whether the host said itself that it takes no writes. Any other failure may concern only one connection.
    pub(super) fn has_declined(&self, place: usize) -> bool {
        matches!(self.hosts.get(place), Some((_, Some(Unfit::Standby | Unfit::Fenced))))
    }

    fn rules_out_all_before(&self, place: usize, current: Option<usize>) -> bool {
        current.is_none_or(|current| self.has_declined(current))
            && self.hosts[..place].iter().all(|(_, unfit)| unfit.is_some())
    }
}

impl fmt::Display for NoPrimary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.hosts.iter().zip(self.reasons()).map(|((address, _), unfit)| format!("{address} {unfit}"));
        f.write_str(&hosts.collect::<Vec<_>>().join("; "))
    }
}

impl std::error::Error for NoPrimary {}

/// Asks all hosts at once and again, until one is a primary, and returns its place. `tell` gets each other answer.
///
/// The `current` server comes before all others, because an earlier primary may have restarted without a fence. A failed
/// connection does not end its head start.
pub(super) async fn search(url: &DatabaseUrl, current: Option<usize>, mut tell: impl FnMut(&NoPrimary)) -> usize {
    let (mut none, mut probes) = (NoPrimary::among(url), JoinSet::new());
    let ask = |probes: &mut JoinSet<_>, place: usize, pause: Duration| {
        let (options, needs_writable) = (url.hosts()[place].clone(), url.needs_writable());
        probes.spawn(async move {
            sleep(pause).await;
            (place, timeout(PROBE_TIMEOUT, probe(options, needs_writable)).await.unwrap_or(Err(Unfit::Silent)))
        });
    };
    (0..url.hosts().len()).for_each(|place| ask(&mut probes, place, Duration::ZERO));
    let (head_start, mut best) = (Instant::now() + HEAD_START, None::<usize>);
    loop {
        let answer = match best {
            None => probes.join_next().await,
            Some(place) if none.rules_out_all_before(place, current) => return place,
            Some(place) => match timeout_at(head_start, probes.join_next()).await {
                Ok(answer) => answer,
                Err(_) => return place,
            },
        };
        match answer {
            Some(Ok((place, Ok(())))) if Some(place) == current => return place,
            Some(Ok((place, Ok(())))) => best = Some(best.map_or(place, |best| best.min(place))),
            Some(Ok((place, Err(unfit)))) => {
                none.hosts[place].1 = Some(unfit);
                tell(&none);
                ask(&mut probes, place, BETWEEN_PROBES);
            }
            // Only a panic or the end of the runtime ends a probe without an answer.
            Some(Err(_)) | None => sleep(BETWEEN_PROBES).await,
        }
    }
}

fn probe(options: PgConnectOptions, needs_writable: bool) -> BoxFuture<'static, Result<(), Unfit>> {
    Box::pin(async move {
        let mut connection = connect(options).await?;
        let judged = judge(&mut connection, needs_writable).await;
        let _ = connection.close().await; // the server notices
        judged
    })
}

/// Leaves out `extra_float_digits`, which poolers refuse.
pub(super) async fn connect(options: PgConnectOptions) -> Result<PgConnection, sqlx::Error> {
    let options = with_provider(options).application_name("postrider");
    options.extra_float_digits(None).disable_statement_logging().connect().await
}

/// Judges a server as libpq does. The session must not have changed `default_transaction_read_only`.
pub(crate) async fn judge(connection: &mut PgConnection, needs_writable: bool) -> Result<(), Unfit> {
    let shown = sqlx::raw_sql("show in_hot_standby; show default_transaction_read_only").fetch_all(connection).await?;
    let is_on = |row: usize| {
        Ok::<_, sqlx::Error>(shown.get(row).ok_or(sqlx::Error::RowNotFound)?.try_get::<&str, _>(0)? == "on")
    };
    match (is_on(0)?, is_on(1)?) {
        (true, _) => Err(Unfit::Standby),
        (false, true) if needs_writable => Err(Unfit::Fenced),
        (false, _) => Ok(()),
    }
}
