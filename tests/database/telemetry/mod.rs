//! `src/telemetry`: metrics and observers.

mod metrics;
mod observers;
mod traces;
