//! Tests of `src/queue/outcome`.

mod effect;
pub mod handover;
mod history;
mod locked;
mod prepare;
mod success;
mod vectors;
