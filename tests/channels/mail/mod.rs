//! `src/channels/mail`: from the content of a message to the relay.

mod announcement;
mod content;
mod custom;
pub mod delivery;
mod dkim;
mod email;
mod links;
pub mod message;
mod relays;
mod unsubscribe;
