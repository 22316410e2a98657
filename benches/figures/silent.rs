//! Measures whether endpoints that never answer delay healthy ones, with the defaults of `serve`.

use crate::receiver::Kind;
use crate::report::Report;
use crate::settings::Settings;
use crate::site::{Message, Site};

pub async fn run(settings: &Settings, report: &mut Report) {
    let mut site = Site::start(Message::Webhook).await;
    site.add(0..1_000, Kind::Silent, false).await;
    site.add(1_000..1_200, Kind::Fast, false).await;
    site.record(0..1_000, settings.rows(100_000)).await;
    site.until(
        "count(distinct owner) = 1000 from postrider.deliveries where status = 'pending' and last_error = 'timeout'",
    )
    .await;
    let latency = site.latency(1_000..1_200, 1_500).await;
    let what = "call to answer beside 1,000 silent endpoints with backlogs";
    report.add("silent", format!("{what}: p50"), "ms", &[latency.quantile(0.5)]);
    report.add("silent", format!("{what}: p99"), "ms", &[latency.quantile(0.99)]).at_most(100.0);
    site.end().await;
}
