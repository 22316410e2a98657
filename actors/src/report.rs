//! The facts that a transport reports about an attempt, beside its outcome.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::time::Instant;

use crate::reason::{ErrorKind, ReplyCode};

/// The facts about an attempt that a queue stores or learns from. Most are about its last request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The code of the response.
    pub code: Option<ReplyCode>,
    /// The enhanced status code of a relay's refusal.
    pub enhanced_status: Option<EnhancedStatus>,
    /// The stored name of the error's cause.
    pub cause: Option<&'static str>,
    /// Whether the request had a connection, so that a failure may be about its message. `None` if the transport's
    /// client does not say.
    pub was_sent: Option<bool>,
    /// The request got no response on a kept connection, which may have been dead before.
    pub was_connection_stale: bool,
    /// The addresses that the last request could have gone to. `None` if it found none.
    pub addresses: Option<Arc<[SocketAddr]>>,
    /// Behind a pointer, so that the outcomes of channels without receipts stay small.
    pub receipt: Option<Arc<Receipt>>,
    /// Why a success needed no send.
    pub not_sent: Option<&'static ErrorKind>,
    /// When the attempt ended. The verdict's wait counts from then.
    pub ended_at: Option<Instant>,
}

/// An enhanced status code (RFC 3463) without its class, which the basic code says too. It has only numbers, so it
/// names nobody.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EnhancedStatus {
    /// What the status is about, such as 1 for an address.
    pub subject: u16,
    /// The precise status within its subject.
    pub detail: u16,
}

/// A relay can accept a message and then drop it. The receipt says where to look for it, and under which id.
#[derive(Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The relay's URL without its login.
    pub relay: String,
    /// The id that the relay gave the message.
    pub provider_message_id: Option<String>,
}
