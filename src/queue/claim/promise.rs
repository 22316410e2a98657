//! Writes to a busy channel's row that this process polls for new deliveries, so that hosts need not send `NOTIFY`.

use postrider_actors::{ChannelName, QueueError};

use crate::queue::PgQueue;
use crate::queue::connection::plans::PlanCacheMode;
use crate::queue::connection::purpose::ConnectionUse;
use crate::queue::rows::interval;
use crate::queue::scheduler::POLLING_PROMISE_DURATION;

/// Call this before a claim: if it takes too long, no lease is lost.
pub(in crate::queue) async fn write_polling_promise(queue: &PgQueue, channel: &ChannelName) -> Result<(), QueueError> {
    let mut guard = queue.acquire_for_channel(channel, ConnectionUse::Claims, PlanCacheMode::Generic).await?;
    let promise = sqlx::query(
        "update postrider.channels c
            set watched_until = statement_timestamp() + $2
          where c.name = any (array(
                select w.name
                  from postrider.channels w
                 -- Neither a lock nor the disk or a standby may delay the next claim.
                 where w.name = $1 and set_config('synchronous_commit', 'off', true) is not null
                   for no key update skip locked))",
    );
    let result = promise.bind(channel.as_str()).bind(interval(POLLING_PROMISE_DURATION)).execute(guard.get()?).await;
    guard.finish(result.map(drop))
}
