//! Hands messages to relays, and judges their replies. A [`Relay`] is an SMTP server or a provider's HTTP API.
//!
//! Most hosts do not need this module. They start with [`Postrider::builder`], and name their relays in
//! [`Settings::smtp_urls`].
//!
//! Guarantees:
//!
//! - A relay accepts a message at most once in an attempt. The next relay gets the message only if the previous relay
//!   surely does not have it. If that is unknown, the queue makes another attempt, with the same bytes and Message-ID.
//!   So a relay whose reply is lost may get the message twice.
//! - An attempt offers its message once to each relay, and once more only if a used connection may have caused the
//!   refusal. An envelope that travelled behind another mail is also repeated if that mail fails or is slow.
//! - A relay that refuses all mail does not make the waiting mail fail. A refusal of one mail delays no urgent mail,
//!   and does not send that mail to the next relay.
//! - The e-mail channels give an SMTP relay up to ten minutes to answer the final dot (RFC 5321 4.5.3.2.6). Meanwhile,
//!   other messages try that relay last.
//! - A relay that is set up with TLS is used only with TLS: no fallback, no login and no message in clear.
//! - A connection carries one transaction at a time, in two round trips if the relay offers PIPELINING. In a
//!   backlog of the channel `email`, it needs one, because the envelope travels behind the previous message. A
//!   connection is not used again after a timeout, a protocol error or an unknown outcome. A kept connection that turns
//!   out to be closed is replaced within the attempt if no part of the message was sent over it.
//! - Only a reply's codes, and the kind of limit that the reply names, are kept. No address, login or text is ever
//!   logged, stored or shown.
//!
//! Not guaranteed: outside a channel, an idle connection past its limits stays open until the next send.
//!
#![doc = embed_link!("Postrider::builder")]
#![doc = embed_link!("Settings::smtp_urls")]

#[cfg(fuzzing)]
pub use super::relays::fuzzing;
pub use super::relays::{
    ConnectionLimits, MAX_CREDENTIAL_BYTES, MAX_REPLY_BYTES, MAX_REPLY_LINES, Relay, RelayError, Security, Smtp,
    SmtpConfig, SmtpSetupError, Stage, StageTimeouts,
};
