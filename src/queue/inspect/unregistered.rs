//! Finds channels that have deliveries but are not registered here. They were given up, are not deployed yet, or belong
//! to another program.

use std::sync::Mutex;

use postrider_actors::{ChannelName, PendingCount};
use sqlx::PgConnection;

use crate::model::mutex::IgnorePoison;
use crate::queue::inspect::channels::channels_with_rows;
use crate::queue::inspect::pending::count_pending;

/// The pending deliveries of these channels at the last count. Nothing here claims, fails or deletes them.
#[derive(Debug, Default)]
pub(in crate::queue) struct UnregisteredChannels(Mutex<Vec<PendingCount>>);

impl UnregisteredChannels {
    pub(in crate::queue) async fn refresh(
        &self,
        connection: &mut PgConnection,
        registered: &[ChannelName],
    ) -> Result<(), sqlx::Error> {
        let with_rows = channels_with_rows(&mut *connection).await?;
        let names: Vec<ChannelName> = with_rows.iter().filter_map(|name| name.parse().ok()).collect();
        let others: Vec<ChannelName> = names.into_iter().filter(|name| !registered.contains(name)).collect();
        let mut counts = if others.is_empty() { Vec::new() } else { count_pending(connection, &others).await? };
        counts.retain(|count| count.pending > 0);
        let mut last = self.0.locked();
        for count in &counts {
            if !last.iter().any(|known| known.channel == count.channel) {
                let PendingCount { channel, pending, .. } = count;
                tracing::warn!(
                    %channel,
                    pending,
                    "deliveries stay pending: their channel is not registered in this program, so another one must \
                     send them"
                );
            }
        }
        *last = counts;
        Ok(())
    }

    pub(in crate::queue) fn last_counts(&self) -> Vec<PendingCount> {
        self.0.locked().clone()
    }
}
