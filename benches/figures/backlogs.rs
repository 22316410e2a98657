//! Measures the steady rate at which `serve` and the peers send a backlog of webhooks. Postrider has its defaults and a
//! week of history. The peers keep none.

use std::time::Duration;

use crate::fixture::{Message, ServeFixture};
use crate::leads::{Comparison, Goals, PeerRuns};
use crate::peer::{Language, Order, Peer, Sending};
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::steady::{self, LONG_WARM_UP, Meter, SHORT_WARM_UP, Steady};

pub struct Load {
    pub case: &'static str,
    endpoints: i64,
    kind: Kind,
    is_ordered: bool,
    /// Enough webhooks for the warm-up and the measurement on two cores.
    backlog: i64,
    warm_up: Duration,
    peers: &'static [PeerLoad],
    rate_goals: Goals,
    cpu_goals: Goals,
}

struct PeerLoad {
    language: Language,
    /// The number of jobs at once.
    jobs: usize,
    backlog: i64,
}

/// The most requests that Postrider sends to one endpoint at once.
const MAX_REQUESTS_TO_ONE_ENDPOINT: usize = 384;

pub const LOADS: [Load; 4] = [
    Load {
        case: "many_slow",
        endpoints: ENDPOINTS,
        kind: Kind::Slow,
        is_ordered: false,
        backlog: 120_000,
        warm_up: LONG_WARM_UP,
        peers: &[
            PeerLoad { language: Language::Node, jobs: 768, backlog: 120_000 },
            PeerLoad { language: Language::Rust, jobs: 2_048, backlog: 180_000 },
        ],
        rate_goals: Goals { node: Some(1.6), rust: Some(1.0) },
        cpu_goals: Goals { node: Some(1.3), rust: None },
    },
    Load {
        case: "many_fast",
        endpoints: ENDPOINTS,
        kind: Kind::Fast,
        is_ordered: false,
        backlog: 130_000,
        warm_up: LONG_WARM_UP,
        peers: &[
            PeerLoad { language: Language::Node, jobs: 256, backlog: 180_000 },
            PeerLoad { language: Language::Rust, jobs: 256, backlog: 180_000 },
        ],
        rate_goals: Goals { node: Some(1.7), rust: Some(1.0) },
        cpu_goals: Goals { node: Some(1.3), rust: None },
    },
    Load {
        case: "one_endpoint",
        endpoints: 1,
        kind: Kind::Slow,
        is_ordered: false,
        backlog: 25_000,
        warm_up: SHORT_WARM_UP,
        peers: &[
            PeerLoad { language: Language::Node, jobs: MAX_REQUESTS_TO_ONE_ENDPOINT, backlog: 25_000 },
            PeerLoad { language: Language::Rust, jobs: MAX_REQUESTS_TO_ONE_ENDPOINT, backlog: 25_000 },
        ],
        rate_goals: Goals { node: Some(1.0), rust: Some(1.0) },
        cpu_goals: Goals::NONE,
    },
    Load {
        case: "one_key",
        endpoints: 1,
        kind: Kind::Fast,
        is_ordered: true,
        backlog: 10_000,
        warm_up: SHORT_WARM_UP,
        peers: &[PeerLoad { language: Language::Node, jobs: 1, backlog: 10_000 }],
        rate_goals: Goals::NONE,
        cpu_goals: Goals::NONE,
    },
];

impl Load {
    pub async fn run(&self, settings: &Settings, report: &mut Report) {
        let backlog = settings.rows(self.backlog);
        let mut site = ServeFixture::after_a_week(Message::Webhook).await;
        site.add(0..self.endpoints, self.kind, self.is_ordered).await;
        site.stop().await;

        let peers: Vec<&PeerLoad> = self.peers.iter().filter(|peer| settings.peers.contains(&peer.language)).collect();
        let mut ours = Vec::new();
        let mut theirs: Vec<_> = peers.iter().map(|peer| PeerRuns::new(peer.language)).collect();
        for _ in 0..settings.rounds {
            // This comes first, so that no autovacuum of Postrider's tables counts against a peer.
            self.fill_up(&site, backlog).await;
            for (peer, results) in peers.iter().zip(&mut theirs) {
                results.runs.push(self.peer(peer, settings.rows(peer.backlog)).await);
            }
            ours.push(self.postrider(&mut site, backlog).await);
        }

        report
            .add(self.case, "Postrider: webhooks that needed a retry", "", &[rows::retried(&site.database).await])
            .at_most(0.0);
        site.end().await;
        let comparison = Comparison { case: self.case, ours: &ours, theirs: &theirs };
        steady::compare(report, &comparison, self.rate_goals, self.cpu_goals);
    }

    /// Replaces the webhooks that the last round has sent, and vacuums.
    async fn fill_up(&self, site: &ServeFixture, backlog: i64) {
        let pending = "select count(*) from postrider.deliveries where channel = 'webhook' and status = 'pending'";
        let pending: i64 = sqlx::query_scalar(pending).fetch_one(site.database.pool()).await.unwrap();
        // Recording takes longer than sending, so it uses two cores.
        let half = (backlog - pending) / 2;
        tokio::join!(site.record(0..self.endpoints, half), site.record(0..self.endpoints, half));
        rows::settle(&mut site.database.connect().await).await;
    }

    async fn postrider(&self, site: &mut ServeFixture, backlog: i64) -> Steady {
        site.resume().await;
        let meter = Meter {
            database: &site.database,
            sender: site.serve().id(),
            warm_up: self.warm_up,
            backlog: Some(backlog),
        };
        let steady = meter.measure(async || receiver::count_accepted(&mut site.receiver).await).await;
        site.stop().await;
        steady
    }

    async fn peer(&self, load: &PeerLoad, backlog: i64) -> Steady {
        let sending = Sending {
            language: load.language,
            endpoints: self.endpoints,
            kind: self.kind,
            jobs: load.jobs,
            is_ordered: self.is_ordered,
            ..Sending::default()
        };
        let mut peer = Peer::prepare(sending).await;
        peer.order(Order::Fill(backlog)).await;
        rows::settle(&mut peer.database.connect().await).await;

        peer.order(Order::Work).await;
        let warm_up = if self.endpoints > 1 { steady::long_warm_up_of(load.language) } else { self.warm_up };
        let meter = Meter { database: &peer.database, sender: peer.id(), warm_up, backlog: Some(backlog) };
        let steady = meter.measure(async || receiver::count_accepted(&mut peer.receiver).await).await;
        peer.end().await;
        steady
    }
}
