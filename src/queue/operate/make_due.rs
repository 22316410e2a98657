//! Makes deliveries due now that wait for a later time.
//!
//! Every statement here keeps two rules. No delivery becomes due before its ordering key is free, at `held_until`. The
//! lane of a held owner keeps the time of its next probe.
//!
//! The end of a hold, an automatic hold, a pause or a receiver's request to wait sets `l.stands`. It stays set until
//! the lane's slow start begins.
//!
//! `d.status <> 'succeeded'` is a [planner hint](crate::queue::connection::plans), which allows the index
//! `deliveries_by_owner`.

use postrider_actors::{ChannelName, DeliveryId, Reason, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::model::outage::MIN_WAIT_TO_BRING_FORWARD;
use crate::queue::operate::action_log::BatchedAction;
use crate::queue::operate::redirect::refresh_destinations;
use crate::queue::operate::single::{OperateError, Operator, lock_delivery, log_delivery_action};
use crate::queue::owners::probes::make_next_probe;
use crate::queue::restore::mail::is_set_aside;
use crate::queue::rows::interval;
use crate::queue::scheduler::{EndedOutages, OutageScope};
use crate::queue::sql::{has_one_of_causes, is_ready, key_times};

/// The most deliveries that one statement makes due.
const BATCH_SIZE: i64 = 1000;
/// The most deliveries that a redirect makes due.
const MAX_DUE_IN_REDIRECT: i64 = 5 * BATCH_SIZE;

/// Makes one pending delivery due now. Unlike [`make_all_due`], it also ends a delay that the delivery was recorded
/// with. Returns false if neither it nor its owner waits for a time. Otherwise records a `delivery_made_due` event with
/// the operator's name.
///
/// # Errors
/// There is no such delivery, it is not pending, or the database failed.
pub async fn send_now(connection: &mut PgConnection, id: DeliveryId, by: &Operator) -> Result<bool, OperateError> {
    let mut transaction = Connection::begin(connection).await?;
    let (status, ordered) = lock_delivery(&mut transaction, id).await?;
    if status != Status::Pending {
        return Err(OperateError::NotAllowed { id, status, ordered, wish: "sent now" });
    }
    refresh_destinations(&mut transaction, &[id.as_uuid()], by).await?;

    // A customer can ask for this too, so the lane keeps its failures: a receiver that fails every attempt gets only
    // this delivery.
    let end_owner_wait = sqlx::query(
        "update postrider.delivery_lanes l
            set turn_at = pg_catalog.statement_timestamp()
          where (channel, owner) in (
                select l.channel, l.owner
                  from postrider.delivery_lanes l
                 where (l.channel, l.owner) = (select d.channel, d.owner from postrider.deliveries d where d.id = $1)
                   and l.stands and l.turn_at > pg_catalog.statement_timestamp()
                   and not exists (select from postrider.delivery_holds h where h.channel = l.channel and h.owner = l.owner)
                 order by l.owner
                   for no key update)",
    );
    let mut changed = end_owner_wait.bind(id.as_uuid()).execute(&mut *transaction).await?.rows_affected();

    let end_delivery_wait = sqlx::query(concat! {
        "with later as materialized (
             select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until) as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              where d.id = $1
                and d.status = 'pending' and d.claim_token is null
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
                for no key update of d skip locked)
         update postrider.deliveries d
            set due_at = l.at, ready_at = l.at,
                -- In a held copy, the mail must not be set aside again.
                recorded_in = d.tableoid, recorded_on = postrider.this_database()
           from later l
          where d.id = l.id
      returning d.id"
    });
    changed += end_delivery_wait.bind(id.as_uuid()).execute(&mut *transaction).await?.rows_affected();
    changed += u64::from(make_next_probe(&mut transaction, id).await?);

    if changed > 0 {
        log_delivery_action(&mut transaction, "delivery_made_due", id, by).await?;
    }
    transaction.commit().await?;
    Ok(changed > 0)
}

