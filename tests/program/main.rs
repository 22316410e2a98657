//! The program `postrider`, and its upgrades from earlier releases.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod channels;
mod commands;
mod http;
mod issuer;
mod manual;
mod serve;
mod settings;
mod upgrade;
mod web;
mod world;
