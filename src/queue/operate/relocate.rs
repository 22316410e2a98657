//! Moves unfinished deliveries to another channel, after a kind of delivery was renamed, split or given up.

use std::collections::BTreeMap;
use std::sync::Arc;

use postrider_actors::{ChannelName, DeliveryId};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::model::sqlstate::has_code;
use crate::queue::operate::action_log::BatchedAction;
use crate::queue::operate::single::Operator;
use crate::queue::ordering::abandon::take_keys_within_row_limit;
use crate::queue::restore::mail::own_due_at;

/// The most unordered deliveries, and the most ordering keys, that one step moves.
const BATCH_SIZE: i64 = 1000;
/// The most ordered deliveries that one step moves, unless a single key has more.
const MAX_ORDERED_PER_STEP: i64 = 20_000;
/// Shorter than PostgreSQL's deadlock_timeout, so that a host that records to a key in both channels is never ended to
/// resolve a deadlock.
const SET_LOCK_TIMEOUT_SQL: &str = "set local lock_timeout = '500ms'";
/// The most tries of one step, if a host is in its way.
const MAX_TRIES: u32 = 8;

/// The progress of a move. Pass it to the next step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Relocation {
    /// Deliveries moved so far.
    pub moved: u64,
    /// Ordering keys that were not moved. Either a delivery of the key is being attempted or changed, or the key has a
    /// failure and the other channel has unfinished deliveries of the same key. Move again later.
    pub keys_left: u64,
    /// Whether every key was looked at.
    pub done: bool,
    last_key: String,
    /// Sorted. If there is a list, no other delivery moves.
    only: Option<Arc<[Uuid]>>,
    /// The deliveries for the steps that move unordered ones. The first step lists them, and a long list is followed by
    /// another.
    unordered: Option<Arc<[Uuid]>>,
    /// How many of `unordered` have had their step.
    seen: usize,
    /// Set by the first step that moves a delivery.
    log_entry: Option<BatchedAction>,
}

impl Relocation {
    /// Begins a move of the deliveries that an operator has confirmed. An ordering key that also has others stays.
    #[doc(hidden)]
    pub fn only(ids: &[DeliveryId]) -> Self {
        let mut ids: Vec<Uuid> = ids.iter().map(|id| id.as_uuid()).collect();
        ids.sort_unstable();
        Self { only: Some(ids.into()), ..Self::default() }
    }

    fn can_move(&self, id: Uuid) -> bool {
        self.only.as_ref().is_none_or(|only| only.binary_search(&id).is_ok())
    }
}

/// Takes one step of moving the pending and failed deliveries of channel `from` to channel `to`, in a transaction of
/// its own. Begin with the default [`Relocation`], and repeat until it is `done`. Deliveries that are being attempted
/// or have ended stay.
///
/// The deliveries keep their id, payload, age and attempts, so `to` must understand their payloads. An ordering key
/// moves as a whole and in its order, behind the deliveries that `to` has with the same key. Dedup keys are removed.
/// In a restored database, mail that was set aside then waits for the hold of its new channel.
/// Records a `deliveries_moved` event with the operator's name.
///
/// # Errors
/// The database failed, or a host held a key in `to` for some seconds. The step did nothing and can be repeated.
pub async fn relocate(
    connection: &mut PgConnection,
    channels: (&ChannelName, &ChannelName),
    so_far: Relocation,
    by: &Operator,
) -> Result<Relocation, sqlx::Error> {
    let mut tries = 1;
    loop {
        match move_next_batch(&mut *connection, channels, &so_far, by).await {
            Err(error) if tries < MAX_TRIES && is_lock_conflict(&error) => tries += 1,
            ended => return ended,
        }
    }
}

/// Whether a host that is creating a key was in the way (55P03, 40P01). Neither side has waited long for the other.
fn is_lock_conflict(error: &sqlx::Error) -> bool {
    has_code(error, &["55P03", "40P01"])
}

