//! The values that all other modules share: events, deliveries, and the policy and limits of a channel.
//!
//! A host does not need to import from here. The crate's root exports the values that a [`Channel`](crate::Channel) of
//! its own uses.

pub(crate) mod boxed;
pub(crate) mod cause;
pub mod delivery;
pub(crate) mod diagnosis;
pub(crate) mod directory;
pub(crate) mod error_kinds;
pub(crate) mod event;
pub(crate) mod functions;
pub(crate) mod hold;
pub(crate) mod http_statuses;
pub(crate) mod limits;
pub(crate) mod mutex;
pub(crate) mod names;
pub(crate) mod outage;
pub(crate) mod policy;
pub(crate) mod query_options;
pub(crate) mod quotes;
pub(crate) mod receipt;
pub(crate) mod receiver_signal;
pub(crate) mod retry_risks;
#[cfg(test)]
pub(crate) mod scorecard;
#[cfg(test)]
pub(crate) mod seeded_rng;
pub(crate) mod service;
pub(crate) mod sqlstate;
pub(crate) mod tables;
pub(crate) mod time;
