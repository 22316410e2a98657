//! Measures whether vacuum keeps up: four replicas run for ten minutes at half load. Succeeded deliveries are kept for one
//! minute, so the table must stop growing.

use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{Instant, sleep_until};

use crate::drain::MIB;
use crate::report::Report;
use crate::rows::{self, Rows, State};
use crate::scale::REPLICAS;
use crate::settings::Settings;
use crate::worker::Orders;

const MINUTES: usize = 10;
/// The deliveries of one transaction.
const FAN_OUT: i64 = 100;

/// The state at the end of a minute.
#[derive(sqlx::FromRow)]
struct Sample {
    table_bytes: f64,
    index_bytes: f64,
    vacuums: f64,
    /// Milliseconds from creation to success, for the deliveries that are still kept.
    p99: f64,
}

pub async fn run(settings: &Settings, report: &mut Report) {
    let minute = Duration::from_secs(60).mul_f64(settings.scale());
    let database = rows::database(&[]).await;
    let mut workers = Vec::new();
    for _ in 0..REPLICAS {
        let mut orders = Orders { keep: Some(minute), ..Orders::draining(database.url()) };
        orders.as_serve();
        workers.push(orders.start().await);
    }
    let mut connection = database.connect().await;
    let full = record(&mut connection, f64::INFINITY, minute / 6).await;
    let (mut rates, mut samples) = (Vec::new(), Vec::new());
    for _ in 0..MINUTES {
        rates.push(record(&mut connection, full / 2.0, minute).await);
        samples.push(sample(&mut connection).await);
    }
    for worker in workers {
        worker.end().await;
    }
    database.close().await;
    let each = |read: fn(&Sample) -> f64| samples.iter().map(read).collect::<Vec<_>>();
    report.add("soak", "full load: one writer that never pauses", "/s", &[full]);
    report.add("soak", "load, each minute", "/s", &rates);
    report.add("soak", "from creation to success, each minute: p99", "ms", &each(|one| one.p99));
    for (what, sizes) in [("table", each(|one| one.table_bytes / MIB)), ("indexes", each(|one| one.index_bytes / MIB))]
    {
        report.add("soak", format!("{what}, each minute"), "MiB", &sizes);
        let grown = sizes[MINUTES - 1] / sizes[MINUTES / 2 - 1];
        report.add("soak", format!("{what} after 10 minutes, to after 5"), "×", &[grown]).at_most(1.1);
    }
    report.add("soak", "automatic vacuums", "", &[samples[MINUTES - 1].vacuums]);
}

/// Records up to `per_second` deliveries for `time`. Returns the rate that it reached.
async fn record(connection: &mut PgConnection, per_second: f64, time: Duration) -> f64 {
    let (began, mut recorded) = (Instant::now(), 0.0);
    while began.elapsed() < time {
        rows::insert(connection, &Rows::of(FAN_OUT, State::New)).await;
        recorded += FAN_OUT as f64;
        sleep_until(began + Duration::from_secs_f64(recorded / per_second)).await;
    }
    recorded / began.elapsed().as_secs_f64()
}

async fn sample(connection: &mut PgConnection) -> Sample {
    sqlx::query_as(
        "select pg_table_size(s.relid)::float8 as table_bytes, pg_indexes_size(s.relid)::float8 as index_bytes,
                s.autovacuum_count::float8 as vacuums,
                (select percentile_cont(0.99) within group (order by date_part('epoch', d.status_since - d.created_at))
                   from postrider.deliveries d tablesample system (5)
                  where d.status = 'succeeded') * 1000 as p99
           from pg_stat_user_tables s
          where s.relid = 'postrider.deliveries'::regclass",
    )
    .fetch_one(connection)
    .await
    .unwrap()
}
