//! Sends HTTPS requests to destinations that third parties name. Every channel that speaks HTTPS uses it for its
//! attempts.
//!
//! A host needs this module only if a channel of its own sends by HTTPS. It gets the client from
//! [`Postrider::https_client`], and the policy for receivers' URLs from [`Postrider::address_policy`].
//!
//! One attempt passes through these steps: [`Destination`] (checked spelling) -> `resolver` (one look-up for a new
//! connection, absolute name) -> [`AddressPolicy::admit`] (every address or none) -> [`PublicAddr`] (the only thing
//! that is dialled) -> TLS -> one HTTP/1.1 exchange -> [`Reply`] or a [`Reason`](postrider_actors::Reason) ->
//! [`judge()`].
//!
//! Guarantees:
//!
//! - One deadline covers the whole attempt.
//! - There is no proxy, no redirect and no hidden second send, and no connection that has served another URL is used.
//! - Once the call's future and its [`Reply`] are dropped, nothing runs on except the task that closes kept
//!   connections, and a look-up for the next request. In an attempt of a running channel, the rest of the body is still
//!   read, until the same deadline.
//! - No part of a request's URL, headers or body is logged, unless a refusal repeats it. The text of a refusal is
//!   logged at DEBUG, under the target `postrider::refusals`. A peer's text is never logged above DEBUG, not even by
//!   dependencies.
//!
#![doc = embed_link!("Postrider::https_client")]
#![doc = embed_link!("Postrider::address_policy")]

mod address;
mod busy_servers;
pub(crate) mod connect;
pub(crate) mod connection;
mod destination;
mod dns;
mod exchange;
mod extra_roots;
mod https;
mod idle_connections;
pub(crate) mod inline_roots;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) mod json;
mod judge;
mod kept_connections;
mod last_request;
mod metered;
mod named_certificates;
pub(crate) mod oauth;
pub(crate) mod open_files;
mod private_networks;
pub(crate) mod refusal_log;
mod registry;
mod reply;
mod resolver;
mod resumption;
mod retry_after;
mod spelling;
pub(crate) mod tls;
mod tls_errors;
mod trace;
pub(crate) mod unread_bodies;

pub use address::{AddressPolicy, PublicAddr, RefusedAddress};
#[cfg(feature = "embed")]
pub(crate) use destination::is_loopback_host;
pub(crate) use destination::origin_of;
pub use destination::{Destination, DestinationError};
pub(crate) use dns::DnsResolver;
pub use dns::NameFiles;
pub use exchange::{MAX_HEAD_BYTES, MAX_HEADERS};
pub use https::{HttpsClient, HttpsConfig, HttpsSetupError};
pub use judge::{classify, judge};
pub(crate) use last_request::{last_cause, set_enhanced_status, set_last_cause, set_last_code, set_receipt};
pub use private_networks::NotPrivate;
pub use reply::{MAX_BODY_BYTES, Reply, ReplyBody};
pub use resolver::MAX_ADDRESSES_TRIED;
pub use retry_after::{MAX_RETRY_AFTER, retry_after};
pub use tls::TlsSetupError;
pub use trace::pass_on_trace;

#[doc(no_inline)]
pub use hyper::body::Bytes;
#[doc(no_inline)]
pub use hyper::header;
#[doc(no_inline)]
pub use hyper::{HeaderMap, Method};

/// The entry point of `fuzz/`, compiled only for it: handles a peer's bytes without a network.
#[cfg(fuzzing)]
pub mod fuzzing {
    use http_body_util::Full;
    use hyper::Request;
    use postrider_actors::Reason;
    use tokio::io::{AsyncRead, AsyncWrite};
    use tokio::time::Instant;

    use std::net::SocketAddr;

    use super::exchange::{ExchangeError, Http1Connection};
    use super::{Bytes, Reply};

    /// Runs one exchange over `stream`, as after the TLS handshake.
    ///
    /// # Errors
    /// The reason that there was no response.
    pub async fn exchange<S>(stream: S, deadline: Instant) -> Result<Reply, Reason>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let peer = SocketAddr::from(([127, 0, 0, 1], 443));
        let request = Request::post("/").header("host", "receiver.example").body(Full::new(Bytes::new()));
        let request = request.map_err(|_| Reason::Protocol)?;
        match Http1Connection::new(stream, peer).await?.exchange(request).await {
            Ok(response) => Reply::new(response, deadline, None),
            Err(ExchangeError::Failed(reason)) => Err(reason),
            Err(ExchangeError::Unsent(_)) => Err(Reason::Connection),
        }
    }
}
