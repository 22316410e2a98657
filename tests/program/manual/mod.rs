//! `docs`, `examples` and `packaging` work as printed.

mod docs;
mod examples;
mod guides;
mod hosts;
mod packages;
mod quick_starts;
mod transcripts;
