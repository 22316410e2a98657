//! Each channel, from the content of a message to its receiver.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod content;
mod email;
mod interop;
mod logout;
mod mail;
mod outbound;
mod scim;
mod signing;
mod smtp;
mod ssf;
