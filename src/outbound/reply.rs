//! A receiver's response. The head is there at once; the body is read on request, or after the response is dropped.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use chrono::Utc;
use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, DATE, HeaderValue, LOCATION, RETRY_AFTER, TRANSFER_ENCODING, WWW_AUTHENTICATE,
};
use hyper::{HeaderMap, Version};
use postrider_actors::internal::{current_attempt, leave_behind};
use postrider_actors::{Reason, ReplyCode, RunningAttempt};
use tokio::time::{Instant, timeout_at};

use super::busy_servers::wait_for_close_request;
use super::exchange::{Http1Connection, StreamingResponse, classify_http_error};
use super::idle_connections::{DestinationPool, announced_limit};
use super::retry_after::{parse_http_date, retry_after};

/// The most bytes of a body that are read.
pub const MAX_BODY_BYTES: usize = 64 * 1024;

/// The longest wait for a body that only the log needs.
const PREVIEW_TIMEOUT: Duration = Duration::from_millis(500);

/// A complete head. The status counts, even if the body then breaks off. After the whole response, the connection is
/// kept for the next attempt to the destination.
///
/// If a channel's attempt drops the reply earlier, Postrider reads the rest, so that the receiver's handler can finish.
/// It reads up to [`MAX_BODY_BYTES`], until the request's deadline. If the attempt has ended, or the request was not a
/// part of one, dropping the reply closes the connection: call [`body`](Self::body) then.
pub struct Reply {
    /// The status code (RFC 9110 15): final, or 101.
    pub status: ReplyCode,
    /// The wait that Retry-After asked for (RFC 9110 10.2.3), whatever the status.
    pub retry_after: Option<Duration>,
    headers: HeaderMap,
    /// `None` only while the reply drops.
    stream: Option<BodyStream>,
    /// The results that [`Self::preview`] has read, and the caller has not.
    read_ahead: VecDeque<Result<Option<Bytes>, Reason>>,
    deadline: Instant,
    /// The attempt that made the request. Without one, no shutdown would wait for the rest of the body.
    attempt: Option<RunningAttempt>,
}

/// The part of a body that has not been read, and its connection.
struct BodyStream {
    body: Incoming,
    received_bytes: usize,
    connection: Option<Http1Connection>,
    /// The kept connections to return this one to.
    pool: Option<Arc<DestinationPool>>,
    announced_limit: Option<Duration>,
    /// See [`is_endless`].
    is_endless: bool,
}

/// The part of a body that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplyBody {
    /// All of it.
    Complete(Bytes),
    /// Its beginning: the limit or the deadline was reached, or the connection or the framing broke.
    Truncated(Bytes),
}

impl ReplyBody {
    /// The bytes that were read. A truncated body had more.
    pub const fn bytes(&self) -> &Bytes {
        match self {
            Self::Complete(bytes) | Self::Truncated(bytes) => bytes,
        }
    }
}

impl Reply {
    pub(super) fn new(
        streaming: StreamingResponse,
        deadline: Instant,
        pool: Option<Arc<DestinationPool>>,
    ) -> Result<Self, Reason> {
        let (head, body) = streaming.response.into_parts();
        let status = ReplyCode::new(head.status.as_u16()).ok_or(Reason::Protocol)?;

        let lines = head.headers.get_all(RETRY_AFTER).into_iter().map(HeaderValue::as_bytes);
        // A date in Retry-After is by the receiver's clock, which may differ from this machine's.
        let sent = || head.headers.get(DATE).and_then(|date| parse_http_date(date.to_str().ok()?));
        let retry_after =
            head.headers.get(RETRY_AFTER).and_then(|_| retry_after(lines, sent().unwrap_or_else(Utc::now)));
        let announced_limit = announced_limit(&head.headers);
        let is_endless = is_endless(head.version, &head.headers);

        Ok(Self {
            status,
            retry_after,
            headers: head.headers,
            stream: Some(BodyStream {
                body,
                received_bytes: 0,
                connection: streaming.connection,
                pool,
                announced_limit,
                is_endless,
            }),
            read_ahead: VecDeque::new(),
            deadline,
            attempt: current_attempt(),
        })
    }

