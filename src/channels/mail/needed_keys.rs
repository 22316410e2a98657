//! Finds the seal keys that mail and simple messages need: those that wait, and those that an operator can retry.

use sqlx::PgConnection;

use crate::channels::simple::payload::MARKER_FIELD;
use crate::model::error_kinds::MISSING_SEAL_KEY;
use crate::model::names;
use crate::queue::replicas;

/// The most deliveries that are read of each kind in a channel: the oldest, the newest, those that lacked a key, and
/// the delayed ones that were recorded first.
const MAX_SAMPLED_DELIVERIES: i64 = 500;
/// The most failed or cancelled deliveries that are passed at each end, in search of those that are still sealed.
const MAX_SCANNED_DELIVERIES: i64 = 20_000;

/// A key that messages of one channel are sealed with.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NeededKey {
    /// As [`SealKey::id`](super::SealKey::id) returns it.
    pub id: String,
    /// The channel.
    pub channel: String,
    /// The pending deliveries that were found. There may be more.
    pub waiting: i64,
    /// The failed and cancelled deliveries that were found. There may be more.
    pub retryable: i64,
    /// Whether a running replica of the channel has the key. `None` if the channel has none.
    pub is_at_hand: Option<bool>,
}

/// Lists the keys. The cost grows only with the number of delayed deliveries.
///
/// # Errors
/// The database failed.
pub async fn needed_keys(connection: &mut PgConnection) -> Result<Vec<NeededKey>, sqlx::Error> {
    // A seal begins with one byte of version and eight of the key's id, which are twelve characters of base64. A large
    // seal is in a body, and the payload has an empty text for it.
    //
    // $1: the built-in mail channels. $2: the error of a missing seal key. $3: the size of each sample. $4: the field
    // that marks a sealed payload in a host's own channel. $5: the limit of each scan.
    //
    // A delayed delivery has the end of its delay in `status_since`, so only its id tells when it was sealed.
    let rows: Vec<(String, String, i64, i64)> = sqlx::query_as(
        "select pg_catalog.encode(pg_catalog.substr(s.head, 2, 8), 'hex'), c.name,
                pg_catalog.count(*) filter (where s.is_pending), pg_catalog.count(*) filter (where not s.is_pending)
           from (select pg_catalog.unnest($1::text[])
                 union
                 select o.name from postrider.channels o where o.name <> all (postrider.built_in_channels())) as c (name)
          cross join lateral (
                (select d.id from postrider.deliveries d where d.channel = c.name and d.status = 'pending'
                  order by d.status_since, d.id limit $3)
                union
                (select d.id from postrider.deliveries d where d.channel = c.name and d.status = 'pending'
                  order by d.status_since desc, d.id desc limit $3)
                union
                (select later.id
                   from (select d.id from postrider.deliveries d
                          where d.channel = c.name and d.status = 'pending' and d.status_since > pg_catalog.statement_timestamp()
                         -- Planner hint: with the offset, the order cannot choose the index of all ids.
                         offset 0) later
                  order by later.id limit $3)
                union
                (select d.id from postrider.deliveries d
                  where d.channel = c.name and d.status = 'pending' and d.last_error = $2 limit $3)
                union
                (select ended.id
                   from (values ('failed'), ('cancelled')) as t (status)
                  cross join lateral (
                        (select o.id
                           from (select d.id, d.payload from postrider.deliveries d
                                  where d.channel = c.name and d.status = t.status order by d.status_since, d.id limit $5) o
                          where o.payload -> 'message' ? 'sealed' limit $3)
                        union all
                        (select n.id
                           from (select d.id, d.payload from postrider.deliveries d
                                  where d.channel = c.name and d.status = t.status
                                  order by d.status_since desc, d.id desc limit $5) n
                          where n.payload -> 'message' ? 'sealed' limit $3)) ended)) as w
          cross join lateral (
                select case when p.start = ''
                            then (select pg_catalog.substr(b.content, 1, 9) from postrider.bodies b where b.id = d.event_id)
                            when p.start ~ '^[A-Za-z0-9+/]{12}$' then pg_catalog.decode(p.start, 'base64') end as head,
                       d.status = 'pending' as is_pending
                  from postrider.deliveries d,
                       -- Planner hint: with `offset 0`, `start` and `head` are computed once, not for each use.
                       lateral (select pg_catalog.left(d.payload #>> '{message,sealed}', 12) as start offset 0) as p
                 where d.id = w.id and (d.channel = any ($1) or d.payload ? $4)
                offset 0) as s
          where s.head is not null
          group by 1, 2
          order by 1, 2",
    )
    .bind([names::EMAIL, names::ANNOUNCEMENT].as_slice())
    .bind(MISSING_SEAL_KEY.name())
    .bind(MAX_SAMPLED_DELIVERIES)
    .bind(MARKER_FIELD)
    .bind(MAX_SCANNED_DELIVERIES)
    .fetch_all(&mut *connection)
    .await?;

    let replicas = replicas(connection).await?;
    let to_needed_key = |(id, channel, waiting, retryable): (String, String, i64, i64)| {
        let is_at_hand = replicas.any_has_setting(&channel, "--seal-key", &id);
        NeededKey { id, channel, waiting, retryable, is_at_hand }
    };
    Ok(rows.into_iter().map(to_needed_key).collect())
}
