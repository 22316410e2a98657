//! Measures eight hosts that record one webhook in each transaction, while `serve` or a peer sends on the same cores.

use std::time::Duration;

use crate::fixture::{Message, ServeFixture};
use crate::leads::{Comparison, Goals, PeerRuns};
use crate::login::{SEND_WEBHOOK, SESSIONS, TOUCH_SESSION, WEBHOOK_JOB, add_job, create_sessions};
use crate::peer::{Language, Peer, Sending};
use crate::pgbench::{self, Until};
use crate::process::Process;
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::steady::{self, LONG_WARM_UP, Meter, Steady};
use support::TestDatabase;

const HOSTS: usize = 8;
/// As long as Postrider waits between two looks.
const GATHER: Duration = Duration::from_millis(20);

pub async fn run(settings: &Settings, report: &mut Report) {
    let mut site = ServeFixture::after_a_week(Message::Webhook).await;
    site.add(0..ENDPOINTS, Kind::Fast, false).await;
    site.stop().await;
    create_sessions(&mut site.database.connect().await).await;
    let mut ours = Vec::new();
    let mut theirs: Vec<_> = settings.peers.iter().copied().map(PeerRuns::new).collect();

    for _ in 0..settings.rounds {
        // This comes first, so that no autovacuum of Postrider's tables counts against a peer.
        rows::settle(&mut site.database.connect().await).await;

        for peer in &mut theirs {
            peer.runs.push(measure_peer(peer.language).await);
        }

        site.resume().await;
        ours.push(measure(&site.database, site.serve().id(), &mut site.receiver, SEND_WEBHOOK, LONG_WARM_UP).await);
        // A backlog would raise the next round's rate.
        site.until_all_are_sent().await;
        site.stop().await;
    }

    report
        .add("live", "Postrider: webhooks that needed a retry", "", &[rows::retried(&site.database).await])
        .at_most(0.0);
    site.end().await;
    let comparison = Comparison { case: "live", ours: &ours, theirs: &theirs };
    steady::compare(report, &comparison, Goals { node: Some(1.2), rust: Some(1.0) }, Goals::NONE);
}

async fn measure_peer(language: Language) -> Steady {
    let jobs = match language {
        Language::Node => 256,
        Language::Rust => 64,
    };
    let mut peer = Peer::start(Sending { language, jobs, gather: GATHER, ..Sending::default() }).await;
    create_sessions(&mut peer.database.connect().await).await;

    let warm_up = steady::long_warm_up_of(language);
    let steady = measure(&peer.database, peer.id(), &mut peer.receiver, &add_job(WEBHOOK_JOB), warm_up).await;
    peer.end().await;
    steady
}

async fn measure(
    database: &TestDatabase,
    sender: u32,
    receiver: &mut Process,
    call: &str,
    warm_up: Duration,
) -> Steady {
    let script = format!("\\set session random(1, {SESSIONS})\nbegin;\n{TOUCH_SESSION};\n{call};\ncommit;");
    let script = script.replace("$1", ":session::int");
    let meter = Meter { database, sender, warm_up, backlog: None };
    tokio::select! {
        steady = meter.measure(async || receiver::count_accepted(receiver).await) => steady,
        _ = pgbench::run(database, &script, HOSTS, Until::Seconds(120)) => panic!("the hosts ended before the measurement"),
    }
}
