//! Measures the cost of a subsystem without work, with three channels and with twenty.

use std::time::Duration;

use crate::costs::Spent;
use crate::process::{self, Process};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::worker::Orders;
use support::TestDatabase;

/// Long enough to include one count of the gauge and half of a cleanup's interval.
const SECONDS: f64 = 30.0;

pub async fn run(_: &Settings, report: &mut Report) {
    let mut quiet = Vec::new();
    for channels in [3, 20] {
        quiet.push(Quiet::start(channels).await);
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    for one in &mut quiet {
        one.before = Some((process::cpu_time(one.process.id()), Spent::by(&one.database).await));
    }
    tokio::time::sleep(Duration::from_secs_f64(SECONDS)).await;
    let mut statements = Vec::new();
    for Quiet { channels, process, database, before } in quiet {
        let (cpu, spent) = before.unwrap();
        let (cpu, spent) = (process::cpu_time(process.id()) - cpu, Spent::by(&database).await.since(spent));
        let of = |what: &str| format!("{what}, {channels} channels");
        report.add("idle", of("share of a core"), "%", &[cpu.as_secs_f64() / SECONDS * 100.0]).at_most(0.5);
        statements.push((channels as f64, spent.statements / SECONDS));
        report.add("idle", of("peak memory"), "MiB", &[process::peak_memory(process.id()) / crate::drain::MIB]);
        process.end().await;
        database.close().await;
    }
    // Counts, cleanup and audits run once for all channels, so separate them from the cost of each channel.
    let [(few, of_few), (many, of_many)] = statements[..] else { unreachable!("two were measured") };
    let each = (of_many - of_few) / (many - few);
    report.add("idle", "queries a second for each channel", "/s", &[each]).at_most(1.0);
    report.add("idle", "queries a second besides", "/s", &[of_few - few * each]);
}

struct Quiet {
    channels: usize,
    process: Process,
    database: TestDatabase,
    before: Option<(Duration, Spent)>,
}

impl Quiet {
    async fn start(channels: usize) -> Self {
        let database = rows::database(&[]).await;
        let orders = Orders { channels, slots_per_sender: 1, ..Orders::draining(database.url()) };
        Self { channels, process: orders.start().await, database, before: None }
    }
}
