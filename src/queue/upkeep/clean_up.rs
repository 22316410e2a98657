//! Erases secrets that can no longer be sent, deletes old deliveries and abandons old failures of ordering keys. The
//! cleanup actor calls this for one bounded pass at a time.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{CleanedUp, Retention, Status};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::policy::DETACHING_CHANNELS;
use crate::model::sqlstate::has_code;
use crate::queue::inspect::channels::channels_with_rows;
use crate::queue::inspect::search::first_id_at;
use crate::queue::ordering::abandon::abandon_failed_keys;
use crate::queue::ordering::leave::detach_old_failures;
use crate::queue::ordering::postponed::{complete_contended_keys, unblock_postponed_keys};
use crate::queue::ordering::wake::wake_heads;
use crate::queue::row_security::{self, RowAccess};
use crate::queue::rows::interval;
use crate::queue::upkeep::progress::{CleanupCursor, CleanupProgress, CleanupScan};
use crate::queue::{bodies, owners};

/// Erases overdue secrets. Also returns the time, and the oldest transaction that a snapshot of this database or of a
/// standby may still need.
///
/// Processes without a role do not count. The snapshot of autovacuum holds back deleted rows only during an analyze.
/// That is usually brief, and only slows cleanup. Since PostgreSQL 18, `pg_stat_activity` shows a starting connection
/// with no role and no database, so it would otherwise pass for a standby.
const BEGIN_PASS_SQL: &str = "
    select postrider.erase_overdue($1), statement_timestamp(),
           (select h.xmin::text
              from (select coalesce(a.backend_xmin, a.backend_xid)
                      from pg_stat_activity a
                     where a.pid <> pg_backend_pid() and a.usesysid is not null
                       and (a.datid is null or a.datname = current_database())
                     union all
                    select s.xmin from pg_replication_slots s) as h (xmin)
             where h.xmin is not null
             order by age(h.xmin) desc
             limit 1)";

pub(in crate::queue) async fn clean_up(
    connection: &mut PgConnection,
    retention: &Retention,
    keep_events: Option<Duration>,
    progress: &mut CleanupProgress,
) -> Result<CleanedUp, sqlx::Error> {
    let result = run_pass(connection, retention, keep_events, progress).await;
    match &result {
        Ok(_) => progress.batch.grow(),
        // The server's statement timeout.
        Err(error) if has_code(error, &["57014"]) => progress.batch.halve(),
        Err(_) => {}
    }
    result
}

async fn run_pass(
    connection: &mut PgConnection,
    retention: &Retention,
    keep_events: Option<Duration>,
    progress: &mut CleanupProgress,
) -> Result<CleanedUp, sqlx::Error> {
    let batch = progress.batch;
    let (erased, now, oldest_snapshot): (i64, DateTime<Utc>, Option<String>) =
        sqlx::query_as(BEGIN_PASS_SQL).bind(batch.rows()).fetch_one(&mut *connection).await?;
    let has_old_snapshot = progress.begin_pass(oldest_snapshot);

    // Deleting large bodies may take several passes. No further deliveries are deleted until those bodies are gone.
    let mut cleaned = match progress.events.is_empty() {
        true => clean_up_channels(&mut *connection, retention, now, progress).await?,
        false => CleanedUp { more: true, ..CleanedUp::default() },
    };

    // The body of a delivery that row security hides would seem to be unneeded. A delivery that is hidden only from
    // changes causes a warning, but still keeps its body.
    let hidden_from_changes =
        row_security::check_hidden_rows(&mut *connection, &["deliveries"], RowAccess::Change).await?;
    let sees_all_deliveries = hidden_from_changes.inspect(row_security::warn_throttled).is_none()
        || row_security::check_hidden_rows(&mut *connection, &["deliveries"], RowAccess::Read).await?.is_none();
    if !sees_all_deliveries {
        progress.events.clear();
    }

    bodies::delete_unused_in_batches(&mut *connection, &mut progress.events, batch.bodies()).await?;
    cleaned.more |= erased >= batch.rows() || !progress.events.is_empty();
    // Under an old snapshot, the search for orphans would read past all deleted bodies, and free no space.
    if sees_all_deliveries && !has_old_snapshot && progress.events.is_empty() {
        cleaned.more |= bodies::delete_next_orphans(&mut *connection, &mut progress.next_body, batch.bodies()).await?;
    }

    if let Some(age) = keep_events {
        cleaned.more |=
            delete_events(&mut *connection, age, now, progress.cursor_mut(CleanupScan::Events), batch.rows()).await?;
    }

    progress.has_more = cleaned.more;
    if !cleaned.more {
        owners::lanes::delete_idle(&mut *connection).await?;
        complete_contended_keys(connection).await?;
    }
    Ok(cleaned)
}

