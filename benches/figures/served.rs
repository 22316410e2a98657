//! Measures logout tokens and mail from commit to receiver, and the delay of single messages. The program has its defaults
//! and a week of history.

use postrider::keys::signing::SigningAlgorithm::{Es256, Rs256};

use crate::fixture::{Message, ServeFixture};
use crate::receiver::{ENDPOINTS, Kind};
use crate::report::Report;
use crate::settings::Settings;

pub async fn run(settings: &Settings, report: &mut Report) {
    for (what, message, receivers, kind, count) in [
        ("logout tokens to 200 clients that take 100 ms", Message::Logout(Es256), ENDPOINTS, Kind::Slow, 30_000),
        ("logout tokens to 200 clients that answer at once", Message::Logout(Es256), ENDPOINTS, Kind::Fast, 50_000),
        ("RS256 tokens to 200 clients that take 100 ms", Message::Logout(Rs256), ENDPOINTS, Kind::Slow, 8_000),
        ("RS256 tokens to 200 clients that answer at once", Message::Logout(Rs256), ENDPOINTS, Kind::Fast, 8_000),
        ("mail to a relay that takes 100 ms", Message::Mail, 1, Kind::Slow, 1_000),
        ("mail to a relay that answers at once", Message::Mail, 1, Kind::Fast, 5_000),
    ] {
        let count = settings.rows(count);
        let mut rates = Vec::new();
        for _ in 0..settings.rounds {
            let site = ServeFixture::after_a_week(message).await;
            site.add(0..receivers, kind, false).await;
            rates.push(site.rate(0..receivers, count).await);
            site.end().await;
        }
        report.add("served", what, "/s", &rates);
    }
    against_an_empty_table(settings, report).await;
    for message in [Message::Webhook, Message::Logout(Es256), Message::Mail] {
        let mut site = ServeFixture::after_a_week(message).await;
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
            let site = if has_history {
                ServeFixture::after_a_week(message).await
            } else {
                ServeFixture::start(message).await
            };
            site.add(0..ENDPOINTS, Kind::Fast, false).await;
            rates.push(site.rate(0..ENDPOINTS, settings.rows(50_000)).await);
            site.end().await;
        }
    }
    report.ratio("served", "webhooks that are answered at once: to an empty table", &week, &empty).at_least(0.9);
}
