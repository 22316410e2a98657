//! A reader that limits the bytes read of one answer, whatever the peer sends and however it is framed. It also counts the lines of
//! the head, because hyper does not say whether it has skipped one.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

use super::reply::MAX_BODY_BYTES;
use crate::model::mutex::IgnorePoison;

/// Reads up to the allowed number of bytes, then fails with [`OverLimit`].
pub(super) struct Metered<S> {
    inner: S,
    allowance: Allowance,
}

/// Sets how many more bytes may be read.
#[derive(Clone, Default)]
pub(super) struct Allowance(Arc<Mutex<Meter>>);

#[derive(Default)]
struct Meter {
    left: usize,
    /// The complete lines of the first head.
    lines: usize,
    has_line_begun: bool,
    has_head_ended: bool,
}

impl Allowance {
    fn meter(&self) -> MutexGuard<'_, Meter> {
        self.0.locked()
    }

    pub(super) fn begin_answer(&self, bytes: usize) {
        *self.meter() = Meter { left: bytes, ..Meter::default() };
    }

    pub(super) fn set(&self, bytes: usize) {
        self.meter().left = bytes;
    }

    pub(super) fn lines_of_head(&self) -> usize {
        self.meter().lines
    }
}

impl Meter {
    fn count(&mut self, read: &[u8]) {
        self.left -= read.len();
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

/// The peer sent more bytes than one answer may have.
#[derive(Debug, thiserror::Error)]
#[error("the answer is too large")]
pub(super) struct OverLimit;

impl<S> Metered<S> {
    /// Wraps `inner`. Every read fails until the allowance is set.
    pub(super) fn new(inner: S) -> (Self, Allowance) {
        let allowance = Allowance::default();
        (Self { inner, allowance: allowance.clone() }, allowance)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let left = self.allowance.meter().left;
        if left == 0 {
            return Poll::Ready(Err(io::Error::other(OverLimit)));
        }
        // hyper checks the size of a head only between two reads, so one read ends where the head's share does.
        let most = if left > MAX_BODY_BYTES { left - MAX_BODY_BYTES } else { left };
        let before = buf.filled().len();
        let mut limited = (&mut self.inner).take(most as u64);
        ready!(Pin::new(&mut limited).poll_read(cx, buf))?;
        self.allowance.meter().count(&buf.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}
