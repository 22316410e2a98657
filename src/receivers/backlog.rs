//! Shortens a receiver's backlog before an action that cancels all of it in one transaction.
//!
//! A cancel locks the ordering keys of its deliveries until the commit, and a host that records to such a key waits as
//! long.

use postrider_actors::Reason;
use sqlx::{Connection, PgConnection};

use super::Receiver;
use super::third_party;
#[cfg(feature = "http")]
use super::third_party::{LockRetries, is_lock_or_idle_timeout};
use crate::queue::{self, InFlightPolicy};

/// The deliveries that one transaction cancels.
const BATCH_SIZE: usize = 500;

/// Cancels unfinished deliveries in short transactions, until at most two batches are left. Call it outside a
/// transaction.
///
/// The newest go first, so that no ordered delivery is sent after a gap. If it is interrupted, the receiver still
/// exists, and the same request goes on from there.
pub(crate) async fn cancel_excess_backlog(
    connection: &mut PgConnection,
    receiver: &Receiver,
    reason: Reason,
) -> Result<(), sqlx::Error> {
    cancel_in_batches(connection, receiver, reason, &mut 0).await
}

/// Shortens the backlog before a removal, for a caller that does not repeat a transaction that met a lock. Adds the
/// deliveries that it cancels to `cancelled`, also if it fails later.
///
/// # Errors
/// The database failed, or a lock lasted for several seconds.
#[cfg(feature = "http")]
pub async fn prepare_removal(
    connection: &mut PgConnection,
    receiver: &Receiver,
    cancelled: &mut u64,
) -> Result<(), sqlx::Error> {
    shorten_backlog(connection, receiver, Reason::ReceiverRemoved, cancelled).await
}

/// Like [`prepare_removal`], for another reason.
///
/// # Errors
/// The database failed, or a lock lasted for several seconds.
#[cfg(feature = "http")]
pub async fn shorten_backlog(
    connection: &mut PgConnection,
    receiver: &Receiver,
    reason: Reason,
    cancelled: &mut u64,
) -> Result<(), sqlx::Error> {
    let mut retries = LockRetries::default();
    loop {
        let cancelled_before = *cancelled;
        let result = cancel_in_batches(connection, receiver, reason, cancelled).await;
        // A large backlog can meet several short locks, far apart. Only one lasting lock ends the work.
        if *cancelled > cancelled_before {
            retries = LockRetries::default();
        }

        match result {
            Err(error) if is_lock_or_idle_timeout(&error) && !queue::was_cut_off(&error) && retries.wait().await => {}
            done => return done,
        }
    }
}

async fn cancel_in_batches(
    connection: &mut PgConnection,
    Receiver { id, channel, .. }: &Receiver,
    reason: Reason,
    cancelled: &mut u64,
) -> Result<(), sqlx::Error> {
    loop {
        let unfinished = queue::unfinished_ids_of_owner(connection, channel, id).await?;
        if unfinished.len() <= 2 * BATCH_SIZE {
            return Ok(());
        }
        for batch in unfinished[BATCH_SIZE..].rchunks(BATCH_SIZE) {
            let mut transaction = connection.begin_with(third_party::BEGIN_SQL).await?;
            let count = queue::cancel_by_ids(&mut transaction, channel, batch, InFlightPolicy::Cancel, reason).await?;
            transaction.commit().await?;
            *cancelled += count;
        }
    }
}
