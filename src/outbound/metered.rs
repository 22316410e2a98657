//! A stream that limits the bytes read of one answer, whatever the peer sends and however it is framed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::reply::MAX_BODY_BYTES;

/// Reads up to the allowed number of bytes, then fails with [`OverLimit`].
pub(super) struct Metered<S> {
    inner: S,
    left: Arc<AtomicUsize>,
}

/// Sets how many more bytes may be read.
pub(super) struct Allowance(Arc<AtomicUsize>);

impl Allowance {
    pub(super) fn set(&self, bytes: usize) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

/// The peer sent more bytes than one answer may have.
#[derive(Debug, thiserror::Error)]
#[error("the answer is too large")]
pub(super) struct OverLimit;

impl<S> Metered<S> {
    /// Wraps `inner`. Every read fails until the allowance is set.
    pub(super) fn new(inner: S) -> (Self, Allowance) {
        let left = Arc::new(AtomicUsize::new(0));
        (Self { inner, left: Arc::clone(&left) }, Allowance(left))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let left = self.left.load(Ordering::Relaxed);
        if left == 0 {
            return Poll::Ready(Err(io::Error::other(OverLimit)));
        }
        // hyper checks the size of a head only between two reads, so one read ends where the head's share does.
        let most = if left > MAX_BODY_BYTES { left - MAX_BODY_BYTES } else { left };
        let before = buf.filled().len();
        if buf.remaining() <= most {
            ready!(Pin::new(&mut self.inner).poll_read(cx, buf))?;
        } else {
            let mut rest = vec![0; most];
            let mut part = ReadBuf::new(&mut rest);
            ready!(Pin::new(&mut self.inner).poll_read(cx, &mut part))?;
            buf.put_slice(part.filled());
        }
        let read = buf.filled().len() - before;
        self.left.store(left - read, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    /// Without this, a copy of the whole body is made.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, parts)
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
