//! `src/bin/postrider`: the commands, run as operators run them.

mod announce;
mod attempts;
mod audit;
mod clients;
mod deliveries;
mod demo;
mod doctor;
mod doctor_privileges;
mod exit_codes;
mod health;
mod keys;
mod mail;
mod mail_holds;
mod many;
pub mod migrate;
mod names;
mod night;
mod receivers;
mod scim;
mod stalls;
mod streams;
mod suggestions;
mod test_messages;
