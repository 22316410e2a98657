//! Finds the owners that have due deliveries. It reads a bounded number of rows and writes none.
//!
//! The [`newest`] due deliveries usually are all that there are. Beside a backlog they are not, and then a [`Sweep`] steps
//! from owner to owner, at a cost that does not depend on the backlog's size.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::{FromRow, PgConnection, Row};

use crate::queue::owners::turns::Share;
use crate::queue::sql::{is_paced, is_ready};

/// The deliveries or owners that one statement reads.
pub(in crate::queue) const ROWS: i64 = 256;
/// The rest after a sweep, as a multiple of its duration.
const RESTS: u32 = 20;
/// The rest is no longer than this, unless sweeps would then take more than a third of the time.
const LONGEST_REST: Duration = Duration::from_secs(1);

/// An owner with due deliveries.
#[derive(Debug, Clone, FromRow)]
pub(in crate::queue) struct Found {
    pub(super) owner: String,
    /// When the first of those that were seen became ready.
    pub(super) first: DateTime<Utc>,
    /// When the last of them was recorded. A deferral makes a delivery ready anew, but not late.
    pub(super) last: DateTime<Utc>,
    /// How many were seen.
    pub(super) seen: i64,
    pub(super) is_paced: bool,
}

/// The owners of the newest due deliveries.
pub(in crate::queue) struct Newest {
    /// The longest waiting first.
    pub(super) found: Vec<Found>,
    /// Where the search began; `None` for a search of everything.
    pub(super) begin: Option<DateTime<Utc>>,
    /// No other delivery is due from there on.
    pub(super) is_complete: bool,
    pub(in crate::queue) at: DateTime<Utc>,
    /// Some owners of the channel may have to wait.
    pub(in crate::queue) needs_turns: bool,
    /// An ordering key is still to be unblocked.
    pub(in crate::queue) releases: bool,
}

impl Newest {
    /// A slot for each owner, first for those whose deliveries were recorded last. An owner spends it on the longest due.
    pub(in crate::queue) fn shares(mut self) -> Vec<Share> {
        self.found.sort_by_key(|found| std::cmp::Reverse(found.last));
        let share = |found: Found| Share { owner: found.owner.into(), most: 1, from: None, is_allowed: false };
        self.found.into_iter().map(share).collect()
    }
}

/// Reads up to `most` deliveries from the due index backwards, no further than `begin`. It skips those whose body has more bytes
/// than `largest`.
pub(in crate::queue) async fn newest(
    connection: &mut PgConnection,
    channel: &ChannelName,
    begin: Option<DateTime<Utc>>,
    most: i64,
    largest: Option<i32>,
) -> Result<Newest, sqlx::Error> {
    let rows = sqlx::query(concat!(
        "with channel as materialized (
             select exists (select from postrider.channels c where c.name = $1 and c.held_since is not null) as is_held,
                    exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner > '')
                        or exists (select from postrider.delivery_holds h where h.channel = $1)
                        or exists (select from postrider.owner_rates r where r.channel = $1) as has_lanes,
                    exists (select from postrider.delivery_releases r where r.due_at <= statement_timestamp())
                        or exists (select from postrider.postponed_cancels) as releases)
         select statement_timestamp(), channel.has_lanes, channel.releases, o.owner, o.first, o.last, o.seen,
                channel.has_lanes and ",
        is_paced!("$1", "o.owner"),
        " as is_paced,
                -- An idle channel reports a missing privilege too, before a delivery needs it.
                exists (select from postrider.deliveries where false for update)
           from channel
           left join (select due.owner, min(due.ready_at) as first, max(due.created_at) as last, count(*) as seen
                        from (select d.owner, d.ready_at, d.created_at
                                from postrider.deliveries d
                               where d.channel = $1 and d.status = 'pending' and d.claimable
                                 and (select not channel.is_held from channel)
                                 and d.ready_at >= coalesce($2, '-infinity'::timestamptz)
                                 and d.ready_at <= statement_timestamp() and d.due_at <= statement_timestamp()
                                 and ($4::integer is null or (select octet_length(b.content) > $4 from postrider.bodies b
                                                               where b.id = d.event_id) is not true)
                               order by d.ready_at desc
                               limit $3) due
                       group by due.owner) o on true"
    ))
    .bind(channel.as_str())
    .bind(begin)
    .bind(most)
    .bind(largest)
    .fetch_all(connection)
    .await?;
    let beside = rows.first().ok_or(sqlx::Error::RowNotFound)?;
    let (at, needs_turns, releases) = FromRow::from_row(beside)?;
    let mut found = match beside.try_get::<Option<&str>, _>("owner")? {
        Some(_) => rows.iter().map(Found::from_row).collect::<Result<_, _>>()?,
        None => Vec::new(),
    };
    found.sort_by_key(|one: &Found| one.first);
    let is_complete = found.iter().map(|one| one.seen).sum::<i64>() < most;
    Ok(Newest { found, begin, is_complete, at, needs_turns, releases })
}

