//! `src/web`: the admin page and the HTTP API.

mod admin;
mod api;
mod page;
