//! Tracks the phase of a connection, and limits the time that a client has for it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::BoxError;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::io::InspectReader;

/// The phase of a connection, with the time at which it is closed.
#[derive(Debug, Clone, Copy)]
pub(super) enum ConnectionPhase {
    /// The head of a request has not arrived in full, and no response is in flight.
    ReadingHead(Instant),
    Responding,
    /// The last request is answered, and nothing of the next one has arrived.
    Idle(Instant),
}

/// A stream that notices the first byte of a request, and starts the time limit for its head.
pub(super) fn track_request_start(
    stream: TcpStream,
    phase: Arc<watch::Sender<ConnectionPhase>>,
    head_timeout: Duration,
) -> impl AsyncRead + AsyncWrite {
    InspectReader::new(stream, move |bytes: &[u8]| {
        phase.send_if_modified(|phase| {
            let is_first = !bytes.is_empty() && matches!(phase, ConnectionPhase::Idle(_));
            if is_first {
                *phase = ConnectionPhase::ReadingHead(Instant::now() + head_timeout);
            }
            is_first
        });
    })
}

/// A request's body. Reading it fails if it has not arrived in full within the time limit.
pub(super) struct TimeoutBody {
    body: Incoming,
    deadline: Pin<Box<Sleep>>,
}

impl TimeoutBody {
    pub(super) fn new(body: Incoming, timeout: Duration) -> Self {
        Self { body, deadline: Box::pin(sleep(timeout)) }
    }
}

impl Body for TimeoutBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = self.get_mut();
        if let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) {
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        ready!(this.deadline.as_mut().poll(context));
        Poll::Ready(Some(Err("the body took too long".into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
