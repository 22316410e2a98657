//! `serve` and a host follow a promoted standby.

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::ConnectOptions;
use tempfile::TempDir;

use crate::fixtures::{Receiving, sign_out};
use crate::serve::either::Process;
use support::http::request;
use support::program::{Serve, TIMEOUT};
use support::{TempDirExt, eventually, temp_dir};

async fn server(scratch: &TempDir, name: &str) -> PrivatePostgres {
    let options = Options::new(Binaries::find(None).unwrap(), scratch.join(name)).throw_away();
    PrivatePostgres::start(options.setting("max_connections", 100)).await.unwrap()
}

/// A primary with the migrated databases `serve` and `host`, and a standby from its files.
async fn primary_and_standby(scratch: &TempDir) -> (PrivatePostgres, PrivatePostgres) {
    let first = server(scratch, "old").await;
    let mut connection = first.connect_options("template1").connect().await.unwrap();
    support::migrate(&mut connection).await;
    let tables = include_str!("../../../examples/auth_service/tables.sql");
    // The standby is only a copy of the files, so it would never learn of the channel that the host registers.
    let channel =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('sms', '1 day', '{}', now())";
    for statement in [tables, channel, "create database serve", "create database host"] {
        sqlx::raw_sql(statement).execute(&mut connection).await.unwrap();
    }
    first.stop().await.unwrap();
    drop(first);
    let copy = std::process::Command::new("cp").args(["-a", &scratch.arg("old"), &scratch.arg("new")]).status();
    assert!(copy.unwrap().success());
    std::fs::write(scratch.join("new/pg/standby.signal"), "").unwrap();
    tokio::join!(server(scratch, "old"), server(scratch, "new"))
}

async fn readiness_becomes(process: &Serve, status: u16, words: &str) {
    eventually(TIMEOUT, words, async || {
        let (code, _, body) = process.get("/health/ready").await;
        code == status && body.contains(words)
    })
    .await;
}

/// Both go through one failover, because the servers cost more than the rest.
#[tokio::test]
async fn serve_and_a_host_are_not_ready_without_a_primary_and_deliver_from_the_promoted_standby() {
    let scratch = temp_dir();
    let ((old, new), receiving) = (primary_and_standby(&scratch).await, Receiving::content(&scratch).await);
    let sockets = [&old, &new].map(|server| server.connect_options("").get_socket().unwrap().display().to_string());
    let start = async |process: Process, database: &str| {
        let url = format!("postgresql:///{database}?host={}&user=postgres", sockets.join(","));
        process.start(&scratch, &receiving, &["--database-url", &url, "--poll-interval=100ms"]).await
    };
    let (serve, host) = (start(Process::Serve, "serve").await, start(Process::Host, "host").await);

    old.stop().await.unwrap();
    for process in [&serve, &host] {
        readiness_becomes(process, 503, "no primary").await;
        assert_eq!(process.get("/health/live").await.0, 200);
    }
    let connect = async |database: &str| new.connect_options(database).connect().await.unwrap();
    sqlx::raw_sql("select pg_promote()").execute(&mut connect("postgres").await).await.unwrap();
    for (process, database) in [(&serve, "serve"), (&host, "host")] {
        readiness_becomes(process, 200, "ready").await;
        let id = sign_out(&mut connect(database).await, &receiving.uri()).await.to_string();
        eventually(TIMEOUT, database, async || receiving.claims().iter().any(|claims| claims["jti"] == id)).await;
    }
    // The host's own pool has followed too.
    let ada = "insert into users (name, phone, address, address_id) values ('Ada', '1', 'ada@example.com', gen_random_uuid())";
    sqlx::raw_sql(ada).execute(&mut connect("host").await).await.unwrap();
    let form = "Content-Type: application/x-www-form-urlencoded\r\n";
    assert_eq!(request(host.address(), "POST /code", form, "address=ada@example.com").await.status, 200);
    tokio::join!(serve.terminate(), host.terminate());
    new.stop().await.unwrap();
}
