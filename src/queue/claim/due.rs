//! The statement that claims due deliveries, each under a claim token of its own.
//!
//! It walks only index entries that it returns, that are under a lease, that another session is claiming, or that vacuum
//! has not removed yet. The rows are updated by their physical position. The statement has locked them, so they cannot
//! have moved. A row that changed between the snapshot and the lock is left to the next search. No indexed column
//! changes, so a claim writes to no index, unless attempts are counted over all replicas.
//!
//! At most one suspect is taken, and none while the last one is under way.
//!
//! If no claimed delivery has an ordering key, the commit does not wait for the disk. A server that crashes at that
//! moment may forget the claim. The delivery is then claimed again while its attempt is under way, and its receiver
//! gets it twice, as after any crash between a send and its recording. With an ordering key, the next delivery could be
//! sent before that attempt ends, so the commit waits. If commits must wait for a standby, the caller does that after
//! every claim: see [`standby`](super::standby).

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::{FromRow, PgConnection};

use crate::queue::claim::claimed_row::{ClaimedRow, claimed_columns, new_token};
use crate::queue::claim::suspects::Suspect;
use crate::queue::owners::turns::Share;
use crate::queue::rows::interval;
use crate::queue::sql::{ages_from, channel_state, is_paced, is_ready};

/// The deliveries that a claim takes.
#[derive(Clone, Copy)]
pub(super) enum Pick<'a> {
    /// The longest due of the channel, from `begin` on. None if the channel [needs turns](Claimed::needs_turns).
    Oldest { slots: usize, begin: Option<DateTime<Utc>> },
    /// The longest due of each owner. If they are `counted`, other replicas find the attempts in `deliveries_in_lanes`.
    Shares { shares: &'a [Share], counted: bool },
}

/// The result of one claim.
pub(super) struct Claimed {
    /// The longest ready first.
    pub(super) rows: Vec<ClaimedRow>,
    /// Some owners of the channel may have to wait, so claims must go by owner.
    pub(super) needs_turns: bool,
    /// An ordering key is still to be unblocked.
    pub(super) releases: bool,
    /// More suspects were due. They were left out, but took up slots of other deliveries.
    pub(super) suspects_left: bool,
    /// The server that made the claim; set only if commits must wait for a standby.
    pub(super) server: Option<DateTime<Utc>>,
}

/// The leases of a due delivery `d` that ran out in a row. An older release counted them when it parked the delivery.
macro_rules! lapses {
    () => {
        "case when d.claim_token is not null then least(d.lapsed_leases + 1, 6)
              when d.claimable then 0 else d.lapsed_leases end"
    };
}

/// Locks up to `$most` due deliveries `d` that meet a condition.
macro_rules! lock_due {
    ($condition:expr, $from:literal, $most:literal) => {
        concat! {
            "select d.ctid, ", lapses!(), " >= 2 as suspect
               from postrider.deliveries d
              where ", $condition, " and (select not channel.is_held from channel)
                and d.ready_at >= coalesce(", $from, ", '-infinity'::timestamptz) and d.ready_at <= statement_timestamp()
                and d.due_at <= statement_timestamp()
                and (", lapses!(), " < 2
                     or (select not exists (select from postrider.deliveries last
                                             where last.id = $4 and last.claim_token = $5
                                               and last.due_at > statement_timestamp())))
                -- If this lock is taken, the sending process still has to write the outcome: see outcome/locked.rs.
                -- Only a case fixes the order. The tokens of all leases that still run could fill the server's lock table.
                and (d.claim_token is null
                     or case when d.due_at <= statement_timestamp()
                             then pg_try_advisory_xact_lock(hashtextextended(d.claim_token::text, 0)) end)
              order by d.ready_at
              limit ", $most, "
                for update skip locked"
        }
    };
}

