//! Checks the server's version, its settings and its standbys.

use std::collections::HashMap;

use sqlx::PgConnection;

use super::check::CheckResult;
use crate::schema::oldest_supported_server;

const CHECKED_PG_SETTINGS: [&str; 10] = [
    "server_version",
    "fsync",
    "full_page_writes",
    "synchronous_commit",
    "synchronous_standby_names",
    "autovacuum",
    "track_counts",
    "server_encoding",
    "in_hot_standby",
    "default_transaction_read_only",
];

pub async fn run_checks(connection: &mut PgConnection) -> Result<Vec<CheckResult>, sqlx::Error> {
    let settings: Vec<(String, String)> =
        // Postrider's sessions turn the read-only default off. `reset_val` is the value that other sessions have.
        sqlx::query_as(
            "select s.name, case when s.name = 'default_transaction_read_only' then s.reset_val else s.setting end
               from pg_settings s
              where s.name = any ($1)",
        )
            .bind(CHECKED_PG_SETTINGS.as_slice())
            .fetch_all(&mut *connection)
            .await?;

    let standbys: StandbyCounts = sqlx::query_as(
        "select count(*) filter (where r.state = 'streaming') as connected,
                count(*) filter (where r.state = 'streaming' and r.sync_state in ('sync', 'quorum')) as synchronous,
                count(*) filter (where r.state is null) as hidden
           from pg_stat_replication r",
    )
    .fetch_one(&mut *connection)
    .await?;

    let without_vacuum: bool = sqlx::query_scalar(
        "select exists (select from pg_class c
                           join pg_namespace n on n.oid = c.relnamespace -- to_regclass would need a privilege
                         where n.nspname = 'postrider' and c.relname = 'deliveries'
                           and 'autovacuum_enabled=false' = any (c.reloptions))",
    )
    .fetch_one(connection)
    .await?;

    Ok(evaluate_settings(&settings.into_iter().collect(), &standbys, without_vacuum))
}

#[derive(Debug, Clone, Copy, Default, sqlx::FromRow)]
struct StandbyCounts {
    connected: i64,
    synchronous: i64,
    /// Every role sees a row for each standby, but its state only with the privileges of `pg_read_all_stats`.
    hidden: i64,
}

fn evaluate_settings(
    settings: &HashMap<String, String>,
    standbys: &StandbyCounts,
    without_vacuum: bool,
) -> Vec<CheckResult> {
    let value = |name: &str| settings.get(name).map_or("", String::as_str);
    let version = value("server_version");
    let major: i32 =
        version.split(|c: char| !c.is_ascii_digit()).next().and_then(|major| major.parse().ok()).unwrap_or(0);
    let oldest = oldest_supported_server();
    let server = match major {
        major if major < oldest => CheckResult::fail(
            "server",
            format!("PostgreSQL {version} is too old"),
            format!("upgrade the server to {oldest} or newer"),
        ),
        _ => CheckResult::pass("server", format!("PostgreSQL {version}")),
    };
    vec![
        server,
        check_writable(&value),
        check_encoding(&value),
        check_durability(&value),
        check_replication(&value, standbys),
        check_autovacuum(&value, without_vacuum),
    ]
}

fn check_writable<'a>(value: &impl Fn(&str) -> &'a str) -> CheckResult {
    const CHECK_NAME: &str = "writes";
    match (value("in_hot_standby"), value("default_transaction_read_only")) {
        ("on", _) => CheckResult::fail(
            CHECK_NAME,
            "the server is a standby, so nothing can be sent from it",
            "point --database-url (DATABASE_URL) at the primary, or list all servers in it (docs/failover.md)",
        ),
        (_, "on") => CheckResult::warn(
            CHECK_NAME,
            "default_transaction_read_only is on, so your service may be recording on another server",
            "if this server is fenced, add the new one and target_session_attrs=read-write to the URL (docs/failover.md)",
        ),
        _ => CheckResult::pass(CHECK_NAME, "the server is a primary"),
    }
}

fn check_encoding<'a>(value: &impl Fn(&str) -> &'a str) -> CheckResult {
    const CHECK_NAME: &str = "encoding";
    match value("server_encoding") {
        "UTF8" => CheckResult::pass(CHECK_NAME, "the database stores every character"),
        other => CheckResult::fail(
            CHECK_NAME,
            format!("the database has the encoding {other}, which cannot store every name and text"),
            "create a new one with `create database NAME encoding 'UTF8' template template0`, and copy the data",
        )
        .into_fatal(),
    }
}

fn check_durability<'a>(value: &impl Fn(&str) -> &'a str) -> CheckResult {
    const CHECK_NAME: &str = "durability";
    for setting in ["fsync", "full_page_writes"] {
        if value(setting) == "off" {
            return CheckResult::fail(
                CHECK_NAME,
                format!("{setting} is off: a crash of the machine can destroy the database"),
                format!("alter system set {setting} = on; select pg_reload_conf();"),
            );
        }
    }
    match value("synchronous_commit") {
        "off" => CheckResult::warn(
            CHECK_NAME,
            "synchronous_commit is off: a crash of the server can undo the last commits, and deliveries may be sent twice",
            "alter system set synchronous_commit = on; select pg_reload_conf();",
        ),
        commit => {
            CheckResult::pass(CHECK_NAME, format!("fsync and full_page_writes are on, synchronous_commit is {commit}"))
        }
    }
}

