//! The parts that a host calls and implements: the recorder, the subsystem, channels of its own, and a testing kit.
//!
//! The crate's root exports all but the testing kit.

#[doc(hidden)]
pub mod channel;
#[doc(hidden)]
pub mod recorder;
#[doc(hidden)]
pub mod subsystem;
pub(crate) mod switched_off;
pub mod testing;
mod wake;
