//! Cleanup resumes its searches only under a snapshot that keeps deleted rows.

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::queue::PgQueue;
use postrider_actors::{Queue, Retention};
use sqlx::{ConnectOptions, PgConnection, PgPool};
use tempfile::TempDir;

use crate::queue::upkeep::clean_up::finished;
use support::program::TIMEOUT;
use support::sql::execute;
use support::{TempDirExt, eventually, role, temp_dir};

fn options(scratch: &TempDir, name: &str) -> Options {
    Options::new(Binaries::find(None).unwrap(), scratch.join(name)).throw_away()
}

async fn connect(server: &PrivatePostgres) -> PgConnection {
    server.connect_options("postgres").connect().await.unwrap()
}

async fn wait_until(connection: &mut PgConnection, condition: &'static str) {
    eventually(TIMEOUT, condition, async || sqlx::query_scalar(condition).fetch_one(&mut *connection).await.unwrap())
        .await;
}

async fn install(connection: &mut PgConnection) {
    support::migrate(connection).await;
    role::create(connection).await;
    execute(connection, &role::grants_of_the_manual(role::NAME)).await;
}

/// Whether a second pass finds an old delivery behind the place where the first pass stopped.
async fn starts_over(server: &PrivatePostgres, connection: &mut PgConnection) -> bool {
    let queue = PgQueue::new(PgPool::connect(&role::log_in(&server.url("postgres"))).await.unwrap());
    execute(connection, &finished(1, "succeeded", "1 day")).await;
    assert_eq!(queue.clean_up(&Retention::default()).await.unwrap().deleted, 0);
    execute(connection, &finished(1, "succeeded", "8 days")).await;
    queue.clean_up(&Retention::default()).await.unwrap().deleted == 1
}

#[tokio::test]
async fn a_long_autovacuum_of_the_hosts_table_is_no_old_snapshot() {
    let scratch = temp_dir();
    let options = options(&scratch, "db").setting("autovacuum", "on").setting("autovacuum_naptime", "1s");
    let server = PrivatePostgres::start(options).await.unwrap();
    let connection = &mut connect(&server).await;
    install(connection).await;
    // The vacuum rests after each of some 2,000 pages, so it outlasts the test.
    let slow = "create table sessions (padding text)
                  with (fillfactor = 10, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
                insert into sessions select repeat('x', 800) from generate_series(1, 2000)";
    execute(connection, slow).await;
    wait_until(connection, "select exists (select from pg_stat_progress_vacuum where relid = 'sessions'::regclass)")
        .await;
    assert!(starts_over(&server, connection).await);
}

/// Since PostgreSQL 18, `pg_stat_activity` lists such a connection without a database, as it does a standby.
#[tokio::test]
async fn a_connection_that_is_still_starting_is_no_old_snapshot() {
    let scratch = temp_dir();
    let server = PrivatePostgres::start(options(&scratch, "db")).await.unwrap();
    let connection = &mut connect(&server).await;
    install(connection).await;
    let delayed = server.connect_options("template1").options([("post_auth_delay", "600")]);
    let is_starting = "select exists (select from pg_locks l join pg_database d on d.oid = l.objid
                                       where l.classid = 'pg_database'::regclass and d.datname = 'template1')";
    let passes = async {
        wait_until(connection, is_starting).await;
        starts_over(&server, connection).await
    };
    tokio::select! {
        started = delayed.connect() => panic!("the connection did not wait: {started:?}"),
        has_started_over = passes => assert!(has_started_over),
    }
}

#[tokio::test]
async fn the_feedback_of_a_standby_without_a_slot_is_an_old_snapshot() {
    let scratch = temp_dir();
    PrivatePostgres::start(options(&scratch, "primary")).await.unwrap().stop().await.unwrap();
    let copy =
        tokio::process::Command::new("cp").args(["-a", &scratch.arg("primary"), &scratch.arg("standby")]).status();
    assert!(copy.await.unwrap().success());
    std::fs::write(scratch.join("standby/pg/standby.signal"), "").unwrap();
    let primary = PrivatePostgres::start(options(&scratch, "primary")).await.unwrap();
    let following = options(&scratch, "standby").setting("primary_conninfo", primary.url("postgres"));
    let standby = PrivatePostgres::start(following.setting("hot_standby_feedback", "on")).await.unwrap();

    let (connection, backup) = (&mut connect(&primary).await, &mut connect(&standby).await);
    // Hold one snapshot, so that the standby reports the same one in both passes.
    execute(backup, "begin isolation level repeatable read; select").await;
    wait_until(connection, "select exists (select from pg_stat_replication where backend_xmin is not null)").await;
    install(connection).await;
    assert!(!starts_over(&primary, connection).await);
}