/// Cleans up one batch of each kind in each channel. Leaves the events of deleted deliveries in `progress`, so that the
/// caller can delete their bodies.
async fn clean_up_channels(
    connection: &mut PgConnection,
    retention: &Retention,
    now: DateTime<Utc>,
    progress: &mut CleanupProgress,
) -> Result<CleanedUp, sqlx::Error> {
    let limit = progress.batch.rows();
    let mut cleaned = CleanedUp::default();
    for channel in channels_with_rows(&mut *connection).await? {
        let detaches_failures = DETACHING_CHANNELS.contains(&channel.as_str());
        if detaches_failures {
            cleaned.more |= detach_old_failures(&mut *connection, &channel).await?;
            cleaned.more |= wake_heads(&mut *connection, &channel).await?;
        }

        // Claims wake heads and unblock keys with postponed ends too, but only in channels that a replica serves.
        match unblock_postponed_keys(&mut *connection, &channel).await {
            Err(error @ sqlx::Error::Database(_)) => {
                tracing::warn!(%error, %channel, "cannot unblock ordering keys yet")
            }
            unblocked => unblocked?,
        }

        for (status, age) in [
            (Status::Succeeded, retention.succeeded),
            (Status::Failed, retention.failed),
            (Status::Cancelled, retention.failed),
        ] {
            let cursor = progress.cursor_mut(CleanupScan::Deliveries(channel.clone(), status));
            let deleted = delete_old_deliveries(&mut *connection, &channel, status, age, *cursor, limit).await?;
            let last_deleted = deleted.iter().map(|row| CleanupCursor { at: Some(row.status_since), id: row.id }).max();
            let resume_at = last_deleted.filter(|_| deleted.len() as i64 >= limit);
            *cursor = resume_at.unwrap_or(CleanupCursor::at_age(age, now));
            progress.events.extend(deleted.iter().map(|row| row.event_id));
            cleaned.deleted += deleted.len() as u64;
            cleaned.more |= resume_at.is_some();
        }

        let (cancelled, has_more_backlog) =
            owners::abandon::abandon_backlogs(&mut *connection, &channel, retention.failed, limit).await?;
        cleaned.cancelled += cancelled;
        cleaned.more |= has_more_backlog;
        if detaches_failures {
            continue;
        }

        let cursor = progress.cursor_mut(CleanupScan::KeysToAbandon(channel.clone()));
        let abandoned = abandon_failed_keys(&mut *connection, &channel, retention.failed, cursor.at).await?;
        cursor.at = abandoned.oldest_failure_at.or(CleanupCursor::at_age(retention.failed, now).at);
        progress.events.extend(abandoned.events);
        cleaned.abandoned_keys += abandoned.keys;
        cleaned.cancelled += abandoned.cancelled;

        if abandoned.has_more {
            // Abandoning may have taken all the time of one pass.
            cleaned.more = true;
            break;
        }
    }
    Ok(cleaned)
}

