//! Routers for operators and applications, which `postrider serve` or a host mounts.

pub mod admin;
pub mod api;