    /// The valid headers, at most [`MAX_HEADERS`](super::MAX_HEADERS). They are a peer's text: keep them out of logs
    /// and `last_error`.
    pub const fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// Reads up to `limit` bytes of the body, never more than [`MAX_BODY_BYTES`], until the attempt's deadline. Content
    /// codings are not decoded. A fault is no error, because the status is already known and counts.
    pub async fn body(mut self, limit: usize) -> ReplyBody {
        let limit = limit.min(MAX_BODY_BYTES);
        let mut bytes = Vec::new();
        loop {
            let chunk = match self.next_chunk().await {
                Ok(Some(chunk)) => chunk,
                Ok(None) => return ReplyBody::Complete(bytes.into()),
                Err(_) => return ReplyBody::Truncated(bytes.into()),
            };
            let room = limit - bytes.len();
            bytes.extend_from_slice(chunk.get(..room).unwrap_or(&chunk));
            if chunk.len() > room {
                return ReplyBody::Truncated(bytes.into());
            }
        }
    }

    /// Lets the body have up to `limit` bytes instead of [`MAX_BODY_BYTES`], for a caller that reads it
    /// [chunk by chunk](Self::next_chunk) and keeps little of it.
    pub(crate) fn set_body_limit(&mut self, limit: usize) {
        // Without a connection, all of the body has arrived.
        if let Some(BodyStream { connection: Some(connection), .. }) = &self.stream {
            connection.set_read_limit(limit);
        }
    }

    /// The status, the headers that explain a refusal, and the start of the body. Reading stops once there are `enough`
    /// bytes. The caller can still read the whole body.
    pub(super) async fn preview(&mut self, enough: usize) -> Vec<u8> {
        let mut text = format!("{} ", self.status.get()).into_bytes();
        for name in [LOCATION, WWW_AUTHENTICATE] {
            if let Some(value) = self.headers.get(&name) {
                text.extend_from_slice(format!("{name}: ").as_bytes());
                text.extend_from_slice(value.as_bytes());
                text.push(b'\n');
            }
        }
        // A body that never comes must not turn the refusal into a timeout.
        let now = Instant::now();
        let until = now + PREVIEW_TIMEOUT.min(self.deadline.saturating_duration_since(now) / 4);
        while text.len() < enough {
            let Ok(read) = timeout_at(until, self.receive_chunk()).await else { break };
            self.read_ahead.push_back(read.clone());
            let Ok(Some(chunk)) = read else { break };
            text.extend_from_slice(&chunk);
        }
        text
    }

    /// Waits for the next part of the body until the attempt's deadline. `None` at the body's end.
    pub(crate) async fn next_chunk(&mut self) -> Result<Option<Bytes>, Reason> {
        match self.read_ahead.pop_front() {
            Some(read) => read,
            None => self.receive_chunk().await,
        }
    }

    async fn receive_chunk(&mut self) -> Result<Option<Bytes>, Reason> {
        match &mut self.stream {
            Some(stream) => stream.receive_chunk(self.deadline).await,
            None => Ok(None),
        }
    }
}

impl BodyStream {
    async fn receive_chunk(&mut self, deadline: Instant) -> Result<Option<Bytes>, Reason> {
        loop {
            let frame = match timeout_at(deadline, next_frame(&mut self.body, &mut self.connection)).await {
                Ok(Some(frame)) => frame.map_err(|error| classify_http_error(&error))?,
                Ok(None) => return Ok(None),
                Err(_) => return Err(Reason::Timeout),
            };
            if let Ok(data) = frame.into_data() {
                self.received_bytes += data.len();
                return Ok(Some(data)); // and no trailers
            }
        }
    }

