//! Routers for operators and applications, which `postrider serve` or a host mounts.
//!
//! Needs the feature `http`.

pub mod admin;
pub mod api;
