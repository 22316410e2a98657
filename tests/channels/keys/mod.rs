//! Signing: keys, the published set, the logout token and its form. The tests check them against the specifications and
//! with two libraries of other projects: jsonwebtoken in this process, joserfc in another.

mod checker;
mod forge;
mod key_files;
mod key_generation;
mod key_ids;
mod logout_token_checks;
mod mutations;
mod peer;
mod rotation;
mod secrecy;
mod shown_paths;
mod support;
