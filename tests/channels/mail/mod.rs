//! `src/channels/mail`: from the content of a message to the relay.

mod content;
pub mod delivery;
pub mod message;
mod smtp;
