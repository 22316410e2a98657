//! Ordering keys: unblocks the next delivery of a key, and ends or replaces deliveries that wait.

pub(super) mod abandon;
pub(super) mod cancel;
pub(super) mod leave;
pub(super) mod newer;
pub(super) mod owner_state;
pub(super) mod postponed;
pub(crate) mod repair;
pub(super) mod supersede;
pub(super) mod unblock;
pub(super) mod wake;
