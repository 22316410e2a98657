//! Keeps this process in the list of replicas, and learns from that list which channels the process must not claim.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ChannelPolicy, ErrorKind, QueueError, TreeHealth};
use sqlx::types::Json;
use sqlx::{Connection, PgConnection};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::vitals::{PROGRAM_NAME, StoredActor, host_name};
use super::{HEARTBEAT_TIMEOUT, Replica, Replicas};
use crate::model::diagnosis::with_variables;
use crate::model::directory::DirectoryTables;
use crate::model::functions::REVISION;
use crate::model::mutex::IgnorePoison;
use crate::model::service::ChannelServingState;
use crate::primary::PrimaryTracker;
use crate::queue::connection::retry_on_deadlock::retry_on_deadlock;
use crate::queue::restore::watch::{CheckingProcess, RestoreWatch};
use crate::queue::rows::interval;
use crate::queue::{PgQueue, Reads, declared};

pub(in crate::queue) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// If the row cannot be deleted in this time, the replica is shown as silent.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// A locked channel must delay neither the next heartbeat nor the leaving for long.
const DECLARE_TIMEOUT: Duration = Duration::from_secs(1);
/// A large restore takes several calls, so that it silences no heartbeat.
const RESTORE_CHECK_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for which a process claims nothing after it has met a delivery that a running host must send.
const YIELD_TO_HOST_DURATION: Duration = Duration::from_secs(3);

/// This process's entry in the list.
#[derive(Debug, Default)]
pub(in crate::queue) struct Membership {
    services: BTreeMap<String, ChannelServingState>,
    declarations: Vec<(ChannelPolicy, Vec<ErrorKind>)>,
    pub(in crate::queue) restores: RestoreWatch,
    is_declared: AtomicBool,
    is_registered: AtomicBool,
    /// The time at which its row was inserted, as of the last heartbeat.
    started_at: Mutex<Option<DateTime<Utc>>>,
    /// The channels that it leaves to others, as of the last heartbeat.
    left_to_others: Mutex<HashSet<String>>,
    /// The channels in which a replica with the host's own tables sends, as of the last heartbeat.
    sent_by_host: Mutex<HashSet<String>>,
    /// The number of other replicas that send in each channel, as of the last heartbeat.
    other_senders: Mutex<HashMap<String, usize>>,
    /// The end of [`YIELD_TO_HOST_DURATION`], by channel.
    yields_until: Mutex<HashMap<String, Instant>>,
    /// The faults that the next heartbeat reports, by channel.
    faults: Mutex<HashMap<String, String>>,
    /// The actors that the next heartbeat reports.
    actors: Mutex<Vec<StoredActor>>,
}

impl Membership {
    pub(in crate::queue) fn new(
        services: BTreeMap<String, ChannelServingState>,
        declarations: Vec<(ChannelPolicy, Vec<ErrorKind>)>,
    ) -> Self {
        Self { services, declarations, restores: RestoreWatch::unchecked(), ..Self::default() }
    }

    pub(in crate::queue) fn can_claim_in(&self, channel: &ChannelName) -> bool {
        self.services.get(channel.as_str()).is_none_or(|service| !service.is_off && !service.has_wrong_key)
            && !self.left_to_others.locked().contains(channel.as_str())
            && self.yields_until.locked().get(channel.as_str()).is_none_or(|end| *end <= Instant::now())
    }

    pub(in crate::queue) fn other_senders(&self, channel: &ChannelName) -> usize {
        self.other_senders.locked().get(channel.as_str()).copied().unwrap_or_default()
    }

    /// Writes a heartbeat, and updates from the running replicas which channels this process leaves to others.
    async fn renew(&self, connection: &mut PgConnection, id: &str, addresses: &[String]) -> Result<(), sqlx::Error> {
        let replicas = if self.is_registered.load(Ordering::Relaxed) {
            self.write_heartbeat(&mut *connection, id, addresses).await?
        } else {
            self.register(&mut *connection, id, addresses).await?
        };
        self.is_registered.store(true, Ordering::Relaxed);
        let Some(own) = replicas.iter().find(|replica| replica.id == id) else { return Ok(()) };

        self.note_start_time(own.started_at);
        self.note_other_senders(&replicas, own);

        let idle_channels = self.find_idle_channels(connection, &replicas, own).await?;
        self.leave_to_others(idle_channels);
        Ok(())
    }

