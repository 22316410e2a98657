//! Checks the server's version, its settings and its standbys.

use std::collections::HashMap;

use sqlx::PgConnection;

use super::check::Check;
use crate::queue::oldest_supported_server;

const SETTINGS: [&str; 10] = [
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

pub async fn examine(connection: &mut PgConnection) -> Result<Vec<Check>, sqlx::Error> {
    let settings: Vec<(String, String)> =
        // Postrider's sessions turn the read-only default off. `reset_val` is the value that other sessions have.
        sqlx::query_as(
            "select s.name, case when s.name = 'default_transaction_read_only' then s.reset_val else s.setting end
               from pg_settings s
              where s.name = any ($1)",
        )
            .bind(SETTINGS.as_slice())
            .fetch_all(&mut *connection)
            .await?;
    let standbys: Standbys = sqlx::query_as(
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
    Ok(judge(&settings.into_iter().collect(), &standbys, without_vacuum))
}

#[derive(Debug, Clone, Copy, Default, sqlx::FromRow)]
struct Standbys {
    connected: i64,
    synchronous: i64,
    /// Every role sees a row for each standby, but its state only with the privileges of `pg_read_all_stats`.
    hidden: i64,
}

fn judge(settings: &HashMap<String, String>, standbys: &Standbys, without_vacuum: bool) -> Vec<Check> {
    let value = |name: &str| settings.get(name).map_or("", String::as_str);
    let version = value("server_version");
    let major: i32 =
        version.split(|c: char| !c.is_ascii_digit()).next().and_then(|major| major.parse().ok()).unwrap_or(0);
    let oldest = oldest_supported_server();
    let server = match major {
        major if major < oldest => Check::fail(
            "server",
            format!("PostgreSQL {version} is too old"),
            format!("upgrade the server to {oldest} or newer"),
        ),
        _ => Check::pass("server", format!("PostgreSQL {version}")),
    };
    vec![
        server,
        writes(&value),
        encoding(&value),
        durability(&value),
        replication(&value, standbys),
        vacuum(&value, without_vacuum),
    ]
}

fn writes<'a>(value: &impl Fn(&str) -> &'a str) -> Check {
    const NAME: &str = "writes";
    match (value("in_hot_standby"), value("default_transaction_read_only")) {
        ("on", _) => Check::fail(
            NAME,
            "the server is a standby, so nothing can be sent from it",
            "point --database-url (DATABASE_URL) at the primary, or list all servers in it (docs/failover.md)",
        ),
        (_, "on") => Check::warn(
            NAME,
            "default_transaction_read_only is on, so your service may be recording on another server",
            "if this server is fenced, add the new one and target_session_attrs=read-write to the URL (docs/failover.md)",
        ),
        _ => Check::pass(NAME, "the server is a primary"),
    }
}

fn encoding<'a>(value: &impl Fn(&str) -> &'a str) -> Check {
    const NAME: &str = "encoding";
    match value("server_encoding") {
        "UTF8" => Check::pass(NAME, "the database stores every character"),
        other => Check::fail(
            NAME,
            format!("the database has the encoding {other}, which cannot store every name and text"),
            "create a new one with `create database NAME encoding 'UTF8' template template0`, and copy the data",
        )
        .stopping_all(),
    }
}

fn durability<'a>(value: &impl Fn(&str) -> &'a str) -> Check {
    const NAME: &str = "durability";
    for setting in ["fsync", "full_page_writes"] {
        if value(setting) == "off" {
            return Check::fail(
                NAME,
                format!("{setting} is off: a crash of the machine can destroy the database"),
                format!("alter system set {setting} = on; select pg_reload_conf();"),
            );
        }
    }
    match value("synchronous_commit") {
        "off" => Check::warn(
            NAME,
            "synchronous_commit is off: a crash of the server can undo the last commits, and deliveries may be sent twice",
            "alter system set synchronous_commit = on; select pg_reload_conf();",
        ),
        commit => Check::pass(NAME, format!("fsync and full_page_writes are on, synchronous_commit is {commit}")),
    }
}

