//! `src/web`: the admin page and the HTTP API.

mod admin;
pub mod api;
mod snapshot;