fn check_replication<'a>(value: &impl Fn(&str) -> &'a str, standbys: &StandbyCounts) -> CheckResult {
    const CHECK_NAME: &str = "replication";
    let names = value("synchronous_standby_names");
    let waits = !matches!(value("synchronous_commit"), "off" | "local");
    match standbys {
        StandbyCounts { hidden: hidden @ 1.., .. } if !names.is_empty() => CheckResult::warn(
            CHECK_NAME,
            format!("this role may not see whether a standby is synchronous; replication connections: {hidden}"),
            "to check it, connect as a role with pg_monitor, or have a superuser run: grant pg_monitor to ROLE;",
        ),
        StandbyCounts { synchronous: 0, .. } if !names.is_empty() && waits => CheckResult::fail(
            CHECK_NAME,
            "every commit waits, because no standby in synchronous_standby_names is connected",
            "start a standby, or commit without one: alter system set synchronous_standby_names = ''; \
             select pg_reload_conf();",
        ),
        StandbyCounts { connected, synchronous: 0, hidden } if connected + hidden > 0 => CheckResult::warn(
            CHECK_NAME,
            "no standby is synchronous: a failover can lose the last commits and their deliveries",
            "to prevent that, name a standby in synchronous_standby_names (docs/guarantees.md, Not promised)",
        ),
        StandbyCounts { connected: 0, .. } => CheckResult::pass(CHECK_NAME, "no standby is connected"),
        StandbyCounts { connected, synchronous, .. } => {
            CheckResult::pass(CHECK_NAME, format!("{synchronous} of {connected} standbys are synchronous"))
        }
    }
}

fn check_autovacuum<'a>(value: &impl Fn(&str) -> &'a str, without_vacuum: bool) -> CheckResult {
    const CHECK_NAME: &str = "vacuum";
    const SLOWDOWN_MESSAGE: &str = "claims become slower with every delivery";
    if let Some(off) = ["autovacuum", "track_counts"].into_iter().find(|setting| value(setting) == "off") {
        let fix = format!("alter system set {off} = on; select pg_reload_conf();");
        return CheckResult::fail(CHECK_NAME, format!("{off} is off: {SLOWDOWN_MESSAGE}"), fix);
    }
    if without_vacuum {
        return CheckResult::fail(
            CHECK_NAME,
            format!("autovacuum is off for postrider.deliveries: {SLOWDOWN_MESSAGE}"),
            "alter table postrider.deliveries reset (autovacuum_enabled);",
        );
    }
    CheckResult::pass(CHECK_NAME, "autovacuum is on")
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckVerdict;
    use super::*;

    const PASSING_VALUES: [&str; 10] = ["15.18 (Debian)", "on", "on", "on", "", "on", "on", "UTF8", "off", "off"];

    /// The checks that do not pass if `setting` has this value and all others are good.
    fn problems_with(setting: &str, value: &str, standbys: StandbyCounts) -> Vec<(&'static str, CheckVerdict)> {
        let mut settings: HashMap<String, String> = CHECKED_PG_SETTINGS
            .into_iter()
            .zip(PASSING_VALUES)
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        settings.insert(setting.to_owned(), value.to_owned());
        let checks = evaluate_settings(&settings, &standbys, false);
        checks
            .iter()
            .filter(|check| check.verdict != CheckVerdict::Pass)
            .map(|check| (check.name, check.verdict))
            .collect()
    }

    #[test]
    fn each_harmful_setting_is_reported() {
        let none = StandbyCounts::default();
        assert_eq!(problems_with("fsync", "on", none), []);
        assert_eq!(problems_with("server_version", "13.9", none), [("server", CheckVerdict::Fail)]);
        assert_eq!(problems_with("fsync", "off", none), [("durability", CheckVerdict::Fail)]);
        assert_eq!(problems_with("full_page_writes", "off", none), [("durability", CheckVerdict::Fail)]);
        assert_eq!(problems_with("synchronous_commit", "off", none), [("durability", CheckVerdict::Warn)]);
        assert_eq!(problems_with("autovacuum", "off", none), [("vacuum", CheckVerdict::Fail)]);
        assert_eq!(problems_with("track_counts", "off", none), [("vacuum", CheckVerdict::Fail)]);
        assert_eq!(problems_with("server_encoding", "LATIN1", none), [("encoding", CheckVerdict::Fail)]);
        assert_eq!(problems_with("in_hot_standby", "on", none), [("writes", CheckVerdict::Fail)]);
        assert_eq!(problems_with("default_transaction_read_only", "on", none), [("writes", CheckVerdict::Warn)]);
    }

    #[test]
    fn standbys_that_lose_or_block_commits_are_reported() {
        let follows = StandbyCounts { connected: 1, synchronous: 0, hidden: 0 };
        assert_eq!(problems_with("fsync", "on", follows), [("replication", CheckVerdict::Warn)]);
        assert_eq!(problems_with("synchronous_standby_names", "one", follows), [("replication", CheckVerdict::Fail)]);
        let synchronous = StandbyCounts { connected: 2, synchronous: 1, hidden: 0 };
        assert_eq!(problems_with("synchronous_standby_names", "one", synchronous), []);
        let hidden = StandbyCounts { hidden: 1, ..StandbyCounts::default() };
        assert_eq!(problems_with("fsync", "on", hidden), [("replication", CheckVerdict::Warn)]);
        assert_eq!(problems_with("synchronous_standby_names", "one", hidden), [("replication", CheckVerdict::Warn)]);
    }
}