fn replication<'a>(value: &impl Fn(&str) -> &'a str, standbys: &Standbys) -> Check {
    const NAME: &str = "replication";
    let names = value("synchronous_standby_names");
    let waits = !matches!(value("synchronous_commit"), "off" | "local");
    match standbys {
        Standbys { hidden: hidden @ 1.., .. } if !names.is_empty() => Check::warn(
            NAME,
            format!("this role may not see whether a standby is synchronous; replication connections: {hidden}"),
            "to check it, connect as a role with pg_monitor, or have a superuser run: grant pg_monitor to ROLE;",
        ),
        Standbys { synchronous: 0, .. } if !names.is_empty() && waits => Check::fail(
            NAME,
            "every commit waits, because no standby in synchronous_standby_names is connected",
            "start a standby, or commit without one: alter system set synchronous_standby_names = ''; \
             select pg_reload_conf();",
        ),
        Standbys { connected, synchronous: 0, hidden } if connected + hidden > 0 => Check::warn(
            NAME,
            "no standby is synchronous: a failover can lose the last commits and their deliveries",
            "to prevent that, name a standby in synchronous_standby_names (docs/guarantees.md, Not promised)",
        ),
        Standbys { connected: 0, .. } => Check::pass(NAME, "no standby is connected"),
        Standbys { connected, synchronous, .. } => {
            Check::pass(NAME, format!("{synchronous} of {connected} standbys are synchronous"))
        }
    }
}

fn vacuum<'a>(value: &impl Fn(&str) -> &'a str, without_vacuum: bool) -> Check {
    const NAME: &str = "vacuum";
    const SLOWER: &str = "claims become slower with every delivery";
    if let Some(off) = ["autovacuum", "track_counts"].into_iter().find(|setting| value(setting) == "off") {
        let mend = format!("alter system set {off} = on; select pg_reload_conf();");
        return Check::fail(NAME, format!("{off} is off: {SLOWER}"), mend);
    }
    if without_vacuum {
        return Check::fail(
            NAME,
            format!("autovacuum is off for postrider.deliveries: {SLOWER}"),
            "alter table postrider.deliveries reset (autovacuum_enabled);",
        );
    }
    Check::pass(NAME, "autovacuum is on")
}

#[cfg(test)]
mod tests {
    use super::super::check::Verdict;
    use super::*;

    const GOOD: [&str; 10] = ["15.18 (Debian)", "on", "on", "on", "", "on", "on", "UTF8", "off", "off"];

    /// The checks that do not pass if `setting` has this value and all others are good.
    fn found(setting: &str, value: &str, standbys: Standbys) -> Vec<(&'static str, Verdict)> {
        let mut settings: HashMap<String, String> =
            SETTINGS.into_iter().zip(GOOD).map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        settings.insert(setting.to_owned(), value.to_owned());
        let checks = judge(&settings, &standbys, false);
        checks.iter().filter(|check| check.verdict != Verdict::Pass).map(|check| (check.name, check.verdict)).collect()
    }

    #[test]
    fn each_setting_that_harms_is_told() {
        let none = Standbys::default();
        assert_eq!(found("fsync", "on", none), []);
        assert_eq!(found("server_version", "13.9", none), [("server", Verdict::Fail)]);
        assert_eq!(found("fsync", "off", none), [("durability", Verdict::Fail)]);
        assert_eq!(found("full_page_writes", "off", none), [("durability", Verdict::Fail)]);
        assert_eq!(found("synchronous_commit", "off", none), [("durability", Verdict::Warn)]);
        assert_eq!(found("autovacuum", "off", none), [("vacuum", Verdict::Fail)]);
        assert_eq!(found("track_counts", "off", none), [("vacuum", Verdict::Fail)]);
        assert_eq!(found("server_encoding", "LATIN1", none), [("encoding", Verdict::Fail)]);
        assert_eq!(found("in_hot_standby", "on", none), [("writes", Verdict::Fail)]);
        assert_eq!(found("default_transaction_read_only", "on", none), [("writes", Verdict::Warn)]);
    }

    #[test]
    fn standbys_that_lose_commits_or_hold_them_up_are_told() {
        let follows = Standbys { connected: 1, synchronous: 0, hidden: 0 };
        assert_eq!(found("fsync", "on", follows), [("replication", Verdict::Warn)]);
        assert_eq!(found("synchronous_standby_names", "one", follows), [("replication", Verdict::Fail)]);
        let synchronous = Standbys { connected: 2, synchronous: 1, hidden: 0 };
        assert_eq!(found("synchronous_standby_names", "one", synchronous), []);
        let hidden = Standbys { hidden: 1, ..Standbys::default() };
        assert_eq!(found("fsync", "on", hidden), [("replication", Verdict::Warn)]);
        assert_eq!(found("synchronous_standby_names", "one", hidden), [("replication", Verdict::Warn)]);
    }
}
