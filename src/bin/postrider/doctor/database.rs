//! Checks the connection to the database, and then the database itself.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider::Settings;
use postrider::internal::webhook_key;
use postrider::queue::{connect_options, pool_options};
use sqlx::postgres::{PgConnectOptions, PgListener};
use sqlx::{Connection, PgConnection};
use tokio::time::timeout;
use uuid::Uuid;

use super::check::{CheckResult, run_with_timeout};
use super::{activity, queue, receivers, replicas, seal_keys, server};
use crate::arguments::Global;
use crate::connection::{ConnectAttempts, connect};
use crate::database::Database;

pub(super) async fn examine(global: &Global, serve: &Settings) -> Vec<CheckResult> {
    let database = match Database::existing(global).await {
        Ok(database) => database,
        Err(failure) => return vec![CheckResult::from_failure("database", &failure)],
    };
    let mut checks = match connect(&database, ConnectAttempts::Once).await {
        // `connect` also refuses a pooler that does not keep sessions.
        Err(failure) => vec![CheckResult::from_failure("database", &failure)],
        Ok(mut connection) => {
            let mut checks = vec![CheckResult::pass("database", format!("connected to {}", database.describe()))];
            checks.extend(behind(&mut connection, &database, serve).await);
            let _ = timeout(Duration::from_secs(1), connection.close()).await;
            checks
        }
    };
    if let Err(failure) = database.close().await {
        checks.push(CheckResult::from_failure("database", &failure));
    }
    checks
}

async fn behind(connection: &mut PgConnection, database: &Database, serve: &Settings) -> Vec<CheckResult> {
    let mut checks = Vec::new();
    checks.extend(run_with_timeout("server", server::run_checks(connection)).await);
    checks.extend(run_with_timeout("clock", clock(connection)).await);
    checks.extend(run_with_timeout("activity", activity::run_checks(connection, serve.actors_pool_size)).await);
    checks.extend(run_with_timeout("notifications", notifications(&database.options)).await);
    let mut needs_identity = serve.needs_identity();
    if serve.without_identity && needs_identity == Some("--link-key") {
        needs_identity = None;
        checks.push(CheckResult::warn(
            "directory",
            "with --without-identity, only a service with its own directory can use the link key",
            "if your service has one, do nothing; for `postrider serve`, remove --without-identity or --link-key",
        ));
    }
    let schema = queue::check_migrations(connection, database, needs_identity).await;
    let fits = schema.is_pass();
    checks.push(schema);
    if fits {
        checks.extend(run_with_timeout("secrets", receivers::check_secrets(connection, &serve.local_secrets())).await);
        checks.extend(run_with_timeout("queue", queue::run_checks(connection)).await);
        if !checks.iter().any(|check| check.name == "rights" && !check.is_pass()) {
            checks.extend(run_with_timeout("replicas", replicas::examine(connection)).await);
            checks.extend(run_with_timeout("seal keys", seal_keys::examine(connection, &serve.seal_key_ids())).await);
            // The check of the settings reports a key that cannot be read.
            if let Ok(Some(key)) = webhook_key(&serve.webhook_key) {
                checks.extend(run_with_timeout("webhook key", receivers::check_webhook_key(connection, &key)).await);
            }
        }
    }
    checks
}

/// Compares the clocks. The database's clock decides every lease, and this machine's clock dates the tokens.
async fn clock(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let before = Utc::now();
    let there: DateTime<Utc> = sqlx::query_scalar("select clock_timestamp()").fetch_one(connection).await?;
    let round_trip = Utc::now() - before;
    Ok(vec![judge_clock(there - (before + round_trip / 2), round_trip)])
}

fn judge_clock(ahead: TimeDelta, round_trip: TimeDelta) -> CheckResult {
    const NAME: &str = "clock";
    const MEND: &str = "synchronize both clocks, for example with chrony or systemd-timesyncd";
    let off = (ahead.abs() - round_trip / 2).max(TimeDelta::zero());
    let seconds = ahead.num_milliseconds() as f64 / 1000.0;
    let found = match seconds {
        0.0.. => format!("the database is {seconds:.3} s ahead of this machine"),
        _ => format!("the database is {:.3} s behind this machine", -seconds),
    };
    match off.num_seconds() {
        0 => CheckResult::pass(NAME, found),
        1..60 => CheckResult::warn(NAME, found, MEND),
        _ => CheckResult::fail(
            NAME,
            format!("{found}: receivers may refuse logout tokens, which are valid for two minutes"),
            MEND,
        ),
    }
}

/// Checks that notifications arrive. Without them, claimers learn of other processes' commits only by polling.
async fn notifications(options: &PgConnectOptions) -> Result<Vec<CheckResult>, sqlx::Error> {
    const NAME: &str = "notifications";
    let pool = pool_options(Duration::from_secs(5)).max_connections(2);
    let pool = pool.connect_lazy_with(connect_options(options.clone()));
    let mut listener = PgListener::connect_with(&pool).await?;
    let channel = format!("postrider_doctor_{}", Uuid::new_v4().simple());
    listener.listen(&channel).await?;
    sqlx::query("select pg_notify($1, '')").bind(&channel).execute(&pool).await?;
    let heard = timeout(Duration::from_secs(5), listener.recv()).await;
    drop(listener);
    let _ = timeout(Duration::from_secs(1), pool.close()).await;
    Ok(vec![match heard {
        Ok(heard) => {
            heard?;
            CheckResult::pass(NAME, "received: new deliveries of other processes start at once")
        }
        Err(_) => CheckResult::warn(
            NAME,
            "not received: new deliveries of other processes start up to a second later",
            "connect to the server directly, or to a pool with pool_mode = session (docs/poolers.md)",
        ),
    }])
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckVerdict;
    use super::*;

    #[test]
    fn a_clock_is_judged_by_what_the_way_there_cannot_explain() {
        let judged = |ahead, round_trip| {
            judge_clock(TimeDelta::milliseconds(ahead), TimeDelta::milliseconds(round_trip)).verdict
        };
        assert_eq!([judged(900, 1), judged(-900, 1), judged(1900, 2000)], [CheckVerdict::Pass; 3]);
        assert_eq!([judged(1100, 1), judged(-59_000, 1)], [CheckVerdict::Warn; 2]);
        assert_eq!([judged(61_000, 1), judged(-3_600_000, 1)], [CheckVerdict::Fail; 2]);
    }
}
