//! Tests of `src/channels/mail`.

pub mod content;
pub mod custom;
pub mod email;
pub mod relays;
