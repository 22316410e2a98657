//! Tests of `src/status`.

mod read_only;
mod search;