/// Moves one batch and returns the new progress. The unordered deliveries move first, and then the ordering keys.
async fn move_next_batch(
    connection: &mut PgConnection,
    (from, to): (&ChannelName, &ChannelName),
    so_far: &Relocation,
    by: &Operator,
) -> Result<Relocation, sqlx::Error> {
    if from == to {
        return Ok(Relocation { done: true, ..so_far.clone() });
    }
    let unordered = match so_far.unordered.as_ref().or(so_far.only.as_ref()) {
        Some(listed) => Arc::clone(listed),
        None => find_unordered(connection, from).await?.into(),
    };
    let mut progress = Relocation { unordered: Some(Arc::clone(&unordered)), ..so_far.clone() };

    let mut transaction = Connection::begin(connection).await?;
    if so_far.seen < unordered.len() {
        progress.seen = unordered.len().min(so_far.seen + BATCH_SIZE as usize);
        progress.moved += move_unordered(&mut transaction, from, to, &unordered[so_far.seen..progress.seen]).await?;

        // Hosts have gone on recording during a long list, so the next step makes another.
        let has_ended_long_list = progress.seen == unordered.len() && unordered.len() >= BATCH_SIZE as usize;
        if has_ended_long_list && so_far.only.is_none() && progress.moved > so_far.moved {
            (progress.unordered, progress.seen) = (None, 0);
        }
    } else {
        sqlx::query(SET_LOCK_TIMEOUT_SQL).execute(&mut *transaction).await?;
        move_keys(&mut transaction, (from, to), &mut progress).await?;
    }

    if progress.moved > so_far.moved {
        let count = progress.moved - so_far.moved;
        let payload = json!({ "from": from.as_str(), "to": to.as_str(), "count": count });
        let by = by.with_action(progress.log_entry.get_or_insert_with(BatchedAction::new).clone());
        by.log_batch(&mut transaction, "deliveries_moved", &[], payload).await?;
    }
    transaction.commit().await?;
    Ok(progress)
}

/// Lists the unfinished deliveries without an ordering key. A search for each batch would pass all others each time.
async fn find_unordered(connection: &mut PgConnection, channel: &ChannelName) -> Result<Vec<Uuid>, sqlx::Error> {
    let find = sqlx::query_scalar(
        "select array(select d.id from postrider.deliveries d
                       where d.channel = $1 and d.status in ('pending', 'failed') and d.ordering_key is null
                       order by d.id)",
    );
    find.bind(channel.as_str()).persistent(false).fetch_one(connection).await
}

/// Moves those of `ids` that have no ordering key, and returns their number. Skips those with a running lease.
async fn move_unordered(
    connection: &mut PgConnection,
    from: &ChannelName,
    to: &ChannelName,
    ids: &[Uuid],
) -> Result<u64, sqlx::Error> {
    let moved = sqlx::query(concat! {
        "with chosen as materialized (
             select d.id, ", own_due_at!(), " as due_at
               from postrider.deliveries d
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = any ($3) and (d.channel = $1 and d.status in ('pending', 'failed') and d.ordering_key is null) is true
                and (d.claim_token is null or d.due_at <= pg_catalog.statement_timestamp())
                for no key update skip locked)
         update postrider.deliveries d
            set channel = $2, claim_token = null, claimable = true, parked = false, dedup_key = null, dedup_after = null,
                due_at = c.due_at, ready_at = greatest(c.due_at, pg_catalog.statement_timestamp())
           from chosen c
          where d.id = c.id"
    })
    .bind(from.as_str())
    .bind(to.as_str())
    .bind(ids)
    .persistent(false)
    .execute(connection)
    .await?;
    Ok(moved.rows_affected())
}

/// A key whose row is locked.
#[derive(sqlx::FromRow)]
struct LockedKey {
    ordering_key: String,
    last_ordinal: i64,
    unfinished: i64,
}

/// An unfinished delivery of a key, locked too.
#[derive(sqlx::FromRow)]
struct LockedDelivery {
    id: Uuid,
    ordering_key: String,
    failed: bool,
    under_way: bool,
}

