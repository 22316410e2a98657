//! Reads what the reasons of all deliveries depend on: the time, the channels, their replicas and their latest
//! successes.

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::restraints::read_restraints;
use crate::model::diagnosis::{
    CANNOT_SEND_MESSAGE, DelayCause, DeliveryGroup, Finding, KnownDiagnoses, LOGIN_CRITICAL_CHANNELS,
    OwnerRestrictions, RecentSuccesses, UnservedCause, UnservedChannel,
};
use crate::queue::inspect::channels::channels_with_rows;
use crate::queue::replicas::report::{ChannelActorHealth, ReplicaReport, replica_reports};
use crate::queue::replicas::{Replicas, replicas};
use crate::queue::restore::{Restore, read_restore};

/// The most successes of a channel that are read.
const MAX_SAMPLED_SUCCESSES: i64 = 1_000;
const ALL_SILENT_MESSAGE: &str =
    "no replica reports any more: they have stopped or lost the database, or the database refuses their writes";
const READ_ONLY_MESSAGE: &str = "your service cannot record messages, because default_transaction_read_only is on. \
     Check whether the database's disk is full, or whether DATABASE_URL leads to a fenced former primary";

#[derive(Debug)]
pub(crate) struct DiagnosisContext {
    pub(crate) now: DateTime<Utc>,
    /// Failures before this time are old. It is a whole minute, so that links do not change with each update of a page.
    pub(crate) recent_since: DateTime<Utc>,
    is_standby: bool,
    /// New sessions are read-only by default, so the host cannot record. Postrider still sends what waits.
    pub(crate) is_read_only: bool,
    pub(crate) restore: Option<Restore>,
    /// The channels that have deliveries or a sender.
    pub(super) channels: Vec<String>,
    pub(super) replicas: Replicas,
    pub(crate) reports: Vec<ReplicaReport>,
    /// Empty until [`DiagnosisContext::read_successes`].
    pub(super) successes: HashMap<String, RecentSuccesses>,
}

impl DiagnosisContext {
    pub(super) async fn read(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let (now, recent_since, is_standby, is_read_only) =
            sqlx::query_as(include_str!("context.sql")).fetch_one(&mut *connection).await?;
        let restore = read_restore(connection).await?;
        let replicas = replicas(connection).await?;
        let reports = replica_reports(connection).await?;
        let mut channels = channels_with_rows(connection).await?;
        let registered = reports.iter().flat_map(|replica| replica.channels.keys());
        channels.extend(
            registered
                .filter(|name| ChannelActorHealth::from_reports(&reports, name) != ChannelActorHealth::Absent)
                .cloned(),
        );
        channels.sort_unstable();
        channels.dedup();
        Ok(Self {
            now,
            recent_since,
            is_standby,
            is_read_only,
            restore,
            channels,
            replicas,
            reports,
            successes: HashMap::new(),
        })
    }

    /// Reads the latest successes of each channel. `$2` limits them, `$3` is `now`, and `$4` is `recent_since`.
    ///
    /// A success with an error was not sent. Cleanup keeps failures for longer than successes, so a channel without a
    /// stored success is judged only by its last day.
    pub(super) async fn read_successes(&mut self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let successes = sqlx::query_as(
            "select s.counted_since, s.count, s.last_at, s.last_of_owner, s.owners
               from pg_catalog.unnest($1) with ordinality as c (name, place)
              cross join lateral (
                    select greatest(case when pg_catalog.count(*) = $2 then pg_catalog.min(d.at) end, $3 - interval '1 hour') as counted_since,
                           pg_catalog.count(*) filter (where d.was_sent and d.at > $3 - interval '1 hour') as count,
                           coalesce(pg_catalog.max(d.at) filter (where d.was_sent),
                                    greatest(case when pg_catalog.count(*) = $2 then pg_catalog.min(d.at) end, $4)) as last_at,
                           coalesce(pg_catalog.jsonb_object_agg(d.owner, d.at order by d.at) filter (where d.was_sent), '{}') as last_of_owner,
                           coalesce(pg_catalog.array_agg(d.owner) filter (where d.was_sent), '{}') as owners
                      from (select d.status_since as at, d.owner, d.last_error is null as was_sent
                              from postrider.deliveries d
                             where d.channel = c.name and d.status = 'succeeded'
                               -- Further back lie the rows that cleanup has deleted, which stay while an older snapshot is open. If
                               -- successes are kept for less than a day, this reads the deleted ones of that day.
                               and d.status_since > (select pg_catalog.max(l.status_since) - interval '1 day' from postrider.deliveries l
                                                      where l.channel = c.name and l.status = 'succeeded')
                             order by d.status_since desc
                             -- Planner hint: the subquery hides the limit, so that the plan starts fast.
                             limit (select $2)) d) s
              order by c.place",
        );

        let successes =
            successes.bind(&self.channels).bind(MAX_SAMPLED_SUCCESSES).bind(self.now).bind(self.recent_since);
        let successes = successes.persistent(false).fetch_all(connection).await?;
        self.successes = self.channels.iter().cloned().zip(successes).collect();
        Ok(())
    }

