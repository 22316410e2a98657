//! The channel backchannel_logout end to end, with the reference domain, PostgreSQL, the actors and real HTTPS
//! receivers.

mod domain;
pub mod fixture;
mod guarantees;
pub mod log;
mod prepared;
mod relying_parties;
mod relying_party;
pub mod token;
mod transport;
