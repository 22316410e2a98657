//! Tests of `src/queue/record`.

mod dedup_keys;
mod delays;
pub mod enqueue;
mod pages;
