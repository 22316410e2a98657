//! Measures a sender after its start. New connections, cold caches and the compiler of Node.js would otherwise decide
//! the result of a short run.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::costs::server_cpu;
use crate::leads::{Comparison, Goals, PeerRuns};
use crate::peer::Language;
use crate::process::cpu_time;
use crate::report::Report;
use support::{TestDatabase, eventually};

/// The measured time.
pub const TIME: Duration = Duration::from_secs(3);
/// The warm-up for 200 endpoints, which need up to 2,000 TLS handshakes.
pub const LONG_WARM_UP: Duration = Duration::from_secs(4);
/// The warm-up for a single receiver.
pub const SHORT_WARM_UP: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(20);

/// A peer's warm-up for 200 endpoints.
pub fn long_warm_up_of(language: Language) -> Duration {
    match language {
        // On a slow machine, Node.js needs far longer for its handshakes and its compiler.
        Language::Node => Duration::from_secs(12),
        // The Rust peer starts the handshakes for all slots at once, and sends little until they have ended.
        Language::Rust => Duration::from_secs(6),
    }
}

pub struct Meter<'a> {
    pub database: &'a TestDatabase,
    /// The id of the sending process.
    pub sender: u32,
    /// The time after the first arrival that does not count.
    pub warm_up: Duration,
    /// The number of waiting messages. `None` if hosts keep recording.
    pub backlog: Option<i64>,
}

pub struct Steady {
    /// Messages that arrive in a second.
    rate: f64,
    /// Microseconds of the sending process for one message.
    sender_cpu: f64,
    /// Microseconds of all of PostgreSQL for one message.
    server_cpu: f64,
}

impl Steady {
    fn cpu(&self) -> f64 {
        self.sender_cpu + self.server_cpu
    }
}

impl Meter<'_> {
    /// `arrived` returns the number of messages that have arrived so far.
    pub async fn measure(&self, mut arrived: impl AsyncFnMut() -> i64) -> Steady {
        let mut connection = self.database.connect().await;
        eventually(Duration::from_secs(60), "a message arrives", async || arrived().await > 0).await;
        self.wait(self.warm_up, 60, &mut arrived).await;

        let server_before = server_cpu(&mut connection).await;
        let sender_before = cpu_time(self.sender);
        let arrived_before = arrived().await;
        let began = Instant::now();
        self.wait(TIME, 95, &mut arrived).await;

        let server = server_cpu(&mut connection).await - server_before;
        let sender = cpu_time(self.sender) - sender_before;
        let count = (arrived().await - arrived_before) as f64;
        assert!(count > 0.0, "nothing arrived after the warm-up: raise SCALE, and leave the machine idle");
        Steady {
            rate: count / began.elapsed().as_secs_f64(),
            sender_cpu: sender.as_secs_f64() * 1e6 / count,
            server_cpu: server.as_secs_f64() * 1e6 / count,
        }
    }

    /// Waits for `time`, or until `percent` of the backlog have arrived, so that the sender never runs out of work.
    async fn wait(&self, time: Duration, percent: i64, arrived: &mut impl AsyncFnMut() -> i64) {
        let began = Instant::now();
        while began.elapsed() < time {
            sleep(POLL).await;
            if let Some(backlog) = self.backlog
                && arrived().await >= backlog * percent / 100
            {
                eprintln!("   the backlog lasted for only {:.1?} of {time:?}: raise SCALE", began.elapsed());
                return;
            }
        }
    }
}

/// Reports the runs of one sender.
pub fn add(report: &mut Report, case: &'static str, what: &str, runs: &[Steady]) {
    let each = |value: fn(&Steady) -> f64| runs.iter().map(value).collect::<Vec<_>>();
    report.add(case, format!("{what}: rate"), "/s", &each(|run| run.rate));
    report.add(case, format!("{what}: CPU for a message"), "µs", &each(Steady::cpu));
    report.add(case, format!("{what}: the sender's part"), "µs", &each(|run| run.sender_cpu));
    report.add(case, format!("{what}: PostgreSQL's part"), "µs", &each(|run| run.server_cpu));
}

/// Reports the runs of all sides, and Postrider's leads.
pub fn compare(report: &mut Report, comparison: &Comparison<'_, Steady>, rate_goals: Goals, cpu_goals: Goals) {
    add(report, comparison.case, "Postrider", comparison.ours);
    for PeerRuns { language, runs } in comparison.theirs {
        add(report, comparison.case, &language.to_string(), runs);
    }
    comparison.add(report, "rate", rate_goals, |ours, theirs| ours.rate / theirs.rate);
    comparison.add(report, "CPU", cpu_goals, |ours, theirs| theirs.cpu() / ours.cpu());
}
