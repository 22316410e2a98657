//! Refuses a migration that could hold up logins. Each one runs as it would on large tables, and the server says what
//! it did.
#![allow(clippy::unwrap_used)]

use sqlx::{AssertSqlSafe, Connection, PgConnection};

use super::plan::{IndexBuildMode, MigrationPlan};
use super::{IDENTITY_SCHEMA, QUEUE_SCHEMA};
use crate::local::postgres::{Binaries, Options, PrivatePostgres};

/// Released migrations that break a rule. The first three are older than any release, so they meet only empty tables.
/// The others read the registered receivers under their lock. This list never grows.
const EXEMPT_MIGRATIONS: [&str; 7] =
    ["queue 5", "queue 7", "identity 2", "queue 28", "identity 8", "identity 9", "identity 12"];

/// This migration changes only deliveries that 0.1.0 has parked. The hosts of such a database stop for its upgrade.
const UNPARKING: &str = "queue 64 locks rows of deliveries";

/// Notes the tables that exist, and the locks that the plan has taken on them.
const SNAPSHOT_TABLES_SQL: &str = "
    create temporary table before on commit drop as
    select c.oid, c.relname::text as name, pg_stat_get_xact_numscans(c.oid) as scans,
           exists (select from pg_locks l where l.relation = c.oid and l.mode = 'AccessExclusiveLock') as is_locked,
           current_setting('lock_timeout') as lock_timeout
      from pg_class c
     where c.relkind = 'r' and c.relnamespace::regnamespace::text like 'postrider%'";

/// `compatibility` has one row, which no login uses. No login locks the rows of holds, lanes, postponed ends,
/// destinations or noted SCIM creations.
const BROKEN_RULES_SQL: &str = "
    with locks as (
        select b.name, b.is_locked, l.mode
          from pg_locks l
          left join pg_index i on i.indexrelid = l.relation
          join before b on b.oid = coalesce(i.indrelid, l.relation)
         where l.pid = pg_backend_pid() and (i.indrelid is null or l.mode = 'AccessExclusiveLock')),
    logins as (select exists (select from before where is_locked) as wait)
    select 'locks ' || name || ' out of turn'
      from locks, logins
     where not is_locked and mode not in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
       and (mode <> 'ShareUpdateExclusiveLock' or logins.wait)
     union
    select 'reads ' || name || ' while logins wait'
      from before, logins
     where logins.wait and pg_stat_get_xact_numscans(oid) > scans and name <> 'compatibility'
     union
    select 'locks rows of ' || name from locks
     where mode in ('RowShareLock', 'RowExclusiveLock')
       and name not in ('compatibility', 'delivery_holds', 'delivery_lanes', 'delivery_releases', 'scim_creations')
       and name not like '%destinations'
     union
    select 'sets lock_timeout' from before where lock_timeout <> current_setting('lock_timeout')
     order by 1";

async fn execute_sql(connection: &mut PgConnection, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(connection).await.unwrap();
}

/// Applies a migration, and returns the rules that it broke.
async fn apply_and_list_broken_rules(connection: &mut PgConnection, text: &str) -> Vec<String> {
    let plan = MigrationPlan::parse(text);
    let mut transaction = connection.begin().await.unwrap();
    execute_sql(&mut transaction, &plan.lock_sql(IndexBuildMode::Concurrently)).await;
    execute_sql(&mut transaction, SNAPSHOT_TABLES_SQL).await;
    let changes = AssertSqlSafe(plan.changes_sql(IndexBuildMode::Concurrently));
    if let Err(error) = sqlx::raw_sql(changes).execute(&mut *transaction).await {
        return vec![format!("fails: {}", error.as_database_error().unwrap().message())];
    }
    let broken = sqlx::query_scalar(BROKEN_RULES_SQL).persistent(false).fetch_all(&mut *transaction).await.unwrap();
    transaction.commit().await.unwrap();
    for statement in plan.new_indexes().map(|index| index.create_sql.clone()).chain(plan.drop_replaced_indexes_sql()) {
        execute_sql(connection, &statement).await;
    }
    broken
}

/// Migrations that the rules must refuse, with the rule that each breaks.
const HARMFUL_MIGRATIONS: [(&str, &str); 9] = [
    ("alter table postrider.deliveries add column a float default random()", "reads deliveries while logins wait"),
    ("alter table postrider.deliveries add check (attempt < 9999)", "reads deliveries while logins wait"),
    ("alter table postrider.events add unique (kind, id)", "reads events while logins wait"),
    ("do $$ begin create index on postrider.deliveries (subject); end $$", "locks deliveries out of turn"),
    ("reindex index postrider.deliveries_due", "locks deliveries out of turn"),
    (
        "alter table postrider.events add column a int; comment on table postrider.deliveries is ''",
        "locks deliveries out of turn",
    ),
    ("update postrider.delivery_orderings set draws = 0", "locks rows of delivery_orderings"),
    ("alter table postrider.events add column b int; set lock_timeout = '9s'", "sets lock_timeout"),
    (
        "create index concurrently a on postrider.events (kind)",
        "fails: CREATE INDEX CONCURRENTLY cannot run inside a transaction block",
    ),
];

#[tokio::test]
async fn no_migration_holds_up_logins() {
    let folder = support::temp_dir();
    let options = Options::new(Binaries::find(None).unwrap(), folder.path().join("db")).throw_away();
    let server = PrivatePostgres::start_blocking(options).unwrap();
    let connection = &mut PgConnection::connect(&server.url("postgres")).await.unwrap();
    execute_sql(connection, "create schema postrider").await;
    let mut broken = Vec::new();
    let mut of_harmful = Vec::new();
    for part in [&QUEUE_SCHEMA, &IDENTITY_SCHEMA] {
        for migration in part.migrator.iter() {
            let rules = apply_and_list_broken_rules(connection, migration.sql.as_str()).await;
            let name = format!("{} {}", part.name, migration.version);
            if !EXEMPT_MIGRATIONS.contains(&name.as_str()) {
                broken.extend(rules.iter().map(|rule| format!("{name} {rule}")));
            }
        }
    }
    for (text, _) in HARMFUL_MIGRATIONS {
        of_harmful.push(apply_and_list_broken_rules(connection, text).await.join(", "));
    }
    drop(server);
    assert_eq!(broken, [UNPARKING], "see \"Migrations\" in CONTRIBUTING.md");
    assert_eq!(of_harmful, HARMFUL_MIGRATIONS.map(|(_, rule)| rule));
}