    /// Reads the rest of the body and discards it. Keeps the connection if the body ends within its limits.
    async fn discard_rest(mut self, deadline: Instant) {
        let endless_at = self.connection.as_ref().filter(|_| self.is_endless).map(Http1Connection::peer);
        let mut close_request = std::pin::pin!(async move {
            match endless_at {
                Some(peer) => wait_for_close_request(peer).await,
                None => std::future::pending().await,
            }
        });

        while self.received_bytes <= MAX_BODY_BYTES {
            let chunk = tokio::select! {
                biased;
                chunk = self.receive_chunk(deadline) => chunk,
                () = &mut close_request => return,
            };
            match chunk {
                Ok(Some(_)) => {}
                Ok(None) => return self.keep_connection(),
                Err(_) => return,
            }
        }
    }

    /// Discards the part of the body that has arrived, such as a few words behind the head. `Ready` if no more can
    /// come, and then true if the body is whole.
    fn discard_arrived(&mut self) -> Poll<bool> {
        let Some(connection) = &mut self.connection else { return Poll::Ready(false) };
        let mut context = Context::from_waker(Waker::noop());
        let mut has_moved = false;

        while !self.body.is_end_stream() {
            match Pin::new(&mut self.body).poll_frame(&mut context) {
                Poll::Ready(Some(Ok(frame))) => self.received_bytes += frame.data_ref().map_or(0, Bytes::len),
                Poll::Ready(Some(Err(_))) => return Poll::Ready(false),
                Poll::Ready(None) => break,
                Poll::Pending if has_moved => return Poll::Pending,
                Poll::Pending if connection.drive_once() => has_moved = true,
                Poll::Pending => return Poll::Ready(false),
            }
        }
        Poll::Ready(true)
    }

    fn keep_connection(self) {
        if let (Some(connection), Some(pool)) = (self.connection, self.pool) {
            pool.put(connection, self.announced_limit);
        }
    }
}

/// Whether a response names no end: no length, no chunks, and no close of its connection. The server has then usually
/// finished, and waits for the next request. A server that streams until it closes says so, and is never cut off.
fn is_endless(version: Version, headers: &HeaderMap) -> bool {
    if version != Version::HTTP_11 || headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING) {
        return false;
    }

    let lines = headers.get_all(CONNECTION).into_iter().filter_map(|line| line.to_str().ok());
    !lines.flat_map(|line| line.split(',')).any(|option| option.trim().eq_ignore_ascii_case("close"))
}

type Frame = hyper::Result<hyper::body::Frame<Bytes>>;

/// Waits for a frame while moving the connection's bytes.
pub(super) async fn next_frame(body: &mut Incoming, connection: &mut Option<Http1Connection>) -> Option<Frame> {
    if let Some(moving) = connection {
        tokio::select! {
            biased;
            frame = body.frame() => return frame,
            () = moving.drive_until_closed() => *connection = None, // the body still holds everything that was read
        }
    }
    body.frame().await
}

impl Drop for Reply {
    fn drop(&mut self) {
        let Some(mut stream) = self.stream.take() else { return };

        match stream.discard_arrived() {
            Poll::Ready(true) => stream.keep_connection(),
            Poll::Ready(false) => {}
            Poll::Pending => {
                if let Some(attempt) = &self.attempt {
                    leave_behind(attempt, Box::pin(stream.discard_rest(self.deadline)));
                }
            }
        }
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply")
            .field("status", &self.status)
            .field("retry_after", &self.retry_after)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_endless_only_if_it_names_no_end() {
        assert!(is_endless(Version::HTTP_11, &HeaderMap::new()));
        assert!(!is_endless(Version::HTTP_10, &HeaderMap::new()));

        for (name, value, expected) in [
            (CONNECTION, "keep-alive", true),
            (CONNECTION, "Upgrade, Close", false),
            (CONTENT_LENGTH, "9", false),
            (TRANSFER_ENCODING, "chunked", false),
        ] {
            let headers = HeaderMap::from_iter([(name, HeaderValue::from_static(value))]);
            assert_eq!(is_endless(Version::HTTP_11, &headers), expected, "{value}");
        }
    }
}
