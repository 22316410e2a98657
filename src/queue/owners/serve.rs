//! Claims from lanes: owners take turns, and each gets no more than its limits allow.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Lease};
use sqlx::{Connection, PgConnection};

use crate::limits::Limits;
use crate::queue::claim::claimed_row::{ClaimedRow, claimed_columns, new_token};
use crate::queue::claim::suspects::Suspect;
use crate::queue::owners::expire::expire;
use crate::queue::owners::pace::{HoldKind, Lane, Turn};
use crate::queue::rows::{interval, unsigned};

/// Slots are dealt in up to this many rounds. Slots that some owners did not use go to others in the next round.
const DEALS: usize = 3;

/// The result of a claim from lanes.
#[derive(Debug)]
pub(super) struct Served {
    pub(super) leases: Vec<Lease>,
    /// The claim looked at as many lanes as it may, so others may have deliveries too.
    pub(super) more: bool,
    /// How long until one of the lanes that it looked at may go on.
    pub(super) next_turn: Option<Duration>,
    /// There was no lane to look at, because another session is serving them.
    pub(super) locked: bool,
    /// There may still be lanes.
    pub(super) left: bool,
    /// The suspect that was taken; there is at most one.
    pub(super) suspect: Option<Suspect>,
    /// The server that made the claim; set only if commits must wait for a standby.
    pub(super) server: Option<DateTime<Utc>>,
}

/// A lane whose turn has come.
struct Visited {
    owner: String,
    held: Option<HoldKind>,
    /// An operator held its owner when the lane was last looked at.
    was_held: bool,
    turn: Turn,
    taken: u32,
    /// It gave fewer deliveries than it was asked for.
    spent: bool,
}

impl Visited {
    fn left(&self) -> u32 {
        if self.spent { 0 } else { self.turn.most.saturating_sub(self.taken) }
    }
}

/// Claims in one transaction. It locks the lanes before any delivery, and skips deliveries that another session has
/// locked.
pub(super) async fn serve(
    connection: &mut PgConnection,
    channel: &ChannelName,
    slots: usize,
    lease: Duration,
    limits: &Limits,
    max_age: Option<Duration>,
    last_suspect: Option<Suspect>,
) -> Result<Served, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    // Lanes at their limit give nothing. There are at most as many of them as slots, so the claim looks at more lanes
    // than it has slots.
    let looked_at = 2 * slots + 8;
    let mut lanes = by_turn(&mut transaction, channel, looked_at, limits).await?;
    note_holds(&mut transaction, channel, &lanes).await?;
    let dead: Vec<&str> =
        lanes.iter().filter(|lane| lane.held == Some(HoldKind::ByItself)).map(|lane| &*lane.owner).collect();
    if let Some(max_age) = max_age.filter(|_| !dead.is_empty()) {
        expire(&mut transaction, channel, &dead, max_age).await?;
    }
    let mut leases: Vec<Lease> = Vec::new();
    let mut suspect = None;
    for deal in 1..=DEALS {
        let free = slots - leases.len();
        let ready = lanes.iter().filter(|lane| lane.left() > 0).count();
        if free == 0 || ready == 0 {
            break;
        }
        let share = if deal < DEALS { free.div_ceil(ready) } else { free };
        let share = u32::try_from(share).unwrap_or(u32::MAX);
        let in_flight = limits.owner_in_flight;
        let asked = Asked { share, free, lease, in_flight, last_suspect: suspect.or(last_suspect) };
        let rows = claim(&mut transaction, channel, &lanes, &asked).await?;
        suspect = suspect.or_else(|| rows.iter().find_map(ClaimedRow::suspect));
        let claimed: Vec<Lease> = rows.into_iter().map(|row| row.lease(channel)).collect();
        let mut taken: BTreeMap<&str, u32> = BTreeMap::new();
        for lease in &claimed {
            *taken.entry(lease.delivery.owner.as_str()).or_default() += 1;
        }
        // Lanes are asked in order. If the slots ran out, the lanes behind the last one that gave were not asked.
        let ran_out_at = if claimed.len() < free {
            lanes.len()
        } else {
            lanes.iter().rposition(|lane| taken.contains_key(lane.owner.as_str())).unwrap_or_default()
        };
        for (index, lane) in lanes.iter_mut().enumerate().filter(|(_, lane)| lane.left() > 0) {
            let took = taken.get(lane.owner.as_str()).copied().unwrap_or(0);
            lane.spent = index < ran_out_at && took < lane.left().min(share);
            lane.taken += took;
        }
        leases.extend(claimed);
    }
    let more = lanes.len() >= looked_at;
    let waits = lanes.iter().filter(|lane| lane.turn.most == 0).map(|lane| lane.turn.wait);
    let next_turn = waits.min();
    let all = lanes.len() as u64;
    let unordered = leases.iter().all(|lease| lease.delivery.ordering_key.is_none());
    let WrittenDown { gone, server } = write_down(&mut transaction, channel, lanes, unordered).await?;
    transaction.commit().await?;
    let locked = all == 0;
    Ok(Served { leases, more, next_turn, locked, left: more || locked || gone < all, suspect, server })
}

