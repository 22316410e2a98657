//! Failovers by a real Patroni with etcd. Two `postrider serve` with default settings send webhooks, logouts and mail to
//! receivers that take 100 ms, while a host logs in.
//!
//! `make test-peers` runs a switchover and one crash on each of two clusters. `make failovers` runs every fault on four
//! clusters, and prints a table.

mod members;
mod programs;
mod receivers;
mod run;
mod table;

use self::run::run;
use self::table::{Fault, Setup, Way};

const SYNCHRONOUS_BEHIND_HAPROXY: Setup = Setup { way: Way::Haproxy, is_synchronous: true };
const ASYNCHRONOUS_BY_A_LIST: Setup = Setup { way: Way::List, is_synchronous: false };

/// The clusters mostly wait for Patroni's timers, so two run at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn replicas_follow_patroni_without_a_signal_and_lose_nothing() {
    let is_long = std::env::var("POSTRIDER_FAILOVERS_LONG").is_ok_and(|value| !value.is_empty());
    let pairs: &[[(Setup, &[Fault]); 2]] = if is_long {
        const ALL: &[Fault] = &[Fault::Switchover, Fault::Kill, Fault::Return, Fault::Silence, Fault::Return];
        &[
            [(SYNCHRONOUS_BEHIND_HAPROXY, ALL), (Setup { way: Way::Haproxy, is_synchronous: false }, ALL)],
            [(Setup { way: Way::List, is_synchronous: true }, ALL), (ASYNCHRONOUS_BY_A_LIST, ALL)],
        ]
    } else {
        &[[
            (SYNCHRONOUS_BEHIND_HAPROXY, &[Fault::Switchover, Fault::Kill]),
            (ASYNCHRONOUS_BY_A_LIST, &[Fault::Switchover, Fault::Silence]),
        ]]
    };
    let mut reports = Vec::new();
    for [one, other] in pairs {
        let (one, other) = tokio::join!(run(one.0, one.1, is_long), run(other.0, other.1, is_long));
        reports.extend([one, other]);
    }
    println!("{}", table::of(&reports));
    let violations: Vec<String> = reports.iter().flat_map(|report| report.violations(is_long)).collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}
