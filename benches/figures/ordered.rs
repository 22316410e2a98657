//! Measures deliveries with ordering keys: many keys beside a drain without order, and one key beside bare commits.

use crate::drain::{once, once_with};
use crate::growth;
use crate::pgbench::{self, Until};
use crate::report::Report;
use crate::rows::Rows;
use crate::settings::Settings;
use crate::worker::Orders;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (many, fewer, few) = (settings.rows(100_000), settings.rows(30_000), settings.rows(2_000));
    let in_keys = |keys, count| [Rows { keys, ..Rows::due(count) }];
    let [mut unordered, mut thousand, mut limited, mut own, mut one, mut bare] = [const { Vec::new() }; 6];
    for _ in 0..settings.rounds {
        unordered.push(once(&[Rows::due(many)], many).await.rate);
        thousand.push(once(&in_keys(1_000, many), many).await.rate);
        own.push(once(&in_keys(many, many), many).await.rate);
        limited.push(once_with(&in_keys(1_000, fewer), fewer, 1, Orders::as_serve).await.rate);
        one.push(once_with(&[Rows { owners: 1, keys: 1, ..Rows::due(few) }], few, 1, Orders::as_serve).await.rate);
        bare.push(commits().await);
    }
    report.add("ordered", "drain in 1,000 keys", "/s", &thousand);
    report.ratio("ordered", "1,000 keys, to no order", &thousand, &unordered).at_least(0.6);
    report.add("ordered", "drain in 1,000 keys, with the defaults of serve", "/s", &limited);
    report.ratio("ordered", "time with 100,000 keys, to that with 1,000", &thousand, &own).at_most(growth::GOAL);
    report.add("ordered", "one key, with the defaults of serve", "/s", &one).at_least(1000.0);
    report.add("ordered", "bare commits, one after the other", "/s", &bare);
}

/// Commits a second that each wait for the disk. One key needs such a commit between any two deliveries.
async fn commits() -> f64 {
    let database = support::empty_database().await;
    sqlx::raw_sql("create table counter as select 0 as n").execute(database.pool()).await.unwrap();
    let rate = pgbench::run(&database, "update counter set n = n + 1", 1, Until::Seconds(1)).await;
    database.close().await;
    rate
}
