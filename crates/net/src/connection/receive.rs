//! Reads from the socket into a buffer that grows as far as the memory allows.
//!
//! A large request first needs its turn in the [budget](crate::budget), and then a [`Claim`] for the
//! process's memory. If that does not become free, the batches of a Produce request that do not fit are discarded, and
//! the broker responds with errors for them.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use protocol::memory::{self, Claim, SMALL_BYTES};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::Instant;

use super::{Connection, IDLE_OUTBOX_BYTES, Wake};
use crate::LogPause;
use crate::budget::OWN_BYTES;
use crate::pool::BUFFER_BYTES;
use crate::service::Service;

impl<S: Service> Connection<S> {
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Wake>> {
        // Acquire a buffer only when the socket is readable, so that an idle connection holds none.
        if self.stream.poll_read_ready(cx)?.is_pending() {
            self.read.shrink();
            if self.out.is_empty() && self.out.memory() > IDLE_OUTBOX_BYTES {
                self.out.release();
            }
            return Poll::Pending;
        }

        while self.read.room().is_empty() {
            if !self.make_room(cx)? {
                return Poll::Pending;
            }
        }
        let room = self.read.room();
        // A pooled buffer can be large. Limit the read of a muted connection, so that `shrink` can return the
        // buffer to the pool.
        let is_muted = self.service.muted_until(&self.session).is_some();
        let most = if is_muted { room.len().min(OWN_BYTES) } else { room.len() };
        let mut room = ReadBuf::new(&mut room[..most]);

        match Pin::new(&mut self.stream).poll_read(cx, &mut room) {
            Poll::Ready(Ok(())) => {
                let bytes = room.filled().len();
                self.read.filled(bytes);
                self.timeouts.received(bytes);
                Poll::Ready(Ok(if bytes == 0 { Wake::EndOfStream } else { Wake::Read }))
            }
            Poll::Ready(Err(e)) => Poll::Ready(Err(e)),
            Poll::Pending => {
                self.read.shrink();
                Poll::Pending
            }
        }
    }

    /// Takes a step to make room in the read buffer. Returns false if the connection must wait for memory.
    fn make_room(&mut self, cx: &Context<'_>) -> io::Result<bool> {
        let frame = self.read.first_frame_bytes();
        if self.read.memory() < BUFFER_BYTES && self.frames.has_free_pass(0) {
            self.read.take_pooled();
        } else if self.read.memory() < OWN_BYTES {
            self.read.grow(OWN_BYTES)?;
        } else if self.read.is_discarding() {
            // The frame's size still includes batches that will be discarded, so the buffer grows in small
            // steps.
            self.read.grow(self.read.memory() + BUFFER_BYTES)?;
        } else {
            if self.granted < frame {
                if !self.frames.reserve(frame, cx.waker()) {
                    return Ok(false);
                }
                self.granted = frame;
                self.timeouts.frame_moved_on();
            }

            if frame > SMALL_BYTES {
                return self.grow_large(frame);
            }
            self.read.grow(frame)?;
        }
        Ok(true)
    }

    /// Grows the buffer if the rest of the frame fits in the process's memory. The periodic check retries a
    /// wait.
    #[cold]
    fn grow_large(&mut self, frame: usize) -> io::Result<bool> {
        // Only the next step is claimed, so that a slow peer keeps no more from others than it has sent. Asking
        // for the whole rest first avoids reading half of a frame that cannot be completed.
        let rest_fits = Claim::new().cover(frame.saturating_sub(self.read.memory())).is_ok();
        if rest_fits && self.read.grow(frame).is_ok() {
            self.short_since = None;
            self.read.set_waiting(false);
            return Ok(true);
        }

        // If all who hold large memory wait for more, one of them must give way.
        self.read.set_waiting(true);
        let own_claims = usize::from(self.read.memory() > SMALL_BYTES);
        let has_other_claims = memory::claims() > own_claims;
        let blocks_others = own_claims > 0 && has_other_claims && memory::working_claims() == 0;

        let now = Instant::now();
        let waited = now - *self.short_since.get_or_insert(now);
        if frame <= memory::usable_bytes() && waited < self.timeouts.memory_wait() && !blocks_others {
            // Give up the turn, so that requests that fit do not wait behind this one.
            self.granted = 0;
            return Ok(false);
        }

        let free_bytes = memory::free_bytes() + self.read.memory();
        static WARNINGS: LogPause = LogPause::new();
        if WARNINGS.is_over(now) {
            tracing::warn!(
                "Refusing a request of {frame} bytes from {}, because only {} MiB of the node's {} MiB of memory are free. \
                 Give the node more memory, or send smaller records",
                crate::dev::links::ends(self.stream.socket())?[0],
                free_bytes >> 20,
                memory::limit_bytes() >> 20
            );
        }

        self.short_since = None;
        self.read.set_waiting(false);
        self.timeouts.frame_moved_on();

        // While other work holds large memory, the producer should try again.
        let later_bytes = if has_other_claims { memory::usable_bytes() } else { 0 };

        // Some memory stays for the rest of the request, and for other connections.
        if self.read.discard_records(free_bytes / 8 * 7, later_bytes) {
            Ok(true)
        } else {
            Err(io::ErrorKind::OutOfMemory.into())
        }
    }
}
