//! Tests of the queue and the actor tree on a real PostgreSQL.

mod abandonment;
mod adaptive;
mod asked;
mod audit;
mod backlog;
mod bulk;
mod busy_hosts;
mod by_owner;
mod deadlocks;
mod effects;
mod embedding;
mod enqueue;
mod functions;
mod handover;
mod harness;
mod history;
mod holds;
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
mod rules;
mod same_rules;
mod scripted;
mod search;
mod subjects;
mod supervision;
mod suspects;

mod laws_of_the_queue {
    postrider_actors::queue_laws!(
        #[tokio::test]
        crate::queue::harness::postgres
    );
}

mod laws_of_the_tree {
    postrider_actors::tree_laws!(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        crate::queue::harness::postgres
    );
}
