//! No statement's cost follows history. The test works beside some finished deliveries, and again beside ten times as many.
//! It compares the buffers of each statement, also of those inside functions.
//!
//! The test has a server of its own, because it needs pg_stat_statements and must decide which snapshots are open.

mod calls;
mod work;

use std::collections::BTreeMap;

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::{ConnectOptions, PgConnection};

use self::work::Workload;
use support::sql::execute;
use support::{TempDirExt, temp_dir};

/// The statements that may grow: the start of a step's name, a piece of the statement, the most buffers, and the reason.
const MAY_GROW: &[(&str, &str, i64, &str)] = &[
    ("/deliveries", "select pg_catalog.count(*) from (select from", 20_000, "a list counts its matches, up to 10,000"),
    ("/", "order by d.id desc offset", 200, "a step of a search finds its end up to 10,000 ids back"),
    ("/deliveries?error=", "[c.nth]", 5_000, "a step of a search without an index reads up to 10,000 deliveries"),
    ("", "as last_of_owner", 7_500, "the verdict reads up to 1,000 successes of each channel"),
    ("erase", "postrider.index_key", 1_500, BY_PERIOD),
    ("purge_account", "postrider.index_key", 500, BY_PERIOD),
    ("cleanup", "delete from postrider.deliveries where ctid", 500, "PostgreSQL 18 counts up to 6 for each of 40 rows"),
];

const BY_PERIOD: &str = "it looks into each period, which PostgreSQL 18 does more cheaply in a small index";

/// Deeper indexes and rows that lie further apart may cost this many times as much, and this many buffers more.
const FACTOR: i64 = 3;
const SLACK: i64 = 40;

const UNDER_A_SNAPSHOT: &str = " under a snapshot";

/// The text and the buffers, by step and statement. The text is no key: it differs if a connection has prepared it earlier.
type Costs = BTreeMap<(String, i64), (String, i64)>;

struct Meter {
    connection: PgConnection,
    costs: Costs,
    condition: &'static str,
}

impl Meter {
    async fn measure<T>(&mut self, step: &str, work: impl Future<Output = T>) -> T {
        execute(&mut self.connection, "select pg_stat_statements_reset()").await;
        let done = work.await;
        let read = "select queryid, regexp_replace(min(query), '\\s+', ' ', 'g'), sum(shared_blks_hit + shared_blks_read)::bigint
                      from pg_stat_statements where query like '%postrider%' group by 1";
        let statements: Vec<(i64, String, i64)> = sqlx::query_as(read).fetch_all(&mut self.connection).await.unwrap();
        assert!(!statements.is_empty(), "{step} ran no statement");
        let step = format!("{step}{}", self.condition);
        self.costs.extend(statements.into_iter().map(|(id, text, buffers)| ((step.clone(), id), (text, buffers))));
        done
    }
}

async fn costs_beside(server: &PrivatePostgres, rows: u32) -> Costs {
    let mut connection = server.connect_options("postgres").connect().await.unwrap();
    let name = format!("beside_{rows}");
    execute(&mut connection, &format!("create database {name} template migrated")).await;
    let options = server.connect_options(&name).disable_statement_logging();
    let mut other = options.connect().await.unwrap();
    execute(&mut other, &format!("set test.rows = {rows}; {}", include_str!("history.sql"))).await;
    // VACUUM marks a page as visible to all only after its commits are flushed.
    execute(&mut other, "checkpoint").await;
    execute(&mut other, "vacuum analyze").await;

    let (mut site, mut meter) =
        (Workload::start(options).await, Meter { connection, costs: Costs::new(), condition: "" });
    site.work(&mut meter, 0).await;
    execute(&mut other, "begin isolation level repeatable read; select from postrider.channels").await;
    site.delete_the_older_half().await;
    meter.condition = UNDER_A_SNAPSHOT;
    site.work(&mut meter, 1).await;
    meter.costs
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn no_statement_costs_more_beside_ten_times_the_history() {
    let scratch = temp_dir();
    let options = Options::new(Binaries::find(None).unwrap(), scratch.join("data"))
        .throw_away()
        .setting("autovacuum", "off")
        .setting("shared_preload_libraries", "pg_stat_statements")
        .setting("pg_stat_statements.track", "all");
    let server = PrivatePostgres::start(options).await.unwrap();
    execute(&mut server.connect_options("postgres").connect().await.unwrap(), "create extension pg_stat_statements")
        .await;
    server.ensure_database("migrated").await.unwrap();
    support::migrate(&mut server.connect_options("migrated").connect().await.unwrap()).await;

    let rows = 3_000;
    let (few, many) = (costs_beside(&server, rows).await, costs_beside(&server, 10 * rows).await);
    let mut growing = Vec::new();
    for ((step, id), (text, more)) in &many {
        let most_in = |start: &str| {
            let same = few.iter().filter(|((other_step, other), _)| other == id && other_step.starts_with(start));
            same.map(|(_, (_, less))| *less).max()
        };
        // Both rounds count, because a pool's new connection reads the catalog in either. The pages keep some answers for a few
        // seconds, so such a statement may have run in another step.
        let less = most_in(step.trim_end_matches(UNDER_A_SNAPSHOT)).or_else(|| most_in("")).unwrap_or_default();
        if *more > FACTOR * less + SLACK {
            let known = MAY_GROW
                .iter()
                .find(|(start, piece, most, _)| step.starts_with(start) && text.contains(piece) && more <= most);
            match known {
                Some((.., reason)) => println!("{step}: {less} and {more} buffers, because {reason}"),
                None => growing.push(format!("{step}: {less} and {more} buffers: {text}")),
            }
        }
    }
    assert!(growing.is_empty(), "beside {rows} rows and ten times as many:\n{}", growing.join("\n"));
}
