//! Measures whether deliveries that failed together in an outage are spread out when they are retried.

use crate::process::Process;
use crate::report::Report;
use crate::rows::{self, Rows};
use crate::settings::Settings;
use crate::worker::{Orders, Sending};
use support::TestDatabase;

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(100_000);
    let database = rows::database(&[Rows::due(count)]).await;
    let orders = Orders { sending: Sending::FailsOnce, ..Orders::draining(database.url()) };
    let worker: Process = orders.start().await;
    while succeeded(&database).await < count {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    }
    worker.end().await;
    // `due_at` of a second attempt is the end of its lease: the time of its claim, shifted by the same interval for
    // all.
    let (busiest, average, seconds): (f64, f64, f64) = sqlx::query_as(
        "with attempts as materialized (
             select extract(epoch from due_at)::float8 as at from postrider.deliveries where attempt = 2),
         seconds as (
             select count(*) as attempts from attempts group by floor(at))
         select max(s.attempts)::float8, (select count(*) / (max(at) - min(at)) from attempts),
                (select max(at) - min(at) from attempts)
           from seconds s",
    )
    .fetch_one(database.pool())
    .await
    .unwrap();
    database.close().await;
    report.add("herd", "100,000 that failed together are tried again within", "s", &[seconds]);
    report.add("herd", "the busiest second's share of the average", "times", &[busiest / average]).at_most(2.0);
}

async fn succeeded(database: &TestDatabase) -> i64 {
    let count = "select count(*) from postrider.deliveries where status = 'succeeded'";
    sqlx::query_scalar(count).fetch_one(database.pool()).await.unwrap()
}