/// Leases the deliveries that a query has locked.
macro_rules! claim {
    ($($due:expr),+) => {
        concat! {
            "with channel as materialized (", channel_state!(), "),
             due as materialized (", $($due),+, "),
             claimed as (
                 update postrider.deliveries d
                    set claim_token = ", new_token!(), ",
                        -- After a lease that ran out, the next one is longer, so that a delivery that kills its workers
                        -- backs off.
                        due_at = statement_timestamp() + greatest($3, least($3 * (1 << ", lapses!(), "), interval '1 hour')),
                        lapsed_leases = ", lapses!(), ",
                        attempt = d.attempt + 1,
                        status_since = ", ages_from!("$1"), ",
                        claimable = true,
                        parked = d.parked or $6
                  where d.ctid = any (array(
                        select due.ctid
                          from due
                         where not due.suspect or due.ctid = (select first.ctid from due first where first.suspect limit 1)))
              returning ", claimed_columns!(), ")
             select beside.needs_turns, beside.releases, beside.suspects, beside.server, claimed.*,
                    -- Evaluated once, before the commit.
                    (select set_config('synchronous_commit', 'off', true)
                      where current_setting('synchronous_standby_names') = ''
                        and not exists (select from claimed c where c.ordering_key is not null))
               from (select channel.has_lanes or channel.has_parked as needs_turns, channel.releases,
                            (select count(*) > 1 from due where due.suspect) as suspects,
                            case when current_setting('synchronous_standby_names') <> '' then pg_postmaster_start_time() end as server
                       from channel
                     offset 0) beside -- evaluated once, not for each row
               left join claimed on true"
        }
    };
}

const OLDEST: &str = claim!(lock_due!(
    "d.channel = $1 and d.status = 'pending' and d.claimable
     and (select not (channel.has_lanes or channel.has_parked) from channel)",
    "$2",
    "$7"
));

/// An owner may have been held or paused since its share was dealt, so the statement checks that again.
const SHARES: &str = claim!(
    "select first.ctid, first.suspect
       from unnest($7::text[], $8::bigint[], $9::timestamptz[], $10::boolean[]) as s (owner, most, ready_from, is_allowed)
      cross join lateral (",
    lock_due!(is_ready!("$1", "s.owner"), "s.ready_from", "s.most"),
    ") first
      where case when (select not channel.has_lanes from channel) then true
                 when s.is_allowed
                 then (select h.held_by from postrider.delivery_holds h where h.channel = $1 and h.owner = s.owner) is null
                 else not ",
    is_paced!("$1", "s.owner"),
    " end"
);

pub(super) async fn claim(
    connection: &mut PgConnection,
    channel: &ChannelName,
    pick: Pick<'_>,
    lease: Duration,
    last_suspect: Option<Suspect>,
) -> Result<Claimed, sqlx::Error> {
    let common = |statement: &'static str, begin: Option<DateTime<Utc>>, counted: bool| {
        sqlx::query(statement)
            .bind(channel.as_str())
            .bind(begin)
            .bind(interval(lease))
            .bind(last_suspect.map(|last| last.delivery))
            .bind(last_suspect.map(|last| last.token))
            .bind(counted)
    };
    let query = match pick {
        Pick::Oldest { slots, begin } => common(OLDEST, begin, false).bind(i64::try_from(slots).unwrap_or(i64::MAX)),
        // Any time says that this is no search of everything.
        Pick::Shares { shares, counted } => common(SHARES, Some(DateTime::UNIX_EPOCH), counted)
            .bind(shares.iter().map(|share| &*share.owner).collect::<Vec<&str>>())
            .bind(shares.iter().map(|share| i64::from(share.most)).collect::<Vec<_>>())
            .bind(shares.iter().map(|share| share.from).collect::<Vec<_>>())
            .bind(shares.iter().map(|share| share.is_allowed).collect::<Vec<_>>()),
    };
    let answer = query.fetch_all(connection).await?;
    let beside = answer.first().ok_or(sqlx::Error::RowNotFound)?;
    let (needs_turns, releases, suspects_left, server) = FromRow::from_row(beside)?;
    let mut rows = ClaimedRow::read_all(&answer, 4)?;
    rows.sort_by_key(|row| row.ready_at);
    Ok(Claimed { rows, needs_turns, releases, suspects_left, server })
}
