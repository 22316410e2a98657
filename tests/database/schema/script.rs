//! The SQL of `migrate --print-sql` does what `migrate` does.

use std::process::Command;

use postrider::local::postgres::Binaries;
use postrider::queue::migration_sql;
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use support::TestDatabase;

/// Roles that every server has stand for `serve`, for a role that only inserts, and for one that only calls functions.
const GRANTS: &str = "
    grant select, insert, update, delete on all tables in schema postrider, postrider_identity to pg_read_all_settings;
    grant insert on postrider.deliveries to pg_stat_scan_tables;
    alter default privileges in schema postrider grant execute on functions to pg_signal_backend";

/// Runs the SQL as a migration tool does, and returns whether it wrote anything.
async fn run(connection: &mut PgConnection, adds_identity: bool) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    sqlx::raw_sql("set local statement_timeout = '1min'; set local search_path = public")
        .execute(&mut *transaction)
        .await?;
    sqlx::raw_sql(AssertSqlSafe(migration_sql(adds_identity))).execute(&mut *transaction).await?;
    let after = "select concat_ws(' ', current_setting('statement_timeout'), current_setting('lock_timeout'),
                                  current_setting('search_path')),
                        pg_current_xact_id_if_assigned() is not null";
    let (settings, has_written): (String, bool) = sqlx::query_as(after).fetch_one(&mut *transaction).await?;
    assert_eq!(settings, "1min 0 public");
    transaction.commit().await?;
    Ok(has_written)
}

/// The schemas with their privileges, and the rows that describe them.
async fn state(database: &TestDatabase) -> Vec<String> {
    let mut pg_dump = Command::new(Binaries::find(None).unwrap().folder().join("pg_dump"));
    let dump = pg_dump.args(["--schema-only", "--dbname", &database.url()]).output().unwrap();
    assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    // psql's own lines have a random key.
    let dump = String::from_utf8(dump.stdout).unwrap();
    let mut lines: Vec<String> = dump.lines().filter(|line| !line.starts_with('\\')).map(str::to_owned).collect();
    for table in ["compatibility", "queue_migrations", "identity_migrations"] {
        if dump.contains(&format!("CREATE TABLE postrider.{table} ")) {
            let rows = format!(
                "select (to_jsonb(t) - 'installed_on' - 'execution_time')::text from postrider.{table} t order by 1"
            );
            lines
                .extend(sqlx::query_scalar::<_, String>(AssertSqlSafe(rows)).fetch_all(database.pool()).await.unwrap());
        }
    }
    lines
}

/// Migrates two databases that `before` has filled, one in each way. Returns the one that ran the SQL.
async fn has_the_same_result(before: &str, adds_identity: bool) -> TestDatabase {
    let (migrated, scripted) = (support::empty_database().await, support::empty_database().await);
    for database in [&migrated, &scripted] {
        sqlx::raw_sql(AssertSqlSafe(before)).execute(&mut database.connect().await).await.unwrap();
    }
    match adds_identity {
        true => postrider::migrate(&mut migrated.connect().await).await.unwrap(),
        false => postrider::migrate_without_identity(&mut migrated.connect().await).await.unwrap(),
    }
    let connection = &mut scripted.connect().await;
    assert!(run(connection, adds_identity).await.unwrap());
    assert!(!run(connection, adds_identity).await.unwrap(), "the second run writes nothing");
    let (expected, found) = (state(&migrated).await, state(&scripted).await);
    assert_eq!(expected.iter().zip(&found).find(|(expected, found)| expected != found), None);
    assert_eq!(expected.len(), found.len());
    scripted
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_printed_sql_migrates_an_empty_database_as_migrate_does() {
    has_the_same_result("", true).await;
    let database = has_the_same_result("", false).await;
    let connection = &mut database.connect().await;
    assert!(!postrider::queue::has_identity_schema(connection).await.unwrap());
    assert!(run(connection, true).await.unwrap());
    assert!(postrider::queue::has_identity_schema(connection).await.unwrap());
    postrider::check_schema(connection).await.unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_printed_sql_upgrades_each_release_as_migrate_does_and_no_role_gains_by_it() {
    // Without the identity schema in the SQL's wishes, an existing one is still brought up to date.
    for (release, adds_identity) in [("0.1.0-schema10", false), ("0.1.0-schema18", true)] {
        let dump = support::releases::dump(release);
        let database = has_the_same_result(&(dump + GRANTS), adds_identity).await;
        postrider::check_schema(&mut database.connect().await).await.unwrap();
        for (role, expected) in [
            ("pg_read_all_settings", &["log_out_client", "results", "erase", "put_account"][..]),
            ("pg_stat_scan_tables", &["log_out_client"]),
            ("pg_signal_backend", &[]),
            ("public", &[]),
        ] {
            let callable = "select f from unnest('{log_out_client,results,erase,put_account}'::text[]) f
                             where has_function_privilege($1, ('postrider.' || f)::regproc, 'execute')";
            let callable: Vec<String> =
                sqlx::query_scalar(callable).bind(role).fetch_all(database.pool()).await.unwrap();
            assert_eq!(callable, expected, "{release}: {role}");
        }
    }
}

#[tokio::test]
async fn the_printed_sql_takes_the_lock_of_migrate_and_refuses_what_migrate_refuses() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let held = "select (classid::bigint << 32) | objid::bigint from pg_locks
                 where locktype = 'advisory' and pid = pg_backend_pid() order by 1";
    let mut transaction = connection.begin().await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(migration_sql(true))).execute(&mut *transaction).await.unwrap();
    let held: Vec<i64> = sqlx::query_scalar(held).fetch_all(&mut *transaction).await.unwrap();
    assert_eq!(held, [i64::from_be_bytes(*b"postride")]);
    transaction.rollback().await.unwrap();

    for (change, words) in [
        ("update postrider.identity_migrations set checksum = '' where version = 3", "another text"),
        ("delete from postrider.queue_migrations", "lists no migration"),
    ] {
        sqlx::query(change).execute(&mut *connection).await.unwrap();
        let refused = run(connection, true).await.unwrap_err().to_string();
        assert!(refused.contains(words), "{refused}");
    }
}
