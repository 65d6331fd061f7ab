//! Reads request bodies and writes responses with timeouts. hyper has a timeout only for request headers.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Incoming};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::memory::{Lease, Pace};
use super::pool::PoolEntry;
use crate::problem::Problem;

/// Reads a body of up to `limit` bytes, after reserving the memory for it.
pub(super) async fn read_body(
    entry: &PoolEntry,
    body: &mut Incoming,
    limit: usize,
) -> Result<(Vec<u8>, Lease), Problem> {
    let too_large = || Problem::new(413, format!("the request body must not exceed {limit} bytes"));
    let (budget, declared) = (&entry.memory().received, body.size_hint());
    if declared.lower() > limit as u64 {
        return Err(too_large());
    }

    // Without a declared length, reserve the maximum. The lease shrinks to the actual size at the end.
    let lease = budget.take(declared.exact().map_or(limit, |bytes| bytes as usize)).await;
    let (mut bytes, mut pace) = (Vec::with_capacity(declared.lower() as usize), Pace::default());
    poll_fn(|cx| {
        while let Poll::Ready(frame) = Pin::new(&mut *body).poll_frame(cx) {
            let Some(frame) = frame else { return Poll::Ready(Ok(())) };
            let frame =
                frame.map_err(|error| Problem::new(400, format!("the body cannot be read: {error}")))?;
            let data = frame.into_data().unwrap_or_default();
            if bytes.len() + data.len() > limit {
                return Poll::Ready(Err(too_large()));
            }
            pace.bytes += data.len();
            bytes.extend_from_slice(&data);
        }
        // Enforce the minimum rate only if the last read emptied the socket. While the socket has unread
        // bytes, the server is the slow side, not the client.
        ready!(pace.poll_timeout(cx, budget.is_contended() && entry.is_drained.load(Ordering::Relaxed)));
        Poll::Ready(Err(Problem::new(408, "the request body was sent too slowly")))
    })
    .await?;

    // Shrinking a lease always succeeds.
    let lease = budget.try_resize(lease, bytes.len()).unwrap_or_default();
    Ok((bytes, lease))
}

/// The socket of a connection, with a write timeout.
pub(super) struct Socket<'a> {
    entry: &'a PoolEntry,
    pace: Pace,
}

impl<'a> Socket<'a> {
    pub(super) fn of(entry: &'a PoolEntry) -> Self {
        Self { entry, pace: Pace::default() }
    }

    fn or_timeout<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            return polled;
        }
        ready!(self.pace.poll_timeout(cx, self.entry.memory().responses.is_contended()));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client reads its response too slowly")))
    }
}

impl AsyncRead for Socket<'_> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut *self.entry.connection.lock()).poll_read(cx, buf);
        self.entry.is_drained.store(buf.remaining() > 0, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for Socket<'_> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut *self.entry.connection.lock()).poll_write_vectored(cx, parts);
        let written = ready!(self.or_timeout(cx, polled))?;
        self.pace.bytes += written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut *self.entry.connection.lock()).poll_flush(cx);
        ready!(self.or_timeout(cx, polled))?;
        self.pace = Pace::default();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut *self.entry.connection.lock()).poll_shutdown(cx);
        self.or_timeout(cx, polled)
    }
}
