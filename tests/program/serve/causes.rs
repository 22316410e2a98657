//! The log, readiness and metrics name the cause of a fault of the database.

use std::path::PathBuf;

use sqlx::{AssertSqlSafe, ConnectOptions, PgConnection};
use tokio::net::{TcpListener, UnixStream};
use tokio::task::JoinSet;

use crate::fixtures::{Receiving, name_server, sign_out, waiting};
use support::outbound::dns::{Dns, Found};
use support::program::{Serve, TIMEOUT, run};
use support::{TestDatabase, eventually, temp_dir};

/// How often each outage is looked at: the default would make the tests slow.
const QUICK: [&str; 4] = ["--poll-interval", "250ms", "--queue-timeout", "2s"];

async fn ready(serve: &Serve) {
    eventually(TIMEOUT, "ready", async || serve.get("/health/ready").await.0 == 200).await;
}

/// Readiness, `postrider health` and `/health/actors` say `reason`, and the log has a warning with each of `words`.
async fn says(serve: &Serve, reason: &str, words: &[&str]) {
    eventually(TIMEOUT, reason, async || {
        let (code, _, body) = serve.get("/health/ready").await;
        code == 503 && body.lines().any(|line| line.starts_with(reason))
    })
    .await;
    let health = run(&["health", "--listen", serve.address()]).await;
    assert!(health.code == Some(8) && health.stdout.contains(&format!("[-] {reason}")), "{health:?}");
    // Each channel has a claimer, and they notice it one after the other.
    eventually(TIMEOUT, "every claimer names it", async || {
        let (_, _, report) = serve.get("/health/actors").await;
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        let actors = report["actors"].as_array().unwrap();
        let claimers: Vec<_> = actors.iter().filter(|one| one["kind"] == "claimer").collect();
        let named = |claimer: &&serde_json::Value| claimer["cause"].as_str().is_some_and(|it| it.starts_with(reason));
        !claimers.is_empty()
            && claimers.iter().all(|claimer| claimer["state"] == "database_unreachable" && named(claimer))
    })
    .await;
    let top = run(&["top", "--once", "--listen", serve.address()]).await.ok();
    assert!(top.contains(&format!("\n  {reason}")), "{top}");
    eventually(TIMEOUT, "the log says it", async || {
        serve.stderr().lines().any(|line| line.contains(" WARN ") && words.iter().all(|word| line.contains(word)))
    })
    .await;
}

async fn errors(serve: &Serve, kind: &str) -> f64 {
    let metric = format!("postrider_database_errors_total{{kind=\"{kind}\"}} ");
    let (_, _, metrics) = serve.get("/metrics").await;
    metrics.lines().find_map(|line| line.strip_prefix(&metric)).unwrap().parse().unwrap()
}

async fn administer(database: &TestDatabase, statements: &[String]) {
    let mut connection: PgConnection = database.options().database("postgres").connect().await.unwrap();
    for statement in statements {
        sqlx::query(AssertSqlSafe(statement.as_str())).execute(&mut connection).await.unwrap();
    }
}

/// As after a change that was made by hand.
#[tokio::test]
async fn a_database_that_refuses_is_not_called_unreachable() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let url = database.url();
    let serve = receiving.serve(&scratch, &[&["--database-url", &url][..], &QUICK].concat()).await;
    ready(&serve).await;
    let mut connection = database.connect().await;
    sqlx::query("alter table postrider.deliveries rename to moved").execute(&mut connection).await.unwrap();
    let missing = "relation \"postrider.deliveries\" does not exist";
    let words = [
        "cannot claim deliveries: the database returned an error",
        "channel=\"backchannel_logout\"",
        "sqlstate=\"42P01\"",
    ];
    says(&serve, &format!("database refuses: {missing}"), &words).await;
    sqlx::query("alter table postrider.moved rename to deliveries").execute(&mut connection).await.unwrap();
    ready(&serve).await;
    let log = serve.terminate().await;
    assert!(log.contains(" INFO ") && log.contains("the database works again channel="), "{log}");
    assert!(!log.replace("postrider::queue", "").contains("queue"), "{log}");
}