#[derive(sqlx::FromRow)]
struct LaneRow {
    owner: String,
    held: bool,
    held_by_itself: bool,
    was_held: bool,
    stands: bool,
    resumed: Option<f64>,
    begun: i32,
    tokens: f64,
    counted: f64,
    probes: i16,
    /// The owner's own rate, which replaces that of the channel's limits.
    per_second: Option<i32>,
}

async fn by_turn(
    connection: &mut PgConnection,
    channel: &ChannelName,
    most: usize,
    limits: &Limits,
) -> Result<Vec<Visited>, sqlx::Error> {
    let rows: Vec<LaneRow> = sqlx::query_as(
        "select l.owner, h.owner is not null as held, h.owner is not null and h.held_by is null as held_by_itself,
                l.held as was_held, l.stands, extract(epoch from statement_timestamp() - l.resumed_at)::double precision as resumed, l.begun,
                l.tokens, extract(epoch from statement_timestamp() - l.tokens_at)::double precision as counted, l.probes,
                r.per_second
           from postrider.delivery_lanes l
           left join postrider.delivery_holds h on h.channel = l.channel and h.owner = l.owner
           left join postrider.owner_rates r on r.channel = l.channel and r.owner = l.owner
          where l.channel = $1 and l.turn_at <= statement_timestamp() and l.owner <> ''
            and (select not exists (select from postrider.channels c where c.name = $1 and c.held_since is not null))
          order by l.turn_at
          limit $2
            for no key update of l skip locked",
    )
    .bind(channel.as_str())
    .bind(i64::try_from(most).unwrap_or(i64::MAX))
    .fetch_all(connection)
    .await?;
    let visited = |row: LaneRow| {
        let held = row.held.then_some(if row.held_by_itself { HoldKind::ByItself } else { HoldKind::ByOperator });
        let LaneRow { owner, was_held, stands, resumed, tokens, counted, .. } = row;
        let own_rate = row.per_second.and_then(|rate| NonZeroU32::new(unsigned(rate)));
        let (begun, probes) = (unsigned(row.begun), unsigned(row.probes.into()));
        let lane = Lane { held, stands, resumed, begun, tokens, counted, probes };
        Visited { owner, held, was_held, turn: lane.turn(own_rate.or(limits.owner_per_second)), taken: 0, spent: false }
    };
    Ok(rows.into_iter().map(visited).collect())
}

