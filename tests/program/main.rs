//! The program `postrider`, and its upgrades from earlier releases.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod channels;
mod commands;
mod customer;
mod database;
mod database_guard;
mod demo;
mod doctor;
mod fixtures;
mod issuer;
mod keys;
mod live_demo;
mod manual;
mod model;
mod oauth;
mod primary;
mod queue;
mod receivers;
mod secret_input;
mod serve;
mod service;
mod settings;
mod status;
mod suggestions;
mod telemetry;
mod terminal;
mod top;
mod upgrade;
mod web;
