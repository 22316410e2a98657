//! Tests of the queue and the actor tree on a real PostgreSQL.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod abandonment;
mod adaptive;
mod asked;
mod audit;
mod backlog;
mod bulk;
mod busy_hosts;
mod by_owner;
#[path = "../outbound/support/captured.rs"]
mod captured;
mod deadlocks;
mod effects;
mod embedding;
mod enqueue;
mod functions;
mod handover;
mod harness;
mod history;
mod interleavings;
mod kept_plans;
mod keys;
mod lanes;
mod limits;
mod locked_rows;
mod metrics;
mod migrations;
mod networks;
mod observing;
mod once;
mod one_key;
mod open_transactions;
mod outcome_vectors;
mod own_errors;
mod pages;
mod plans;
mod policies;
mod preparing;
mod problems;
mod relocation;
mod same_rules;
mod scripted;
mod subjects;
mod supervision;
#[path = "../support/mod.rs"]
mod support;
mod suspects;

#[path = "../outbound/support/vectors.rs"]
mod vectors;

mod laws_of_the_queue {
    postrider_actors::queue_laws!(
        #[tokio::test]
        crate::harness::postgres
    );
}

mod laws_of_the_tree {
    postrider_actors::tree_laws!(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        crate::harness::postgres
    );
}
