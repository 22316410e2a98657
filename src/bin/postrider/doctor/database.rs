//! Checks the connection to the database, and then the database itself.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider::Settings;
use postrider::internal::checks::{take_over, templates};
use postrider::internal::webhook_key;
use postrider::queue::{connect_options, pool_options};
use sqlx::postgres::{PgConnectOptions, PgListener};
use sqlx::{Connection, PgConnection};
use tokio::time::timeout;
use uuid::Uuid;

use super::check::{CheckResult, run_with_timeout};
use super::{activity, queue, receivers, replicas, seal_keys, server};
use crate::arguments::GlobalArguments;
use crate::connection::{ConnectAttempts, connect};
use crate::database::CommandDatabase;

pub(super) async fn run_checks(global: &GlobalArguments, serve: &Settings) -> Vec<CheckResult> {
    let database = match CommandDatabase::open(global).await {
        Ok(database) => database,
        Err(failure) => return vec![CheckResult::from_failure("database", &failure)],
    };
    let mut checks = match connect(&database, ConnectAttempts::Once).await {
        // `connect` also refuses a pooler that does not keep sessions.
        Err(failure) => vec![CheckResult::from_failure("database", &failure)],
        Ok(mut connection) => {
            let mut checks = vec![CheckResult::pass("database", format!("connected to {}", database.describe()))];
            checks.extend(run_connected_checks(&mut connection, &database, serve).await);
            let _ = timeout(Duration::from_secs(1), connection.close()).await;
            checks
        }
    };
    if let Err(failure) = database.close().await {
        checks.push(CheckResult::from_failure("database", &failure));
    }
    checks
}

async fn run_connected_checks(
    connection: &mut PgConnection,
    database: &CommandDatabase,
    serve: &Settings,
) -> Vec<CheckResult> {
    let mut checks = Vec::new();
    checks.extend(run_with_timeout("server", server::run_checks(connection)).await);
    checks.extend(run_with_timeout("clock", check_clock(connection)).await);
    checks.extend(run_with_timeout("activity", activity::run_checks(connection, serve)).await);
    checks.extend(run_with_timeout("notifications", check_notifications(&database.options)).await);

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
    let is_schema_usable = schema.is_pass();
    checks.push(schema);

    // Run this before `migrate` too, so that an operator learns of a refusal before the upgrade. The checks of the
    // schema and the privileges report a table that it cannot read.
    let refusals = async { Ok(take_over::run_checks(connection, serve).await.unwrap_or_default()) };
    checks.extend(run_with_timeout("issuer", refusals).await);

    if is_schema_usable {
        checks.extend(run_with_timeout("secrets", receivers::check_secrets(connection, &serve.local_secrets())).await);
        checks.extend(run_with_timeout("queue", queue::run_checks(connection)).await);
        let lacks_rights = checks.iter().any(|check| check.name == "rights" && !check.is_pass());
        if !lacks_rights {
            checks.extend(run_with_timeout("replicas", replicas::run_checks(connection)).await);
            checks.extend(run_with_timeout("seal keys", seal_keys::run_checks(connection, serve)).await);
            checks.extend(run_with_timeout("templates", templates::run_checks(connection, serve)).await);
            // The check of the settings reports a key that cannot be read.
            if let Ok(Some(key)) = webhook_key(&serve.webhook_key) {
                checks.extend(run_with_timeout("webhook key", receivers::check_webhook_key(connection, &key)).await);
            }
        }
    }
    checks
}

/// Compares the clocks. The database's clock decides every lease, and this machine's clock dates the tokens.
async fn check_clock(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let before = Utc::now();
    let there: DateTime<Utc> = sqlx::query_scalar("select clock_timestamp()").fetch_one(connection).await?;
    let round_trip = Utc::now() - before;
    Ok(vec![evaluate_clock_skew(there - (before + round_trip / 2), round_trip)])
}

fn evaluate_clock_skew(ahead: TimeDelta, round_trip: TimeDelta) -> CheckResult {
    const CHECK_NAME: &str = "clock";
    const FIX_HINT: &str = "synchronize both clocks, for example with chrony or systemd-timesyncd";
    let off = (ahead.abs() - round_trip / 2).max(TimeDelta::zero());
    let seconds = ahead.num_milliseconds() as f64 / 1000.0;
    let found = match seconds {
        0.0.. => format!("the database is {seconds:.3} s ahead of this machine"),
        _ => format!("the database is {:.3} s behind this machine", -seconds),
    };
    match off.num_seconds() {
        0 => CheckResult::pass(CHECK_NAME, found),
        1..60 => CheckResult::warn(CHECK_NAME, found, FIX_HINT),
        _ => CheckResult::fail(
            CHECK_NAME,
            format!("{found}: receivers may refuse logout tokens, which are valid for two minutes"),
            FIX_HINT,
        ),
    }
}

/// Checks that notifications arrive. Without them, claimers learn of other processes' commits only by polling.
async fn check_notifications(options: &PgConnectOptions) -> Result<Vec<CheckResult>, sqlx::Error> {
    const CHECK_NAME: &str = "notifications";
    let pool = pool_options(Duration::from_secs(5)).max_connections(2);
    let pool = pool.connect_lazy_with(connect_options(options.clone()));
    let mut listener = PgListener::connect_with(&pool).await?;
    let channel = format!("postrider_doctor_{}", Uuid::new_v4().simple());
    listener.listen(&channel).await?;
    sqlx::query("select pg_notify($1, '')").bind(&channel).execute(&pool).await?;
    let received = timeout(Duration::from_secs(5), listener.recv()).await;
    drop(listener);
    let _ = timeout(Duration::from_secs(1), pool.close()).await;
    Ok(vec![match received {
        Ok(received) => {
            received?;
            CheckResult::pass(CHECK_NAME, "received: new deliveries of other processes start at once")
        }
        Err(_) => CheckResult::warn(
            CHECK_NAME,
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
    fn clock_skew_is_evaluated_without_the_network_delay() {
        let verdict = |ahead, round_trip| {
            evaluate_clock_skew(TimeDelta::milliseconds(ahead), TimeDelta::milliseconds(round_trip)).verdict
        };
        assert_eq!([verdict(900, 1), verdict(-900, 1), verdict(1900, 2000)], [CheckVerdict::Pass; 3]);
        assert_eq!([verdict(1100, 1), verdict(-59_000, 1)], [CheckVerdict::Warn; 2]);
        assert_eq!([verdict(61_000, 1), verdict(-3_600_000, 1)], [CheckVerdict::Fail; 2]);
    }
}
