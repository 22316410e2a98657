//! Migrations beside a host's own, and under the limits of a role.

use postrider::queue::MigrateError;
use sqlx::migrate::Migrate;
use sqlx::{Connection, PgConnection};
use tokio::time::timeout;

use crate::surroundings::job::TIMEOUT;
use crate::surroundings::older::migrate_as_older_release;
use crate::surroundings::settings::set;
use support::{TestDatabase, eventually, sized};

/// Counts the advisory locks that sessions hold, or wait for if `granted` is false.
async fn locks(database: &TestDatabase, granted: bool) -> i64 {
    let count = "select count(*) from pg_locks l join pg_database d on d.oid = l.database
                  where d.datname = current_database() and l.locktype = 'advisory' and l.granted = $1";
    sqlx::query_scalar(count).bind(granted).fetch_one(database.pool()).await.unwrap()
}

#[tokio::test]
async fn a_host_that_migrates_with_sqlx_may_migrate_postrider_inside() {
    let database = support::empty_database().await;
    let mut host = database.connect().await;
    host.lock().await.unwrap();
    let mut connection = database.connect().await;
    timeout(TIMEOUT, postrider::migrate(&mut connection)).await.expect("it does not wait for its host").unwrap();
    host.unlock().await.unwrap();
    assert_eq!(locks(&database, true).await, 0);
}

/// A session that holds this release's migration lock, like a process that migrates and does not end.
async fn somebody_who_migrates(database: &TestDatabase) -> PgConnection {
    let mut somebody = database.connect().await;
    sqlx::query("select pg_advisory_lock(8101821198635721829)").execute(&mut somebody).await.unwrap();
    somebody
}

#[tokio::test]
async fn while_another_process_migrates_no_statement_waits() {
    let database = support::empty_database().await;
    let somebody = somebody_who_migrates(&database).await;
    let mut connection = database.connect().await;
    let backend: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
    let waiting = tokio::spawn(async move { postrider::migrate(&mut connection).await });
    let tries = "select query like '%pg_try_advisory_lock%' from pg_stat_activity where pid = $1";
    eventually(TIMEOUT, "it tries to take the lock", async || {
        sqlx::query_scalar(tries).bind(backend).fetch_one(database.pool()).await.unwrap()
    })
    .await;
    assert_eq!(locks(&database, false).await, 0);
    somebody.close().await.unwrap();
    timeout(TIMEOUT, waiting).await.expect("it goes on").unwrap().unwrap();
    assert_eq!(locks(&database, true).await, 0);
}

/// Tokio's clock is paused in this test, so it jumps ahead whenever the test waits only for time.
#[tokio::test]
async fn the_wait_for_another_process_ends_with_the_name_of_its_backend() {
    let database = support::empty_database().await;
    let mut somebody = somebody_who_migrates(&database).await;
    let backend: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut somebody).await.unwrap();
    let mut connection = database.connect().await;
    tokio::time::pause();
    let error = postrider::migrate(&mut connection).await.unwrap_err();
    tokio::time::resume();
    assert!(matches!(error, MigrateError::Migration(_)), "{error:?}");
    let why = std::error::Error::source(&error).unwrap().to_string();
    assert!(why.contains(&format!("another process (backend {backend}) has been migrating")), "{why}");
}

#[tokio::test]
async fn a_migration_that_fails_leaves_no_lock_and_the_settings_as_they_were() {
    let database = support::empty_database().await;
    let in_the_way = "create schema postrider; create table postrider.events ()";
    sqlx::raw_sql(in_the_way).execute(database.pool()).await.unwrap();
    let mut connection = database.connect().await;
    let own = "set statement_timeout = '7s'; set search_path = public, postrider; set lock_timeout = '3s'";
    sqlx::raw_sql(own).execute(&mut connection).await.unwrap();
    let settings = "select array[current_setting('statement_timeout'), current_setting('search_path'),
                                 current_setting('lock_timeout'), current_setting('default_transaction_read_only')]";
    let expected = ["7s", "public, postrider", "3s", "off"].map(str::to_owned).to_vec();

    postrider::migrate(&mut connection).await.unwrap_err();
    assert_eq!(sqlx::query_scalar::<_, Vec<String>>(settings).fetch_one(&mut connection).await.unwrap(), expected);
    assert_eq!(locks(&database, true).await, 0);

    sqlx::query("drop table postrider.events").execute(database.pool()).await.unwrap();
    let mut another = database.connect().await;
    timeout(TIMEOUT, postrider::migrate(&mut another)).await.expect("the lock is free").unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    assert_eq!(sqlx::query_scalar::<_, Vec<String>>(settings).fetch_one(&mut connection).await.unwrap(), expected);
}

/// A migration that rewrites a large table can take longer than a role's statements may.
#[tokio::test]
async fn a_limit_on_statements_ends_no_migration() {
    let database = support::empty_database().await;
    let older = &mut database.connect().await;
    migrate_as_older_release(older, (4, 3)).await.unwrap();
    let slow = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
                     values (gen_random_uuid(), gen_random_uuid(), 'nobodys', 'owner', 'of old', '{}');
                create function slow() returns trigger language plpgsql as
                    $$ begin assert current_setting('statement_timeout') = '0'; perform pg_sleep(0.5); return new; end $$;
                create trigger slow before update on postrider.deliveries for each row execute function slow()";
    sqlx::raw_sql(slow).execute(&mut *older).await.unwrap();
    let short = sized("50s", "250ms");
    set(&database, &[&format!("statement_timeout = '{short}'")]).await;
    let mut connection = database.connect().await;
    postrider::migrate(&mut connection).await.unwrap();
    postrider::check_schema(&mut connection).await.unwrap();
    let limit: String = sqlx::query_scalar("show statement_timeout").fetch_one(&mut connection).await.unwrap();
    assert_eq!(limit, short);
}
