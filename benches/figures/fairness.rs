//! Measures whether one owner with many new deliveries and a slow receiver holds back the other owners.

use std::time::Duration;

use sqlx::Connection;

use crate::hosting::{Hosted, Hosting};
use crate::pickup::{Latency, starts};
use crate::report::Report;
use crate::rows::{self, Rows, State};
use crate::settings::Settings;
use crate::worker::{Order, Orders, Sending};

/// The owner whose receiver takes [`SLOWLY`] for each delivery.
pub const BIG: &str = "owner-big";
pub const SLOWLY: Duration = Duration::from_millis(100);
const TIME: Duration = Duration::from_secs(8);

pub async fn run(settings: &Settings, report: &mut Report) {
    let (mut alone, mut beside, mut of_big) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        alone.push(of_a_hundred(0).await.0);
        let (latency, rate) = of_a_hundred(settings.rows(100_000)).await;
        beside.push(latency);
        of_big.push(rate);
    }
    let quantiles = |all: &[Latency], part| all.iter().map(|one| one.quantile(part)).collect::<Vec<_>>();
    for (what, all) in [("alone", &alone), ("beside one with 100,000 and a slow receiver", &beside)] {
        for (name, part) in [("p50", 0.5), ("p99", 0.99)] {
            report.add("fairness", format!("100 owners, 50 a second, {what}: {name}"), "ms", &quantiles(all, part));
        }
    }
    report
        .ratio("fairness", "p99 beside it, to alone", &quantiles(&beside, 0.99), &quantiles(&alone, 0.99))
        .at_most(2.0);
    report.add("fairness", "the large owner, whose limit allows 640 a second", "/s", &of_big);
}

/// Latency from commit to start for deliveries of a hundred owners, from the moment when `arriving` deliveries of the
/// large owner are committed. Also returns the large owner's attempts a second.
async fn of_a_hundred(arriving: i64) -> (Latency, f64) {
    let database = rows::database(&[]).await;
    let mut orders = Orders { sending: Sending::SlowForOne, ..Orders::draining(database.url()) };
    orders.as_serve();
    let mut process = orders.start().await;
    let paced = |time| Order::Host(Hosting::Paced { per_second: 50.0, time });
    let mut connection = database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    rows::insert(&mut transaction, &Rows { owner: Some(BIG), ..Rows::of(arriving, State::New) }).await;
    let before: Hosted = process.ask(&paced(Duration::from_millis(500))).await;
    transaction.commit().await.unwrap();
    let Hosted { committed, count, seconds } = process.ask(&paced(TIME)).await;
    let of_big = process.ask::<u64>(&Order::CountStarts).await.saturating_sub(before.count + count);
    let latency = Latency::between(&committed, &starts(&mut process, &committed).await);
    drop(process);
    database.close().await;
    (latency, of_big as f64 / seconds)
}
