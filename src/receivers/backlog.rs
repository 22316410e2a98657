//! Shortens a receiver's backlog before an act that cancels all of it in one transaction.
//!
//! A cancel locks the ordering keys of its deliveries until the commit, and a host that records to such a key waits as long.

use postrider_actors::Reason;
use sqlx::{Connection, PgConnection};

use super::{Receiver, third_party};
use crate::queue::{self, InFlight};

/// The deliveries that one transaction cancels.
const BATCH: usize = 500;

/// Cancels unfinished deliveries in short transactions, until at most two batches are left. Call it outside a transaction.
///
/// The newest go first, so that no ordered delivery is sent after a gap. If it is interrupted, the receiver still exists, and
/// the same request goes on from there.
pub(crate) async fn shorten_backlog(
    connection: &mut PgConnection,
    Receiver { id, channel, .. }: &Receiver,
    reason: Reason,
) -> Result<(), sqlx::Error> {
    loop {
        let unfinished = queue::unfinished_of_owner(connection, channel, id).await?;
        if unfinished.len() <= 2 * BATCH {
            return Ok(());
        }
        for batch in unfinished[BATCH..].rchunks(BATCH) {
            let mut transaction = connection.begin_with(third_party::BEGIN).await?;
            queue::cancel_listed(&mut transaction, channel, batch, InFlight::Cancel, reason).await?;
            transaction.commit().await?;
        }
    }
}
