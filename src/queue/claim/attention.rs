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
/// The wait between looks that were promised grows by this for each delivery in a second, because larger claims cost less.
const LOOK_BY_RATE: Duration = Duration::from_micros(100);
const SHORTEST_LOOK: Duration = Duration::from_millis(5);
const LONGEST_LOOK: Duration = Duration::from_millis(20);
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
    /// Deliveries claimed in the second before.
    before: usize,
    promised_at: Option<Instant>,
    /// Whether a promise must be made or renewed.
    is_due: bool,
}

impl Attention {
    /// Notes a claim. Returns how soon to look again, if that was promised.
    pub(in crate::queue) fn claimed(&self, channel: &ChannelName, deliveries: usize) -> Option<Duration> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let new = Watched { since: now, claimed: 0, before: 0, promised_at: None, is_due: false };
        let watched = all.entry(channel.clone()).or_insert(new);
        if now - watched.since > SECOND {
            (watched.since, watched.before, watched.claimed) = (now, watched.claimed, 0);
        }
        watched.claimed += deliveries;
        watched.is_due = watched.claimed >= BUSY && watched.promised_at.is_none_or(|at| now - at > PROMISE / 2);
        let rate = u32::try_from(watched.claimed.max(watched.before)).unwrap_or(u32::MAX);
        let look = (LOOK_BY_RATE * rate).clamp(SHORTEST_LOOK, LONGEST_LOOK);
        watched.promised_at.filter(|at| now - *at < PROMISE + LATE_COMMIT).map(|_| look)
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

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_between_promised_looks_follows_the_rate_within_its_bounds() {
        let (attention, channel) = (Attention::default(), "busy".parse().unwrap());
        let claimed = |deliveries| attention.claimed(&channel, deliveries).map(|wait| wait.as_millis());
        assert_eq!(claimed(BUSY), None);
        assert!(attention.takes_promise(&channel));
        assert_eq!([claimed(0), claimed(70), claimed(5000)], [Some(5), Some(12), Some(20)]);
        for wait in [20, 5] {
            tokio::time::advance(SECOND + SHORTEST_LOOK).await;
            assert_eq!(claimed(0), Some(wait));
        }
        tokio::time::advance(PROMISE).await;
        assert_eq!(claimed(0), None);
    }
}
