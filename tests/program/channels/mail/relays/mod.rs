//! Tests of `src/channels/mail/relays`. `tests/channels/mail/relays` has those of SMTP.

pub mod api;
mod bulk;
