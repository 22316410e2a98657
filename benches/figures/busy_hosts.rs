//! Measures hosts that overlap on one ordering key, and hosts that make many calls in one transaction.

use std::time::Duration;

use sqlx::{AssertSqlSafe, Connection};
use tokio::time::{Instant, sleep};

use crate::receiver::Kind;
use crate::report::Report;
use crate::rows::{self, Rows, State};
use crate::settings::Settings;
use crate::site::{Message, Site};

pub async fn run(settings: &Settings, report: &mut Report) {
    let sent = overlapping().await;
    report.add("busy_hosts", "sent to an ordered endpoint while four hosts overlap", "%", &[sent]).at_least(90.0);
    for (what, call) in [
        ("dedup keys", "enqueue('bench_0', 'owner', 'nowhere', '{}', dedup_key => n::text)"),
        ("ten ordering keys", "enqueue('bench_0', 'owner', 'nowhere', '{}', ordering_key => (n % 10)::text)"),
        ("an ordered endpoint", "send_webhook('owner', 'invoice.paid', '{}')"),
    ] {
        let (mut few, mut many) = (Vec::new(), Vec::new());
        for _ in 0..settings.rounds {
            few.push(seconds(call, 3_000).await);
            many.push(seconds(call, 30_000).await);
        }
        report.add("busy_hosts", format!("30,000 calls with {what}"), "s", &many);
        report.ratio("busy_hosts", format!("30,000 calls with {what}, to 3,000"), &many, &few).at_most(12.0);
    }
}

/// The percentage of messages that have arrived when the hosts stop.
async fn overlapping() -> f64 {
    let site = Site::start(Message::Webhook).await;
    site.add(0..1, Kind::Fast, true).await;
    let host = async || {
        let (mut connection, began, mut recorded) = (site.database.connect().await, Instant::now(), 0.0);
        while began.elapsed() < Duration::from_secs(10) {
            let slowly =
                "begin; select postrider.send_webhook('0', 'invoice.paid', '{}'); select pg_sleep(0.02); commit";
            sqlx::raw_sql(slowly).execute(&mut connection).await.unwrap();
            recorded += 1.0;
            sleep(Duration::from_millis(10)).await;
        }
        recorded
    };
    let recorded: [f64; 4] = tokio::join!(host(), host(), host(), host()).into();
    let sent = site.moments("status_since").await.len();
    site.end().await;
    100.0 * sent as f64 / recorded.iter().sum::<f64>()
}

/// The time of one transaction, with statistics that show nothing pending.
async fn seconds(call: &str, calls: usize) -> f64 {
    let database = rows::database(&[Rows::of(10_000, State::Succeeded)]).await;
    let mut connection = database.connect().await;
    let set_up =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('bench_0', '1 day', '{}', now());
                  insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
                  values (gen_random_uuid(), 'owner', 'https://127.0.0.1', '{*}', true)";
    sqlx::raw_sql(set_up).execute(&mut connection).await.unwrap();
    let began = Instant::now();
    let all = format!("select count(postrider.{call}) from generate_series(1, {calls}) n");
    sqlx::raw_sql(AssertSqlSafe(all)).execute(&mut connection).await.unwrap();
    let took = began.elapsed();
    connection.close().await.unwrap();
    database.close().await;
    took.as_secs_f64()
}