/// Notes which owners an operator holds. When such a hold ends, the age of the owner's waiting deliveries starts over.
async fn note_holds(
    connection: &mut PgConnection,
    channel: &ChannelName,
    lanes: &[Visited],
) -> Result<(), sqlx::Error> {
    let changed = lanes.iter().filter(|lane| lane.was_held != (lane.held == Some(HoldKind::ByOperator)));
    let (owners, held): (Vec<&str>, Vec<bool>) = changed.map(|lane| (lane.owner.as_str(), !lane.was_held)).unzip();
    if owners.is_empty() {
        return Ok(());
    }
    sqlx::query(
        "update postrider.delivery_lanes l
            set held = c.held, released_at = case when c.held then l.released_at else statement_timestamp() end
           from unnest($2::text[], $3::boolean[]) as c (owner, held)
          where l.channel = $1 and l.owner = c.owner",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(held)
    .execute(connection)
    .await?;
    Ok(())
}

/// The parameters of one round.
struct Asked {
    /// The most that one lane may give.
    share: u32,
    /// The most that all lanes may give together.
    free: usize,
    lease: Duration,
    in_flight: Option<NonZeroU32>,
    last_suspect: Option<Suspect>,
}

/// Claims up to the share of each lane that may still give some, the longest ready first.
async fn claim(
    connection: &mut PgConnection,
    channel: &ChannelName,
    lanes: &[Visited],
    &Asked { share, free, lease, in_flight, last_suspect }: &Asked,
) -> Result<Vec<ClaimedRow>, sqlx::Error> {
    let asked = lanes.iter().filter(|lane| lane.left() > 0);
    let (owners, most): (Vec<&str>, Vec<i64>) =
        asked.map(|lane| (lane.owner.as_str(), i64::from(lane.left().min(share)))).unzip();
    let rows = sqlx::query(concat!(
        "with picked as materialized (
             select waiting.ctid, waiting.suspect
               from unnest($2::text[], $3::bigint[]) as l (owner, most)
              cross join lateral (
                    select d.ctid, d.lapsed_leases >= 2 as suspect
                      from postrider.deliveries d
                     where d.channel = $1 and d.owner = l.owner and d.status = 'pending' and d.parked and not d.claimable
                       and (d.lapsed_leases < 2
                            or (select not exists (select from postrider.deliveries last
                                                    where last.id = $7 and last.claim_token = $8
                                                      and last.due_at > statement_timestamp())))
                     order by d.ready_at
                     limit case when $4::bigint is null then l.most else least(l.most, greatest(0, $4 - (
                           select count(*)
                             from (select
                                     from postrider.deliveries f
                                    where f.channel = $1 and f.owner = l.owner and f.status = 'pending' and f.parked
                                      and f.claimable > false and f.claim_token is not null
                                      and f.due_at > statement_timestamp()
                                    order by f.claimable) under_way))) end
                       for update skip locked) waiting
              limit $5)
         update postrider.deliveries d
            set claimable = true, claim_token = ",
        new_token!(),
        ",
                -- If a delivery kills its workers, its lease is longer each time.
                due_at = statement_timestamp() + greatest($6, least($6 * power(2, d.lapsed_leases), interval '1 hour')),
                attempt = d.attempt + 1,
                status_since = greatest(
                    d.status_since, (select c.released_at from postrider.channels c where c.name = $1),
                    (select l.released_at from postrider.delivery_lanes l where l.channel = $1 and l.owner = d.owner))
          where d.ctid = any (array(
                select picked.ctid
                  from picked
                 where not picked.suspect
                    or picked.ctid = (select first.ctid from picked first where first.suspect limit 1)))
      returning ",
        claimed_columns!()
    ))
    .bind(channel.as_str())
    .bind(owners)
    .bind(most)
    .bind(in_flight.map(|most| i64::from(most.get())))
    .bind(i64::try_from(free).unwrap_or(i64::MAX))
    .bind(interval(lease))
    .bind(last_suspect.map(|last| last.delivery))
    .bind(last_suspect.map(|last| last.token))
    .fetch_all(connection)
    .await?;
    ClaimedRow::read_all(&rows, 0)
}

#[derive(Default)]
struct WrittenDown {
    /// How many lanes were deleted.
    gone: u64,
    server: Option<DateTime<Utc>>,
}

