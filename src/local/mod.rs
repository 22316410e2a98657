//! Servers on this machine, for the demo and for tests.

pub mod postgres;
