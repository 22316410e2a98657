//! Tests of the queue and the actor tree on a real PostgreSQL.

mod abandonment;
mod adaptive;
pub mod asked;
mod audit;
mod backlog;
mod bulk;
mod busy_hosts;
mod by_owner;
mod cleanup;
mod connections;
mod deadlocks;
mod effects;
mod enqueue;
mod failing;
mod former_urls;
mod handover;
pub mod harness;
mod history;
mod holds;
mod interleavings;
mod kept_plans;
mod keys;
mod lanes;
mod limits;
mod locked_rows;
mod once;
mod one_key;
mod open_transactions;
mod outages;
mod outcome_vectors;
mod own_errors;
mod pages;
mod periods;
pub mod plans;
mod preparing;
mod problems;
mod relocation;
mod replacing;
mod same_rules;
pub mod scripted;
mod search;
mod subjects;
mod suspects;
mod typed;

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