/// An event's id begins with its time (RFC 9562 5.7), so the primary key finds the old ones, and hosts write no second
/// index. That time is the host's, so `recorded_at` decides. Returns whether more may be left.
async fn delete_events(
    connection: &mut PgConnection,
    age: Duration,
    now: DateTime<Utc>,
    cursor: &mut CleanupCursor,
    limit: i64,
) -> Result<bool, sqlx::Error> {
    let deleted = sqlx::query_scalar(
        "delete from postrider.events
          where id = any (array(
                select e.id
                  from postrider.events e
                 where e.id >= $3
                   and e.id < (select rpad(lpad(to_hex(greatest(0, date_part('epoch', statement_timestamp() - $1) * 1000)::bigint),
                                                12, '0'), 32, 'f')::uuid)
                   and e.recorded_at < statement_timestamp() - $1
                 order by e.id
                 limit $2
                   for update skip locked))
      returning id",
    );
    let deleted: Vec<Uuid> = deleted.bind(interval(age)).bind(limit).bind(cursor.id).fetch_all(connection).await?;
    let last = deleted.iter().copied().max().filter(|_| deleted.len() as i64 >= limit);
    cursor.id = last.or(CleanupCursor::at_age(age, now).at.map(first_id_at)).unwrap_or_default();
    Ok(last.is_some())
}

#[derive(sqlx::FromRow)]
struct DeletedDelivery {
    id: Uuid,
    event_id: Uuid,
    status_since: DateTime<Utc>,
    ordering_key: Option<String>,
    ordinal: Option<i64>,
}

/// Deletes old deliveries of a status, `from` a cursor on. Failures with an ordering key stay: see
/// [`abandon_failed_keys`].
///
/// `$3` is `age`, `$4` is `limit`, and `$5` and `$6` are the cursor's time and id.
async fn delete_old_deliveries(
    connection: &mut PgConnection,
    channel: &str,
    status: Status,
    age: Duration,
    from: CleanupCursor,
    limit: i64,
) -> Result<Vec<DeletedDelivery>, sqlx::Error> {
    let deleted: Vec<DeletedDelivery> = sqlx::query_as(
        "delete from postrider.deliveries
          where ctid = any (array(
                select d.ctid
                  from postrider.deliveries d
                 where d.channel = $1 and d.status = $2 and d.status_since < pg_catalog.statement_timestamp() - $3
                   and (d.status_since, d.id) >= (coalesce($5, '-infinity'::timestamptz), $6)
                   and (d.status <> 'failed' or d.ordering_key is null)
                 order by d.status_since, d.id
                 limit $4
                   for update skip locked))
      returning id, event_id, status_since, ordering_key, ordinal",
    )
    .bind(channel)
    .bind(status.as_str())
    .bind(interval(age))
    .bind(limit)
    .bind(from.at)
    .bind(from.id)
    .fetch_all(&mut *connection)
    .await?;

    let ordered: Vec<(&str, i64)> =
        deleted.iter().filter_map(|row| Some((row.ordering_key.as_deref()?, row.ordinal?))).collect();
    delete_finished_keys(connection, channel, &ordered).await?;
    Ok(deleted)
}

/// Forgets keys together with their latest delivery. A key stays if it has unfinished deliveries or waits for the end
/// of a lease. If a host records to a forgotten key, the key begins anew.
async fn delete_finished_keys(
    connection: &mut PgConnection,
    channel: &str,
    deleted: &[(&str, i64)],
) -> Result<(), sqlx::Error> {
    if deleted.is_empty() {
        return Ok(());
    }
    let (keys, ordinals): (Vec<&str>, Vec<i64>) = deleted.iter().copied().unzip();
    sqlx::query(
        "delete from postrider.delivery_orderings
          where (channel, ordering_key) in (
                select o.channel, o.ordering_key
                  from unnest($2::text[], $3::bigint[]) as d (ordering_key, ordinal)
                  join postrider.delivery_orderings o
                    on o.channel = $1 and o.ordering_key = d.ordering_key and o.last_ordinal = d.ordinal
                 where o.unfinished = 0 and o.held_until < pg_catalog.statement_timestamp()
                   for update of o skip locked)",
    )
    .bind(channel)
    .bind(keys)
    .bind(ordinals)
    .execute(connection)
    .await?;
    Ok(())
}
