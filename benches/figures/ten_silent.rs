//! Measures the latency of webhooks at 50 a second while ten of 200 endpoints never answer, beside the peers.
//!
//! The machine's speed changes between runs by more than the sides differ. So all sides run at the same time, and get
//! their messages in turns. The gaps are uneven, because even ones would keep step with a sender's timers.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use sqlx::{AssertSqlSafe, PgConnection};
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use crate::fixture::{Message, PACE, ServeFixture};
use crate::latency::Latency;
use crate::leads::{Comparison, Goals, PeerRuns};
use crate::login::add_job;
use crate::peer::{Language, Peer, Sending};
use crate::process::{Moments, Process, now};
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::rows::PAYLOAD;
use crate::settings::Settings;
use support::eventually;

const CASE: &str = "ten_silent";
const SILENT: i64 = 10;
const MESSAGES: i64 = 1_000;
/// Postrider's greatest p99, in milliseconds.
const MAX_P99: f64 = 20.0;

/// The order of the turns for even and for odd messages. Each side follows each other side equally often.
const TURNS: [[Side; 3]; 2] = [
    [Side::Postrider, Side::Peer(Language::Node), Side::Peer(Language::Rust)],
    [Side::Postrider, Side::Peer(Language::Rust), Side::Peer(Language::Node)],
];

#[derive(Clone, Copy, Hash)]
enum Side {
    Postrider,
    Peer(Language),
}

pub async fn run(settings: &Settings, report: &mut Report) {
    let mut ours = Vec::new();
    let mut theirs: Vec<_> = settings.peers.iter().copied().map(PeerRuns::new).collect();
    for round in 0..settings.rounds {
        let mut host = PostriderHost::start().await;
        let mut peer_hosts = Vec::new();
        for &language in &settings.peers {
            peer_hosts.push(PeerHost::start(language).await);
        }

        call_in_turns(round, &mut host, &mut peer_hosts).await;

        ours.push(host.finish().await);
        for (host, peer) in peer_hosts.into_iter().zip(&mut theirs) {
            peer.runs.push(host.finish().await);
        }
    }

    for (name, part, max, goals) in [
        ("p50", 0.5, None, Goals { node: Some(1.05), rust: Some(1.0) }),
        ("p99", 0.99, Some(MAX_P99), Goals { node: Some(1.0), rust: Some(1.0) }),
    ] {
        let quantiles = |runs: &[Latency]| runs.iter().map(|run| run.quantile(part)).collect::<Vec<_>>();
        let figure = report.add(CASE, format!("Postrider: call to answer, {name}"), "ms", &quantiles(&ours));
        if let Some(max) = max {
            figure.at_most(max);
        }
        for peer in &theirs {
            report.add(CASE, format!("{}: call to answer, {name}", peer.language), "ms", &quantiles(&peer.runs));
        }

        let comparison = Comparison { case: CASE, ours: &ours, theirs: &theirs };
        comparison.add(report, name, goals, |ours, theirs| theirs.quantile(part) / ours.quantile(part));
    }
}

/// The turn of a peer that is left out stays empty, so that `PEERS` does not change the gaps of the other sides.
async fn call_in_turns(round: usize, host: &mut PostriderHost, peer_hosts: &mut [PeerHost]) {
    let mut due = Instant::now();
    for (message, sides) in (0..MESSAGES).zip(TURNS.iter().cycle()) {
        let endpoint = message % ENDPOINTS;
        for &side in sides {
            due += exponential_gap(PACE / sides.len() as u32, (round, message, side));
            sleep_until(due).await;
            match side {
                Side::Postrider => host.call(endpoint).await,
                Side::Peer(language) => {
                    if let Some(host) = peer_hosts.iter_mut().find(|host| host.language == language) {
                        host.call(endpoint).await;
                    }
                }
            }
        }
    }
}

/// A random gap that depends only on the seed.
fn exponential_gap(mean: Duration, seed: impl Hash) -> Duration {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    let uniform = (hasher.finish() as f64 + 1.0) / (u64::MAX as f64 + 1.0);
    mean.mul_f64(uniform.ln().abs())
}

fn kind_of(endpoint: i64) -> Kind {
    if endpoint < SILENT { Kind::Silent } else { Kind::Fast }
}

/// Waits for the answers to all messages in `called`.
async fn latency(called: &Moments, receiver: &mut Process) -> Latency {
    let all_are_answered = async || receiver::count_accepted(receiver).await == called.len() as i64;
    eventually(Duration::from_secs(60), "the healthy endpoints have all their webhooks", all_are_answered).await;
    Latency::between(called, &receiver::accepted_at_once(receiver).await)
}

struct PostriderHost {
    site: ServeFixture,
    connection: PgConnection,
    statement: String,
    /// The start of each call, or `None` for a silent endpoint.
    called: Vec<Option<i64>>,
}

impl PostriderHost {
    async fn start() -> Self {
        let site = ServeFixture::start(Message::Webhook).await;
        site.add(0..SILENT, Kind::Silent, false).await;
        site.add(SILENT..ENDPOINTS, Kind::Fast, false).await;
        let connection = site.database.connect().await;
        let statement = format!("select postrider.send_webhook($1, 'invoice.paid', '{PAYLOAD}')");
        Self { site, connection, statement, called: Vec::new() }
    }

    async fn call(&mut self, endpoint: i64) {
        let call = sqlx::query(AssertSqlSafe(&*self.statement)).bind(endpoint.to_string());
        self.called.push((kind_of(endpoint) == Kind::Fast).then(now));
        call.execute(&mut self.connection).await.unwrap();
    }

    async fn finish(mut self) -> Latency {
        // `send_webhook` returns no id, but the calls ran one after the other.
        let ids = "select id from postrider.deliveries where channel = 'webhook' order by created_at";
        let ids: Vec<Uuid> = sqlx::query_scalar(ids).fetch_all(&mut self.connection).await.unwrap();
        assert_eq!(ids.len(), self.called.len(), "each call records one delivery");
        let called = ids.into_iter().zip(self.called).filter_map(|(id, start)| Some((id, start?))).collect();

        let latency = latency(&called, &mut self.site.receiver).await;
        drop(self.connection);
        self.site.end().await;
        latency
    }
}

struct PeerHost {
    language: Language,
    peer: Peer,
    connection: PgConnection,
    statement: String,
    /// The start of each call for an endpoint that answers.
    called: Moments,
}

impl PeerHost {
    async fn start(language: Language) -> Self {
        let jobs = match language {
            Language::Node => 256,
            // Each notification wakes all of its slots, so it gets few more than the 50 that the silent endpoints keep.
            Language::Rust => 64,
        };
        let peer = Peer::start(Sending { language, jobs, ..Sending::default() }).await;
        let connection = peer.database.connect().await;
        let statement = add_job(&format!("'id', $1, 'url', $2, 'data', '{PAYLOAD}'::json"));
        Self { language, peer, connection, statement, called: Moments::new() }
    }

    async fn call(&mut self, endpoint: i64) {
        let id = Uuid::now_v7();
        let url = self.peer.listening.endpoint(kind_of(endpoint), endpoint);
        let call = sqlx::query(AssertSqlSafe(&*self.statement)).bind(id).bind(url);
        if kind_of(endpoint) == Kind::Fast {
            self.called.insert(id, now());
        }
        call.execute(&mut self.connection).await.unwrap();
    }

    async fn finish(mut self) -> Latency {
        let latency = latency(&self.called, &mut self.peer.receiver).await;
        drop(self.connection);
        self.peer.end().await;
        latency
    }
}
