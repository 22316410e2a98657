//! Reads the queue: lists, counts, and the reasons why a delivery waits. Nothing here changes a row.

pub(super) mod activity;
pub(super) mod bounded_count;
pub(super) mod channels;
pub(crate) mod explain;
pub(super) mod filter;
pub(super) mod list;
pub(super) mod log;
pub mod messages;
pub(super) mod operator_actions;
pub(super) mod overview;
pub(super) mod owner_backlog;
pub(super) mod pending;
pub(crate) mod problems;
pub(crate) mod receipt;
pub(super) mod search;
pub(super) mod short_id;
pub(crate) mod snapshot;
pub(super) mod unregistered;
pub(super) mod why;
