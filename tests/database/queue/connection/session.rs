//! The settings of Postrider's own sessions.

use std::time::Duration;

use postrider::primary::Primary;
use postrider::queue::{connect_options, pool_options};
use postrider::{Subsystem, SubsystemConfig};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, FromRow};

use crate::surroundings::job::{Letters, TIMEOUT, host, migrate_and_work};
use crate::surroundings::settings::set;
use support::eventually;
use support::rewriting::Rewriting;

pub async fn show(options: &PgConnectOptions, settings: &[&str]) -> Vec<Option<String>> {
    let pool = pool_options(Duration::from_secs(5)).connect_lazy_with(connect_options(options.clone()));
    sqlx::query_scalar("select current_setting(s, true) from unnest($1::text[]) s")
        .bind(settings)
        .fetch_all(&pool)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_setting_that_a_server_refuses_is_left_out_and_the_others_are_made() {
    let database = support::empty_database().await;
    let refused = ("client_connection_check_interval", "client_connection_check_intervaX");
    let relay = Rewriting::start(&database.options(), refused).await;
    migrate_and_work(&database, relay.options.clone()).await;
    let settings = ["statement_timeout", "jit", "enable_seqscan"];
    let expected = ["5s", "off", "off"].map(|value| Some(value.to_owned()));
    assert_eq!(show(&relay.options, &settings).await, expected);
}

/// Otherwise the listening session would end again and again, and notifications in between would be lost.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_limit_on_idle_sessions_does_not_end_the_listening_one() {
    let database = support::database().await;
    set(&database, &["idle_session_timeout = '3s'"]).await;
    let subsystem =
        Subsystem::spawn(database.options(), Letters::default().channels(), SubsystemConfig::default()).await.unwrap();
    let idle = "select exists (select from pg_stat_activity
                                where datname = current_database() and query ilike 'listen %' and state = 'idle'
                                  and clock_timestamp() - state_change > interval '4 seconds')";
    let mut connection = host(database.options()).connect().await.unwrap();
    eventually(TIMEOUT, "the listening session outlives the limit", async || {
        sqlx::query_scalar(idle).fetch_one(&mut connection).await.unwrap()
    })
    .await;
    subsystem.shut_down().await;
}

/// Names without a schema keep working as the host expects.
#[tokio::test]
async fn a_search_path_stays_unless_it_names_pg_catalog_behind_another_schema() {
    let database = support::empty_database().await;
    for (path, expected) in [
        ("public", "public"),
        ("\"$user\", public", "\"$user\", public"),
        ("''", "\"\""),
        ("app, pg_catalog", "pg_catalog, app, pg_catalog"),
    ] {
        set(&database, &[&format!("search_path = {path}")]).await;
        assert_eq!(show(&database.options(), &["search_path"]).await, [Some(expected.to_owned())], "{path}");
    }
}

/// An attempt that ends while it begins to renew its lease leaves such a transaction.
#[tokio::test]
async fn a_transaction_that_was_given_up_during_its_begin_reaches_no_later_call() {
    let database = support::database().await;
    let primary = Primary::find(database.url().parse().unwrap(), TIMEOUT).await.unwrap();
    let plain = pool_options(TIMEOUT).max_connections(1).connect_lazy_with(database.options());
    for pool in [plain, postrider::queue::pool(&primary, TIMEOUT, 1)] {
        let session = async || {
            let asked = sqlx::raw_sql("select pg_backend_pid(), now() = statement_timestamp()");
            <(i32, bool)>::from_row(&asked.fetch_one(&pool).await.unwrap()).unwrap()
        };
        assert_eq!(session().await, session().await, "a sound connection is kept");
        let mut connection = pool.acquire().await.unwrap();
        tokio::select! { biased; _ = connection.begin() => {}, () = async {} => {} }
        drop(connection);
        assert!(session().await.1);
    }
}

#[tokio::test]
async fn statements_do_not_pile_up_if_the_url_turns_the_cache_off() {
    let database = support::empty_database().await;
    let options = connect_options(database.options().statement_cache_capacity(0));
    let mut connection = options.connect().await.unwrap();
    for _ in 0..3 {
        let count = sqlx::query_scalar("select count(*) from pg_prepared_statements");
        let prepared: i64 = count.fetch_one(&mut connection).await.unwrap();
        assert_eq!(prepared, 1);
    }
}