/// Makes up to `limit` deliveries of an owner due whose last attempt ended with one of `reasons`. No operator does
/// this, so it records no event.
pub(crate) async fn make_deferred_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    reasons: &[Reason],
    limit: i64,
) -> Result<(), sqlx::Error> {
    let reasons: Vec<String> = reasons.iter().map(Reason::to_string).collect();
    let deferred = sqlx::query(concat! {
        "with later as materialized (
             select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until) as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              where d.channel = $1 and d.owner = $2 and d.last_error = any ($3)
                -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
                and d.status = 'pending' and d.status <> 'succeeded' and d.claim_token is null
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
              limit $4
                for no key update of d skip locked)
         update postrider.deliveries d
            set due_at = l.at, ready_at = l.at
           from later l
          where d.id = l.id
      returning d.id"
    });
    deferred.bind(channel.as_str()).bind(owner).bind(reasons).bind(limit).execute(connection).await.map(drop)
}

/// Makes up to 1,000 retries of [outages that have ended](crate::model::outage) due. Returns the outages that may have
/// more. Unlike an operator's call, this keeps each Retry-After, lane and URL, and records no event.
pub(in crate::queue) async fn bring_retries_forward(
    connection: &mut PgConnection,
    channel: &ChannelName,
    outages: &EndedOutages,
) -> Result<EndedOutages, sqlx::Error> {
    // The search comes first and locks nothing, because it may read many rows, and a login may need one.
    let ids = find_outage_retries(connection, channel, outages).await?;
    if ids.is_empty() {
        return Ok(EndedOutages::new());
    }

    let statement = sqlx::query(concat! {
        "with later as materialized (
             select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until, d.earliest_retry_at) as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              where d.id = any ($1) and d.earliest_retry_at is not null and not d.was_brought_forward
                and d.status = 'pending' and d.claim_token is null
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until, d.earliest_retry_at)
                for no key update of d skip locked)
         update postrider.deliveries d
            set due_at = l.at, ready_at = l.at, was_brought_forward = true, regular_retry_at = d.due_at
           from later l
          where d.id = l.id
      returning d.id"
    });
    let moved = statement.bind(&ids).execute(connection).await?.rows_affected();

    // If no retry has moved, another session has locked the rows, and the search would find them again.
    let may_have_more = ids.len() as i64 == BATCH_SIZE && moved > 0;
    Ok(if may_have_more { outages.clone() } else { EndedOutages::new() })
}

/// Finds the retries that `outages` allow to bring forward. `$2` is the minimum wait that a retry must have left, and
/// `$3` the size of a batch. `$4` is the time of the provider's outage, or else `$4` and `$5` list the owners and the
/// times of their outages.
async fn find_outage_retries(
    connection: &mut PgConnection,
    channel: &ChannelName,
    outages: &EndedOutages,
) -> Result<Vec<Uuid>, sqlx::Error> {
    let search = if let Some(since) = outages.get(&OutageScope::Provider) {
        // The condition on the error allows the index deliveries_in_trouble, which leaves out delayed mail.
        let of_channel = sqlx::query_scalar(
            "select d.id
               from postrider.deliveries d
              where d.channel = $1 and d.status = 'pending' and d.last_error is not null
                and d.ready_at > statement_timestamp() + $2
                and d.earliest_retry_at >= $4 and d.earliest_retry_at < d.due_at and not d.was_brought_forward
              limit $3",
        );
        of_channel.bind(channel.as_str()).bind(interval(MIN_WAIT_TO_BRING_FORWARD)).bind(BATCH_SIZE).bind(since)
    } else {
        let of_owners = sqlx::query_scalar(concat!(
            "select retry.id
               from unnest($4::text[], $5::timestamptz[]) as o (owner, since)
              cross join lateral (
                    select d.id
                      from postrider.deliveries d
                     where ",
            is_ready!("$1", "o.owner"),
            " and d.ready_at > statement_timestamp() + $2
                       and d.earliest_retry_at >= o.since and d.earliest_retry_at < d.due_at and not d.was_brought_forward
                     order by d.ready_at
                     limit $3) retry
              limit $3"
        ));
        let owners = Vec::from_iter(outages.keys().map(OutageScope::owner));
        let outage_times = Vec::from_iter(outages.values().copied());
        of_owners
            .bind(channel.as_str())
            .bind(interval(MIN_WAIT_TO_BRING_FORWARD))
            .bind(BATCH_SIZE)
            .bind(owners)
            .bind(outage_times)
    };
    search.fetch_all(connection).await
}

