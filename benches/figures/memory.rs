//! Measures the memory of `serve` with as many webhooks in flight as it allows, each on a TLS connection of its own.

use std::time::Duration;

use crate::drain::MIB;
use crate::fixture::{Message, ServeFixture};
use crate::process;
use crate::receiver::{Kind, Order};
use crate::report::Report;
use crate::settings::Settings;
use support::eventually;

const SLOTS: i64 = 2_048;
/// By then the receivers have answered once, and the second sends have started.
const TIME: Duration = Duration::from_secs(12);

pub async fn run(settings: &Settings, report: &mut Report) {
    let mut site = start(1_024, settings.rows(100_000).max(2 * SLOTS)).await;
    eventually(Duration::from_secs(60), "all slots are busy", async || in_flight(&mut site).await == SLOTS).await;
    tokio::time::sleep(TIME).await;
    report.add("memory", "peak, 2,048 webhooks of 1 KiB in flight", "MiB", &[peak(&site)]).at_most(160.0);
    site.end().await;

    // The bound on payloads leaves slots free. The backlog could fill them all, so a missing bound would show.
    let mut site = start(262_000, SLOTS + 256).await;
    eventually(Duration::from_secs(60), "a webhook arrives", async || in_flight(&mut site).await > 0).await;
    let mut max_in_flight = 0;
    for _ in 0..TIME.as_secs() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        max_in_flight = max_in_flight.max(in_flight(&mut site).await);
    }
    report.add("memory", "webhooks of 256 KiB in flight", "", &[max_in_flight as f64]);
    report.add("memory", "peak, webhooks of 256 KiB", "MiB", &[peak(&site)]).at_most(512.0);
    site.end().await;
}

/// Records a backlog for one endpoint for each slot. They share 200 ports, so the limit for one server does not apply.
async fn start(bytes: i32, count: i64) -> ServeFixture {
    let site = ServeFixture::start(Message::Webhook).await;
    site.add(0..SLOTS, Kind::Holding, false).await;
    let record = "select count(postrider.send_webhook((n % $1)::text, 'invoice.paid', to_jsonb(repeat('x', $2))))
                    from generate_series(1, $3) n";
    sqlx::query(record).bind(SLOTS).bind(bytes).bind(count).execute(site.database.pool()).await.unwrap();
    site
}

async fn in_flight(site: &mut ServeFixture) -> i64 {
    site.receiver.ask(&Order::CountUnderWay).await
}

fn peak(site: &ServeFixture) -> f64 {
    process::peak_memory(site.serve().id()) / MIB
}
