//! `src/bin/postrider`: the commands, run as operators run them.

mod announce;
mod audit;
mod clients;
mod deliveries;
mod erase;
mod exit_codes;
mod health;
mod keys;
mod mail;
mod manuals;
pub mod migrate;
mod scim;
mod stalls;
mod streams;
mod test;
