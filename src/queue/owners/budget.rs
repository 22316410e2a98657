//! Keeps a channel's own rate limit over all replicas.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use postrider_actors::ChannelName;
use sqlx::PgConnection;

/// Takes up to `slots` attempts from the number that the channel may begin now. If there are none, returns how long
/// until there is one. A negative number of `slots` gives back what was not used.
pub(in crate::queue) async fn take_rate_tokens(
    connection: &mut PgConnection,
    channel: &ChannelName,
    per_second: NonZeroU32,
    slots: f64,
) -> Result<Result<NonZeroUsize, Duration>, sqlx::Error> {
    let rate = f64::from(per_second.get());
    let (taken, left): (i32, f64) = sqlx::query_as(
        "insert into postrider.delivery_lanes as l (channel, owner, turn_at, begun, tokens)
         values ($1, '', 'infinity', least($2, 1), 1 - least($2, 1))
             on conflict (channel, owner) do update
            set (begun, tokens, tokens_at) = (
                select least($2, floor(now.tokens))::integer, now.tokens - least($2, floor(now.tokens)), statement_timestamp()
                  from (select least($4, l.tokens + $3 * greatest(0, extract(epoch from statement_timestamp() - l.tokens_at)
                                                                     ::double precision)) as tokens) now)
      returning l.begun, l.tokens",
    )
    .bind(channel.as_str())
    .bind(slots)
    .bind(rate)
    .bind((rate / 10.0).max(1.0))
    .fetch_one(connection)
    .await?;
    let taken = usize::try_from(taken).ok().and_then(NonZeroUsize::new);
    Ok(taken.ok_or_else(|| Duration::from_secs_f64(((1.0 - left) / rate).clamp(0.001, 1.0))))
}