    /// A restore or a failover that has lost this process's row may have lost its channels too. The new row has another
    /// start time, and the channels are then declared again.
    fn note_start_time(&self, started_at: DateTime<Utc>) {
        let before = self.started_at.locked().replace(started_at);
        if before.is_some_and(|before| before != started_at) {
            self.is_declared.store(false, Ordering::Relaxed);
        }
    }

    fn note_other_senders(&self, replicas: &Replicas, own: &Replica) {
        *self.sent_by_host.locked() =
            self.services.keys().filter(|channel| replicas.is_served_by_host(channel)).cloned().collect();
        *self.other_senders.locked() =
            self.services.keys().map(|channel| (channel.clone(), replicas.count_other_senders(own, channel))).collect();
    }

    /// The channels that this process must leave to others, each with the reason.
    async fn find_idle_channels(
        &self,
        connection: &mut PgConnection,
        replicas: &Replicas,
        own: &Replica,
    ) -> Result<BTreeMap<String, String>, sqlx::Error> {
        // A process that lacks a setting leaves a channel to others only if one that could send there has ever run.
        // It never does so if it `drops` the channel's deliveries.
        let mut idle_channels = BTreeMap::new();
        for (channel, service) in self.services.iter().filter(|(_, service)| !service.is_off && !service.drops) {
            if let Some(reason) = replicas.why_idle(own, channel)
                && (service.lacks.is_none() || was_ever_served(&mut *connection, channel).await?)
            {
                idle_channels.insert(channel.clone(), reason);
            }
        }
        Ok(idle_channels)
    }

    /// Stops the claims in `idle_channels`, allows them in all others, and logs each change.
    fn leave_to_others(&self, idle_channels: BTreeMap<String, String>) {
        let mut idle_before = self.left_to_others.locked();
        for (channel, reason) in idle_channels.iter().filter(|(channel, _)| !idle_before.contains(*channel)) {
            tracing::warn!(%channel, "this process leaves the channel to others: {}", with_variables(reason));
        }
        for channel in idle_before.iter().filter(|channel| !idle_channels.contains_key(*channel)) {
            tracing::info!(%channel, "this process sends in the channel now");
        }
        *idle_before = idle_channels.into_keys().collect();
    }

    /// Notes which channels are served and from which tables of accounts, and writes a heartbeat. Returns the running
    /// replicas. Processes register one at a time, so each sees all that are older.
    async fn register(
        &self,
        connection: &mut PgConnection,
        id: &str,
        addresses: &[String],
    ) -> Result<Replicas, sqlx::Error> {
        let mut served = Vec::new();
        let mut tables = Vec::new();
        for (channel, service) in self.services.iter().filter(|(_, service)| service.can_send()) {
            served.push(channel.as_str());
            tables.push(service.has_directory.then(|| DirectoryTables::new(!service.reads_host_tables).as_str()));
        }

        let mut transaction = connection.begin().await?;
        sqlx::query("select pg_advisory_xact_lock(hashtextextended('postrider.replicas', 0))")
            .execute(&mut *transaction)
            .await?;
        // In an old snapshot, the silent replicas must stay until they have shown that it is one.
        sqlx::query(
            "with ended as (
                 delete from postrider.replicas r
                  where r.seen_at + interval '1 day'
                        < least(statement_timestamp(), (select max(a.used_at) from postrider.database_addresses a))),
             new as materialized (
                 select n.name, s.tables
                   from postrider.channels n
                   join unnest($1::text[], $2::text[]) as s (name, tables) on s.name = n.name
                  where n.first_served_at is null or (s.tables is not null and s.tables <> all (n.served_from))
                  order by n.name
                    for no key update of n)
             update postrider.channels c
                set first_served_at = coalesce(c.first_served_at, statement_timestamp()),
                    served_from = array_remove(c.served_from || new.tables, null)
               from new
              where c.name = new.name",
        )
        .bind(served)
        .bind(tables)
        .execute(&mut *transaction)
        .await?;

