//! Settings that a role or a database may have, one test for each line.

use sqlx::{AssertSqlSafe, ConnectOptions};

use crate::queue::connection::session::show;
use crate::surroundings::job::migrate_and_work;
use support::{TestDatabase, sized};

/// Makes `settings` those of every new session in the database.
pub async fn set(database: &TestDatabase, settings: &[&str]) {
    for setting in settings {
        let set = format!("alter database {} set {setting}", database.name());
        sqlx::query(AssertSqlSafe(set)).execute(database.pool()).await.unwrap();
    }
    // The pool's idle connections are older than the settings, so close them.
    for _ in 0..database.pool().num_idle() {
        database.pool().acquire().await.unwrap().close().await.unwrap();
    }
}

async fn works_with(settings: &[&str]) {
    if settings.concat().contains("de_DE") {
        support::peer::needed();
    }
    let database = support::empty_database().await;
    set(&database, settings).await;
    migrate_and_work(&database, database.options()).await;
}

/// Makes a test for each line: Postrider does all of its work under these settings.
macro_rules! it_works {
    ($($(#[$attribute:meta])* $name:ident: $settings:expr;)*) => {
        $(#[tokio::test]
        $(#[$attribute])*
        async fn $name() {
            works_with(&$settings).await;
        })*
    };
}

it_works! {
    read_only_by_default: ["default_transaction_read_only = on"];
    repeatable_read_by_default: ["default_transaction_isolation = 'repeatable read'"];
    serializable_by_default: ["default_transaction_isolation = serializable"];
    #[ignore = "slow: make test-long"]
    with_short_waits_for_locks: ["lock_timeout = '1ms'"];
    #[ignore = "slow: make test-long"]
    with_another_time_zone_and_other_dates: ["timezone = 'Asia/Kathmandu'", "datestyle = 'German'", "intervalstyle = 'sql_standard'"];
    #[ignore = "slow: make test-long"]
    with_another_encoding_of_clients: ["client_encoding = 'latin1'"];
    #[ignore = "slow: make test-long"]
    with_other_forms_of_values: ["extra_float_digits = -15", "bytea_output = 'escape'", "standard_conforming_strings = off", "escape_string_warning = on"];
    #[ignore = "needs third-party programs: make test-peers"]
    with_another_locale: ["lc_messages = 'de_DE.UTF-8'", "lc_time = 'de_DE.UTF-8'", "lc_numeric = 'de_DE.UTF-8'", "lc_monetary = 'de_DE.UTF-8'"];
    #[ignore = "slow: make test-long"]
    with_plans_of_its_own: ["plan_cache_mode = force_generic_plan", "enable_indexscan = off", sized("jit = off", "jit_above_cost = 0")];
    #[ignore = "slow: make test-long"]
    with_commits_that_wait_for_no_disk: ["synchronous_commit = off"];
    #[ignore = "slow: make test-long"]
    with_every_statement_logged: ["log_min_duration_statement = 0", "track_activities = off"];
}

/// A limit applies until a session has replaced it, so only the full size has one that a slow machine could reach.
async fn works_with_a_short(limit: &str) {
    let (database, short) = (support::empty_database().await, sized("50s", "300ms"));
    set(&database, &[&format!("{limit} = '{short}'")]).await;
    migrate_and_work(&database, database.options()).await;
    assert_ne!(show(&database.options(), &[limit]).await, [Some(short.to_owned())], "sessions replace the limit");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_queue_works_with_a_short_statement_timeout() {
    works_with_a_short("statement_timeout").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_queue_works_with_a_short_idle_in_transaction_timeout() {
    works_with_a_short("idle_in_transaction_session_timeout").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_queue_works_with_a_short_idle_session_timeout() {
    works_with_a_short("idle_session_timeout").await;
}

/// PostgreSQL compares text for equality by its bytes, even under a collation that ignores case. A server without ICU
/// has no such collation. It gets the nearest one, where case only breaks ties.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_queue_works_with_a_case_insensitive_collation() {
    let database = support::empty_database().await;
    let connection = &mut database.options().database("postgres").connect().await.unwrap();
    let has_icu = sqlx::query_scalar("select exists (select from pg_collation where collname = 'und-x-icu')");
    let locale = match has_icu.fetch_one(&mut *connection).await.unwrap() {
        true => "locale_provider icu icu_locale 'und-u-ks-level1'",
        false => "locale 'de_DE.UTF-8'",
    };
    for statement in [
        format!("drop database {}", database.name()),
        format!("create database {} template template0 encoding utf8 {locale}", database.name()),
    ] {
        sqlx::query(AssertSqlSafe(statement)).execute(&mut *connection).await.unwrap();
    }
    let differs_from_bytes: bool = sqlx::query_scalar("select 'a' < 'B'").fetch_one(database.pool()).await.unwrap();
    assert!(differs_from_bytes);
    migrate_and_work(&database, database.options()).await;
    // "key" and "KEY".
    let keys: i64 = sqlx::query_scalar("select count(*) from postrider.delivery_orderings")
        .fetch_one(database.pool())
        .await
        .unwrap();
    assert_eq!(keys, 2);
}