/// Writes down the new state of the lanes. If the slots ran out before a lane was asked, it keeps its turn. An empty
/// lane is deleted if nothing of it must be remembered. This takes a statement of its own, which sees what was parked
/// before the lane was locked.
async fn write_down(
    connection: &mut PgConnection,
    channel: &ChannelName,
    lanes: Vec<Visited>,
    unordered: bool,
) -> Result<WrittenDown, sqlx::Error> {
    let served: Vec<_> = lanes.into_iter().filter(|lane| lane.taken > 0 || lane.spent || lane.turn.most == 0).collect();
    if served.is_empty() {
        return Ok(WrittenDown::default());
    }
    let unlimited = |lane: &&Visited| lane.taken == 0 || lane.turn.most == u32::MAX;
    let perhaps_empty: Vec<&str> =
        served.iter().filter(|lane| lane.spent).filter(unlimited).map(|lane| lane.owner.as_str()).collect();
    let column = |read: fn(&Turn) -> i32| served.iter().map(|lane| read(&lane.turn)).collect::<Vec<i32>>();
    // The statement locks lanes that may be empty, so that no session puts deliveries into them. It skips those where
    // that is happening now. For whether the commit waits for the disk, see `claim::due::claim`.
    let (locked, server, _): (Option<Vec<String>>, Option<DateTime<Utc>>, Option<String>) = sqlx::query_as(
        "with empty as materialized (
             select l.owner
               from postrider.delivery_lanes l
              where l.channel = $1 and l.owner = any ($10) and l.failures = 0
                for update skip locked),
         served as (
             update postrider.delivery_lanes l
                set turn_at = statement_timestamp() + t.wait, stands = t.stands,
                    resumed_at = case when t.resumes then statement_timestamp() else l.resumed_at end,
                    begun = t.begun + t.taken, tokens = t.tokens - t.taken, tokens_at = statement_timestamp(),
                    probes = t.probes
               from unnest($2::text[], $3::interval[], $4::boolean[], $5::boolean[], $6::integer[], $7::double precision[],
                           $8::integer[], $9::integer[])
                    as t (owner, wait, stands, resumes, begun, tokens, probes, taken)
              where l.channel = $1 and l.owner = t.owner)
         select (select array_agg(empty.owner) from empty),
                case when current_setting('synchronous_standby_names') <> '' then pg_postmaster_start_time() end,
                case when $11 and current_setting('synchronous_standby_names') = ''
                     then set_config('synchronous_commit', 'off', true) end",
    )
    .bind(channel.as_str())
    .bind(served.iter().map(|lane| lane.owner.as_str()).collect::<Vec<_>>())
    .bind(served.iter().map(|lane| interval(lane.turn.wait)).collect::<Vec<_>>())
    .bind(served.iter().map(|lane| lane.turn.stands).collect::<Vec<_>>())
    .bind(served.iter().map(|lane| lane.turn.resumes).collect::<Vec<_>>())
    .bind(column(|turn| signed(turn.begun)))
    .bind(served.iter().map(|lane| lane.turn.tokens).collect::<Vec<_>>())
    .bind(column(|turn| signed(turn.probes)))
    .bind(served.iter().map(|lane| signed(lane.taken)).collect::<Vec<_>>())
    .bind(perhaps_empty)
    .bind(unordered)
    .fetch_one(&mut *connection)
    .await?;
    let Some(locked) = locked else { return Ok(WrittenDown { gone: 0, server }) };
    let gone = sqlx::query(
        "delete from postrider.delivery_lanes l
          where l.channel = $1 and l.owner = any ($2)
            and not exists (select from postrider.delivery_holds h where h.channel = l.channel and h.owner = l.owner)
            and (select d.ready_at from postrider.deliveries d
                  where d.channel = l.channel and d.owner = l.owner and d.status = 'pending' and d.parked and not d.claimable
                  order by d.ready_at
                  limit 1) is null",
    )
    .bind(channel.as_str())
    .bind(locked)
    .execute(connection)
    .await?;
    Ok(WrittenDown { gone: gone.rows_affected(), server })
}

/// Stays far below the largest value of the column.
fn signed(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX).min(1_000_000_000)
}
