//! Hands messages to relays by SMTP (RFC 5321) and judges their answers. The mailer calls it for each attempt.
//!
//! One attempt passes through these steps: `wire` (a last check of the message) -> `relay_order` (the order of the relays)
//! -> for each relay a `visit`: `budget` (whose turn it is) -> `pool` (a kept connection) or `connection` (look-up, connect,
//! TLS, EHLO, AUTH, through mail-send) -> `transaction`, with `envelope` (MAIL, RCPT, DATA) and `data` (the message) ->
//! `blame` and `judge`. `guard` sits between mail-send and the relay and lets only whole, bounded, well-formed replies through.
//!
//! Guarantees:
//!
//! - A relay accepts a message at most once in an attempt. The next relay gets the message only if the previous relay surely does
//!   not have it. If that is unknown, the queue makes another attempt, with the same bytes and Message-ID. So a relay whose answer
//!   is lost may get the message twice.
//! - An attempt offers its message once to each relay, and once more only if a used connection may have caused the refusal.
//! - A relay that refuses all mail does not make the waiting mail fail. A refusal of one mail delays no urgent mail, and does not
//!   send that mail to the next relay. `simulation` checks this against a sender that only retries.
//! - The e-mail channels give a relay up to ten minutes to answer the final dot (RFC 5321 4.5.3.2.6). Meanwhile, other messages try
//!   that relay last.
//! - A relay that is set up with TLS is used only with TLS: no fallback, no login and no message in clear.
//! - A connection carries one transaction at a time, in two round trips if the relay offers PIPELINING. It is
//!   not used again after a timeout, a protocol error or an unknown outcome. A kept connection that turns out to be closed
//!   is replaced within the attempt if no part of the message was sent over it.
//! - Only a reply's codes, and the kind of limit that the reply names, are kept. No address, login or text is ever logged, stored
//!   or shown.
//!
//! Not guaranteed: outside a channel, an idle connection past its limits stays open until the next send.

mod attempt;
mod blame;
mod budget;
mod config;
mod connection;
mod data;
mod envelope;
#[cfg(fuzzing)]
pub mod fuzzing;
mod guard;
mod hint;
mod judge;
mod limit;
mod login;
#[cfg(any(test, fuzzing))]
mod model;
mod names;
mod pool;
mod relay;
mod relay_order;
mod reply;
mod resolver;
mod send;
mod sharing;
#[cfg(test)]
mod simulation;
mod stated_rate;
mod term;
mod transaction;
mod visit;
mod wire;

pub(crate) use self::attempt::{AttemptContext, Facts, LARGE, Pace};
pub use self::config::{ConnectionLimits, SmtpConfig, SmtpSetupError, StageTimeouts};
pub(crate) use self::hint::{ERRORS, NO_RELAY};
pub use self::judge::{Stage, judge};
pub use self::relay::{MAX_CREDENTIAL_BYTES, Relay, RelayError, Security};
pub use self::reply::{MAX_REPLY_BYTES, MAX_REPLY_LINES};
pub use self::send::Smtp;
