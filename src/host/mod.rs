//! The parts that a host calls and implements: the recorder, the subsystem, channels of its own, and a testing kit.

pub mod channel;
pub mod recorder;
pub mod subsystem;
pub(crate) mod switched_off;
pub mod testing;
mod wake;
