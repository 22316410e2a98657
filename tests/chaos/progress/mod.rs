//! Runs the real channels under seeded combinations of features and faults, and judges whether they make progress.
//!
//! Slots, limits and maximum ages are the defaults. Hosts, operators and replicas use a role with the grants of the manual.

mod fixture;
mod history;
mod hosts;
mod logins;
mod operator;
mod plan;
mod receivers;
mod replicas;
mod report;
mod rules;
mod rules_tests;
mod stalls;

use std::sync::Mutex;
use std::time::Duration;

use self::plan::Plan;
use self::replicas::Timing;
use self::report::Report;

/// Together they have every feature and fault.
const FIXED_SEEDS: [u64; 2] = [5, 8];
/// More seeds at once would exceed the connections of the tests' server.
const AT_ONCE: u32 = 6;
/// Seeds start one after another, because a start takes more processor time than the rest of a run.
const STAGGER: Duration = Duration::from_secs(2);

/// `make progress` sets the variables.
#[test]
fn real_channels_lose_nothing_stall_nowhere_and_report_no_false_success() {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    let number = |text: &str| text.parse::<u64>().unwrap();
    let (seeds, timing) = match (variable("POSTRIDER_PROGRESS_SEED"), variable("POSTRIDER_PROGRESS_SEEDS")) {
        (Some(seeds), _) => (seeds.split(',').map(number).collect(), Timing::STRICT),
        (None, Some(count)) => ((1..=number(&count)).collect(), Timing::STRICT),
        (None, None) => (FIXED_SEEDS.to_vec(), support::sized(Timing::SMALL, Timing::GENEROUS)),
    };
    let report = run_all(&seeds, timing);
    println!("{report}");
    report.verdict().unwrap_or_else(|reason| panic!("{reason}"));
}

#[test]
fn the_fixed_seeds_have_every_feature_and_fault() {
    let features = |seed| Plan::new(seed).features();
    let fixed: Vec<_> = FIXED_SEEDS.into_iter().flat_map(features).collect();
    let missing: Vec<_> = (1..=100).flat_map(features).filter(|feature| !fixed.contains(feature)).collect();
    assert!(missing.is_empty(), "choose other seeds; these lack {:?}", missing.first());
}

fn run_all(seeds: &[u64], timing: Timing) -> Report {
    let (waiting, report) = (Mutex::new(seeds.iter().copied()), Mutex::new(Report::new(timing.bound)));
    let next = || waiting.lock().unwrap().next();
    let work = || {
        while let Some(seed) = next() {
            // A thread of its own, so that a panic costs only this seed.
            let history = std::thread::spawn(move || fixture::run(Plan::new(seed), timing)).join();
            report.lock().unwrap().add(&Plan::new(seed), history.ok());
        }
    };
    // With more seeds at once, the run itself would keep the machine busy.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for worker in (0..AT_ONCE).take(seeds.len().min(cores + 1)) {
            scope.spawn(move || {
                std::thread::sleep(STAGGER * worker);
                work();
            });
        }
    });
    report.into_inner().unwrap()
}