/// A role with the rights that `serve` needs, and the URL with which it connects.
async fn role(database: &TestDatabase) -> (String, String) {
    let role = format!("r_{}", database.name());
    let grants = format!(
        "create role {role} login password 'hunter2';
         grant usage on schema postrider, postrider_identity, public to {role};
         grant all on all tables in schema postrider, postrider_identity, public to {role};
         grant all on all sequences in schema postrider, postrider_identity, public to {role}"
    );
    sqlx::raw_sql(AssertSqlSafe(grants)).execute(&mut database.connect().await).await.unwrap();
    let mut url = url::Url::parse(&database.url()).unwrap();
    let others: Vec<(String, String)> =
        url.query_pairs().filter(|(key, _)| key != "user").map(|(key, value)| (key.into(), value.into())).collect();
    url.query_pairs_mut().clear().extend_pairs(others).append_pair("user", &role).append_pair("password", "hunter2");
    (role, url.into())
}

async fn drop_role(database: &TestDatabase, role: &str) {
    let drop = format!("drop owned by {role}; drop role {role}");
    sqlx::raw_sql(AssertSqlSafe(drop)).execute(&mut database.connect().await).await.unwrap();
}

#[tokio::test]
async fn a_role_without_privileges_learns_what_to_grant() {
    let (migrated, empty) = (support::granted_database().await, support::empty_granted_database().await);
    let (role, url) = role(&migrated).await;
    let revoke = format!("revoke usage on schema postrider from {role}");
    sqlx::raw_sql(AssertSqlSafe(revoke)).execute(migrated.pool()).await.unwrap();
    let names = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let checks = run(&["doctor", "--name-server", &names.address().to_string(), "--database-url", &url]).await.stdout;
    assert!(checks.contains("pass  server") && checks.contains("grant usage on schema"), "{checks}");
    run(&["deliveries", "list", "--database-url", &url]).await.failed(2, &["grant usage on schema"]);

    let refused = run(&["migrate", "--database-url", &url.replacen(migrated.name(), empty.name(), 1)]).await;
    assert!(!refused.failed(1, &["permission denied", "needs `create` on the database"]).stderr.contains("at line"));
    drop_role(&migrated, &role).await;
}

/// Busy channels use two connections each, and all need more to read what they send.
#[tokio::test]
async fn a_role_with_few_connections_sends_everything_with_those_that_it_gets() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let (role, url) = role(&database).await;
    administer(&database, &[format!("alter role {role} connection limit 6")]).await;
    let all = ["--database-url", &url, "--queue-timeout", "5s", "--scim", "--ssf"];
    let serve = receiving.serve(&scratch, &all).await;
    let mut connection = database.connect().await;
    for _ in 0..20 {
        sign_out(&mut connection, &receiving.uri()).await;
    }
    let succeeded = "select count(*) from postrider.deliveries where status = 'succeeded' and history is null";
    eventually(TIMEOUT, "all succeed with their first attempt", async || {
        sqlx::query_scalar::<_, i64>(succeeded).fetch_one(&mut connection).await.unwrap() == 20
    })
    .await;
    let log = serve.terminate().await;
    let limit = format!("of 6 of role {role} in use: each busy replica opens up to");
    assert!(log.contains(&limit) && log.contains(&format!("alter role {role} connection limit")), "{log}");
    drop_role(&database, &role).await;
}

