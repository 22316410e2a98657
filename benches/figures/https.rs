//! Measures logout tokens to real receivers: signed, looked up, judged and sent over TLS. It reports the rate, and the
//! time from a host's commit to the receiver's 200.

use std::time::Duration;

use crate::bare_client;
use crate::clients::Https;
use crate::drain::{Drained, MIB, drain};
use crate::hosting::{Hosted, Hosting};
use crate::pickup::Latency;
use crate::process::{self, Moments, Part};
use crate::receiver::{self, Accepted, Kind, Listening};
use crate::report::Report;
use crate::rows::{self, Rows};
use crate::settings::Settings;
use crate::worker::{Order, Orders, Sending};

/// The bare client has as many connections as both senders have slots.
const SLOTS_PER_SENDER: usize = 128;

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(50_000);
    let (mut drained, mut receivers, mut bare) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        let (receiver, listening) = receiver::start().await;
        drained.push(deliver(&listening, count).await);
        receivers.push(process::cpu_time(receiver.id()).as_secs_f64() / count as f64 * 10_000.0);
        let orders = bare_client::Orders { receiver: listening, count, connections: 2 * SLOTS_PER_SENDER };
        bare.push(Part::BareClient(orders).start().hear().await);
        receiver.end().await;
    }
    let figure = |read: fn(&Drained) -> f64| drained.iter().map(read).collect::<Vec<_>>();
    report.add("https", "logout tokens to 10 receivers' URLs", "/s", &figure(|drained| drained.rate));
    report.add("https", "the same by a bare client", "/s", &bare);
    report.ratio("https", "Postrider to the bare client", &figure(|drained| drained.rate), &bare).at_least(0.5);
    report.add("https", "CPU of Postrider for 10,000", "s", &figure(|drained| drained.cpu));
    report.add("https", "CPU of PostgreSQL for 10,000", "s", &figure(|drained| drained.server_cpu));
    report.add("https", "CPU of the receivers for 10,000", "s", &receivers);
    report.add("https", "peak memory of Postrider", "MiB", &figure(|drained| drained.memory / MIB));
    let every = [Kind::Fast, Kind::Slow, Kind::Busy, Kind::Failing];
    end_to_end(report, "receivers all fast", 50.0, &every[..1]).await;
    end_to_end(report, "receivers of four kinds", 100.0, &every).await;
}

/// Rows for `count` tokens to receivers of one kind.
fn tokens(listening: &Listening, kind: Kind, count: i64) -> Rows {
    Rows { channel: Some("backchannel_logout"), destination: listening.url(kind), ..Rows::due(count) }
}

fn orders(database: String, listening: &Listening, kinds: &[Kind], slots_per_sender: usize) -> Orders {
    let https = Https { receiver: listening.clone(), kinds: kinds.to_vec() };
    Orders { sending: Sending::Https(https), slots_per_sender, ..Orders::draining(database) }
}

pub async fn deliver(listening: &Listening, count: i64) -> Drained {
    let database = rows::database(&[tokens(listening, Kind::Fast, count)]).await;
    let drained = drain(&database, count, 1, &orders(database.url(), listening, &[Kind::Fast], SLOTS_PER_SENDER)).await;
    database.close().await;
    drained
}

/// Ends sessions at random moments, `per_second` on average. Each session has one client, of `kinds` in turns.
async fn end_to_end(report: &mut Report, what: &str, per_second: f64, kinds: &[Kind]) {
    let (mut receiver, listening) = receiver::start().await;
    let database = rows::database(&[]).await;
    let mut worker = orders(database.url(), &listening, kinds, 32).start().await;
    let hosting = Hosting::SignOuts { per_second, time: Duration::from_secs(8) };
    let Hosted { committed, .. } = worker.ask(&Order::Host(hosting)).await;
    let accepted = loop {
        let accepted: Accepted = receiver.ask(&receiver::Order::TellAccepted).await;
        if accepted.values().map(Moments::len).sum::<usize>() >= committed.len() {
            break accepted;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    for kind in kinds {
        let accepted = &accepted[kind];
        let committed = committed.iter().filter(|(id, _)| accepted.contains_key(id)).map(|(id, at)| (*id, *at));
        let says = match kind {
            Kind::Fast => "200 at once",
            Kind::Slow => "200 after 100 ms",
            Kind::Busy => "429, Retry-After 1 s, then 200",
            Kind::Failing => "503, then 200",
            Kind::Holding => "200 after 8 s",
            Kind::Silent => "no answer",
        };
        let latency = Latency::between(&committed.collect(), accepted);
        latency.add(report, "https", &format!("commit to 200, {what}, {says}"));
    }
    worker.end().await;
    receiver.end().await;
    database.close().await;
}