/// Locks the next keys, then their unfinished deliveries, then the same keys in the other channel. It waits only for a
/// host that is creating one of these keys there.
async fn move_keys(
    connection: &mut PgConnection,
    (from, to): (&ChannelName, &ChannelName),
    so_far: &mut Relocation,
) -> Result<(), sqlx::Error> {
    let candidates = read_next_keys(&mut *connection, from, &so_far.last_key).await?;
    let next_keys = take_keys_within_row_limit(candidates, MAX_ORDERED_PER_STEP);
    let Some(last) = next_keys.last() else {
        so_far.done = true;
        return Ok(());
    };
    so_far.last_key.clone_from(last);

    let mut members: BTreeMap<String, Vec<LockedDelivery>> = BTreeMap::new();
    let locked = lock_keys(&mut *connection, from, &next_keys).await?;
    for member in lock_deliveries(&mut *connection, from, &locked).await? {
        members.entry(member.ordering_key.clone()).or_default().push(member);
    }

    // A delivery is missing if another session has locked it, or if it has ended but its key is not unblocked yet.
    let can_move_whole = |key: &LockedKey| {
        let found = members.get(&key.ordering_key).map(Vec::as_slice).unwrap_or_default();
        found.len() as i64 == key.unfinished
            && found.iter().all(|member| !member.under_way && so_far.can_move(member.id))
    };
    let movable_keys: Vec<String> = locked.into_iter().filter(can_move_whole).map(|key| key.ordering_key).collect();

    let mut moves = KeyMoves::default();
    for target in lock_or_create_keys(&mut *connection, to, &movable_keys).await? {
        let moving = members.remove(&target.ordering_key).unwrap_or_default();
        // A failure must be the first of its key, because a retry makes it claimable at once.
        if target.unfinished == 0 || !moving.iter().any(|member| member.failed) {
            moves.add(&target, &moving);
        }
    }

    so_far.moved += moves.ids.len() as u64;
    so_far.keys_left += (next_keys.len() - moves.keys.len()) as u64;
    moves.apply(connection, from, to).await
}

/// The next keys with unfinished deliveries, and how many each has.
async fn read_next_keys(
    connection: &mut PgConnection,
    channel: &ChannelName,
    after: &str,
) -> Result<Vec<(String, i64)>, sqlx::Error> {
    sqlx::query_as(
        "select o.ordering_key, o.unfinished
           from postrider.delivery_orderings o
          where o.channel = $1 and o.ordering_key > $2 and o.unfinished > 0
          order by o.ordering_key
          limit $3",
    )
    .bind(channel.as_str())
    .bind(after)
    .bind(BATCH_SIZE)
    .persistent(false)
    .fetch_all(connection)
    .await
}

