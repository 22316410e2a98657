//! Operations of operators and hosts on recorded deliveries.

pub(super) mod action_log;
pub(super) mod bulk;
pub(crate) mod bulk_action;
pub(super) mod expire;
pub(crate) mod make_due;
pub(super) mod metadata;
pub(crate) mod plan;
pub(crate) mod purge;
pub(super) mod redirect;
pub(super) mod relocate;
mod retry;
pub(crate) mod retry_risk;
pub(super) mod select;
pub(super) mod single;
#[cfg(feature = "http")]
pub(super) mod stored_plan;
