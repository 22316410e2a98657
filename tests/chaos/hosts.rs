//! Hosts that record events in transactions. Each notes how its commit was answered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use postrider::Recorder;
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::channel::{Happened, recording};
use crate::clock::Clock;
use crate::record::Log;
use crate::settings::Size;
use support::SeededRng;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub enum Fate {
    Committed,
    RolledBack,
    /// The connection broke during the commit.
    Unknown,
}

/// One delivery of one transaction.
#[derive(Debug, Clone, Serialize)]
pub struct Commit {
    pub delivery: Uuid,
    pub channel: usize,
    pub key: Option<String>,
    /// The delivery's place in commit order, drawn while the key's ordering row is locked.
    pub place: u64,
    pub fate: Fate,
    pub at: Duration,
}

/// The longest a transaction may take.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(4);

/// A host that gets no connection for this long has failed. It is the default of sqlx's pool.
pub const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(30);
const TOO_MANY_CONNECTIONS: &str = "53300";

/// Hosts may go on for at least this long after the storm, because some had to wait during it.
const LATE: Duration = Duration::from_secs(10);

pub struct Host {
    pub number: u64,
    pub options: PgConnectOptions,
    pub destination: String,
    pub clock: Clock,
    pub places: Arc<AtomicU64>,
    pub log: Arc<Log>,
}

impl Host {
    /// Spreads its transactions over the time of the storm. It goes on at that pace until `enough` is cancelled.
    pub async fn run(self, size: Size, enough: CancellationToken) {
        let mut rng = SeededRng::new(size.seed, 100 + self.number);
        let recorder = Recorder::new(recording());
        // Pauses take three quarters of the time. The rest is for statements that wait for locks or for the standby.
        let pause = u64::try_from(size.storm.as_millis()).unwrap() * 15 / 10 / size.transactions_per_host;
        let (mut connection, latest) = (None, self.clock.now() + size.storm + LATE.max(size.storm / 4));
        for made in 0_u64.. {
            // Do not hold the run up on a machine that is too busy for all transactions.
            if enough.is_cancelled() && (made >= size.transactions_per_host || self.clock.now() > latest) {
                return;
            }
            tokio::time::sleep(rng.millis_between(0, pause)).await;
            // A few keys get so many deliveries that these pile up during faults, and are then sent in runs.
            let keys = if rng.percent_chance(20) { size.keys / 50 } else { size.keys };
            let key = rng.percent_chance(75).then(|| format!("k{}", rng.below(keys.max(1))));
            let unordered = key.is_none() || rng.percent_chance(20);
            let happened = Happened { key, unordered, text: rng.next_u64(), destination: self.destination.clone() };
            let rolls_back = rng.percent_chance(5) || made == 1;
            connection = self.transaction(connection, &recorder, &happened, rolls_back).await;
        }
    }

    /// Tries again while the server is full, as a pool does. The session of a connection that the run has cut can still take up room.
    async fn connect(&self) -> Option<PgConnection> {
        let (from, mut was_refused) = (self.clock.now(), false);
        loop {
            let answer = tokio::time::timeout(TRANSACTION_TIMEOUT, self.options.connect()).await;
            let is_full = matches!(&answer, Ok(Err(sqlx::Error::Database(error)))
                if error.code().as_deref() == Some(TOO_MANY_CONNECTIONS));
            let waited = self.clock.now() - from;
            if !is_full || waited >= ACQUIRE_TIMEOUT {
                if was_refused {
                    self.log.waited_for_room(waited);
                }
                return answer.ok()?.ok();
            }
            was_refused = true;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns the connection if it can still be used.
    async fn transaction(
        &self,
        connection: Option<PgConnection>,
        recorder: &Recorder,
        happened: &Happened,
        rolls_back: bool,
    ) -> Option<PgConnection> {
        let mut connection = match connection {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let mut recorded: Option<(Vec<DeliveryId>, u64)> = None;
        let mut committing = false;
        let done = tokio::time::timeout(TRANSACTION_TIMEOUT, async {
            let mut transaction = connection.begin().await?;
            let made = recorder.record(&mut transaction, happened).await.map_err(std::io::Error::other)?;
            recorded = Some((made.deliveries.clone(), self.places.fetch_add(1, Ordering::SeqCst)));
            if rolls_back {
                return transaction.rollback().await;
            }
            committing = true;
            transaction.commit().await
        })
        .await;
        let fate = match (&done, committing) {
            (_, false) => Fate::RolledBack,
            (Ok(Ok(())), true) => Fate::Committed,
            _ => Fate::Unknown,
        };
        if let Some((deliveries, place)) = recorded {
            let at = self.clock.now();
            let channels = happened.key.iter().map(|_| 0).chain(happened.unordered.then_some(1));
            for (channel, delivery) in channels.zip(deliveries) {
                let key = happened.key.clone().filter(|_| channel == 0);
                self.log.commit(Commit { delivery: delivery.as_uuid(), channel, key, place, fate, at });
            }
        }
        matches!(done, Ok(Ok(()))).then_some(connection)
    }
}
