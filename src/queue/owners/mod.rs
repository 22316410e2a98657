//! The statements about owners: searches, lanes and holds. The [`scheduler`](super::scheduler) decides what to do with
//! their results.
//!
//! Claims only read `delivery_holds` and skip locked lanes, so no claim ever waits for an operator.

pub(super) mod abandon;
pub(crate) mod address_holds;
pub(super) mod budget;
pub(crate) mod channel_holds;
pub(super) mod counts;
mod customer_holds;
pub(super) mod expire;
pub(super) mod holds;
pub(super) mod lanes;
pub(super) mod probes;
mod refusals;
pub(super) mod search;
pub(super) mod signals;
