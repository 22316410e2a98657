//! Reads and writes lanes: the rows that keep an owner's pace for all replicas.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::ChannelName;
use sqlx::PgConnection;

use crate::model::limits::Limits;
use crate::queue::owners::expire::expire;
use crate::queue::owners::pace::{HoldKind, Lane, Turn};
use crate::queue::owners::turns::Taken;
use crate::queue::rows::{from_micros, interval, unsigned};
use crate::queue::sql::marked_attempts;

/// The rest of an owner whose lane another session is using. It needs no longer than this.
const WHILE_LOCKED: Duration = Duration::from_millis(10);
/// The rest of an owner at its limit. The replica whose attempt ends goes on at once.
const WHILE_FULL: Duration = Duration::from_secs(1);

/// The lanes that a transaction has asked and locked.
pub(in crate::queue) struct Lanes(HashMap<String, Asked>);

struct Asked {
    /// The attempts that may begin.
    allows: u32,
    /// How long until it may allow some, if it allows none.
    wait: Duration,
    /// `None` if there is nothing to write down.
    turn: Option<Turn>,
    held: Option<HoldKind>,
    /// An operator's hold has ended since the lane was last written.
    is_released: bool,
}

#[derive(sqlx::FromRow)]
struct LaneRow {
    owner: String,
    held: bool,
    held_by_itself: bool,
    was_held: bool,
    stands: bool,
    until_turn: i64,
    resumed: Option<f64>,
    begun: i32,
    tokens: f64,
    counted: f64,
    probes: i32,
    /// The owner's own rate, which replaces that of the channel's limits unless it `only_lowers`.
    per_second: Option<i32>,
    only_lowers: bool,
    under_way: i32,
}

impl LaneRow {
    fn asked(&self, limits: &Limits) -> Asked {
        let Self { was_held, stands, resumed, tokens, counted, .. } = *self;
        let held = self.held.then_some(if self.held_by_itself { HoldKind::ByItself } else { HoldKind::ByOperator });
        if self.until_turn > 0 {
            return Asked { allows: 0, wait: from_micros(self.until_turn), turn: None, held, is_released: false };
        }
        let rate = match (self.per_second.and_then(|rate| NonZeroU32::new(unsigned(rate))), limits.owner_per_second) {
            (Some(own), Some(limit)) if self.only_lowers => Some(own.min(limit)),
            (own, limit) => own.or(limit),
        };
        let (begun, probes) = (unsigned(self.begun), unsigned(self.probes));
        let turn = Lane { held, stands, resumed, begun, tokens, counted, probes }.turn(rate);
        let room = limits.owner_in_flight.map_or(u32::MAX, |most| most.get().saturating_sub(unsigned(self.under_way)));
        let by_operator = held == Some(HoldKind::ByOperator);
        let changes = turn.most < u32::MAX && !(by_operator && was_held);
        Asked {
            allows: turn.most.min(room),
            wait: if turn.most == 0 { turn.wait } else { WHILE_FULL },
            turn: changes.then_some(turn),
            held,
            is_released: was_held && !by_operator,
        }
    }
}

impl Lanes {
    /// Asks the lanes of `owners`, in the transaction of a claim. One transaction of a channel does this at a time, because
    /// an owner may have no row to lock. Nothing here waits for another session.
    pub(in crate::queue) async fn ask(
        transaction: &mut PgConnection,
        channel: &ChannelName,
        owners: &[Arc<str>],
        limits: &Limits,
        max_age: Option<Duration>,
    ) -> Result<Self, sqlx::Error> {
        // A statement of its own, so that the next one sees the attempts of the last holder.
        let lock = "select pg_try_advisory_xact_lock(hashtextextended('postrider lanes ' || $1, 0))";
        if !sqlx::query_scalar::<_, bool>(lock).bind(channel.as_str()).fetch_one(&mut *transaction).await? {
            return Ok(Self(HashMap::new()));
        }
        let rows = read(&mut *transaction, channel, owners, limits).await?;
        let lanes = Self(rows.into_iter().map(|row| (row.owner.clone(), row.asked(limits))).collect());
        let released = lanes.owners(|lane| lane.is_released);
        if !released.is_empty() {
            let note = "update postrider.delivery_lanes set held = false, released_at = statement_timestamp()
                         where channel = $1 and owner = any ($2)";
            sqlx::query(note).bind(channel.as_str()).bind(released).execute(&mut *transaction).await?;
        }
        let dead = lanes.owners(|lane| lane.held == Some(HoldKind::ByItself) && lane.turn.is_some());
        if let Some(max_age) = max_age.filter(|_| !dead.is_empty()) {
            expire(transaction, channel, &dead, max_age).await?;
        }
        Ok(lanes)
    }

    fn owners(&self, which: impl Fn(&Asked) -> bool) -> Vec<&str> {
        self.0.iter().filter(|(_, lane)| which(lane)).map(|(owner, _)| owner.as_str()).collect()
    }

    /// The attempts of an owner that may begin, or how long to wait before asking again.
    pub(in crate::queue) fn allow(&self, owner: &str) -> Result<u32, Duration> {
        let lane = self.0.get(owner).ok_or(WHILE_LOCKED)?;
        if lane.allows > 0 { Ok(lane.allows) } else { Err(lane.wait) }
    }

