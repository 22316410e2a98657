//! The parts that a host calls and implements: the recorder, the subsystem, channels of its own, and a testing kit.
//!
//! A host needs only [`testing`] from here. The crate's root exports the other parts, and [`Postrider::builder`]
//! assembles them.
//!
#![doc = embed_link!("Postrider::builder")]

pub(crate) mod channel;
pub(crate) mod recorder;
pub(crate) mod subsystem;
pub mod testing;
mod wake;
