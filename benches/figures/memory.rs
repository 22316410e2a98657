//! Measures the memory of `serve` with all slots for webhooks busy, each on a TLS connection of its own.

use std::time::Duration;

use crate::drain::MIB;
use crate::fixture::{Message, ServeFixture};
use crate::process;
use crate::receiver::{Kind, Order};
use crate::report::Report;
use crate::settings::Settings;
use support::eventually;

const SLOTS: i64 = 768;

pub async fn run(settings: &Settings, report: &mut Report) {
    let small = peak(1_024, settings.rows(100_000)).await;
    report.add("memory", "peak, 768 webhooks of 1 KiB under way", "MiB", &[small]).at_most(128.0);
    let large = peak(262_000, 3 * SLOTS).await;
    report.add("memory", "peak, 768 webhooks of 256 KiB under way", "MiB", &[large]).at_most(512.0);
}

async fn peak(bytes: i32, count: i64) -> f64 {
    let mut site = ServeFixture::start(Message::Webhook).await;
    site.add(0..SLOTS, Kind::Holding, false).await;
    let record = "select count(postrider.send_webhook((n % $1)::text, 'invoice.paid', to_jsonb(repeat('x', $2))))
                    from generate_series(1, $3) n";
    sqlx::query(record).bind(SLOTS).bind(bytes).bind(count).execute(site.database.pool()).await.unwrap();
    let are_busy = async || site.receiver.ask::<i64>(&Order::CountUnderWay).await == SLOTS;
    eventually(Duration::from_secs(60), "all slots are busy", are_busy).await;
    // By then the second sends have started.
    tokio::time::sleep(Duration::from_secs(12)).await;
    let memory = process::peak_memory(site.serve().id()) / MIB;
    site.end().await;
    memory
}
