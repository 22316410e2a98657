//! A stream that limits the bytes read of one response, whatever the peer sends and however it is framed. It also
//! counts the lines of the head, because hyper does not say whether it has skipped one.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use super::reply::MAX_BODY_BYTES;
use crate::model::mutex::IgnorePoison;

/// Reads up to the allowed number of bytes, then fails with [`ResponseTooLargeError`]. Writes pass through.
pub(super) struct LimitedStream<S> {
    inner: S,
    budget: ReadBudget,
}

/// Sets how many more bytes may be read.
#[derive(Clone, Default)]
pub(super) struct ReadBudget(Arc<Mutex<ReadCounters>>);

#[derive(Default)]
struct ReadCounters {
    remaining_bytes: usize,
    /// The complete lines of the first head.
    lines: usize,
    has_line_begun: bool,
    has_head_ended: bool,
}

impl ReadBudget {
    fn counters(&self) -> MutexGuard<'_, ReadCounters> {
        self.0.locked()
    }

    pub(super) fn begin_response(&self, bytes: usize) {
        *self.counters() = ReadCounters { remaining_bytes: bytes, ..ReadCounters::default() };
    }

    pub(super) fn set(&self, bytes: usize) {
        self.counters().remaining_bytes = bytes;
    }

    pub(super) fn head_line_count(&self) -> usize {
        self.counters().lines
    }
}

impl ReadCounters {
    fn count(&mut self, read: &[u8]) {
        self.remaining_bytes -= read.len();
        for byte in read {
            match byte {
                _ if self.has_head_ended => break,
                b'\n' if self.has_line_begun => (self.lines, self.has_line_begun) = (self.lines + 1, false),
                b'\n' => self.has_head_ended = true,
                b'\r' => {}
                _ => self.has_line_begun = true,
            }
        }
    }
}

/// The peer sent more bytes than one response may have.
#[derive(Debug, thiserror::Error)]
#[error("the answer is too large")]
pub(super) struct ResponseTooLargeError;

impl<S> LimitedStream<S> {
    /// Wraps `inner`. Every read fails until the budget is set.
    pub(super) fn new(inner: S) -> (Self, ReadBudget) {
        let budget = ReadBudget::default();
        (Self { inner, budget: budget.clone() }, budget)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let left = self.budget.counters().remaining_bytes;
        if left == 0 {
            return Poll::Ready(Err(io::Error::other(ResponseTooLargeError)));
        }
        // hyper checks the size of a head only between two reads, so one read ends where the head's share does.
        let max_bytes = if left > MAX_BODY_BYTES { left - MAX_BODY_BYTES } else { left };
        let before = buf.filled().len();
        let mut limited = (&mut self.inner).take(max_bytes as u64);
        ready!(Pin::new(&mut limited).poll_read(cx, buf))?;
        self.budget.counters().count(&buf.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
