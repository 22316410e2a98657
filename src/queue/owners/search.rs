//! Finds the owners that have due deliveries. Each search reads a bounded number of rows and writes none.
//!
//! [`find_newest_due`] reads only the newest due deliveries, which usually are all the due deliveries. A backlog can
//! hide other owners from that search. A [`sweep_owners`] then steps from owner to owner, at a cost that does not
//! depend on the backlog's size.

use std::sync::LazyLock;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::postgres::PgRow;
use sqlx::{FromRow, PgConnection, Row};

use crate::queue::rows::{interval, to_unsigned};
use crate::queue::scheduler::{ChannelFacts, DueOwner, NewestDueOwners, QueuePosition, SEARCH_LIMIT};
use crate::queue::sql::{is_paced, is_ready};

/// A delivery that is ready later than this is a reminder. Retries come sooner.
const REMINDER_DELAY: Duration = Duration::from_secs(6 * 3600);
/// A sweep visits so many owners that have only a few reminders, and then lets the index skip all further reminders.
/// That reads each of their entries, which costs less than a visit unless an owner has dozens.
const MAX_REMINDER_VISITS: i32 = 50;

/// `find.sql` for a channel without lanes, and without a limit on bodies.
static PLAIN_FIND_SQL: LazyLock<String> = LazyLock::new(|| format!(include_str!("find.sql"), in_full = false));
static FULL_FIND_SQL: LazyLock<String> = LazyLock::new(|| format!(include_str!("find.sql"), in_full = true));

/// Takes a second statement if the channel has lanes that the caller did not expect.
pub(in crate::queue) async fn find_newest_due(
    connection: &mut PgConnection,
    channel: &ChannelName,
    from: QueuePosition,
    limit: usize,
    max_body_bytes: Option<i32>,
    expects_lanes: bool,
) -> Result<NewestDueOwners, sqlx::Error> {
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let find = |sql: &'static str| sqlx::query(sql).bind(channel.as_str()).bind(from).bind(limit).bind(max_body_bytes);

    if !expects_lanes && max_body_bytes.is_none() {
        let newest = read_newest_due(&find(&PLAIN_FIND_SQL).fetch_all(&mut *connection).await?)?;
        if !newest.facts.has_lanes {
            return Ok(newest);
        }
    }
    read_newest_due(&find(&FULL_FIND_SQL).fetch_all(connection).await?)
}

fn read_newest_due(rows: &[PgRow]) -> Result<NewestDueOwners, sqlx::Error> {
    let beside = rows.first().ok_or(sqlx::Error::RowNotFound)?;
    let due_owner = |(owner, first_ready_at, last_recorded_at, seen, is_paced)| DueOwner {
        owner,
        first_ready_at,
        last_recorded_at,
        seen: to_unsigned(seen),
        is_paced,
    };
    let found = match beside.try_get::<Option<&str>, _>(0)? {
        Some(_) => rows.iter().map(|row| FromRow::from_row(row).map(due_owner)).collect::<Result<_, _>>()?,
        None => Vec::new(),
    };
    let facts = ChannelFacts { has_lanes: beside.try_get(6)?, has_postponed: beside.try_get(7)? };
    Ok(NewestDueOwners { owners: found, at: beside.try_get(5)?, facts })
}

/// Visits the owners with ready deliveries whose names follow `after` (`$2`), in that order. `$3` limits the owners,
/// `$4` is `max_body_bytes`, `$5` is [`MAX_REMINDER_VISITS`], and `$6` is [`REMINDER_DELAY`]. Returns the owners with a
/// due delivery, and the last owner visited if more may follow.
pub(in crate::queue) async fn sweep_owners(
    connection: &mut PgConnection,
    channel: &ChannelName,
    after: &str,
    max_body_bytes: Option<i32>,
) -> Result<(Vec<DueOwner>, Option<String>), sqlx::Error> {
    let sweep = sqlx::query_as(concat!(
        "with recursive step (owner, ready_at, reminders) as (
             select $2::text, null::timestamptz, 0
              union all
             select next.owner, next.ready_at,
                    step.reminders + (next.ready_at > statement_timestamp() + $6 and (
                        select true from postrider.deliveries d
                         where ",
        is_ready!(),
        r#" and d.channel = $1 and d.owner collate "C" = next.owner
                         order by d.ready_at offset 20 limit 1) is null)::integer
               from step
              cross join lateral (
                    select d.owner, d.ready_at
                      from postrider.deliveries d
                     where "#,
        is_ready!(),
        r#" and d.channel = $1 and d.owner collate "C" > step.owner
                       and d.ready_at <= case when step.reminders < $5 then 'infinity'
                                              else statement_timestamp() + $6 end
                       and (d.claim_token is null or d.due_at <= statement_timestamp())
                       and ($4::integer is null or (select octet_length(b.content) > $4 from postrider.bodies b
                                                     where b.id = d.event_id) is not true)
                     order by d.owner collate "C", d.ready_at
                     limit 1) next)
         select step.owner, step.ready_at, case when step.ready_at <= statement_timestamp() then "#,
        is_paced!("$1", "step.owner"),
        " end
           from step offset 1 limit $3"
    ));
    let visited: Vec<(String, DateTime<Utc>, Option<bool>)> = sweep
        .bind(channel.as_str())
        .bind(after)
        .bind(SEARCH_LIMIT as i64)
        .bind(max_body_bytes)
        .bind(MAX_REMINDER_VISITS)
        .bind(interval(REMINDER_DELAY))
        .fetch_all(connection)
        .await?;

    let last_owner = visited.get(SEARCH_LIMIT - 1).map(|(owner, ..)| owner.clone());
    // `is_paced` is null if the owner's first delivery is not ready yet, and such an owner is left out.
    let to_due_owner = |(owner, first_ready_at, is_paced): (_, _, Option<bool>)| {
        Some(DueOwner { owner, first_ready_at, last_recorded_at: DateTime::UNIX_EPOCH, seen: 1, is_paced: is_paced? })
    };
    Ok((visited.into_iter().filter_map(to_due_owner).collect(), last_owner))
}
