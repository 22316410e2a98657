//! Measures eight hosts that record one webhook in each transaction, while `serve` or the peer sends on the same cores.

use std::time::Duration;

use crate::login::{SEND_WEBHOOK, SESSIONS, TOUCH_SESSION, WEBHOOK_JOB, add_job, create_sessions};
use crate::peer_site::{JOBS, PeerSite};
use crate::pgbench::{self, Until};
use crate::process::{Process, now};
use crate::receiver::{self, Kind};
use crate::report::Report;
use crate::settings::Settings;
use crate::site::{Message, Site};
use support::TestDatabase;

const HOSTS: usize = 8;
const SECONDS: u64 = 15;
const GOAL: f64 = 2.0;
/// As long as Postrider waits between two looks.
const GATHER: Duration = Duration::from_millis(20);

pub async fn run(settings: &Settings, report: &mut Report) {
    let (mut ours, mut theirs) = (Rates::default(), Rates::default());
    for _ in 0..settings.rounds {
        let mut site = Site::after_a_week(Message::Webhook).await;
        site.add(0..200, Kind::Fast, false).await;
        ours.measure(&site.database, &mut site.receiver, SEND_WEBHOOK).await;
        site.end().await;

        let mut peer = PeerSite::start(GATHER).await;
        theirs.measure(&peer.database, &mut peer.receiver, &add_job(WEBHOOK_JOB)).await;
        peer.end().await;
    }
    for (sender, rates) in [("Postrider", &ours), (&format!("peer with {JOBS} at once"), &theirs)] {
        report.add("live", format!("{sender}: eight hosts record"), "/s", &rates.recorded);
        report.add("live", format!("{sender}: arrive meanwhile"), "/s", &rates.arrived);
    }
    report.ratio("live", "arrive meanwhile: to that peer", &ours.arrived, &theirs.arrived).at_least(GOAL);
}

/// Messages a second in each round.
#[derive(Default)]
struct Rates {
    recorded: Vec<f64>,
    arrived: Vec<f64>,
}

impl Rates {
    async fn measure(&mut self, database: &TestDatabase, receiver: &mut Process, call: &str) {
        create_sessions(&mut database.connect().await).await;
        let script = format!("\\set session random(1, {SESSIONS})\nbegin;\n{TOUCH_SESSION};\n{call};\ncommit;");
        let script = script.replace("$1", ":session::int");
        self.recorded.push(pgbench::run(database, &script, HOSTS, Until::Seconds(SECONDS)).await);
        let ended = now();
        let arrived = receiver::accepted_at_once(receiver).await.into_values().filter(|at| *at <= ended).count();
        self.arrived.push(arrived as f64 / SECONDS as f64);
    }
}
