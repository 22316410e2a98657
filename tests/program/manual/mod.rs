//! `docs`, `examples` and `packaging` work as printed.

mod channels;
mod chaos;
mod docs;
mod embedding;
pub mod examples;
mod guides;
mod hosts;
mod packages;
mod quick_starts;
mod reference;
mod tasks;
mod transcripts;
mod twilio;