    /// Writes down the new state of the lanes. One that allowed attempts and got none keeps its turn.
    pub(in crate::queue) async fn write_down(
        &self,
        transaction: &mut PgConnection,
        channel: &ChannelName,
        taken: &Taken<'_>,
    ) -> Result<(), sqlx::Error> {
        let changed = self.0.iter().filter_map(|(owner, lane)| {
            let took = taken.get(owner.as_str()).map_or(0, |(took, _)| *took);
            let turn = lane.turn.as_ref().filter(|turn| took > 0 || turn.most == 0)?;
            let by_operator = lane.held == Some(HoldKind::ByOperator);
            // A stored wait would outlast the hold, and then look like one that the receiver asked for.
            let wait = if by_operator { Duration::ZERO } else { turn.wait };
            let (begun, tokens) = (turn.begun.saturating_add(took), turn.tokens - f64::from(took));
            Some((owner.as_str(), by_operator, Turn { wait, begun, tokens, ..*turn }))
        });
        let (owners, held, turns): (Vec<&str>, Vec<bool>, Vec<Turn>) = changed.collect();
        if owners.is_empty() {
            return Ok(());
        }
        sqlx::query(
            "insert into postrider.delivery_lanes as l (channel, owner, held, turn_at, stands, resumed_at, begun, tokens, probes)
             select $1, t.owner, t.held, statement_timestamp() + t.wait, t.stands,
                    case when t.resumes then statement_timestamp() end, least(t.begun, 1000000000), t.tokens, t.probes
               from unnest($2::text[], $3::boolean[], $4::interval[], $5::boolean[], $6::boolean[], $7::bigint[],
                           $8::double precision[], $9::bigint[]) as t (owner, held, wait, stands, resumes, begun, tokens, probes)
                 on conflict (channel, owner) do update
                set held = excluded.held, turn_at = excluded.turn_at, stands = excluded.stands,
                    resumed_at = coalesce(excluded.resumed_at, l.resumed_at), begun = excluded.begun,
                    tokens = excluded.tokens, tokens_at = excluded.tokens_at, probes = excluded.probes
              -- An answer may just have created the lane, with a pause.
              where l.turn_at <= statement_timestamp()",
        )
        .bind(channel.as_str())
        .bind(owners)
        .bind(held)
        .bind(turns.iter().map(|turn| interval(turn.wait)).collect::<Vec<_>>())
        .bind(turns.iter().map(|turn| turn.stands).collect::<Vec<_>>())
        .bind(turns.iter().map(|turn| turn.resumes).collect::<Vec<_>>())
        .bind(turns.iter().map(|turn| i64::from(turn.begun)).collect::<Vec<_>>())
        .bind(turns.iter().map(|turn| turn.tokens.max(0.0)).collect::<Vec<_>>())
        .bind(turns.iter().map(|turn| i64::from(turn.probes)).collect::<Vec<_>>())
        .execute(transaction)
        .await
        .map(drop)
    }
}

/// Locks the lanes, and leaves out those that another session has locked. An owner without a lane gets the values of a
/// new one.
async fn read(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[Arc<str>],
    limits: &Limits,
) -> Result<Vec<LaneRow>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select o.owner, h.owner is not null as held, h.held_by is null as held_by_itself,
                l.held is true as was_held, l.stands is true as stands,
                coalesce(date_part('epoch', l.turn_at - statement_timestamp()) * 1000000, 0)::bigint as until_turn,
                date_part('epoch', statement_timestamp() - l.resumed_at) as resumed, coalesce(l.begun, 0) as begun,
                coalesce(l.tokens, 1) as tokens, coalesce(date_part('epoch', statement_timestamp() - l.tokens_at), 0) as counted,
                coalesce(l.probes, 0) as probes, r.per_second, r.only_lowers is true as only_lowers,
                case when $3 then ", marked_attempts!("$1", "o.owner"), "::integer else 0 end as under_way
           from unnest($2::text[]) as o (owner)
           left join lateral (
                select l.owner, l.held, l.stands, l.turn_at, l.resumed_at, l.begun, l.tokens, l.tokens_at, l.probes
                  from postrider.delivery_lanes l
                 where l.channel = $1 and l.owner = o.owner
                   for no key update skip locked) l on true
           left join postrider.delivery_holds h on h.channel = $1 and h.owner = o.owner
           left join postrider.owner_rates r on r.channel = $1 and r.owner = o.owner
          where l.owner is not null
             or (select true from postrider.delivery_lanes locked where locked.channel = $1 and locked.owner = o.owner) is null",
    ))
    .bind(channel.as_str())
    .bind(owners.iter().map(|owner| &**owner).collect::<Vec<&str>>())
    .bind(limits.owner_in_flight.is_some())
    .fetch_all(connection)
    .await
}

/// Deletes the lanes that have nothing left to remember. A lane stays while its owner has pending deliveries, because their
/// age may count from the end of a hold.
pub(in crate::queue) async fn forget_idle(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query(
        "delete from postrider.delivery_lanes
          where ctid = any (array(
                select l.ctid
                  from postrider.delivery_lanes l
                 where l.failures = 0 and l.turn_at < statement_timestamp() - interval '10 s'
                   and not exists (select from postrider.delivery_holds h where h.channel = l.channel and h.owner = l.owner)
                   and (select d.status from postrider.deliveries d
                         where d.channel = l.channel and d.owner >= l.owner and d.owner <= l.owner
                           and d.status <> 'succeeded' and d.status >= 'pending'
                         order by d.owner, d.status
                         limit 1) is null
                   for update skip locked))",
    )
    .execute(connection)
    .await
    .map(drop)
}
