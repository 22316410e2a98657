//! Tests of `src/queue/inspect`.

mod problems;
mod search;
