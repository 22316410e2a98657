//! The program `postrider`, and its upgrades from earlier releases.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod cli;
mod upgrade;
