//! Moves due deliveries out of the common index and into the lanes of their owners.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::rows::from_micros;

/// The entries that a pass looks at from the new end of the due index, so that a new owner need not wait until another
/// owner's 100,000 have been sorted.
const NEWEST: i64 = 100;

/// The result of a pass, and other facts that a claim needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sorted {
    /// It parked deliveries, and there may be more.
    pub(super) more: bool,
    pub(super) at: DateTime<Utc>,
    /// The position in the due index of the last entry that it looked at, if more may follow.
    pub(super) more_from: Option<DateTime<Utc>>,
    /// The position of the newest due entry.
    pub(super) newest: Option<DateTime<Utc>>,
    /// An owner of the channel has a lane, is held or has a rate of its own.
    pub(super) lanes: bool,
    /// The turn of a lane has come. If an owner is held that has no deliveries, there is no lane.
    pub(super) lane_is_due: bool,
    /// How long until the next turn of a lane whose turn has not come.
    pub(super) next_turn: Option<Duration>,
    /// An ordering key is still to be unblocked.
    pub(super) releases: bool,
}

#[derive(sqlx::FromRow)]
struct Pass {
    looked_at: i64,
    parked: i64,
    last: Option<DateTime<Utc>>,
    newest: Option<DateTime<Utc>>,
    at: DateTime<Utc>,
    lanes: bool,
    lane_is_due: bool,
    next_turn: Option<i64>,
    releases: bool,
}

/// Parks the due deliveries of owners that have a lane, are held or have a rate of their own; with `in_turn`, of all owners. This is one
/// statement, which waits only for other claims. It skips locked deliveries, and those of a locked lane. It ends leases
/// that ran out, and counts them.
///
/// It looks at the oldest `entries` from `begin` on, at the newest of other owners, and at the deliveries `scouted`.
///
/// The lock on a lane's row only prevents its deletion while deliveries go into it, so that others can still claim from
/// the lane. The commit does not wait for the disk: if a crash loses it, the deliveries are sorted again.
pub(super) async fn sort(
    connection: &mut PgConnection,
    channel: &ChannelName,
    begin: Option<DateTime<Utc>>,
    in_turn: bool,
    entries: usize,
    scouted: &[Uuid],
) -> Result<Sorted, sqlx::Error> {
    let entries = i64::try_from(entries).unwrap_or(i64::MAX);
    let pass: Pass = sqlx::query_as(
        "with oldest as materialized (
             select due.ctid, due.owner, due.ready_at
               from postrider.deliveries due
              where due.channel = $1 and due.status = 'pending' and due.claimable
                and (select not exists (select from postrider.channels c where c.name = $1 and c.held_since is not null))
                and due.ready_at >= coalesce($2, '-infinity'::timestamptz) and due.ready_at <= statement_timestamp()
                and due.due_at <= statement_timestamp()
              order by due.ready_at
              limit $3),
         newest as materialized (
             select due.ctid, due.owner, due.ready_at
               from postrider.deliveries due
              where due.channel = $1 and due.status = 'pending' and due.claimable
                and (select not exists (select from postrider.channels c where c.name = $1 and c.held_since is not null))
                and due.ready_at >= coalesce($2, '-infinity'::timestamptz) and due.ready_at <= statement_timestamp()
                and due.due_at <= statement_timestamp()
              order by due.ready_at desc
              limit $5),
         due as materialized (
             select oldest.ctid, oldest.owner from oldest
              union all
             select newest.ctid, newest.owner from newest where newest.owner not in (select oldest.owner from oldest)
              union all
             (select d.ctid, d.owner from postrider.deliveries d
               where d.id = any ($6) and (d.channel = $1) is true
               order by d.id)),
         owners as materialized (
             select distinct due.owner
               from due
              where $4
                 or exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner = due.owner)
                 or exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner = due.owner)
                 or exists (select from postrider.owner_rates r where r.channel = $1 and r.owner = due.owner)),
         there as materialized (
             select l.owner
               from postrider.delivery_lanes l
              where l.channel = $1 and l.owner = any (array(select owners.owner from owners))
                for key share skip locked),
         taken as materialized (
             select l.owner
               from postrider.delivery_lanes l
              where l.channel = $1 and l.owner = any (array(select owners.owner from owners))
                and l.owner not in (select there.owner from there)),
         mine as materialized (
             select d.ctid
               from postrider.deliveries d
              where d.ctid = any (array(
                    select due.ctid from due
                     where (due.owner in (select owners.owner from owners)) is true
                       and due.owner not in (select taken.owner from taken)))
                and (d.status = 'pending' and d.claimable) is true and d.due_at <= statement_timestamp()
                and (d.claim_token is null or pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)))
                for update skip locked),
         lanes as (
             insert into postrider.delivery_lanes as l (channel, owner)
             -- In sorted order, so that two claims cannot deadlock.
             select $1, unnest(array_agg(owners.owner order by owners.owner))
               from owners
              where owners.owner not in (select there.owner from there)
                and owners.owner not in (select taken.owner from taken)
                 on conflict (channel, owner) do update set owner = excluded.owner where false),
         parked as (
             update postrider.deliveries d
                set claimable = false, parked = true, claim_token = null,
                    lapsed_leases = case when d.claim_token is null then 0 else least(d.lapsed_leases + 1, 6) end
              where d.ctid = any (array(select mine.ctid from mine))
          returning 1)
         select (select count(*) from oldest) as looked_at, (select count(*) from parked) as parked,
                (select max(oldest.ready_at) from oldest) as last,
                (select max(newest.ready_at) from newest) as newest, statement_timestamp() as at,
                exists (select from owners) or exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner > '')
                    or exists (select from postrider.delivery_holds h where h.channel = $1)
                    or exists (select from postrider.owner_rates r where r.channel = $1) as lanes,
                exists (select from owners) or exists (
                    select from postrider.delivery_lanes l
                     where l.channel = $1 and l.owner > '' and l.turn_at <= statement_timestamp()) as lane_is_due,
                (select (extract(epoch from min(l.turn_at) - statement_timestamp()) * 1000000)::bigint
                   from postrider.delivery_lanes l
                  where l.channel = $1 and l.owner > '' and l.turn_at > statement_timestamp()) as next_turn,
                exists (select from postrider.delivery_releases r where r.due_at <= statement_timestamp()) as releases,
                set_config('synchronous_commit', 'off', true)",
    )
    .bind(channel.as_str())
    .bind(begin)
    .bind(entries)
    .bind(in_turn)
    .bind(NEWEST)
    .bind(scouted)
    .fetch_one(connection)
    .await?;
    let Pass { looked_at, parked, last, newest, at, lanes, lane_is_due, next_turn, releases } = pass;
    let full = looked_at >= entries;
    let next_turn = next_turn.map(from_micros);
    Ok(Sorted {
        more: full && parked > 0,
        at,
        more_from: last.filter(|_| full),
        newest,
        lanes,
        lane_is_due,
        next_turn,
        releases,
    })
}
