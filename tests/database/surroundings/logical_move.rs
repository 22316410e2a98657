//! A database moves to another server by logical replication, while hosts record.

use std::time::Duration;

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::queue::{self, PgQueue, audit};
use postrider_actors::laws::channel;
use postrider_actors::{AuditPolicy, Queue, RecordOptions, Search, Verdict};
use sqlx::{AssertSqlSafe, ConnectOptions, PgConnection};

use crate::surroundings::job::TIMEOUT;
use support::sql::execute;
use support::{TempDirExt, eventually, temp_dir};

/// After 16 calls, a transaction leaves the key's row behind its deliveries until the commit.
const BULK: usize = 40;

async fn record(connection: &mut PgConnection, numbers: std::ops::Range<usize>) {
    let record = "select postrider.enqueue('laws', 'shop', n::text, '1', ordering_key => 'key') from generate_series($1, $2 - 1) n";
    sqlx::query(record).bind(numbers.start as i32).bind(numbers.end as i32).execute(connection).await.unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_key_with_a_bulk_import_goes_on_in_order_after_the_move() {
    let scratch = temp_dir();
    let folder = scratch.join("db");
    let options = Options::new(Binaries::find(None).unwrap(), &folder).throw_away().setting("wal_level", "logical");
    let old_server = PrivatePostgres::start(options).await.unwrap();
    let old = &mut old_server.connect_options("postgres").connect().await.unwrap();
    postrider::migrate(old).await.unwrap();
    let tables = "postrider.channels, postrider.deliveries, postrider.delivery_orderings, postrider.delivery_releases";
    execute(old, &format!("create publication moving for table {tables}")).await;
    execute(
        old,
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('laws', '1 h', '{}', now())",
    )
    .await;

    let database = support::database().await;
    let new = &mut database.connect().await;
    let url = old_server.url("postgres");
    execute(new, &format!("create subscription moving connection '{url}' publication moving")).await;
    let mut holds = async |condition: &str| {
        let select = format!("select {condition}");
        eventually(TIMEOUT, condition, async || {
            sqlx::query_scalar(AssertSqlSafe(select.as_str())).fetch_one(&mut *new).await.unwrap()
        })
        .await;
    };
    holds("bool_and(srsubstate = 'r') from pg_subscription_rel").await;
    record(old, 0..BULK).await;
    holds(&format!("count(*) = {BULK} from postrider.deliveries")).await;
    execute(new, "drop subscription moving").await;
    old_server.stop().await.unwrap();

    let policy = AuditPolicy { channels: vec![channel()], older_than: TIMEOUT, rows: 1000.try_into().unwrap() };
    assert_eq!(audit::audit(new, &policy, TIMEOUT).await.unwrap().findings, []);
    let pool = queue::pool_options(TIMEOUT).connect_lazy_with(queue::connect_options(database.options()));
    let queue = PgQueue::new(pool);
    for number in 0..=BULK {
        if number == BULK {
            record(new, BULK..BULK + 1).await;
        }
        let leases =
            queue.claim(&channel().name, 9.try_into().unwrap(), Duration::from_secs(60), Search::All).await.unwrap();
        assert_eq!(Vec::from_iter(leases.iter().map(|lease| &lease.delivery.destination)), [&number.to_string()]);
        queue.record(&channel(), &[leases[0].ended(Verdict::Succeeded)], RecordOptions::default()).await.unwrap();
    }
}
