//! Each channel, from the content of a message to its receiver.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod clock;
mod interop;
mod keys;
mod local;
mod logout;
mod mail;
mod origin;
mod outbound;
mod overload;
mod scim;
mod ssf;
