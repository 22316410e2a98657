//! Claims the longest-due deliveries of a channel, each under a claim token of its own.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Lease};
use sqlx::{FromRow, PgConnection};

use crate::queue::claim::claimed_row::{ClaimedRow, claimed_columns, new_token};
use crate::queue::claim::suspects::Suspect;
use crate::queue::rows::interval;

/// The result of one claim.
#[derive(Default)]
pub(in crate::queue) struct Claimed {
    /// The leases, with the longest ready first.
    pub(in crate::queue) leases: Vec<Lease>,
    /// When the claim was made; `None` if it took nothing.
    pub(in crate::queue) at: Option<DateTime<Utc>>,
    /// The position of the last delivery in the due index, if more may follow.
    pub(in crate::queue) more_from: Option<DateTime<Utc>>,
    /// An owner of the channel has a lane, is held, has a rate of its own, or has more pending deliveries than its limit
    /// allows under way. The claim left out the deliveries of such owners.
    pub(in crate::queue) lanes: bool,
    /// An ordering key is still to be unblocked.
    pub(in crate::queue) releases: bool,
    /// The suspect that was taken; there is at most one.
    pub(in crate::queue) suspect: Option<Suspect>,
    /// More suspects were due. They were left out, but took up slots of other deliveries.
    pub(in crate::queue) suspects_left: bool,
    /// The server that made the claim; set only if commits must wait for a standby.
    pub(in crate::queue) server: Option<DateTime<Utc>>,
}

