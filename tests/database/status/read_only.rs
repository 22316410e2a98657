//! The headline says so if `default_transaction_read_only` keeps the host from recording.

use postrider::internal::diagnosis::read_status;
use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::queue::pooler::connect_to_session;
use sqlx::PgConnection;

use support::program::TIMEOUT;
use support::sql::execute;
use support::{eventually, temp_dir};

const SETTING: &str = "default_transaction_read_only";

async fn is_named(connection: &mut PgConnection) -> bool {
    read_status(connection, None, None).await.unwrap().headline.text.contains(SETTING)
}

#[tokio::test]
async fn a_session_of_any_age_sees_the_read_only_default_of_the_server_and_the_database() {
    let scratch = temp_dir();
    let options = Options::new(Binaries::find(None).unwrap(), scratch.path().join("db")).throw_away();
    let server = PrivatePostgres::start(options).await.unwrap();
    let connect = async || connect_to_session(&server.connect_options("postgres")).await.unwrap();
    let mut oldest = connect().await;
    support::migrate(&mut oldest).await;

    let mut previous = connect().await;
    for (change, is_read_only) in [
        (format!("alter database postgres set {SETTING} = true"), true),
        (format!("alter role session_user set {SETTING} = off"), false),
        (format!("alter role session_user set {SETTING} = on"), true),
        (format!("alter database postgres reset {SETTING}"), false),
        (format!("alter role session_user reset {SETTING}"), false),
        (format!("alter database template1 set {SETTING} = on"), false),
        (format!("alter system set {SETTING} = on"), true),
        (format!("alter database postgres set {SETTING} = off"), false),
    ] {
        execute(&mut oldest, &change).await;
        execute(&mut oldest, "select pg_reload_conf()").await;
        let mut newest = connect().await;
        for session in [&mut oldest, &mut previous, &mut newest] {
            eventually(TIMEOUT, &change, async || is_named(session).await == is_read_only).await;
            // The session itself can still write.
            execute(session, "update postrider.channels set name = name").await;
        }
        previous = newest;
    }
    server.stop().await.unwrap();
}
