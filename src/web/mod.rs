//! Routers for operators, which `postrider serve` or a host mounts.

pub mod admin;
