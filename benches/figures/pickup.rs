//! Measures the time from a host's commit to the start of the send.

use std::time::Duration;

use crate::hosting::{Hosted, Hosting};
use crate::process::{Moments, Process};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::worker::{Order, Orders, Sending};

const TIME: Duration = Duration::from_secs(8);

/// Latencies, sorted.
pub struct Latency(Vec<Duration>);

impl Latency {
    pub fn of(mut all: Vec<Duration>) -> Self {
        all.sort_unstable();
        Self(all)
    }

    /// The time from each commit to the same delivery's moment in `then`.
    pub fn between(committed: &Moments, then: &Moments) -> Self {
        let passed = |(id, at): (_, &i64)| Duration::from_micros((then[id] - at).max(0).unsigned_abs());
        Self::of(committed.iter().map(passed).collect())
    }

    /// A quantile in milliseconds. `part` is from 0 to 1.
    pub fn quantile(&self, part: f64) -> f64 {
        self.0[((self.0.len() - 1) as f64 * part).round() as usize].as_secs_f64() * 1000.0
    }

    pub fn add(&self, report: &mut Report, case: &'static str, what: &str) {
        report.add(case, format!("{what}: p50"), "ms", &[self.quantile(0.5)]);
        report.add(case, format!("{what}: p99"), "ms", &[self.quantile(0.99)]);
    }
}

pub async fn run(settings: &Settings, report: &mut Report) {
    for per_second in [50.0, 500.0] {
        let (mut here, mut there) = (Vec::new(), Vec::new());
        for _ in 0..settings.rounds {
            here.push(within(per_second, true).await);
            there.push(across(per_second).await);
        }
        let polled = within(per_second, false).await;
        let quantile = |all: &[Latency], part| all.iter().map(|one| one.quantile(part)).collect::<Vec<_>>();
        let at = |what: &str| format!("{what}, {per_second} a second");
        let p50 = report.add("pickup", at("woken in the same process") + ": p50", "ms", &quantile(&here, 0.5));
        if per_second == 50.0 {
            p50.at_most(1.0);
        }
        let p99 = report.add("pickup", at("woken in the same process") + ": p99", "ms", &quantile(&here, 0.99));
        if per_second == 50.0 {
            p99.at_most(4.0);
        }
        report.add("pickup", at("woken in another process") + ": p50", "ms", &quantile(&there, 0.5));
        report.add("pickup", at("woken in another process") + ": p99", "ms", &quantile(&there, 0.99));
        report.add("pickup", at("by polling alone") + ": p50", "ms", &[polled.quantile(0.5)]);
        report.add("pickup", at("by polling alone") + ": p99", "ms", &[polled.quantile(0.99)]).at_most(1100.0);
    }
}

/// Commits and delivers in the same process.
async fn within(per_second: f64, wake_ups: bool) -> Latency {
    let database = rows::database(&[]).await;
    let orders = Orders { slots_per_sender: 50, wake_ups, ..Orders::draining(database.url()) };
    let mut process = orders.start().await;
    let committed = host(&mut process, per_second).await;
    rows::recorded(&database).await;
    let latency = Latency::between(&committed, &starts(&mut process, &committed).await);
    process.end().await;
    database.close().await;
    latency
}

/// Commits in one process and delivers in another, which NOTIFY tells of each commit.
async fn across(per_second: f64) -> Latency {
    let database = rows::database(&[]).await;
    let orders = Orders { slots_per_sender: 50, ..Orders::draining(database.url()) };
    let busy = Orders { sending: Sending::Never, slots_per_sender: 1, ..orders.clone() };
    let mut host_process = busy.start().await;
    let mut process = orders.start().await;
    // The new process may not be listening for NOTIFY yet.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let committed = host(&mut host_process, per_second).await;
    let latency = Latency::between(&committed, &starts(&mut process, &committed).await);
    process.end().await;
    host_process.end().await;
    database.close().await;
    latency
}

async fn host(process: &mut Process, per_second: f64) -> Moments {
    let hosted: Hosted = process.ask(&Order::Host(Hosting::Paced { per_second, time: TIME })).await;
    hosted.committed
}

/// The start of every committed delivery. Waits until all have started.
pub async fn starts(process: &mut Process, committed: &Moments) -> Moments {
    loop {
        let starts: Moments = process.ask(&Order::TellStarts).await;
        if committed.keys().all(|id| starts.contains_key(id)) {
            return starts;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
