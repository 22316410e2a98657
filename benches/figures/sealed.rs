//! Compares the rate of sealed mail with that of the same mail in clear, with the program's defaults.

use postrider::channels::mail::Mail;

use crate::report::Report;
use crate::settings::Settings;
use crate::site::{Message, Site};

const GOAL: f64 = 0.9;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (count, mut plain, mut sealed) = (settings.rows(5_000), Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        plain.push(rate(count, false).await);
        sealed.push(rate(count, true).await);
    }
    report.add("sealed", "plain mail to a relay that answers at once", "/s", &plain);
    report.add("sealed", "sealed mail to a relay that answers at once", "/s", &sealed);
    report.ratio("sealed", "sealed to plain", &sealed, &plain).at_least(GOAL);
}

async fn rate(count: i64, is_sealed: bool) -> f64 {
    let site = Site::start(Message::Mail).await;
    let text = "Open https://idp.example/reset/Qk3nW8uYc5dHs1ZtGx6PvB to choose a new password.\n".repeat(5);
    let mail = Mail::new("Reset your password", &text).with_html(format!("<p>{text}</p>"));
    let mail = if is_sealed { mail.sealed(&site.seal_key) } else { mail };
    let mut transaction = site.database.pool().begin().await.unwrap();
    for number in 0..count {
        mail.clone().to(format!("{number}@rcpt.example")).send(&mut transaction).await.unwrap();
    }
    transaction.commit().await.unwrap();
    let rate = site.rate_from_now(count).await;
    site.end().await;
    rate
}
