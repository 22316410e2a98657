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
pub(super) enum Phase {
    /// The head of a request has not arrived in full, and no answer is under way.
    Head(Instant),
    Answering,
    /// The last request is answered, and nothing of the next one has arrived.
    Idle(Instant),
}

/// A stream that notices the first byte of a request, and starts the time limit for its head.
pub(super) fn watched(
    stream: TcpStream,
    phase: Arc<watch::Sender<Phase>>,
    head: Duration,
) -> impl AsyncRead + AsyncWrite {
    InspectReader::new(stream, move |bytes: &[u8]| {
        phase.send_if_modified(|phase| {
            let is_first = !bytes.is_empty() && matches!(phase, Phase::Idle(_));
            if is_first {
                *phase = Phase::Head(Instant::now() + head);
            }
            is_first
        });
    })
}

/// A request's body. Reading it fails if it has not arrived in full within the time limit.
pub(super) struct InTime {
    body: Incoming,
    end: Pin<Box<Sleep>>,
}

impl InTime {
    pub(super) fn new(body: Incoming, time: Duration) -> Self {
        Self { body, end: Box::pin(sleep(time)) }
    }
}

impl Body for InTime {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = self.get_mut();
        if let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) {
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        ready!(this.end.as_mut().poll(context));
        Poll::Ready(Some(Err("the body took too long".into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
