//! `src/host`: the subsystem as a host embeds it.

mod credentials;
pub mod embedding;
mod healing;
mod networks;
mod policies;
mod sending;
mod supervision;
