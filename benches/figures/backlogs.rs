//! Measures the steady rate at which `serve` and the peer send a backlog of webhooks. Postrider has its defaults and a
//! week of history. The peer keeps none.

use std::time::Duration;

use crate::fixture::{Message, ServeFixture};
use crate::peer::{JOBS, Order, Peer, Sending};
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::steady::{self, LONG_WARM_UP, Meter, PEERS_WARM_UP, SHORT_WARM_UP, Steady};

pub struct Load {
    pub case: &'static str,
    endpoints: i64,
    kind: Kind,
    is_ordered: bool,
    /// Enough webhooks for the warm-up and the measurement on two cores.
    backlog: i64,
    warm_up: Duration,
    /// The peer is measured with each of these concurrencies.
    peer_jobs: &'static [usize],
}

pub const LOADS: [Load; 4] = [
    Load {
        case: "many_slow",
        endpoints: ENDPOINTS,
        kind: Kind::Slow,
        is_ordered: false,
        backlog: 58_000,
        warm_up: LONG_WARM_UP,
        // Postrider has as many slots.
        peer_jobs: &[768],
    },
    Load {
        case: "many_fast",
        endpoints: ENDPOINTS,
        kind: Kind::Fast,
        is_ordered: false,
        backlog: 100_000,
        warm_up: LONG_WARM_UP,
        peer_jobs: &[JOBS],
    },
    Load {
        case: "one_endpoint",
        endpoints: 1,
        kind: Kind::Slow,
        is_ordered: false,
        backlog: 40_000,
        warm_up: SHORT_WARM_UP,
        // Postrider gives a receiver over 64 attempts only while its latency stays flat. The peer has no such rule.
        peer_jobs: &[JOBS, 64],
    },
    Load {
        case: "one_key",
        endpoints: 1,
        kind: Kind::Fast,
        is_ordered: true,
        backlog: 10_000,
        warm_up: SHORT_WARM_UP,
        peer_jobs: &[1],
    },
];

impl Load {
    pub async fn run(&self, settings: &Settings, report: &mut Report) {
        let backlog = settings.rows(self.backlog);
        let mut site = ServeFixture::after_a_week(Message::Webhook).await;
        site.add(0..self.endpoints, self.kind, self.is_ordered).await;
        site.stop().await;
        let mut ours = Vec::new();
        let mut theirs: Vec<Vec<Steady>> = self.peer_jobs.iter().map(|_| Vec::new()).collect();
        for _ in 0..settings.rounds {
            // This comes first, so that no autovacuum of Postrider's tables counts against the peer.
            self.fill_up(&site, backlog).await;
            for (jobs, runs) in self.peer_jobs.iter().zip(&mut theirs) {
                runs.push(self.peer(*jobs, backlog).await);
            }
            ours.push(self.postrider(&mut site, backlog).await);
        }
        report
            .add(self.case, "Postrider: webhooks that needed a retry", "", &[rows::retried(&site.database).await])
            .at_most(0.0);
        site.end().await;
        steady::add(report, self.case, "Postrider", &ours);
        for (jobs, runs) in self.peer_jobs.iter().zip(&theirs) {
            steady::compare(report, self.case, &format!("peer with {jobs} at once"), &ours, runs);
        }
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

    async fn peer(&self, jobs: usize, backlog: i64) -> Steady {
        let warm_up = if self.endpoints > 1 { PEERS_WARM_UP } else { self.warm_up };
        // The longer warm-up needs a longer backlog.
        let backlog = if self.endpoints > 1 { backlog * 2 } else { backlog };
        let sending = Sending {
            endpoints: self.endpoints,
            kind: self.kind,
            jobs,
            is_ordered: self.is_ordered,
            ..Sending::default()
        };
        let mut peer = Peer::prepare(sending).await;
        peer.order(Order::Fill(backlog)).await;
        rows::settle(&mut peer.database.connect().await).await;
        peer.order(Order::Work).await;
        let meter = Meter { database: &peer.database, sender: peer.id(), warm_up, backlog: Some(backlog) };
        let steady = meter.measure(async || receiver::count_accepted(&mut peer.receiver).await).await;
        peer.end().await;
        steady
    }
}