/// Selects the waiting deliveries that [`make_all_due`] makes due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    /// All that wait for a retry, which is the same as `Retries(None)`. No variant ends a delay.
    All,
    /// Those that wait for a retry. With an error, only if the last attempt ended with it. Without one, this is the
    /// same as [`All`](Self::All).
    Retries(Option<Reason>),
}

impl Waiting {
    const fn error(self) -> Option<Reason> {
        match self {
            Self::All => None,
            Self::Retries(error) => error,
        }
    }
}

/// Makes the retries of a channel due now, for `owner` or for all owners, in several transactions. Returns how many
/// there were. It also ends the wait for a Retry-After, and a pause after failures. Attempts in flight continue, and
/// deliveries behind others of their ordering key still wait for their turn. MAX_AGE does not start over. Skips
/// deliveries that another session has locked, and those that did not wait when the call began. They go to the current
/// URL of a registered receiver. Records `deliveries_made_due` events with the operator's name.
///
/// A delivery that was recorded with a delay keeps it. [`send_now`] sends such a delivery early.
///
/// # Errors
/// The database failed. Some may be due already.
pub async fn make_all_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    waiting: Waiting,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    make_due_by_cause(connection, channel, owner, waiting, None, by).await
}

/// Like [`make_all_due`]. With `causes`, such as `smtp_mail,smtp_all`, it takes only deliveries that have one of them.
///
/// # Errors
/// The database failed. Some may be due already.
pub async fn make_due_by_cause(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    waiting: Waiting,
    causes: Option<&str>,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let selection = WaitSelection { channel, owner, error: waiting.error().map(|error| error.to_string()), causes };
    let filter = json!({ "error": selection.error, "cause": causes });
    let by = &by.with_action(BatchedAction::new().with_fields(json!({ "filter": filter })));
    let limit = None;
    end_waits(connection, &selection, limit, DestinationChoice::Current, by).await
}

/// Makes an owner's retries due in a redirect. The receiver's row may still have the old URL, so they keep theirs.
///
/// The caller's transaction must stay short, so this ends after [`MAX_DUE_IN_REDIRECT`]. The other retries keep their
/// backoff.
pub(crate) async fn make_redirected_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let selection = WaitSelection { channel, owner: Some(owner), error: None, causes: None };
    let by = &by.with_action(BatchedAction::new());
    end_waits(connection, &selection, Some(MAX_DUE_IN_REDIRECT), DestinationChoice::Unchanged, by).await.map(drop)
}

/// The destination of the deliveries that are made due.
#[derive(Clone, Copy, PartialEq)]
enum DestinationChoice {
    /// That of their receiver.
    Current,
    Unchanged,
}

/// Lists up to `limit` waiting deliveries, and makes them due in batches. Returns how many are due.
///
/// No index has only the deliveries that still wait. So a search for each batch would read the whole backlog each time.
async fn end_waits(
    connection: &mut PgConnection,
    selection: &WaitSelection<'_>,
    limit: Option<i64>,
    url: DestinationChoice,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let WaitSelection { channel, owner, .. } = *selection;
    let waiting = find_waiting(connection, selection, limit).await?;

    // Lanes may wait although no delivery does, so there is always a first batch.
    let mut batches = waiting.chunks(BATCH_SIZE as usize);
    let first_batch = batches.next().unwrap_or_default();

    let mut made_due = 0;
    for (number, batch) in std::iter::once(first_batch).chain(batches).enumerate() {
        let mut transaction = Connection::begin(&mut *connection).await?;
        let lanes_changed = if number == 0 { end_lane_waits(&mut transaction, selection).await? } else { 0 };
        let ids = end_delivery_waits(&mut transaction, selection, batch).await?;
        if url == DestinationChoice::Current {
            refresh_destinations(&mut transaction, &ids, by).await?;
        }

        let count = ids.len() as u64;
        if count + lanes_changed > 0 {
            let payload = json!({ "channel": channel.as_str(), "owner": owner, "count": count });
            // The log needs the ids only to name the receivers, and the payload already names a single owner.
            let ids_to_log = if owner.is_some() { &[] } else { ids.as_slice() };
            by.log_batch(&mut transaction, "deliveries_made_due", ids_to_log, payload).await?;
        }
        transaction.commit().await?;
        made_due += count;
    }
    Ok(made_due)
}

/// The deliveries whose waits an operator ends.
struct WaitSelection<'a> {
    channel: &'a ChannelName,
    owner: Option<&'a str>,
    error: Option<String>,
    causes: Option<&'a str>,
}

