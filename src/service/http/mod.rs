//! The routes of a running Postrider, and its own listener.

pub mod admin;
pub(super) mod api;
mod connections;
pub mod credentials;
pub(super) mod health;
mod logins;
pub(super) mod metrics;
pub(super) mod routes;
pub mod server;
pub(super) mod switch;