/// Claims in one statement. It starts at `begin` in the due index and walks only entries that it returns, that are
/// under a lease, that another session is claiming, or that vacuum has not removed yet.
///
/// The rows are updated by their physical position. This statement has locked them, so they cannot have moved. A row
/// that changed between the statement's snapshot and its lock is left to the next search. No indexed column changes, so
/// a claim leaves no dead entry in any index.
///
/// `owner_in_flight` needs no lock. An owner's deliveries are claimed here only if the limit allows all of its pending
/// deliveries to be under way at once. If there are more, they go through the owner's lane.
///
/// At most one suspect is taken, and none while the last one is under way.
///
/// If no claimed delivery has an ordering key, the commit does not wait for the disk. A server that crashes at that
/// moment may forget the claim. The delivery is then claimed again while its attempt is under way, and its receiver
/// gets it twice, as after any crash between a send and its recording. With an ordering key, the next delivery could be
/// sent before that attempt ends, so the commit waits. If commits must wait for a standby, the caller does that after
/// every claim: see [`standby`](super::standby).
pub(in crate::queue) async fn claim(
    connection: &mut PgConnection,
    channel: &ChannelName,
    slots: NonZeroUsize,
    lease: Duration,
    begin: Option<DateTime<Utc>>,
    owner_in_flight: Option<NonZeroU32>,
    last_suspect: Option<Suspect>,
) -> Result<Claimed, sqlx::Error> {
    let answer = sqlx::query(concat!(
        "with channel as materialized (
             select c.held_since is not null as is_held, c.released_at,
                    exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner > '')
                        or exists (select from postrider.delivery_holds h where h.channel = $1)
                        or exists (select from postrider.owner_rates r where r.channel = $1) as has_lanes
               from (select) one
               left join postrider.channels c on c.name = $1),
         due as materialized (
             select due.ctid, due.owner, due.claim_token is not null and due.lapsed_leases > 0 as suspect
               from postrider.deliveries due
              where due.channel = $1 and due.status = 'pending' and due.claimable
                and (select not channel.is_held from channel)
                and due.ready_at >= coalesce($4, '-infinity'::timestamptz) and due.ready_at <= statement_timestamp()
                and due.due_at <= statement_timestamp()
                and (due.claim_token is null or due.lapsed_leases = 0
                     or (select not exists (select from postrider.deliveries last
                                             where last.id = $6 and last.claim_token = $7
                                               and last.due_at > statement_timestamp())))
                -- If this lock is taken, the sending process still has to write the outcome: see outcome/locked.rs.
                and (due.claim_token is null
                     or pg_try_advisory_xact_lock(hashtextextended(due.claim_token::text, 0)))
                and ((select not channel.has_lanes from channel)
                     or (not exists (select from postrider.delivery_lanes l where l.channel = $1 and l.owner = due.owner)
                         and not exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner = due.owner)
                         and not exists (select from postrider.owner_rates r where r.channel = $1 and r.owner = due.owner)))
              order by due.ready_at
              limit $2
                for update skip locked),
         crowded as materialized (
             select o.owner
               from (select distinct due.owner from due) o
              where $5::bigint is not null
                and (select count(*)
                       from (select
                               from postrider.deliveries d
                              where d.channel = $1 and d.status <> 'succeeded'
                                and d.owner >= o.owner and d.owner <= o.owner and d.status >= 'pending'
                              order by d.owner, d.status
                              limit $5::bigint + 1) few) > $5::bigint),
         claimed as (
             update postrider.deliveries d
                set claim_token = ",
        new_token!(),
        ",
                    -- After a lease that ran out, the next one is longer, so that a delivery that kills its workers
                    -- backs off.
                    due_at = statement_timestamp() + case when d.claim_token is null then $3
                        else greatest($3, least($3 * power(2, least(d.lapsed_leases + 1, 6)), interval '1 hour')) end,
                    lapsed_leases = case when d.claim_token is null then 0 else least(d.lapsed_leases + 1, 6) end,
                    attempt = d.attempt + 1,
                    -- After the hold of a channel, the age of its deliveries starts over.
                    status_since = greatest(d.status_since, (select channel.released_at from channel)),
                    parked = d.parked or $5::bigint is not null -- counted as under way
              where d.ctid = any (array(
                    select due.ctid
                      from due
                     where due.owner not in (select crowded.owner from crowded)
                       and (not due.suspect or due.ctid = (select first.ctid from due first where first.suspect limit 1))))
          returning ",
        claimed_columns!(),
        ")
         select beside.lanes, beside.releases, beside.suspects, beside.server, claimed.*,
                -- Evaluated once, before the commit.
                (select set_config('synchronous_commit', 'off', true)
                  where current_setting('synchronous_standby_names') = ''
                    and not exists (select from claimed c where c.ordering_key is not null))
           from (select channel.has_lanes or exists (select from crowded) as lanes,
                        exists (select from postrider.delivery_releases r where r.due_at <= statement_timestamp()) as releases,
                        (select count(*) > 1 from due where due.suspect) as suspects,
                        case when current_setting('synchronous_standby_names') <> '' then pg_postmaster_start_time() end as server
                   from channel
                 offset 0) beside -- evaluated once, not for each row
           left join claimed on true"
    ))
    .bind(channel.as_str())
    .bind(i64::try_from(slots.get()).unwrap_or(i64::MAX))
    .bind(interval(lease))
    .bind(begin)
    .bind(owner_in_flight.map(|most| i64::from(most.get())))
    .bind(last_suspect.map(|last| last.delivery))
    .bind(last_suspect.map(|last| last.token))
    .fetch_all(connection)
    .await?;
    let beside = answer.first().ok_or(sqlx::Error::RowNotFound)?;
    let (lanes, releases, suspects_left, server) = FromRow::from_row(beside)?;
    let mut rows = ClaimedRow::read_all(&answer, 4)?;
    rows.sort_by_key(|row| row.ready_at);
    let at = rows.first().map(|row| row.claimed_at);
    let more_from = rows.last().filter(|_| rows.len() >= slots.get()).map(|row| row.ready_at);
    let suspect = rows.iter().find_map(ClaimedRow::suspect);
    let leases = rows.into_iter().map(|row| row.lease(channel)).collect();
    Ok(Claimed { leases, at, more_from, lanes, releases, suspect, suspects_left, server })
}
