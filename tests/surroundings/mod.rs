//! Postrider under common settings of roles, databases and servers. It either does all of its work, or refuses to start
//! and names the setting.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../support/mod.rs"]
mod support;

mod given_up;
mod callers;
mod faultless;
mod isolation;
mod job;
mod migrating;
mod older;
mod replica;
mod restored;
mod roles;
mod sessions;
mod settings;
mod shadows;
mod silence;