/// Ends the waits of lanes, because due deliveries would go on waiting for them. A paused lane also forgets its
/// failures. Returns how many lanes it has changed.
async fn end_lane_waits(transaction: &mut PgConnection, selection: &WaitSelection<'_>) -> Result<u64, sqlx::Error> {
    let ended = sqlx::query(concat! {
        "update postrider.delivery_lanes l
            set turn_at = pg_catalog.statement_timestamp(),
                failures = case when postrider.lane_state(l) = 'paused' then 0 else l.failures end
          where (channel, owner) in (
                select l.channel, l.owner
                  from postrider.delivery_lanes l
                 where l.channel = $1 and ($2::text is null or l.owner = $2)
                   and ($3::text is null or (
                        select true from postrider.deliveries d
                         -- Planner hint: the first line is the condition of the index deliveries_in_trouble.
                         where d.last_error is not null and d.status in ('pending', 'failed')
                           and d.channel = $1 and d.status = 'pending' and d.last_error = $3 and d.owner = l.owner
                           and ($4::text is null or ", has_one_of_causes!("$4"), ")
                         limit 1))
                   and ((l.stands and l.turn_at > pg_catalog.statement_timestamp()) or postrider.lane_state(l) = 'paused')
                   and not exists (select from postrider.delivery_holds h where h.channel = l.channel and h.owner = l.owner)
                 order by l.owner
                   for no key update)"
    })
    .bind(selection.channel.as_str())
    .bind(selection.owner)
    .bind(&selection.error)
    .bind(selection.causes)
    .persistent(false)
    .execute(transaction)
    .await?;
    Ok(ended.rows_affected())
}

/// Whether the delivery `d` waits for a retry and fits a [`WaitSelection`]: `$1` is the channel, `$2` the owner, `$3`
/// the error and `$4` the causes.
///
/// A delivery without an error has had no attempt, so it waits for its caller's delay. So does one that was cancelled
/// with a reason and retried during its delay, which ends at `status_since`.
macro_rules! is_selected_retry {
    () => {
        concat! {
            "d.channel = $1 and ($2::text is null or d.owner = $2)
             and d.last_error is not null and ($3::text is null or d.last_error = $3)
             and (d.attempt > 0 or d.status_since <= pg_catalog.statement_timestamp())
             and ($4::text is null or ", has_one_of_causes!("$4"), ")
             -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
             and d.status = 'pending' and d.status <> 'succeeded' and d.claim_token is null
             and (", is_set_aside!(), ") is false"
        }
    };
}

/// The ids of up to `limit` deliveries that can be made due, the oldest first. It locks nothing.
async fn find_waiting(
    connection: &mut PgConnection,
    selection: &WaitSelection<'_>,
    limit: Option<i64>,
) -> Result<Vec<Uuid>, sqlx::Error> {
    // An array is read much faster than as many rows.
    sqlx::query_scalar(concat! {
        "select array(
             select d.id
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              where ", is_selected_retry!(), "
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
              order by d.id
              limit $5)"
    })
    .bind(selection.channel.as_str())
    .bind(selection.owner)
    .bind(&selection.error)
    .bind(selection.causes)
    .bind(limit)
    .persistent(false)
    .fetch_one(connection)
    .await
}

/// Makes those of `ids` due that still fit `selection`, and returns them.
async fn end_delivery_waits(
    transaction: &mut PgConnection,
    selection: &WaitSelection<'_>,
    ids: &[Uuid],
) -> Result<Vec<Uuid>, sqlx::Error> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }

    sqlx::query_scalar(concat! {
        "with later as materialized (
             select d.id, greatest(pg_catalog.statement_timestamp(), o.held_until) as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = any ($5) and (", is_selected_retry!(), ") is true
                and d.due_at > greatest(pg_catalog.statement_timestamp(), o.held_until)
              order by d.id
                for no key update of d skip locked)
         update postrider.deliveries d
            set due_at = l.at, ready_at = l.at
           from later l
          where d.id = l.id
      returning d.id"
    })
    .bind(selection.channel.as_str())
    .bind(selection.owner)
    .bind(&selection.error)
    .bind(selection.causes)
    .bind(ids)
    .persistent(false)
    .fetch_all(transaction)
    .await
}
