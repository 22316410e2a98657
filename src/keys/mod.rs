//! Signing keys, link keys and secrets, and the files that hold them.
//!
//! Most hosts do not need this module, because they name their keys in [`Settings`]. It serves a host that generates
//! keys, or builds a channel by hand.
//!
#![doc = embed_link!("Settings")]

pub mod link_key;
pub(crate) mod seal_key;
pub(crate) mod sealing;
pub mod secrets;
pub mod signing;
pub mod text_file;