    /// Says why no replica sends in `channel`. `None` if one does.
    pub(crate) fn why_unserved(&self, channel: &str) -> Option<UnservedChannel> {
        // A replica cannot report this fault itself, because its heartbeat is a write.
        if self.is_standby && !self.has_replicas() {
            let message = format!("this database is a read-only standby, so replicas {CANNOT_SEND_MESSAGE} from it");
            return Some(UnservedChannel {
                cause: UnservedCause::DatabaseFault,
                has_switched_off_replica: false,
                message,
            });
        }
        self.replicas.unserved(channel)
    }

    /// Says why nothing can be sent, even if no delivery waits: a database that refuses writes also keeps the host
    /// from recording. A replica that was shut down in order leaves no report, but an earlier crash leaves one for a
    /// day.
    pub(crate) fn why_stopped(&self) -> Option<String> {
        let unserved = LOGIN_CRITICAL_CHANNELS.iter().filter_map(|(channel, ..)| self.why_unserved(channel));
        let mut faults = unserved.filter(|why| why.cause == UnservedCause::DatabaseFault).map(|why| why.message);
        // A replica cannot report a refused heartbeat, so its row looks like that of a crashed one.
        let are_all_silent = !self.has_replicas() && !self.reports.is_empty();
        faults
            .next()
            .or_else(|| self.is_read_only.then(|| READ_ONLY_MESSAGE.to_owned()))
            .or_else(|| are_all_silent.then(|| ALL_SILENT_MESSAGE.to_owned()))
    }

    pub(crate) fn has_replicas(&self) -> bool {
        self.replicas.iter().next().is_some()
    }

    /// When the database was held because of its restore. That is now if no process has held it yet.
    pub(super) fn restored_at(&self) -> DateTime<Utc> {
        self.restore.and_then(|restore| restore.held_since).unwrap_or(self.now)
    }

    /// Gives each of `facts` its reason.
    pub(super) async fn diagnose_groups(
        &self,
        connection: &mut PgConnection,
        facts: Vec<DeliveryGroup>,
    ) -> Result<Vec<Finding>, sqlx::Error> {
        let restraints =
            read_restraints(connection, facts.iter().map(|group| (&group.channel, &group.owner)).collect()).await?;
        let stoppage = |channel: &String| {
            let are_down = ChannelActorHealth::from_reports(&self.reports, channel) == ChannelActorHealth::Stopped;
            let obstacle =
                self.why_unserved(channel).map(DelayCause::Unserved).or(are_down.then_some(DelayCause::ActorsDown));
            Some((channel.clone(), obstacle?))
        };
        let stoppages: HashMap<_, _> = self.channels.iter().filter_map(stoppage).collect();
        let mut known = KnownDiagnoses::default();
        let finding = |facts: DeliveryGroup| {
            let restraint = match facts.is_set_aside {
                true => OwnerRestrictions::restored(self.restored_at()),
                false => restraints.get(&(facts.channel.clone(), facts.owner.clone())).cloned().unwrap_or_default(),
            };
            let stoppage = stoppages.get(&facts.channel).cloned();
            Finding::new(facts, restraint, stoppage, &mut known)
        };
        Ok(facts.into_iter().map(finding).collect())
    }
}
