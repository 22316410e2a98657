//! Sends one request over a connection and reads the head of the answer.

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

use super::connect::is_tls;
use super::last_code::note_sent;
use super::metered::{Allowance, Metered, OverLimit};
use super::reply::MAX_BODY_BYTES;

/// The most bytes of status line and headers that are read. A longer head is [`Reason::Protocol`]. After an
/// interim head, the next one may be a little longer, within the limit of the whole answer.
pub const MAX_HEAD_BYTES: usize = 64 * 1024;

/// The most header lines that are accepted. More are [`Reason::Protocol`].
pub const MAX_HEADERS: usize = 1000;

/// The future that moves the connection's bytes. The task that waits for them polls it; it is never spawned.
type Connection = Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>;

/// A connection to a peer, for one exchange after the other. Dropping it closes it.
pub(super) struct Link {
    sender: SendRequest<Full<Bytes>>,
    connection: Connection,
    allowance: Allowance,
    peer: SocketAddr,
    made: Instant,
    /// A line of the last head was not one valid header, so the answer may not end where it seems to.
    is_doubtful: bool,
}

/// A complete head, with the connection to read the body from. Dropping it closes the connection.
pub(super) struct Answer {
    pub(super) response: Response<Incoming>,
    /// `None` once the connection has ended. Everything that was read from it is in the response's body.
    pub(super) link: Option<Link>,
}

pub(super) enum NoAnswer {
    /// The connection had ended before any of the request was written, so the request can be sent over another one.
    Unsent(Box<Request<Full<Bytes>>>),
    Failed(Reason),
}

impl Link {
    /// Starts HTTP/1.1 over `stream`.
    pub(super) async fn new<S>(stream: S, peer: SocketAddr) -> Result<Self, Reason>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (reader, writer) = tokio::io::split(stream);
        let (reader, allowance) = Metered::new(reader);
        let (sender, connection) = http1::Builder::new()
            .max_buf_size(MAX_HEAD_BYTES)
            .max_headers(MAX_HEADERS)
            // The status counts, whatever a firewall has added.
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .handshake(TokioIo::new(tokio::io::join(reader, writer)))
            .await
            .map_err(|error| reason_of(&error))?;
        Ok(Self { sender, connection: Box::pin(connection), allowance, peer, made: Instant::now(), is_doubtful: false })
    }

    pub(super) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) const fn made(&self) -> Instant {
        self.made
    }

    /// Sends the request and waits for the final head. Interim heads (RFC 9110 15.2) are skipped.
    ///
    /// All heads and the body together may have at most [`MAX_HEAD_BYTES`] + [`MAX_BODY_BYTES`].
    pub(super) async fn exchange(mut self, request: Request<Full<Bytes>>) -> Result<Answer, NoAnswer> {
        note_sent(true);
        self.allowance.begin_answer(MAX_HEAD_BYTES + MAX_BODY_BYTES);
        let (result, stands) = {
            let mut response = std::pin::pin!(self.sender.try_send_request(request));
            tokio::select! {
                biased;
                result = &mut response => (result, true),
                _ = &mut self.connection => (response.await, false), // the response says why the connection ended
            }
        };
        match result {
            Ok(response) => {
                self.is_doubtful = self.allowance.lines_of_head() != 1 + response.headers().len();
                Ok(Answer { response, link: stands.then_some(self) })
            }
            Err(mut error) => Err(match error.take_message() {
                Some(request) => {
                    note_sent(false);
                    NoAnswer::Unsent(Box::new(request))
                }
                None => NoAnswer::Failed(reason_of(&error.into_error())),
            }),
        }
    }

    /// Lets the peer send so many bytes more in this exchange.
    pub(super) fn allow(&self, bytes: usize) {
        self.allowance.set(bytes);
    }

    /// Moves bytes until the connection ends.
    pub(super) async fn ended(&mut self) {
        let _ = (&mut self.connection).await;
    }

    /// Whether the connection is open, the last exchange is over and the peer has sent nothing since. Does not wait.
    pub(super) fn is_quiet(&mut self) -> bool {
        self.allowance.set(1); // an unrequested byte ends the connection
        !self.is_doubtful && self.moves_on() && self.sender.is_ready()
    }

    /// Moves the bytes that are there now. False if the connection has ended.
    pub(super) fn moves_on(&mut self) -> bool {
        self.connection.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }
}

pub(super) fn reason_of(error: &hyper::Error) -> Reason {
    if error.is_parse() {
        return Reason::Protocol;
    }
    let mut cause: Option<&(dyn Error + 'static)> = error.source();
    while let Some(current) = cause {
        if let Some(io) = current.downcast_ref::<io::Error>() {
            return reason_of_io(io);
        }
        cause = current.source();
    }
    Reason::Connection
}

fn reason_of_io(error: &io::Error) -> Reason {
    if is_tls(error) {
        Reason::Tls
    } else if error.get_ref().is_some_and(|inner| inner.is::<OverLimit>()) {
        Reason::Protocol
    } else {
        Reason::Connection
    }
}