/// One step of a sweep.
pub(in crate::queue) struct Swept {
    pub(super) found: Vec<Found>,
    /// The last owner, if more may follow.
    last: Option<String>,
    took: Duration,
}

/// Reads the first waiting delivery of the owners that follow `after`. `largest` is as in [`newest`].
pub(in crate::queue) async fn sweep(
    connection: &mut PgConnection,
    channel: &ChannelName,
    after: &str,
    largest: Option<i32>,
) -> Result<Swept, sqlx::Error> {
    let began = Instant::now();
    let visited: Vec<(String, DateTime<Utc>, Option<bool>)> = sqlx::query_as(concat!(
        "with recursive step (owner, ready_at) as (
             select $2::text, null::timestamptz
              union all
             select next.owner, next.ready_at
               from step
              cross join lateral (
                    select d.owner, d.ready_at
                      from postrider.deliveries d
                     where ",
        is_ready!(),
        r#" and d.channel = $1 and d.owner collate "C" > step.owner
                       and (d.claim_token is null or d.due_at <= statement_timestamp())
                       and ($4::integer is null or (select octet_length(b.content) > $4 from postrider.bodies b
                                                     where b.id = d.event_id) is not true)
                     order by d.owner collate "C", d.ready_at
                     limit 1) next)
         select step.owner, step.ready_at, case when step.ready_at <= statement_timestamp() then "#,
        is_paced!("$1", "step.owner"),
        " end
           from step offset 1 limit $3"
    ))
    .bind(channel.as_str())
    .bind(after)
    .bind(ROWS)
    .bind(largest)
    .fetch_all(connection)
    .await?;
    let last = visited.get(ROWS as usize - 1).map(|(owner, ..)| owner.clone());
    let due = |(owner, first, is_paced): (_, _, Option<bool>)| {
        Some(Found { owner, first, last: DateTime::UNIX_EPOCH, seen: 1, is_paced: is_paced? })
    };
    Ok(Swept { found: visited.into_iter().filter_map(due).collect(), last, took: began.elapsed() })
}

/// The progress of a walk over all owners of a channel, one step for each claim.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// Another sweep must follow.
    is_wanted: bool,
    /// The last owner of the sweep under way.
    after: Option<String>,
    /// The time of its steps so far.
    took: Duration,
    rests_until: Option<Instant>,
}

impl Sweep {
    pub(super) const fn want(&mut self) {
        self.is_wanted = true;
    }

    /// How long until the next step, if one is needed.
    pub(super) fn wait(&self, now: Instant) -> Option<Duration> {
        let rest = self.rests_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        (self.is_wanted || self.after.is_some()).then_some(rest)
    }

    /// The owner that the next step begins after, if that step is due.
    pub(super) fn step(&mut self, now: Instant) -> Option<String> {
        self.wait(now).filter(Duration::is_zero)?;
        self.is_wanted &= self.after.is_some();
        Some(self.after.get_or_insert_default().clone())
    }

    pub(super) fn stepped(&mut self, swept: Swept, now: Instant) {
        self.took += swept.took;
        self.after = swept.last;
        if self.after.is_none() {
            let took = std::mem::take(&mut self.took);
            self.rests_until = Some(now + (took * RESTS).min(LONGEST_REST).max(took * 2));
        }
    }
}
