//! Routers for operators and applications, which `postrider serve` or a host mounts.
//!
//! Most hosts do not build these routers. They start with [`Postrider::builder`], and mount
//! `Postrider::admin_routes_for` and `Postrider::api_routes`.
//!
//! Needs the feature `http`.
//!
#![doc = embed_link!("Postrider::builder")]

pub mod admin;
pub mod api;
mod request_results;
mod shared_reports;
