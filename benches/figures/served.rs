//! Measures the program with its defaults from commit to receiver, beside a webhook sender on graphile-worker.
//! Postrider has a week of history. The peer keeps none.

use postrider::signing::SigningAlgorithm::{Es256, Rs256};

use crate::peer_site::{JOBS, posting};
use crate::peers::GRAPHILE_WORKER;
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::settings::Settings;
use crate::site::{Message, Site};

pub async fn run(settings: &Settings, report: &mut Report) {
    for (what, message, receivers, kind, count) in [
        ("webhooks to 200 endpoints that take 100 ms", Message::Webhook, ENDPOINTS, Kind::Slow, 30_000),
        ("webhooks to 200 endpoints that answer at once", Message::Webhook, ENDPOINTS, Kind::Fast, 50_000),
        ("webhooks to one endpoint that takes 100 ms", Message::Webhook, 1, Kind::Slow, 4_000),
        ("logout tokens to 200 clients that take 100 ms", Message::Logout(Es256), ENDPOINTS, Kind::Slow, 30_000),
        ("logout tokens to 200 clients that answer at once", Message::Logout(Es256), ENDPOINTS, Kind::Fast, 50_000),
        ("RS256 tokens to 200 clients that take 100 ms", Message::Logout(Rs256), ENDPOINTS, Kind::Slow, 8_000),
        ("RS256 tokens to 200 clients that answer at once", Message::Logout(Rs256), ENDPOINTS, Kind::Fast, 8_000),
        ("mail to a relay that takes 100 ms", Message::Mail, 1, Kind::Slow, 1_000),
        ("mail to a relay that answers at once", Message::Mail, 1, Kind::Fast, 5_000),
    ] {
        let count = settings.rows(count);
        let has_peer = message == Message::Webhook;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..settings.rounds {
            let site = Site::after_a_week(message).await;
            site.add(0..receivers, kind, false).await;
            ours.push(site.rate(0..receivers, count).await);
            site.end().await;
            if has_peer {
                theirs.push(peer(receivers, kind, count).await);
            }
        }
        report.add("served", what, "/s", &ours);
        if has_peer {
            report.add("served", format!("{what}: the peer"), "/s", &theirs);
            let ratio = report.ratio("served", format!("{what}: to the peer"), &ours, &theirs);
            if receivers > 1 {
                ratio.at_least(if kind == Kind::Slow { 1.5 } else { 2.0 });
            }
        }
    }
    against_an_empty_table(settings, report).await;
    for message in [Message::Webhook, Message::Logout(Es256), Message::Mail] {
        let mut site = Site::after_a_week(message).await;
        site.add(0..ENDPOINTS, Kind::Fast, false).await;
        site.latency(0..ENDPOINTS, 500).await.add(report, "served", &format!("{message:?}, call to answer"));
        site.end().await;
    }
}

/// Always takes three turns, because the goal is close to the noise of one.
async fn against_an_empty_table(settings: &Settings, report: &mut Report) {
    let (mut week, mut empty) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        for (has_history, rates) in [(true, &mut week), (false, &mut empty)] {
            let message = Message::Webhook;
            let site = if has_history { Site::after_a_week(message).await } else { Site::start(message).await };
            site.add(0..ENDPOINTS, Kind::Fast, false).await;
            rates.push(site.rate(0..ENDPOINTS, settings.rows(50_000)).await);
            site.end().await;
        }
    }
    report.ratio("served", "webhooks that are answered at once: to an empty table", &week, &empty).at_least(0.9);
}

async fn peer(endpoints: i64, kind: Kind, count: i64) -> f64 {
    // Many slow endpoints need as many jobs at once as Postrider has slots.
    let jobs = if kind == Kind::Slow && endpoints > 1 { 768 } else { JOBS };
    let (receiver, listening) = receiver::start().await;
    let rate = GRAPHILE_WORKER.drain(count, posting(&listening, kind, endpoints, jobs)).await;
    receiver.end().await;
    rate
}