        let replicas = self.write_heartbeat(&mut transaction, id, addresses).await?;
        transaction.commit().await?;
        Ok(replicas)
    }

    /// Writes this process's heartbeat, and returns the running replicas. Another replica counts as running if it was
    /// seen at most `$4`, the heartbeat timeout, before this process's last heartbeat. The present time would not do,
    /// because a database outage silences all replicas.
    async fn write_heartbeat(
        &self,
        connection: &mut PgConnection,
        id: &str,
        addresses: &[String],
    ) -> Result<Replicas, sqlx::Error> {
        let mut services = self.services.clone();
        for (channel, service) in &mut services {
            service.revision = Some(REVISION);
            service.fault = self.faults.locked().get(channel).cloned();
        }
        let actors = self.actors.locked().clone();

        let running: Vec<Replica> = sqlx::query_as(
            "with own as (
                 insert into postrider.replicas (id, release, channels, started_at, seen_at, host, program, pid, actors, addresses)
                 values ($1, $2, $3, statement_timestamp(), statement_timestamp(), $5, $6, $7, $8, $9)
                     on conflict (id) do update
                    set seen_at = excluded.seen_at, channels = excluded.channels, actors = excluded.actors,
                        addresses = excluded.addresses
              returning id, release, started_at, channels)
             select own.id, own.release, own.started_at, own.channels from own
              union all
             select r.id, r.release, r.started_at, r.channels
               from postrider.replicas r
              where r.id <> $1
                and r.seen_at > coalesce((select last.seen_at from postrider.replicas last where last.id = $1),
                                         statement_timestamp()) - $4
              order by started_at, id",
        )
        .bind(id)
        .bind(env!("CARGO_PKG_VERSION"))
        .bind(Json(services))
        .bind(interval(HEARTBEAT_TIMEOUT))
        .bind(host_name())
        .bind(PROGRAM_NAME.as_deref())
        .bind(i64::from(std::process::id()))
        .bind(Json(actors))
        .bind(addresses)
        .fetch_all(connection)
        .await?;
        Ok(Replicas(running))
    }
}

/// Removes a replica from the list, and notes the time at its addresses. A replica that crashed before then does not
/// make a new address look like that of a snapshot.
async fn leave(connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
    let leave = sqlx::query(
        "with gone as (delete from postrider.replicas r where r.id = $1 returning r.addresses)
         update postrider.database_addresses set used_at = statement_timestamp()
          where address in (select a.address from postrider.database_addresses a, gone
                             where a.address = any (gone.addresses)
                               for no key update of a skip locked)",
    );
    leave.bind(id).execute(connection).await.map(drop)
}

/// Whether a process that could send in `channel` has ever run on this database.
pub(crate) async fn was_ever_served(connection: &mut PgConnection, channel: &str) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "select exists (select from postrider.channels c where c.name = $1 and c.first_served_at is not null)",
    )
    .bind(channel)
    .fetch_one(connection)
    .await
}

/// Whether a process whose directory reads `tables` could ever send in `channel`.
pub(crate) async fn was_ever_served_from(
    connection: &mut PgConnection,
    channel: &ChannelName,
    tables: DirectoryTables,
) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "select exists (select from postrider.channels c where c.name = $1 and $2 = any (c.served_from))",
    )
    .bind(channel.as_str())
    .bind(tables.as_str())
    .fetch_one(connection)
    .await
}

impl Reads {
    /// Whether a replica with the host's own tables sent in `channel` at the last heartbeat.
    pub(crate) fn is_served_by_host(&self, channel: &ChannelName) -> bool {
        self.queue().membership.sent_by_host.locked().contains(channel.as_str())
    }

    /// Stops this process's claims in `channel` for a moment. Deferring is faster than sending, so this process would
    /// otherwise keep a backlog from the host.
    pub(crate) fn yield_to_host(&self, channel: &ChannelName) {
        self.queue()
            .membership
            .yields_until
            .locked()
            .insert(channel.to_string(), Instant::now() + YIELD_TO_HOST_DURATION);
    }
}

