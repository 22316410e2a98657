//! Servers on this machine, for the demo, `postrider dev` and tests. They listen on 127.0.0.1 at a port that the system chooses, and
//! end when they are dropped.

pub mod ca;
pub mod https;
mod listener;
pub mod mailbox;
pub mod postgres;