/// `summary` and `doctor` name a fault that only the replica meets, as they must for a full disk, and blame no receiver.
async fn operators_learn_of(database: &TestDatabase, fault: &str) {
    let (url, named) = (database.url(), format!("cannot send: database refuses: {fault}"));
    let summary = async || run(&["deliveries", "summary", "--database-url", &url]).await;
    eventually(TIMEOUT, "summary names it", async || summary().await.stderr.contains(&named)).await;
    assert!(!summary().await.stderr.contains("nothing is wrong"));
    let doctor = run(&["doctor", "--name-server", name_server(), "--database-url", &url]).await.stdout;
    assert!(doctor.lines().any(|line| line.starts_with("fail  replicas") && line.contains(&named)), "{doctor}");

    waiting(database).await;
    let late = "update postrider.deliveries set ready_at = now() - interval '1 min', due_at = now() - interval '1 min'";
    sqlx::query(late).execute(database.pool()).await.unwrap();
    eventually(TIMEOUT, "it is the cause of the delay", async || summary().await.stdout.contains(&named)).await;
    let problems = summary().await.ok();
    assert!(problems.contains("next: Fix this fault of the database") && !problems.contains("receiver"), "{problems}");
    sqlx::query("delete from postrider.deliveries").execute(database.pool()).await.unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_missing_right_and_exhausted_connections_are_named() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let (role, url) = role(&database).await;
    let mut connection = database.connect().await;
    let serve = receiving.serve(&scratch, &[&["--database-url", &url][..], &QUICK].concat()).await;
    ready(&serve).await;

    let right = |how: &str, to: &str| format!("{how} update on postrider.deliveries {to} {role}");
    sqlx::query(AssertSqlSafe(right("revoke", "from"))).execute(&mut connection).await.unwrap();
    let denied = "permission denied for table deliveries";
    let words = ["cannot claim deliveries", "sqlstate=\"42501\"", denied];
    says(&serve, &format!("database refuses: {denied} (SQLSTATE 42501)"), &words).await;
    operators_learn_of(&database, denied).await;
    sqlx::query(AssertSqlSafe(right("grant", "to"))).execute(&mut connection).await.unwrap();
    ready(&serve).await;

    let limit = |most: i32| format!("alter role {role} connection limit {most}");
    administer(&database, &[limit(0)]).await;
    database.end_sessions().await;
    let words = ["cannot claim deliveries", "sqlstate=\"53300\"", "too many connections for role"];
    says(&serve, "database refuses: too many connections for role", &words).await;
    assert!(errors(&serve, "resources").await > 0.0);
    administer(&database, &[limit(-1)]).await;
    ready(&serve).await;
    let log = serve.terminate().await;
    assert!(!log.contains("hunter2"), "{log}");
    drop_role(&database, &role).await;
}

/// Carries connections from a port of 127.0.0.1 to the server, until it is dropped.
fn carry(listener: TcpListener, socket: PathBuf) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut carrying = JoinSet::new(); // ends with this task
        while let Ok((mut client, _)) = listener.accept().await {
            let socket = socket.clone();
            carrying.spawn(async move {
                let mut server = UnixStream::connect(socket).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await; // either end may go
            });
        }
    });
    tasks
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_stopped_server_and_one_that_is_frozen_are_told_apart() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let options = database.options();
    let folder = options.get_socket().expect("the test server listens on a socket");
    let socket = folder.join(format!(".s.PGSQL.{}", options.get_port()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("postgresql://{}:hunter2@{address}/{}?sslmode=disable", options.get_username(), database.name());
    let carrying = carry(listener, socket.clone());
    let serve = receiving.serve(&scratch, &[&["--database-url", &url][..], &QUICK].concat()).await;
    ready(&serve).await;

    drop(carrying);
    let refused = "connection refused: no server listens there";
    let words = ["the database is unreachable", "meanwhile=", refused];
    says(&serve, &format!("database unreachable: {refused}"), &words).await;
    assert!(errors(&serve, "connection").await > 0.0);
    assert_eq!(errors(&serve, "pool_timeout").await, 0.0, "it counts as what it is");

    // The kernel accepts connections, but no process answers them.
    let frozen = TcpListener::bind(address).await.unwrap();
    says(&serve, "database unreachable: the server does not answer", &["the server does not answer"]).await;
    assert_eq!(errors(&serve, "pool_timeout").await, 0.0);

    let _carrying = carry(frozen, socket);
    ready(&serve).await;
    let log = serve.terminate().await;
    assert!(log.contains("the database answers again"), "{log}");
    assert!(!log.contains("hunter2") && !log.contains("queue"), "{log}");
}
