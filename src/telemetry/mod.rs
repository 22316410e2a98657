//! Reports on deliveries: metrics and warnings for operators, and outcomes for the host's observers.
//!
//! A host needs only [`observers`] from here. [`Postrider::metrics_routes`] serves the metrics.
//!
#![doc = embed_link!("Postrider::metrics_routes")]

pub(crate) mod failures;
pub(crate) mod metrics;
pub mod observers;

#[doc(inline)]
pub use postrider_actors::internal::continue_traces;
