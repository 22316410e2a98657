//! Tests of `src/queue/owners`.

mod counts;
mod holds;
pub mod lanes;
mod search;
