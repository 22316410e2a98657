//! Servers on this machine, for the demo, `postrider dev` and tests. They listen on 127.0.0.1 at a port that the system
//! chooses, and end when they are dropped. The [`mailbox`] needs no feature, and the others need `cli`.
//!
//! A host needs them only in its tests.

#[cfg(feature = "cli")]
pub mod ca;
#[cfg(feature = "cli")]
pub mod https;
mod listener;
pub mod mailbox;
#[cfg(feature = "cli")]
pub mod postgres;
