//! Tests of `src/queue/upkeep`.

pub mod audit;
mod clean_up;
mod snapshots;
