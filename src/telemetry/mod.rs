//! Reports on deliveries: metrics for operators, and outcomes for the host's observers.

pub(crate) mod metrics;
pub mod observers;
