//! Measures how much recording costs a host. Sixteen writers commit an event and its delivery in each transaction. The
//! baseline makes the same inserts in plain SQL.

use std::time::Duration;

use crate::hosting::{Hosted, Hosting};
use crate::pgbench::{self, Until};
use crate::report::Report;
use crate::rows::{self, PAYLOAD, Rows, State};
use crate::settings::Settings;
use crate::worker::{Order, Orders, Sending};
use support::TestDatabase;

const WRITERS: usize = 16;
const SECONDS: u64 = 4;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (mut bare, mut polled, mut woken) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        bare.push(inserts().await);
        polled.push(recorded(|orders| orders.wake_ups = false).await);
        woken.push(recorded(|_| ()).await);
    }
    report.add("record", "bare SQL, 16 writers", "/s", &bare);
    report.add("record", "Postrider, 16 writers, without wake-ups", "/s", &polled);
    report.add("record", "Postrider, 16 writers, with wake-ups", "/s", &woken);
    report.ratio("record", "Postrider to bare SQL", &woken, &bare).at_least(0.8);
    report.ratio("record", "with wake-ups to without", &woken, &polled).at_least(0.9);
}

/// Transactions a second of a host. All sender slots are taken, so that nothing else runs.
pub async fn recorded(change: impl FnOnce(&mut Orders)) -> f64 {
    let database = in_use().await;
    let mut orders = Orders { sending: Sending::Never, slots_per_sender: 1, ..Orders::draining(database.url()) };
    change(&mut orders);
    let mut host = orders.start().await;
    let hosting = Hosting::Flat { writers: WRITERS, time: Duration::from_secs(SECONDS) };
    let hosted: Hosted = host.ask(&Order::Host(hosting)).await;
    host.end().await;
    database.close().await;
    hosted.count as f64 / hosted.seconds
}

/// A database with some finished deliveries. For an empty table, the writers' sessions would keep plans that scan it.
async fn in_use() -> TestDatabase {
    rows::database(&[Rows::of(10_000, State::Succeeded)]).await
}

async fn inserts() -> f64 {
    let database = in_use().await;
    let script = format!(
        "begin;
         with event as (
             insert into postrider.events (id, kind, payload)
             values ((lpad(to_hex((extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0') || '7'
                      || substr(gen_random_uuid()::text, 16))::uuid, 'happened', '{{}}')
          returning id)
         insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
         select id, id, 'bench_0', 'owner', 'nowhere', '{PAYLOAD}' from event;
         commit;"
    );
    let rate = pgbench::run(&database, &script, WRITERS, Until::Seconds(SECONDS)).await;
    database.close().await;
    rate
}
