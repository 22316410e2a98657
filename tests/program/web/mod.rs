//! `src/web`: the admin page and the HTTP API.

pub mod admin;
pub mod api;
mod snapshot;
