//! Chaos tests with real parts: replicas as processes, a PostgreSQL behind proxies and a TLS receiver. Everything that
//! can break breaks during a run.
//!
//! `make test` runs the small form, whose faults are in `script`.
//! `make chaos` runs the short form and `make chaos LONG=1` the long one. `SEED=` repeats the script of faults,
//! but not the same interleaving. The folder `progress` has a run of its own, `make progress`, and so has
//! `patroni`: `make failovers`. `DISTANT=1` takes the small and distant database of `hosting`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod asking;
mod channel;
mod clock;
mod cluster;
mod commits;
mod failover;
mod fault;
mod fleet;
mod following;
mod gaps;
mod healing;
mod hosting;
mod hosts;
mod journal;
mod judge;
mod locks;
mod logins;
mod logins_tests;
mod names;
mod nemesis;
mod operator;
mod patroni;
mod processes;
mod progress;
mod proxy;
mod receiver;
mod record;
mod replica;
mod report;
mod roles;
mod run_folder;
mod script;
mod settings;
mod silence;
mod silent_operator;
mod standby;
mod storm;
mod worker_log;

/// The main run. The replicas are this test again, each in a process of its own.
#[test]
fn nothing_is_lost_unexplained_or_out_of_order_whatever_breaks() {
    if let Ok(orders) = std::env::var(replica::ORDERS) {
        return replica::run(&orders);
    }
    storm::run("nothing_is_lost_unexplained_or_out_of_order_whatever_breaks");
}

/// The replicas are this test again here too.
#[test]
fn a_failover_to_a_synchronous_standby_loses_nothing_acknowledged_and_keeps_order() {
    if let Ok(orders) = std::env::var(replica::ORDERS) {
        return replica::run(&orders);
    }
    failover::run("a_failover_to_a_synchronous_standby_loses_nothing_acknowledged_and_keeps_order");
}

#[tokio::test]
async fn a_claim_of_an_ordered_delivery_survives_a_crash() {
    commits::outlive_a_crash().await;
}

#[tokio::test]
async fn nothing_is_sent_before_a_standby_that_commits_wait_for_has_it() {
    commits::wait_for_the_standby().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn calls_that_wait_for_a_missing_standby_leave_no_connections_behind() {
    commits::leave_no_connections_behind().await;
}
