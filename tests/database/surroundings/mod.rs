//! Postrider under common settings of roles, databases and servers. It either does all of its work, or refuses to start
//! and names the setting.

mod callers;
mod distance;
mod faultless;
mod isolation;
pub mod job;
mod logical_move;
mod migrating;
pub mod older;
mod replica;
mod restored;
pub mod settings;
pub mod shadows;