impl PgQueue {
    /// Stores what the channels declare, unless the database has it. Operators' tools read it, and `enqueue` refuses a
    /// channel without it.
    pub(crate) async fn declare_channels(&self) -> Result<(), QueueError> {
        if self.membership.is_declared.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut guard = self.acquire_for_upkeep("declaring channels").await?;
        let result = declared::store_declarations(guard.get()?, &self.membership.declarations).await;
        self.membership.is_declared.store(result.is_ok(), Ordering::Relaxed);
        if result.is_ok() {
            // Registering notes in each channel's row who serves it, and those rows may be new.
            self.membership.is_registered.store(false, Ordering::Relaxed);
        }
        guard.finish(result)
    }

    /// The addresses at which this process reaches its database.
    fn database_addresses(&self) -> Vec<String> {
        self.pool.server().map(PrimaryTracker::addresses).unwrap_or_default()
    }

    /// Holds the database if it is a copy. The process claims nothing before this has succeeded once, so call it
    /// after the channels are declared.
    pub(crate) async fn check_for_restore(&self) {
        let Membership { services, restores, is_declared, .. } = &*self.membership;
        let addresses = self.database_addresses();
        let process = CheckingProcess {
            is_declared: is_declared.load(Ordering::Relaxed),
            addresses: services.values().any(ChannelServingState::can_send).then_some(&addresses),
        };
        let checking = async {
            let mut guard = self.acquire_for_upkeep("checking for a restore").await?;
            let result = Box::pin(restores.check(guard.get()?, process)).await;
            guard.finish(result)
        };

        let Ok(Err(error)) = timeout(RESTORE_CHECK_TIMEOUT, checking).await else { return };
        if restores.allows_claims() {
            tracing::debug!(%error, "cannot check whether the database was restored");
        } else {
            tracing::warn!(%error, "nothing is sent until the check for a restore succeeds; trying again soon");
        }
    }

    /// Makes one heartbeat. Call it once before the first claim.
    pub(crate) async fn heartbeat(&self) -> Result<(), QueueError> {
        retry_on_deadlock(|| async {
            let mut guard = self.acquire_for_upkeep("registering this process").await?;
            let result = self.membership.renew(guard.get()?, &self.replica, &self.database_addresses()).await;
            guard.finish(result)
        })
        .await
    }

    /// Writes heartbeats until `end` is cancelled, and then removes this process from the list of replicas. Each
    /// heartbeat reports the current `faults` and `tree`.
    pub(crate) async fn run_heartbeats(
        &self,
        faults: impl Fn() -> HashMap<String, String>,
        tree: impl Fn() -> TreeHealth,
        end: CancellationToken,
    ) {
        let beating = async {
            // A heartbeat is not cut off at the end, because it could write the row again after its deletion.
            while end.run_until_cancelled(sleep(HEARTBEAT_INTERVAL)).await.is_some() {
                *self.membership.faults.locked() = faults();
                *self.membership.actors.locked() = tree().actors.iter().map(StoredActor::from).collect();
                // The actors report an unreachable database.
                if let Ok(Err(error)) = timeout(HEARTBEAT_TIMEOUT, self.heartbeat()).await {
                    tracing::debug!(%error, "cannot renew this process's entry among the replicas");
                }
                if let Ok(Err(error)) = timeout(DECLARE_TIMEOUT, self.declare_channels()).await {
                    tracing::debug!(%error, "cannot store the channels' settings");
                }
                end.run_until_cancelled(self.check_for_restore()).await;
            }

            let mut guard = self.acquire_for_upkeep("leaving the replicas").await?;
            let result = leave(guard.get()?, &self.replica).await;
            guard.finish(result)
        };

        let leave_timeout = async {
            end.cancelled().await;
            sleep(LEAVE_TIMEOUT).await;
        };
        tokio::select! {
            _ = beating => {}
            () = leave_timeout => {}
        }
    }
}
