//! Reads the queue: lists, counts, and the reasons why a delivery waits. Nothing here changes a row.

pub(crate) mod activity;
pub(crate) mod bounded_count;
pub(crate) mod channels;
pub(crate) mod explain;
pub(super) mod filter;
pub(super) mod list;
pub(crate) mod log;
pub(crate) mod messages;
pub(crate) mod operator_actions;
pub(crate) mod overview;
pub(crate) mod owner_backlog;
pub(super) mod pending;
pub(crate) mod problems;
pub(crate) mod receipt;
pub(crate) mod search;
pub(crate) mod short_id;
pub(crate) mod snapshot;
pub(super) mod unregistered;
pub(super) mod why;
