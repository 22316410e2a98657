//! Makes notifications unnecessary while a channel is busy.
//!
//! PostgreSQL lets transactions that notify commit only one after another, which costs a service most when it is busiest. So
//! a process that claims many deliveries promises, in the channel's row, to look for more every few milliseconds. As long
//! as that promise lasts, the functions that record from SQL do not notify.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use postrider_actors::ChannelName;
use tokio::time::Instant;

use crate::queue::PgQueue;
use crate::queue::connection::by_channel::Use;
use crate::queue::connection::plans::Plans;
use crate::queue::rows::interval;

/// A channel with this many claimed deliveries in a second is busy.
const BUSY: usize = 50;
const SECOND: Duration = Duration::from_secs(1);
/// The wait between looks that were promised.
const LOOK: Duration = Duration::from_millis(20);
/// How long a promise lasts. It is renewed after half of that.
const PROMISE: Duration = Duration::from_secs(10);
/// Looks go on for this long after the promise, because a transaction may commit after it has relied on it.
const LATE_COMMIT: Duration = Duration::from_secs(2);

/// The promises of this process. If they are lost, deliveries are found by polling until the promise ends.
#[derive(Debug, Default)]
pub(in crate::queue) struct Attention(Mutex<HashMap<ChannelName, Watched>>);

#[derive(Debug, Clone, Copy)]
struct Watched {
    since: Instant,
    /// Deliveries claimed since then.
    claimed: usize,
    promised_at: Option<Instant>,
    /// Whether a promise must be made or renewed.
    is_due: bool,
}

impl Attention {
    /// Notes a claim. Returns how soon to look again, if that was promised.
    pub(in crate::queue) fn claimed(&self, channel: &ChannelName, deliveries: usize) -> Option<Duration> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let new = Watched { since: now, claimed: 0, promised_at: None, is_due: false };
        let watched = all.entry(channel.clone()).or_insert(new);
        if now - watched.since > SECOND {
            (watched.since, watched.claimed) = (now, 0);
        }
        watched.claimed += deliveries;
        watched.is_due = watched.claimed >= BUSY && watched.promised_at.is_none_or(|at| now - at > PROMISE / 2);
        watched.promised_at.filter(|at| now - *at < PROMISE + LATE_COMMIT).map(|_| LOOK)
    }

    /// Whether to make a promise now. It counts as made, so that an error is not repeated at each claim.
    fn takes_promise(&self, channel: &ChannelName) -> bool {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(watched) = all.get_mut(channel).filter(|watched| watched.is_due) else { return false };
        (watched.is_due, watched.promised_at) = (false, Some(Instant::now()));
        true
    }
}

/// Makes or renews a promise, if one is due. Call this before a claim: if it takes too long, no lease is lost. An error is
/// only logged, because then hosts go on notifying.
pub(in crate::queue) async fn promise_if_busy(queue: &PgQueue, channel: &ChannelName) {
    if queue.attention.takes_promise(channel)
        && let Err(error) = promise(queue, channel).await
    {
        tracing::debug!(%error, %channel, "cannot tell hosts that they need not notify");
    }
}

async fn promise(queue: &PgQueue, channel: &ChannelName) -> Result<(), postrider_actors::QueueError> {
    let mut held = queue.kept(channel, Use::Claims, Plans::Once).await?;
    let answer = sqlx::query(
        "update postrider.channels c
            set watched_until = statement_timestamp() + $2
          where c.name = any (array(
                select w.name
                  from postrider.channels w
                 -- Neither a lock nor the disk or a standby may delay the next claim.
                 where w.name = $1 and set_config('synchronous_commit', 'off', true) is not null
                   for no key update skip locked))",
    )
    .bind(channel.as_str())
    .bind(interval(PROMISE))
    .execute(held.get()?)
    .await
    .map(drop);
    held.end(answer)
}
