//! A server that takes no writes, until it is promoted.

use std::fs;

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::queue::{connect_options, pool_options};
use postrider::{SetupError, Subsystem, SubsystemConfig};
use sqlx::ConnectOptions;
use std::time::Duration;

use crate::surroundings::job::{Letters, TIMEOUT, greetings, work};
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_replica_is_refused_at_start_and_used_as_soon_as_it_is_the_primary() {
    let scratch = temp_dir();
    let folder = scratch.join("db");
    let options = || Options::new(Binaries::find(None).unwrap(), &folder).throw_away().setting("max_connections", 50);
    let server = PrivatePostgres::start(options()).await.unwrap();
    let mut connection = server.connect_options("postgres").connect().await.unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    greetings(&mut connection).await;
    drop(connection);
    server.stop().await.unwrap();
    drop(server);

    fs::write(folder.join("pg/standby.signal"), "").unwrap();
    let server = PrivatePostgres::start(options()).await.unwrap();
    let options = server.connect_options("postgres");
    let refused = Subsystem::spawn(options.clone(), Letters::default().channels(), SubsystemConfig::default()).await;
    let refused = refused.unwrap_err();
    assert!(matches!(refused, SetupError::Unreachable(_)), "{refused:?}");
    for word in ["transaction_read_only", "25006", "replica"] {
        assert!(refused.to_string().contains(word), "{refused}");
    }

    // This pool already exists, as it would if its server had been the primary when the process started.
    let pool = pool_options(Duration::from_millis(500)).connect_lazy_with(connect_options(options.clone()));
    pool.acquire().await.unwrap_err();
    let mut operator = options.connect().await.unwrap();
    sqlx::query("select pg_promote()").execute(&mut operator).await.unwrap();
    eventually(TIMEOUT, "the pool finds the primary", async || pool.acquire().await.is_ok()).await;
    work(options).await;
    server.stop().await.unwrap();
}
