//! Reads and writes lanes: the rows that keep an owner's pace for all replicas.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::limits::Limits;
use crate::queue::owners::expire::expire;
use crate::queue::owners::failing::probes;
use crate::queue::owners::pace::{Lane, Turn};
use crate::queue::owners::turns::{Share, Taken};
use crate::queue::rows::{from_micros, interval, unsigned};
use crate::queue::sql::{is_failing, marked_attempts};

/// The rest of an owner whose lane another session is using. It needs no longer than this.
const WHILE_LOCKED: Duration = Duration::from_millis(10);
/// The rest of an owner at its limit. The replica whose attempt ends goes on at once.
const WHILE_FULL: Duration = Duration::from_secs(1);
/// The rest of an owner that is held, and so the time until its release is noticed.
const WHILE_HELD: Duration = Duration::from_secs(2);

/// The lanes that a transaction has asked and locked.
pub(in crate::queue) struct Lanes(HashMap<String, Asked>);

struct Asked {
    /// The attempts that may begin.
    allows: u32,
    /// How long until it may allow some, if it allows none.
    wait: Duration,
    /// `None` if there is nothing to write down.
    turn: Option<Turn>,
    is_probed: bool,
    is_failing: bool,
    /// The place of a failing owner's probe in its line; `None`: the front.
    probe_from: Option<DateTime<Utc>>,
    /// The deliveries that need no turn: due test messages under a hold, and expired ones of a failing owner.
    passing: Vec<Uuid>,
}

#[derive(sqlx::FromRow)]
struct LaneRow {
    owner: String,
    /// The owner has a hold that lets nothing through.
    is_held: bool,
    is_probed: bool,
    is_failing: bool,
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
    tests: Option<Vec<Uuid>>,
}

