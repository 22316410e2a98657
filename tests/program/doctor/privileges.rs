//! `doctor` and `serve` say what a role without `pg_monitor` may not see, and do not take it for absent.

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use serde_json::Value;
use sqlx::{ConnectOptions, Connection};
use tokio::process::Command;

use support::outbound::dns::{Dns, Found};
use support::program::{Serve, TIMEOUT, run};
use support::{TempDirExt, eventually, role, temp_dir};

/// A check of `doctor`, as `result: found mend`.
async fn checked(url: &str, name: &str) -> String {
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let done = run(&["doctor", "--json", "--database-url", url, "--name-server", &dns.address().to_string()]).await;
    let json: Value = serde_json::from_str(&done.stdout).unwrap();
    let check = json["checks"].as_array().unwrap().iter().find(|check| check["name"] == name).unwrap();
    let text = |field: &str| check[field].as_str().unwrap_or_default();
    format!("{}: {} {}", text("result"), text("found"), text("mend"))
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_synchronous_standby_that_the_role_may_not_see_is_not_called_absent() {
    let (scratch, binaries) = (temp_dir(), Binaries::find(None).unwrap());
    let mut receiver = Command::new(binaries.folder().join("pg_receivewal"));
    let options = Options::new(binaries, scratch.join("data")).throw_away().setting("max_connections", 50);
    let options = options.setting("synchronous_commit", "on").setting("wal_level", "replica");
    let server = PrivatePostgres::start(options.setting("max_wal_senders", 2)).await.unwrap();
    let connection = &mut server.connect_options("postgres").connect().await.unwrap();
    postrider::migrate(connection).await.unwrap();
    role::create(connection).await;
    let rules = "do $$ begin
        execute format('copy (values (%L), (%L), (%L), (%L)) to %L', 'local all all trust', 'local replication all trust',
                       'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust', current_setting('hba_file'));
    end $$";
    let grants = role::grants_of_the_manual(role::NAME);
    let set_up = [rules, &grants, "alter system set synchronous_standby_names = '*'", "select pg_reload_conf()"];
    for statement in set_up {
        sqlx::raw_sql(sqlx::AssertSqlSafe(statement)).execute(&mut *connection).await.unwrap();
    }
    let (superuser, plain) = (server.url("postgres"), role::log_in(&server.url("postgres")));

    // It confirms commits as a standby does, and connects again until the server has read the new rules.
    std::fs::create_dir(scratch.join("wal")).unwrap();
    receiver.args(["--synchronous", "--directory", &scratch.arg("wal"), "--dbname", &superuser]);
    let mut receiver = receiver.kill_on_drop(true).spawn().unwrap();
    let standbys = "select count(*) from pg_stat_replication where sync_state = 'sync' and state = 'streaming'";
    eventually(TIMEOUT, "the standby is synchronous", async || {
        sqlx::query_scalar::<_, i64>(standbys).fetch_one(&mut *connection).await.unwrap() == 1
    })
    .await;
    assert!(checked(&superuser, "replication").await.starts_with("pass: 1 of 1"));
    let serve = Serve::start(&scratch, &["--database-url", &plain, "--name-server", "127.0.0.1:9", "--scim"]).await;
    eventually(TIMEOUT, "serve has checked the server", async || serve.stderr().contains("replication")).await;
    for told in [checked(&plain, "replication").await, serve.terminate().await] {
        assert!(
            told.contains("may not see")
                && told.contains("pg_monitor")
                && !told.contains("set synchronous_standby_names"),
            "{told}"
        );
    }

    receiver.kill().await.unwrap();
    eventually(TIMEOUT, "the standby is gone", async || {
        sqlx::query("select from pg_stat_replication").fetch_optional(&mut *connection).await.unwrap().is_none()
    })
    .await;
    assert!(checked(&plain, "replication").await.starts_with("fail: every commit waits"));
    server.stop().await.unwrap();
}

#[tokio::test]
async fn the_sessions_of_other_roles_count_and_their_transactions_are_said_to_be_hidden() {
    let database = support::granted_database().await;
    let mut sessions = Vec::new();
    for _ in 0..3 {
        sessions.push(database.connect().await);
    }
    let limit = format!("alter database {} connection limit 12", database.name());
    sqlx::raw_sql(sqlx::AssertSqlSafe(limit)).execute(&mut sessions[0]).await.unwrap();
    let mut open = sessions[0].begin().await.unwrap();
    sqlx::query("select pg_current_xact_id()").execute(&mut *open).await.unwrap();

    let transactions = checked(&database.url(), "transactions").await;
    assert!(transactions.starts_with("pass: ") && transactions.contains("other roles have 1 whose"), "{transactions}");
    let connections = checked(&database.url(), "connections").await;
    let used: u32 = connections.split(' ').nth(1).unwrap().parse().unwrap();
    assert!(used >= 4 && connections.contains("of 12 of database"), "{connections}");
}