async fn lock_keys(
    connection: &mut PgConnection,
    channel: &ChannelName,
    keys: &[String],
) -> Result<Vec<LockedKey>, sqlx::Error> {
    sqlx::query_as(
        "select o.ordering_key, o.last_ordinal, o.unfinished
           from postrider.delivery_orderings o
          where o.channel = $1 and o.ordering_key = any ($2)
            and o.draws < 16 -- otherwise this transaction has recorded more than the row says
            for update skip locked",
    )
    .bind(channel.as_str())
    .bind(keys)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// Locks the unfinished deliveries of `keys` and returns them in their order within each key.
async fn lock_deliveries(
    connection: &mut PgConnection,
    channel: &ChannelName,
    keys: &[LockedKey],
) -> Result<Vec<LockedDelivery>, sqlx::Error> {
    sqlx::query_as(
        "select d.id, d.ordering_key, d.status = 'failed' as failed,
                d.claim_token is not null and d.due_at > pg_catalog.statement_timestamp() as under_way
           from postrider.deliveries d
          where d.channel = $1 and d.ordering_key = any ($2) and d.status in ('pending', 'failed')
          order by d.ordering_key, d.ordinal
            for no key update skip locked",
    )
    .bind(channel.as_str())
    .bind(keys.iter().map(|key| key.ordering_key.as_str()).collect::<Vec<_>>())
    .persistent(false)
    .fetch_all(connection)
    .await
}

async fn lock_or_create_keys(
    connection: &mut PgConnection,
    channel: &ChannelName,
    keys: &[String],
) -> Result<Vec<LockedKey>, sqlx::Error> {
    sqlx::query(
        "insert into postrider.delivery_orderings (channel, ordering_key, last_ordinal, unfinished)
         select $1, k.name, 0, 0 from pg_catalog.unnest($2::text[]) as k (name) order by k.name collate \"C\"
             on conflict do nothing",
    )
    .bind(channel.as_str())
    .bind(keys)
    .persistent(false)
    .execute(&mut *connection)
    .await?;
    lock_keys(connection, channel, keys).await
}

/// The keys that move, and the new place of each delivery, in columns.
#[derive(Default)]
struct KeyMoves {
    keys: Vec<String>,
    ids: Vec<Uuid>,
    ordinals: Vec<i64>,
    heads: Vec<bool>,
    delivery_keys: Vec<String>,
}

impl KeyMoves {
    fn add(&mut self, target: &LockedKey, moving: &[LockedDelivery]) {
        self.keys.push(target.ordering_key.clone());
        for (member, position) in moving.iter().zip(1..) {
            self.ids.push(member.id);
            self.ordinals.push(target.last_ordinal + position);
            self.heads.push(target.unfinished == 0 && position == 1);
            self.delivery_keys.push(target.ordering_key.clone());
        }
    }

    /// Writes the moves. A key that waits for the end of a cancelled attempt's lease still does so in the new channel.
    async fn apply(
        self,
        connection: &mut PgConnection,
        from: &ChannelName,
        to: &ChannelName,
    ) -> Result<(), sqlx::Error> {
        // 1. Add the deliveries to the counters of the new channel's keys.
        sqlx::query(
            "update postrider.delivery_orderings t
                set last_ordinal = t.last_ordinal + o.unfinished, unfinished = t.unfinished + o.unfinished,
                    held_until = greatest(t.held_until, o.held_until), released_at = pg_catalog.statement_timestamp()
               from postrider.delivery_orderings o
              where t.channel = $2 and t.ordering_key = any ($3) and o.channel = $1 and o.ordering_key = t.ordering_key",
        )
        .bind(from.as_str())
        .bind(to.as_str())
        .bind(&self.keys)
        .persistent(false)
        .execute(&mut *connection)
        .await?;

        // 2. Move the deliveries to their new places.
        sqlx::query(concat! {
            "update postrider.deliveries d
                set channel = $1, ordinal = m.ordinal, claimable = m.head, parked = false, claim_token = null,
                    due_at = greatest(", own_due_at!(), ", t.held_until),
                    ready_at = greatest(", own_due_at!(), ", t.held_until, pg_catalog.statement_timestamp())
               from unnest($2::uuid[], $3::text[], $4::bigint[], $5::boolean[]) as m (id, ordering_key, ordinal, head)
               join postrider.delivery_orderings t on t.channel = $1 and t.ordering_key = m.ordering_key
              where d.id = m.id"
        })
        .bind(to.as_str())
        .bind(&self.ids)
        .bind(&self.delivery_keys)
        .bind(&self.ordinals)
        .bind(&self.heads)
        .persistent(false)
        .execute(&mut *connection)
        .await?;

        // 3. Delete the keys of the old channel. A key that still waits for the end of a lease is only emptied.
        sqlx::query(
            "with empty as (
                 update postrider.delivery_orderings
                    set unfinished = 0
                  where channel = $1 and ordering_key = any ($2) and held_until >= pg_catalog.statement_timestamp())
             delete from postrider.delivery_orderings
              where channel = $1 and ordering_key = any ($2) and held_until < pg_catalog.statement_timestamp()",
        )
        .bind(from.as_str())
        .bind(&self.keys)
        .persistent(false)
        .execute(connection)
        .await?;
        Ok(())
    }
}
