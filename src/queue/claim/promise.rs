//! Writes to a busy channel's row that this process polls for new deliveries, so that hosts need not send `NOTIFY`.

use postrider_actors::{ChannelName, QueueError};

use crate::queue::PgQueue;
use crate::queue::connection::plans::Plans;
use crate::queue::connection::purpose::Use;
use crate::queue::rows::interval;
use crate::queue::scheduler::PROMISE;

/// Call this before a claim: if it takes too long, no lease is lost.
pub(in crate::queue) async fn promise(queue: &PgQueue, channel: &ChannelName) -> Result<(), QueueError> {
    let mut held = queue.connection_of(channel, Use::Claims, Plans::Once).await?;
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
    let answer = promise.bind(channel.as_str()).bind(interval(PROMISE)).execute(held.get()?).await;
    held.end(answer.map(drop))
}
