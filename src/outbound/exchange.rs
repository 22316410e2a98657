//! Sends one request over a connection and reads the head of the response.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Waker};

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use postrider_actors::Reason;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::connect::is_tls_error;
use super::last_request::{set_last_cause, set_request_sent};
use super::metered::{LimitedStream, ReadBudget, ResponseTooLargeError};
use super::reply::MAX_BODY_BYTES;
use super::tls_errors::{as_tls_error, demands_client_certificate};
use crate::model::cause::ErrorCause;

/// The most bytes of status line and headers that are read. A longer head is [`Reason::Protocol`]. After an
/// interim head, the next one may be a little longer, within the limit of the whole response.
pub const MAX_HEAD_BYTES: usize = 64 * 1024;

/// The most header lines that are accepted. More are [`Reason::Protocol`].
pub const MAX_HEADERS: usize = 1000;

/// The future that moves the connection's bytes. The task that waits for them polls it; it is never spawned.
type ConnectionDriver = Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>;

/// A connection to a peer, for one exchange after the other. Dropping it closes it.
pub(super) struct Http1Connection {
    sender: SendRequest<Full<Bytes>>,
    driver: ConnectionDriver,
    budget: ReadBudget,
    peer: SocketAddr,
    created_at: Instant,
    /// A line of the last head was not one valid header, so the response may not end where it seems to.
    has_malformed_head: bool,
}

/// A complete head, with the connection to read the body from. Dropping it closes the connection.
pub(super) struct StreamingResponse {
    pub(super) response: Response<Incoming>,
    /// `None` once the connection has ended. Everything that was read from it is in the response's body.
    pub(super) connection: Option<Http1Connection>,
}

pub(super) enum ExchangeError {
    /// The connection had ended before any of the request was written, so the request can be sent over another one.
    Unsent(Box<Request<Full<Bytes>>>),
    Failed(Reason),
}

impl Http1Connection {
    /// Starts HTTP/1.1 over `stream`.
    pub(super) async fn new<S>(stream: S, peer: SocketAddr) -> Result<Self, Reason>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (stream, budget) = LimitedStream::new(stream);
        let (sender, connection) = http1::Builder::new()
            .max_buf_size(MAX_HEAD_BYTES)
            .max_headers(MAX_HEADERS)
            // The status counts, whatever a firewall has added.
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| classify_http_error(&error))?;
        Ok(Self {
            sender,
            driver: Box::pin(connection),
            budget,
            peer,
            created_at: Instant::now(),
            has_malformed_head: false,
        })
    }

    pub(super) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) const fn created_at(&self) -> Instant {
        self.created_at
    }

    /// Sends the request and waits for the final head. Interim heads (RFC 9110 15.2) are skipped.
    ///
    /// All heads and the body together may have at most [`MAX_HEAD_BYTES`] + [`MAX_BODY_BYTES`].
    pub(super) async fn exchange(mut self, request: Request<Full<Bytes>>) -> Result<StreamingResponse, ExchangeError> {
        set_request_sent(true);
        self.budget.begin_response(MAX_HEAD_BYTES + MAX_BODY_BYTES);
        let (result, is_open) = {
            let mut response = std::pin::pin!(self.sender.try_send_request(request));
            // The driver comes first, so that one poll both reads the head and returns the response.
            tokio::select! {
                biased;
                _ = &mut self.driver => (response.await, false), // the response says why the connection ended
                result = &mut response => (result, true),
            }
        };
        match result {
            Ok(response) => {
                self.has_malformed_head = self.budget.head_line_count() != 1 + response.headers().len();
                Ok(StreamingResponse { response, connection: is_open.then_some(self) })
            }
            Err(mut error) => {
                let unsent = error.take_message();
                Err(classify_exchange_error(&error.into_error(), unsent))
            }
        }
    }

    /// Lets the peer send so many bytes more in this exchange.
    pub(super) fn set_read_limit(&self, bytes: usize) {
        self.budget.set(bytes);
    }

    /// Moves bytes until the connection ends.
    pub(super) async fn drive_until_closed(&mut self) {
        let _ = (&mut self.driver).await;
    }

    /// Whether the connection is open, the last exchange is over and the peer has sent nothing since. Does not wait.
    pub(super) fn is_reusable(&mut self) -> bool {
        self.budget.set(1); // an unrequested byte ends the connection
        !self.has_malformed_head && self.drive_once() && self.sender.is_ready()
    }

    /// Moves the bytes that are there now. False if the connection has ended.
    pub(super) fn drive_once(&mut self) -> bool {
        self.driver.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }
}

fn classify_exchange_error(error: &hyper::Error, unsent: Option<Request<Full<Bytes>>>) -> ExchangeError {
    // This alert may come before or after the request is written. A reset that overtakes it leaves only `connection`.
    if find_io_error(error).and_then(as_tls_error).is_some_and(demands_client_certificate) {
        set_request_sent(false);
        set_last_cause(Some(ErrorCause::ClientCertificateRequired));
        return ExchangeError::Failed(Reason::Tls);
    }

    match unsent {
        Some(request) => {
            set_request_sent(false);
            ExchangeError::Unsent(Box::new(request))
        }
        None => ExchangeError::Failed(classify_http_error(error)),
    }
}

pub(super) fn classify_http_error(error: &hyper::Error) -> Reason {
    if error.is_parse() {
        return Reason::Protocol;
    }
    find_io_error(error).map_or(Reason::Connection, classify_io_error)
}

fn find_io_error(error: &hyper::Error) -> Option<&io::Error> {
    std::iter::successors(error.source(), |&cause| cause.source()).find_map(|cause| cause.downcast_ref())
}

fn classify_io_error(error: &io::Error) -> Reason {
    if is_tls_error(error) {
        Reason::Tls
    } else if error.get_ref().is_some_and(|inner| inner.is::<ResponseTooLargeError>()) {
        Reason::Protocol
    } else {
        Reason::Connection
    }
}
