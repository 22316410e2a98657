//! The SMTP client (RFC 5321).
//!
//! `connection` opens a connection through mail-send: look-up, connect, TLS, EHLO and AUTH. `transaction` sends one
//! message over it, with `envelope` (MAIL, RCPT, DATA) and `data` (the message). `guard` sits between mail-send and the
//! relay, and lets only whole, bounded, well-formed replies through.

pub(super) mod connection;
pub(super) mod data;
pub(super) mod envelope;
#[cfg(fuzzing)]
pub mod fuzzing;
pub(super) mod guard;
#[cfg(any(test, fuzzing))]
pub(super) mod model;
pub(super) mod reply;
pub(super) mod token_login;
pub(super) mod transaction;
