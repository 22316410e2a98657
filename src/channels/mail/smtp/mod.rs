//! Hands messages to relays by SMTP (RFC 5321) and judges their answers. The mailer calls it for each attempt.
//!
//! One attempt passes through these steps: `wire` (a last check of the message) -> `standing` (the order of the relays)
//! -> `budget` (whose turn it is) -> `pool` (a kept connection) or `connection` (look-up, connect, TLS, EHLO, AUTH,
//! through mail-send) -> `transaction`, with `envelope` (MAIL, RCPT, DATA) and `data` (the message) -> `judge`. `guard` sits
//! between mail-send and the relay and lets only whole, bounded, well-formed replies through.
//!
//! Guarantees:
//!
//! - A relay accepts a message at most once in an attempt. Until the relay answers DATA, a relay that cannot be used, or that
//!   ends or breaks off the session, is skipped for the next one. From the 354 on, only a relay that refuses the sender
//!   or names a limit in a reply is. If the result is unknown, the queue makes another attempt, late and with the same bytes and
//!   Message-ID. So a relay whose answer is lost may get the message twice.
//! - A limit slows the relay for all messages, and fails none. The message that met it is offered again.
//! - The e-mail channels give a relay ten minutes to answer the final dot (RFC 5321 4.5.3.2.6). Meanwhile, other
//!   messages try it last.
//! - A relay that is set up with TLS is used only with TLS: no fallback, no login and no message in clear.
//! - A connection carries one transaction at a time, in two round trips if the relay offers PIPELINING. It is
//!   not used again after a timeout, a protocol error or an unknown outcome. A kept connection that turns out to be closed
//!   is replaced within the attempt if no part of the message was sent over it.
//! - Only the codes of a reply and the kind of its limit are kept. No address, login or text is ever logged, stored or shown.
//!
//! Not guaranteed: outside a channel, an idle connection past its limits stays open until the next send.

mod budget;
mod closing;
mod config;
mod connection;
mod data;
mod envelope;
#[cfg(fuzzing)]
pub mod fuzzing;
mod guard;
mod judge;
mod limit;
mod login;
#[cfg(any(test, fuzzing))]
mod model;
mod names;
mod patience;
mod pool;
mod relay;
mod reply;
mod resolver;
mod send;
mod sharing;
mod standing;
mod status;
mod transaction;
mod wire;

pub use self::config::{ConnectionLimits, SmtpConfig, SmtpSetupError, StageTimeouts};
pub use self::judge::{Stage, judge};
pub(crate) use self::patience::{Pace, Patience, Priority, Wait};
pub use self::relay::{MAX_CREDENTIAL_BYTES, Relay, RelayError, Security};
pub use self::reply::{MAX_REPLY_BYTES, MAX_REPLY_LINES};
pub use self::send::Smtp;
pub(crate) use self::status::{ERRORS, NO_RELAY};
