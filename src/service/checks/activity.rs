//! Checks what other clients do on the server: old transactions, unread replication slots, connections in use.

use sqlx::PgConnection;

use super::check::CheckResult;
use crate::channels::built_in;
use crate::host::subsystem::{MIN_POOL_SIZE, default_pool_size};
use crate::service::settings::Settings;

pub async fn run_checks(connection: &mut PgConnection, settings: &Settings) -> Result<Vec<CheckResult>, sqlx::Error> {
    // Without any channel, the settings of `serve` were probably not passed.
    let channels = if settings.has_enabled_channel() { settings.count_built_in_channels() } else { built_in().len() };
    let needed = settings.actors_pool_size.unwrap_or(default_pool_size(channels));
    Ok(vec![check_old_transactions(&mut *connection).await?, check_connection_limits(connection, needed).await?])
}

#[derive(sqlx::FromRow)]
struct OldestTransaction {
    what: String,
    name: String,
    minutes: i64,
    ended_by: String,
}

/// Warns of an old transaction or a replication slot without a reader. While a transaction holds an old snapshot,
/// vacuum cannot remove rows that were deleted since.
async fn check_old_transactions(connection: &mut PgConnection) -> Result<CheckResult, sqlx::Error> {
    const CHECK_NAME: &str = "transactions";
    let oldest: Option<OldestTransaction> = sqlx::query_as(
        "select h.what, h.name, (extract(epoch from clock_timestamp() - h.since) / 60)::bigint as minutes, h.ended_by
           from (select 'transaction' as what, format('%s (pid %s)', coalesce(nullif(a.application_name, ''), a.backend_type), a.pid) as name,
                        a.xact_start as since, format('select pg_terminate_backend(%s);', a.pid) as ended_by
                   from pg_stat_activity a
                  where a.datname = current_database() and a.backend_type = 'client backend'
                    and (a.backend_xmin is not null or a.backend_xid is not null)
                 union all
                 select 'prepared transaction', p.gid, p.prepared, format('rollback prepared %L; (or commit prepared)', p.gid)
                   from pg_prepared_xacts p
                  where p.database = current_database()) h
          where h.since < clock_timestamp() - interval '5 minutes'
          order by h.since
          limit 1",
    )
    .fetch_optional(&mut *connection)
    .await?;

    let inactive_slot: Option<String> = sqlx::query_scalar(
        "select s.slot_name::text from pg_replication_slots s where not s.active order by s.slot_name limit 1",
    )
    .fetch_optional(&mut *connection)
    .await?;

    // Without pg_monitor, the sessions of other roles show neither their type nor the start of their transaction.
    let hidden: i64 = sqlx::query_scalar(
        "select count(*) from pg_stat_activity a
          where a.datname = current_database() and a.backend_type is null and a.usesysid is not null
            and (a.backend_xmin is not null or a.backend_xid is not null)",
    )
    .fetch_one(connection)
    .await?;

    Ok(match (oldest, inactive_slot) {
        (Some(OldestTransaction { what, name, minutes, ended_by }), _) => CheckResult::warn(
            CHECK_NAME,
            format!(
                "a {what} of {name} has been open for {minutes} minutes, so vacuum cannot remove old rows and claims become slower"
            ),
            format!("let its program finish it, or end it in psql: {ended_by}"),
        ),
        (None, Some(slot)) => CheckResult::warn(
            CHECK_NAME,
            format!("replication slot {slot} has no reader, so the server keeps all WAL for it until the disk is full"),
            format!(
                "start its reader, or drop the slot in psql: select pg_drop_replication_slot('{}');",
                slot.replace('\'', "''")
            ),
        ),
        // A busy host always has open transactions, so they are no reason for a warning.
        (None, None) if hidden > 0 => CheckResult::pass(
            CHECK_NAME,
            format!(
                "no transaction of this role is older than 5 minutes; other roles have {hidden} whose age this role \
                 cannot see without pg_monitor"
            ),
        ),
        (None, None) => CheckResult::pass(CHECK_NAME, "none is older than 5 minutes"),
    })
}

