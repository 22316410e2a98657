//! A host's session that locks rows that Postrider writes to, and keeps them locked.

use std::time::Duration;

use sqlx::{ConnectOptions, Connection};

use crate::fault::{FaultKind, Scope};
use crate::logins::OTHER_HOST;
use crate::nemesis::ChaosFixture;
use crate::settings::lease;
use support::SeededRng;

/// How long to look for rows to lock. There is not always a delivery in flight, nor an owner with a lane.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const SEARCH_PAUSE: Duration = Duration::from_millis(5);

/// Rows that a host can lock.
#[derive(Debug, Clone, Copy)]
enum Rows {
    /// Deliveries in flight: no outcome can be recorded before the lock ends.
    Deliveries,
    /// Keys with a delivery in flight: the next delivery becomes claimable when that one ends.
    Keys,
    /// Lanes of owners, which claims and recordings update.
    Lanes,
}

impl Rows {
    const fn kind(self) -> FaultKind {
        match self {
            Self::Deliveries => FaultKind::DeliveriesLocked,
            Self::Keys => FaultKind::KeysLocked,
            Self::Lanes => FaultKind::LanesLocked,
        }
    }

    /// Takes only what is free, so that the locks begin when the statement returns.
    const fn lock(self) -> &'static str {
        match self {
            Self::Deliveries => {
                "select id::text from postrider.deliveries where claim_token is not null limit 3 for update skip locked"
            }
            Self::Keys => {
                "select k.ordering_key from postrider.delivery_orderings k
                  where exists (select from postrider.deliveries d
                                 where d.channel = k.channel and d.ordering_key = k.ordering_key
                                   and d.claim_token is not null)
                  limit 3 for update of k skip locked"
            }
            Self::Lanes => "select owner from postrider.delivery_lanes limit 3 for update skip locked",
        }
    }
}

pub async fn lock_deliveries(world: &ChaosFixture, rng: &mut SeededRng) {
    lock_rows(world, rng, Rows::Deliveries).await;
}

pub async fn lock_keys(world: &ChaosFixture, rng: &mut SeededRng) {
    lock_rows(world, rng, Rows::Keys).await;
}

pub async fn lock_lanes(world: &ChaosFixture, rng: &mut SeededRng) {
    lock_rows(world, rng, Rows::Lanes).await;
}

/// Locks a few of `rows`, keeps them for seconds, and commits or rolls back.
async fn lock_rows(world: &ChaosFixture, rng: &mut SeededRng, rows: Rows) {
    let lease = u64::try_from(lease().as_millis()).unwrap();
    let longest = if world.size.long { lease * 3 } else { lease };
    let (lasts, commits) = (rng.millis_between(1000, longest), rng.percent_chance(50));
    let mut connection = {
        let cluster = world.cluster.lock().await;
        cluster.options().application_name(OTHER_HOST).connect().await.unwrap()
    };
    // An error comes from another fault, in the database. It ends the locks, so this fault does not count.
    let Ok(mut host) = connection.begin().await else { return };
    let give_up = world.clock.now() + SEARCH_TIMEOUT;
    let from = loop {
        let from = world.clock.now();
        match sqlx::query_scalar::<_, String>(rows.lock()).fetch_all(&mut *host).await {
            Ok(locked) if !locked.is_empty() => break from,
            Ok(_) if from < give_up => tokio::time::sleep(SEARCH_PAUSE).await,
            _ => return,
        }
    };
    tokio::time::sleep(lasts).await;
    let ended = if commits { host.commit().await } else { host.rollback().await };
    if ended.is_ok() {
        // An outcome can wait for the lock as long as its process lives, so a lock alone explains no repeat.
        world.fault(rows.kind(), Scope::Harmless, from);
    }
}
