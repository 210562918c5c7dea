//! Fails a connection whose peer has stopped reading.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A socket whose writes fail when they have made no progress for a time.
pub(super) struct WriteTimeout<S, F> {
    socket: S,
    /// Gives the time limit when a write blocks.
    limit: F,
    blocked: Option<Pin<Box<Sleep>>>,
}

impl<S, F> WriteTimeout<S, F> {
    pub(super) fn new(socket: S, limit: F) -> Self {
        Self {
            socket,
            limit,
            blocked: None,
        }
    }

    pub(super) fn has_expired(&self) -> bool {
        self.blocked
            .as_ref()
            .is_some_and(|timer| timer.is_elapsed())
    }
}

impl<S: AsyncWrite + Unpin, F: Fn() -> Duration + Unpin> AsyncWrite for WriteTimeout<S, F> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self {
            socket,
            limit,
            blocked,
        } = self.get_mut();
        if let Poll::Ready(written) = Pin::new(socket).poll_write_vectored(cx, slices) {
            *blocked = None;
            return Poll::Ready(written);
        }
        let timer = blocked.get_or_insert_with(|| Box::pin(sleep(limit())));
        ready!(timer.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

impl<S: AsyncRead + Unpin, F: Unpin> AsyncRead for WriteTimeout<S, F> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}
