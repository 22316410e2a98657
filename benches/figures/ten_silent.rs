//! Measures the delay of webhooks at 50 a second while ten of 200 endpoints never answer, beside the peer.

use std::time::Duration;

use sqlx::AssertSqlSafe;
use uuid::Uuid;

use crate::fixture::{Message, PACE, ServeFixture};
use crate::latency::Latency;
use crate::login::add_job;
use crate::peer::Peer;
use crate::process::{Moments, now};
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::settings::Settings;
use support::eventually;

const SILENT: i64 = 10;
const MESSAGES: usize = 1_000;
const ANSWERED: usize = MESSAGES * (ENDPOINTS - SILENT) as usize / ENDPOINTS as usize;
/// The greatest p99, in milliseconds.
const GOAL: f64 = 20.0;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        ours.push(postrider().await);
        theirs.push(peer().await);
    }
    let what = "call to answer beside ten silent endpoints";
    let quantile = |all: &[Latency], part| all.iter().map(|one| one.quantile(part)).collect::<Vec<_>>();
    report.add("ten_silent", format!("{what}: p50"), "ms", &quantile(&ours, 0.5));
    report.add("ten_silent", format!("{what}: p99"), "ms", &quantile(&ours, 0.99)).at_most(GOAL);
    report.add("ten_silent", format!("{what}: the peer's p50"), "ms", &quantile(&theirs, 0.5));
    report.add("ten_silent", format!("{what}: the peer's p99"), "ms", &quantile(&theirs, 0.99));
}

async fn postrider() -> Latency {
    let mut site = ServeFixture::start(Message::Webhook).await;
    site.add(0..SILENT, Kind::Silent, false).await;
    site.add(SILENT..ENDPOINTS, Kind::Fast, false).await;
    site.record_at_pace(0..ENDPOINTS, MESSAGES).await;
    let latency = site.latency_of_recorded(ANSWERED).await;
    site.end().await;
    latency
}

async fn peer() -> Latency {
    let mut peer = Peer::start(Duration::ZERO).await;
    let (mut connection, add) = (peer.database.connect().await, add_job("'id', $1, 'url', $2"));
    let (mut pace, mut called) = (tokio::time::interval(PACE), Moments::new());
    for endpoint in (0..ENDPOINTS).cycle().take(MESSAGES) {
        pace.tick().await;
        let (id, kind) = (Uuid::now_v7(), if endpoint < SILENT { Kind::Silent } else { Kind::Fast });
        if kind == Kind::Fast {
            called.insert(id, now());
        }
        let url = peer.listening.endpoint(kind, endpoint);
        sqlx::query(AssertSqlSafe(&*add)).bind(id).bind(url).execute(&mut connection).await.unwrap();
    }
    let all_answered = async || receiver::accepted_at_once(&mut peer.receiver).await.len() == ANSWERED;
    eventually(Duration::from_secs(60), "the peer has sent to the healthy endpoints", all_answered).await;
    let latency = Latency::between(&called, &receiver::accepted_at_once(&mut peer.receiver).await);
    peer.end().await;
    latency
}