/// A limit on connections, and how many of them are taken.
#[derive(Debug, sqlx::FromRow)]
struct ConnectionLimit {
    /// The server, database or role that has the limit.
    of: String,
    most: i64,
    used: i64,
    /// How to raise it.
    raise: String,
}

/// Checks the limits of the server, the database and the role.
pub async fn check_connection_limits(connection: &mut PgConnection, needed: u32) -> Result<CheckResult, sqlx::Error> {
    let limits: Vec<ConnectionLimit> = sqlx::query_as(
        "with sessions as (select a.datname, a.usename from pg_stat_activity a
                            where a.backend_type = 'client backend'
                               -- Without pg_monitor, a role does not see the type of other roles' sessions.
                               or a.backend_type is null and a.datid is not null and a.usesysid is not null)
         select 'the server' as of, (select count(*) from sessions) as used,
                current_setting('max_connections')::bigint - current_setting('superuser_reserved_connections')::bigint as most,
                'raise max_connections and restart the server, or use a pooler in session mode (docs/poolers.md)' as raise
          union all
         select format('database %I', d.datname), (select count(*) from sessions s where s.datname = d.datname),
                d.datconnlimit, format('alter database %I connection limit -1;', d.datname)
           from pg_database d
          where d.datname = current_database() and d.datconnlimit >= 0
          union all
         select format('role %I', r.rolname), (select count(*) from sessions s where s.usename = r.rolname),
                r.rolconnlimit, format('alter role %I connection limit -1;', r.rolname)
           from pg_roles r
          where r.rolname = session_user and r.rolconnlimit >= 0 and not r.rolsuper",
    )
    .fetch_all(connection)
    .await?;
    Ok(evaluate_connection_limits(&limits, needed.into()))
}

fn evaluate_connection_limits(limits: &[ConnectionLimit], needed: i64) -> CheckResult {
    const CHECK_NAME: &str = "connections";
    let Some(ConnectionLimit { of, most, used, raise }) = limits.iter().min_by_key(|limit| limit.most - limit.used)
    else {
        return CheckResult::pass(CHECK_NAME, "no limit is visible to this role");
    };
    let found = format!("{used} of {most} of {of} in use");
    // A second replica, or the next one of an upgrade, may be busy at the same time, and the host needs as many.
    if most - used >= needed && *most >= 3 * needed {
        return CheckResult::pass(CHECK_NAME, found);
    }
    CheckResult::warn(
        CHECK_NAME,
        format!("{found}: each busy replica opens up to {needed}, and logins fail if that leaves your service none"),
        format!(
            "set --actors-pool-size (at least {MIN_POOL_SIZE}) so that all replicas leave room for your own pools, or: {raise}"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckVerdict;
    use super::*;

    #[test]
    fn the_tightest_limit_is_reported_with_how_to_raise_it() {
        let limit =
            |of: &str, most, used| ConnectionLimit { of: of.to_owned(), most, used, raise: format!("raise {of}") };
        let wide = evaluate_connection_limits(&[limit("the server", 97, 10), limit("role app", 40, 3)], 12);
        assert_eq!((wide.verdict, wide.found.as_str()), (CheckVerdict::Pass, "3 of 40 of role app in use"));
        let narrow = evaluate_connection_limits(&[limit("the server", 97, 10), limit("role app", 6, 0)], 16);
        assert!(narrow.verdict == CheckVerdict::Warn && narrow.mend.is_some_and(|fix| fix.ends_with("raise role app")));
        let small = [limit("the server", 22, 1)];
        assert_eq!(
            [14, 4].map(|needed| evaluate_connection_limits(&small, needed).verdict),
            [CheckVerdict::Warn, CheckVerdict::Pass]
        );
    }
}
