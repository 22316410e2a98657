//! Upgrades each release's database while a host logs in without pause. `make upgrades ROWS=5000000` does it at full size.

use std::path::Path;
use std::time::Instant;

use async_trait::async_trait;
use postrider::queue::migration_sql;
use sqlx::{AssertSqlSafe, PgConnection};

use crate::upgrade::{dump, dumps};
use support::logins::{Failure, Logins, Records, Rule, Settings, Verdict};
use support::{TestDatabase, role, sized};

/// Enough for concurrent builds of the indexes.
pub fn many_rows() -> u32 {
    sized(800, 5000)
}

/// The dump of a release, with `rows` more deliveries and a fifth as many events, but enough for concurrent builds.
pub async fn large_database(file: &Path, rows: u32) -> TestDatabase {
    let database = dump::restore(file, 1).await;
    let fill = format!(
        "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, status_since, attempt)
         select id, id, 'webhook', lpad(to_hex(n % 2000), 32, '0')::uuid, 'customer ' || n % 2000, 'https://hooks.example/in',
                jsonb_build_object('type', 'user.login', 'data', repeat('x', 200)), 'succeeded', now() - ({rows} - n) * interval '0.1 s', 1
           from generate_series(1, {rows}) n, cast(lpad(to_hex(n), 32, '0') as uuid) id;
         insert into postrider.events (id, kind, payload)
         select lpad(to_hex(n), 32, '0')::uuid, 'logged_in', to_jsonb(repeat('x', 300)) from generate_series(1, greatest({rows} / 5, 800)) n"
    );
    // Otherwise the logins' commits would wait for the disk to take these rows.
    let settle =
        sized(&["vacuum analyze postrider.deliveries, postrider.events"][..], &["vacuum analyze", "checkpoint"]);
    for statements in [&[fill.as_str()], settle].concat() {
        sqlx::raw_sql(AssertSqlSafe(statements)).execute(database.pool()).await.unwrap();
    }
    database
}

/// The writes of Rust's `record` in every release. The first one has no SQL functions.
const IN_RUST: [&str; 2] = [
    "insert into postrider.delivery_orderings as o (channel, ordering_key, last_ordinal, unfinished) values ('logins', $1::text, 1, 1)
         on conflict (channel, ordering_key) do update set last_ordinal = o.last_ordinal + 1, unfinished = o.unfinished + 1",
    "with event as (insert into postrider.events (id, kind, payload) values (gen_random_uuid(), 'logged_in', '1') returning id)
     insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, ordering_key, ordinal)
     select id, id, 'logins', 'host', 'there', '1', $1::text, 1 from event",
];
const WEBHOOK: &str = "select postrider.send_webhook('logins', 'user.login', to_jsonb($1))";
const LOGOUT: &str = "select postrider.log_out('ada', session => $1::text)";
const SIGNAL: &str = "select postrider.tell_streams('session-revoked', 'ada ' || $1, session => $1::text)";

/// Logins take turns with these, so they use the tables in several orders.
struct InTurn(Vec<Vec<&'static str>>);

#[async_trait]
impl Records for InTurn {
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
        for statement in &self.0[usize::try_from(number)? % self.0.len()] {
            sqlx::query(*statement).bind(number).execute(&mut *connection).await?;
        }
        Ok(())
    }
}

async fn host(database: &TestDatabase) -> Logins {
    let connection = &mut database.connect().await;
    role::create(connection).await;
    sqlx::raw_sql(AssertSqlSafe(role::grants_of_the_manual(role::NAME))).execute(&mut *connection).await.unwrap();
    // The functions of 0.3.0 and older do not survive the upgrade, so hosts that call them must stop.
    let has_functions = "select to_regproc('postrider.make_delivery') is not null";
    let mut logins = vec![IN_RUST.to_vec()];
    if sqlx::query_scalar(has_functions).fetch_one(&mut *connection).await.unwrap() {
        let endpoints = "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
                         select gen_random_uuid(), 'logins', 'https://hooks.example/in', '{*}', n = 1 from generate_series(1, 2) n";
        sqlx::query(endpoints).execute(connection).await.unwrap();
        logins.extend([vec![WEBHOOK], vec![LOGOUT, WEBHOOK], vec![WEBHOOK, SIGNAL, LOGOUT]]);
    }
    Logins::start(Settings::new(database.options(), role::NAME), InTurn(logins)).await
}

/// The definition of each index, and whether it is valid.
pub async fn indexes(database: &TestDatabase) -> Vec<String> {
    let all = "select concat(pg_get_indexdef(c.oid), ' ', i.indisvalid) from pg_index i join pg_class c on c.oid = i.indexrelid
                where c.relnamespace::regnamespace::text like 'postrider%' order by c.relname";
    sqlx::query_scalar(all).fetch_all(database.pool()).await.unwrap()
}

async fn upgraded(release: &str, database: &TestDatabase, upgrade: impl AsyncFnOnce(&mut PgConnection)) -> Verdict {
    let (logins, connection) = (host(database).await, &mut database.connect().await);
    let started = Instant::now();
    upgrade(connection).await;
    let took = started.elapsed();
    logins.until_all_sessions_work().await;
    let verdict = logins.stop().await;
    println!("from {release}, in {took:.1?}:\n{verdict}");
    postrider::check_schema(connection).await.unwrap();
    assert_eq!(indexes(database).await, indexes(&support::database().await).await, "{release}");
    verdict
}

#[tokio::test]
async fn no_login_notices_an_upgrade() {
    let rows = std::env::var("POSTRIDER_UPGRADE_ROWS").map_or(many_rows(), |rows| rows.parse().unwrap());
    for (release, file) in dumps() {
        let database = large_database(&file, rows).await;
        let verdict = upgraded(&release, &database, support::migrate).await;
        assert!(verdict.is_clean(), "{release}: {verdict}");
    }
}

/// An interrupted `migrate` can leave the old functions on the new type for long.
#[tokio::test]
async fn the_functions_of_0_11_0_record_after_their_type_has_gained_a_field() {
    let database = dump::restore(&support::releases::file("0.11.0", ".sql.gz"), 1).await;
    let logins = host(&database).await;
    logins.until_all_sessions_work().await;

    database.execute(include_str!("../../../migrations/queue/0067_ages_from_due.sql")).await;
    logins.until_all_sessions_work().await;
    let verdict = logins.stop().await;
    assert_eq!(verdict.broken(Rule::TransactionFailed), 0, "{verdict}");

    let new_session = &mut database.connect().await;
    InTurn(vec![vec![WEBHOOK, SIGNAL, LOGOUT]]).record(new_session, 0).await.unwrap();
}

/// Logins wait for the whole of it, so only the other two rules hold.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_printed_sql_fails_no_login() {
    for (release, file) in dumps() {
        let printed = async |connection: &mut PgConnection| {
            sqlx::raw_sql(AssertSqlSafe(migration_sql(true))).execute(connection).await.unwrap();
        };
        let verdict = upgraded(&release, &large_database(&file, many_rows()).await, printed).await;
        assert_eq!(verdict.broken(Rule::SessionEnded) + verdict.broken(Rule::TransactionFailed), 0, "{verdict}");
    }
}