impl LaneRow {
    fn asked(&self, limits: &Limits) -> Asked {
        let Self { is_probed, is_failing, stands, resumed, tokens, counted, .. } = *self;
        let tests = self.tests.clone().unwrap_or_default();
        // A test takes the place of a probe.
        let is_held = self.is_held || !tests.is_empty();
        if is_held || self.until_turn > 0 {
            let wait = if is_held { WHILE_HELD } else { from_micros(self.until_turn) };
            return Asked { allows: 0, wait, turn: None, is_probed, is_failing, probe_from: None, passing: tests };
        }
        let rate = match (self.per_second.and_then(|rate| NonZeroU32::new(unsigned(rate))), limits.owner_per_second) {
            (Some(own), Some(limit)) if self.only_lowers => Some(own.min(limit)),
            (own, limit) => own.or(limit),
        };
        let (begun, probes) = (unsigned(self.begun), unsigned(self.probes));
        let turn = Lane { is_probed, is_failing, stands, resumed, begun, tokens, counted, probes }.turn(rate);
        let room = limits.owner_in_flight.map_or(u32::MAX, |most| most.get().saturating_sub(unsigned(self.under_way)));
        Asked {
            allows: turn.most.min(room),
            wait: if turn.most == 0 { turn.wait } else { WHILE_FULL },
            turn: (turn.most < u32::MAX).then_some(turn),
            is_probed,
            is_failing,
            probe_from: None,
            passing: tests,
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
    ) -> Result<Self, sqlx::Error> {
        // A statement of its own, so that the next one sees the attempts of the last holder.
        let lock = "select pg_try_advisory_xact_lock(hashtextextended('postrider lanes ' || $1, 0))";
        if !sqlx::query_scalar::<_, bool>(lock).bind(channel.as_str()).fetch_one(&mut *transaction).await? {
            return Ok(Self(HashMap::new()));
        }
        let rows = read(&mut *transaction, channel, owners, limits).await?;
        Ok(Self(rows.into_iter().map(|row| (row.owner.clone(), row.asked(limits))).collect()))
    }

    /// Fails the deliveries past `max_age` of each owner whose probe is due, and returns them.
    pub(in crate::queue) async fn expire(
        &self,
        transaction: &mut PgConnection,
        channel: &ChannelName,
        max_age: Option<Duration>,
    ) -> Result<Vec<DeliveryId>, sqlx::Error> {
        let probed = self.0.iter().filter(|(_, lane)| lane.is_probed && lane.turn.is_some());
        let dead: Vec<&str> = probed.map(|(owner, _)| owner.as_str()).collect();
        let Some(max_age) = max_age.filter(|_| !dead.is_empty()) else { return Ok(Vec::new()) };
        expire(transaction, channel, &dead, max_age).await
    }

    /// Chooses a probe for each failing owner whose turn has come.
    pub(in crate::queue) async fn choose_probes(
        &mut self,
        transaction: &mut PgConnection,
        channel: &ChannelName,
        max_age: Option<Duration>,
    ) -> Result<(), sqlx::Error> {
        let failing = self.0.iter().filter(|(_, lane)| lane.is_failing && lane.turn.is_some());
        let failing: Vec<&str> = failing.map(|(owner, _)| owner.as_str()).collect();
        if failing.is_empty() {
            return Ok(());
        }
        for probe in probes(transaction, channel, &failing, max_age).await? {
            let chosen = |lane: &mut Asked| (lane.probe_from, lane.passing) = (probe.ready_from, probe.expired);
            self.0.entry(probe.owner).and_modify(chosen);
        }
        Ok(())
    }

    /// The attempts of an owner that may begin, or how long to wait before asking again.
    pub(in crate::queue) fn allow(&self, owner: &str) -> Result<u32, Duration> {
        let lane = self.0.get(owner).ok_or(WHILE_LOCKED)?;
        if lane.allows > 0 { Ok(lane.allows) } else { Err(lane.wait) }
    }

    /// Whether an owner is paused because its receiver fails every attempt.
    pub(in crate::queue) fn is_failing(&self, owner: &str) -> bool {
        self.0.get(owner).is_some_and(|lane| lane.is_failing)
    }

    /// Points the share of each failing owner at its probe.
    pub(in crate::queue) fn aim(&self, shares: &mut [Share]) {
        for share in shares {
            if let Some(from) = self.0.get(&*share.owner).and_then(|lane| lane.probe_from) {
                share.from = Some(from);
            }
        }
    }

    /// Up to `most` deliveries that may begin although their owners are held or paused.
    pub(in crate::queue) fn passing(&self, most: usize) -> Vec<Uuid> {
        self.0.values().flat_map(|lane| &lane.passing).copied().take(most).collect()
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
            let (begun, tokens) = (turn.begun.saturating_add(took), turn.tokens - f64::from(took));
            Some((owner.as_str(), Turn { begun, tokens, ..*turn }))
        });
        let (owners, turns): (Vec<&str>, Vec<Turn>) = changed.collect();
        if owners.is_empty() {
            return Ok(());
        }
        sqlx::query(
            "insert into postrider.delivery_lanes as l (channel, owner, turn_at, stands, resumed_at, begun, tokens, probes)
             select $1, t.owner, statement_timestamp() + t.wait, t.stands,
                    case when t.resumes then statement_timestamp() end, least(t.begun, 1000000000), t.tokens, t.probes
               from unnest($2::text[], $3::interval[], $4::boolean[], $5::boolean[], $6::bigint[],
                           $7::double precision[], $8::bigint[]) as t (owner, wait, stands, resumes, begun, tokens, probes)
                 on conflict (channel, owner) do update
                set turn_at = excluded.turn_at, stands = excluded.stands,
                    resumed_at = coalesce(excluded.resumed_at, l.resumed_at), begun = excluded.begun,
                    tokens = excluded.tokens, tokens_at = excluded.tokens_at, probes = excluded.probes
              -- An answer may just have created the lane, with a pause.
              where l.turn_at <= statement_timestamp()",
        )
        .bind(channel.as_str())
        .bind(owners)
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
        "select o.owner, h.is_probed is false as is_held, h.is_probed is true as is_probed, l.stands is true as stands,
                ", is_failing!(), " is true and h.owner is null as is_failing,
                coalesce(date_part('epoch', l.turn_at - statement_timestamp()) * 1000000, 0)::bigint as until_turn,
                date_part('epoch', statement_timestamp() - l.resumed_at) as resumed, coalesce(l.begun, 0) as begun,
                coalesce(l.tokens, 1) as tokens, coalesce(date_part('epoch', statement_timestamp() - l.tokens_at), 0) as counted,
                coalesce(l.probes, 0) as probes, r.per_second, r.only_lowers is true as only_lowers,
                case when h.tests is not null then array(
                     select d.id from postrider.deliveries d
                      where d.id = any (h.tests)
                        and (d.status = 'pending' and d.attempt = 0 and d.due_at <= statement_timestamp()) is true) end as tests,
                case when $3 then ", marked_attempts!("$1", "o.owner"), "::integer else 0 end as under_way
           from unnest($2::text[]) as o (owner)
           left join lateral (
                select l.owner, l.stands, l.turn_at, l.resumed_at, l.begun, l.tokens, l.tokens_at, l.probes, l.failures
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
/// age may count from the end of a hold. A pause, a count of failures and a probed hold last until nothing is unfinished: an
/// answer can begin them at the moment when their receiver is removed.
pub(in crate::queue) async fn forget_idle(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with idle as materialized (
             select l.channel, l.owner
               from postrider.delivery_lanes l
              cross join lateral (select l.failures = 0 and l.turn_at < statement_timestamp() - interval '10 s') as t (is_calm)
              where (t.is_calm or l.failures > 0 or l.stands)
                and not exists (select from postrider.delivery_holds h
                                 where h.channel = l.channel and h.owner = l.owner and not h.is_probed)
                and (select d.status from postrider.deliveries d
                      where d.channel = l.channel and d.owner >= l.owner and d.owner <= l.owner
                        and d.status <> 'succeeded' and d.status >= case when t.is_calm then 'pending' else 'failed' end
                      order by d.owner, d.status
                      limit 1) is null
                for update of l skip locked),
         released as (
             delete from postrider.delivery_holds
              where (channel, owner) in (
                    select h.channel, h.owner
                      from postrider.delivery_holds h
                      join idle on idle.channel = h.channel and idle.owner = h.owner
                     where h.is_probed
                       for update of h skip locked))
         delete from postrider.delivery_lanes l using idle where l.channel = idle.channel and l.owner = idle.owner",
    )
    .execute(connection)
    .await
    .map(drop)
}
