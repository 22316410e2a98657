//! Measures how busy the machine is, so that the judge can tell its delays from Postrider's.

use std::time::Duration;

use sqlx::PgConnection;

use super::fixture::ProgressFixture;

const BETWEEN_PROBES: Duration = Duration::from_millis(20);
/// A timer's delay and a trivial statement may take this long together. A slower probe counts as a stall from its
/// start, because the replicas also waited for a core while the probe slept.
const TOLERANCE: Duration = Duration::from_millis(10);

/// Adds each stall to the history. It never returns.
///
/// The timer runs on the replicas' thread. The statement has its own connection and takes no lock, so that a wait for
/// Postrider's locks or pools does not count as a stall.
pub async fn watch(world: &ProgressFixture, mut connection: PgConnection) {
    loop {
        let start = world.log.now();
        tokio::time::sleep(BETWEEN_PROBES).await;
        sqlx::raw_sql("select 1").execute(&mut connection).await.unwrap();
        let end = world.log.now();
        if end - start > BETWEEN_PROBES + TOLERANCE {
            world.history.borrow_mut().stalls.push(start..end);
        }
    }
}
