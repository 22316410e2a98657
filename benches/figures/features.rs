//! Measures the cost of each feature, as a multiple of the time without it.

use std::num::NonZeroU32;

use crate::drain::{once, once_with};
use crate::record::recorded;
use crate::report::Report;
use crate::rows::Rows;
use crate::settings::Settings;
use crate::worker::Orders;

/// A name, the rows to drain, and a change of the worker's orders.
type Feature = (&'static str, Rows, fn(&mut Orders));

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(50_000);
    default_limits(settings, report).await;
    let limit = |orders: &mut Orders| orders.owner_in_flight = NonZeroU32::new(25);
    let features: [Feature; 5] = [
        ("a fixed limit that no owner exceeds", Rows { owners: 10_000, ..Rows::due(count) }, limit),
        ("a fixed limit that every owner exceeds", Rows::due(count), limit),
        ("an observer", Rows::due(count), |orders| orders.observed = true),
        ("history", Rows { history: true, ..Rows::due(count) }, |_| ()),
        ("dedup keys", Rows { dedup: true, ..Rows::due(count) }, |_| ()),
    ];
    let mut rates = features.each_ref().map(|_| Vec::new());
    let [mut plain, mut recording, mut deduplicating] = [const { Vec::new() }; 3];
    for _ in 0..settings.rounds {
        plain.push(once(&[Rows::due(count)], count).await.rate);
        for ((_, rows, change), rates) in features.iter().zip(&mut rates) {
            rates.push(once_with(std::slice::from_ref(rows), count, 1, change).await.rate);
        }
        recording.push(recorded(|_| ()).await);
        deduplicating.push(recorded(|orders| orders.dedup = true).await);
    }
    for ((name, ..), rates) in features.iter().zip(&rates) {
        report.ratio("features", format!("time to drain with {name}"), &plain, rates);
    }
    report.ratio("features", "time to record with dedup keys", &recording, &deduplicating);
}

/// Both sides have the slots of `serve`.
async fn default_limits(settings: &Settings, report: &mut Report) {
    let count = settings.rows(100_000);
    for owners in [100, 10_000] {
        let [mut without, mut with] = [const { Vec::new() }; 2];
        for _ in 0..settings.rounds {
            for (adaptive, rates) in [(false, &mut without), (true, &mut with)] {
                let change = |orders: &mut Orders| {
                    orders.as_serve();
                    orders.adaptive = adaptive;
                };
                rates.push(once_with(&[Rows { owners, ..Rows::due(count) }], count, 1, change).await.rate);
            }
        }
        report
            .ratio("features", format!("time to drain with the default limits, {owners} owners"), &without, &with)
            .at_most(1.3);
    }
}
