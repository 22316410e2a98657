//! Measures whether rows that pile up slow down due deliveries. Each case takes turns with an empty database.

use sqlx::{Connection, PgConnection};

use crate::drain::{drain, once, once_with, rate};
use crate::report::Report;
use crate::rows::{self, Rows, State};
use crate::settings::Settings;
use crate::worker::Orders;

/// The number of life cycles that pass under an open snapshot before the measurement.
const CYCLES: i64 = 200_000;

/// The most that a drain may take, as a multiple of the time with an otherwise empty queue.
pub const GOAL: f64 = 1.2;

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(100_000);
    let million = settings.rows(1_000_000);
    let beside = |rows| vec![rows, Rows::due(count)];
    // Each has its rows, and the numbers of channels and of replicas.
    let cases = [
        ("beside 1 million finished", beside(Rows::of(million, State::Succeeded)), 1, 1),
        ("beside 1 million not yet due", beside(Rows::of(million, State::DueLater)), 1, 1),
        ("beside 100,000 behind one key", beside(Rows { keys: 1, ..Rows::of(count, State::BehindAFailure) }), 1, 1),
        ("in 20 channels", vec![Rows { channels: 20, ..Rows::due(count) }], 20, 1),
        ("by 2 replicas", vec![Rows::due(count)], 1, 2),
        ("by 4 replicas", vec![Rows::due(count)], 1, 4),
    ];
    for (name, rows, channels, replicas) in cases {
        let (mut plain, mut grown) = (Vec::new(), Vec::new());
        for _ in 0..settings.rounds.min(2) {
            plain.push(once(&[Rows::due(count)], count).await.rate);
            grown.push(once_with(&rows, count, replicas, |orders| orders.channels = channels).await.rate);
        }
        report.add("growth", format!("drain {name}"), "/s", &grown);
        report.ratio("growth", format!("time {name}, to a plain drain"), &plain, &grown).at_most(GOAL);
    }
    snapshot(settings, report).await;
}

/// Measures the classic collapse of queues in PostgreSQL: another session keeps a snapshot open, so vacuum can remove
/// no row that ended since.
async fn snapshot(settings: &Settings, report: &mut Report) {
    let (before, count) = (settings.rows(CYCLES), settings.rows(50_000));
    let (mut free, mut held) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds.min(2) {
        for (holds, rates) in [(false, &mut free), (true, &mut held)] {
            let database = rows::database(&[Rows::due(before + count)]).await;
            let mut somebody = database.connect().await;
            if holds {
                hold_a_snapshot(&mut somebody).await;
            }
            drain(&database, before + count, 1, &Orders::draining(database.url())).await;
            rates.push(rate(&database, before, before + count).await);
            let _ = somebody.close().await;
            database.close().await;
        }
    }
    report.add("growth", "drain after 200,000 cycles under a held snapshot", "/s", &held);
    report.ratio("growth", "time under a held snapshot, to without", &free, &held).at_most(GOAL);
}

async fn hold_a_snapshot(connection: &mut PgConnection) {
    let statement = "begin isolation level repeatable read; select count(*) from postrider.events";
    sqlx::raw_sql(statement).execute(connection).await.unwrap();
}
