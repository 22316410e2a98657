//! Postrider under common settings of roles, databases and servers. It either does all of its work, or refuses to start
//! and names the setting.

mod borrowed;
mod callers;
mod faultless;
mod given_up;
mod isolation;
mod job;
mod logical_move;
mod migrating;
mod older;
mod replica;
mod restored;
mod roles;
mod sessions;
mod settings;
mod shadows;
mod silence;
