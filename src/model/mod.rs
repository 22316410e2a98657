//! The values that all other modules share: events, deliveries, and the policy and limits of a channel.

pub(crate) mod boxed;
pub(crate) mod cause;
pub mod delivery;
pub(crate) mod diagnosis;
pub(crate) mod directory;
pub(crate) mod error_kinds;
#[doc(hidden)]
pub mod event;
pub(crate) mod functions;
pub(crate) mod hold;
pub(crate) mod http_statuses;
#[doc(hidden)]
pub mod limits;
pub(crate) mod mutex;
pub(crate) mod names;
pub(crate) mod outage;
#[doc(hidden)]
pub mod policy;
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
#[doc(hidden)]
pub mod time;
