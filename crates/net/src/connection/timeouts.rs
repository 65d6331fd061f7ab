//! Decides when to close the connection of a slow peer, based on how long the connection has waited and on
//! the memory that it holds.
//!
//! The rest of a request, and the memory for it, must arrive within
//! [`ConnectionLimits::frame`](super::ConnectionLimits::frame). Memory may be held indefinitely unless it is
//! under [`Pressure`]. Then the peer must send or read at a minimum rate.
//!
//! Each timeout starts at the first periodic check that observes the wait, so a fast connection never reads
//! the clock for these timeouts.

use std::time::Duration;

use tokio::time::Instant;

use crate::budget::Pressure;

/// The minimum number of bytes that a peer must send per timeout period while a frame is incomplete. If that
/// many have arrived when the period ends, a new period begins. Otherwise the connection is closed.
const PROGRESS_BYTES: usize = 4 * 1024;
/// The fraction of the allowed time that a peer gets before it must show any progress.
const HEAD_START: f64 = 0.04;

/// What the first frame in the buffer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    Nothing,
    Bytes,
    Memory,
}

/// The memory pressure on a connection, and the progress of the transfer that holds the memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    pub(super) pressure: Pressure,
    /// The peer's progress in sending the frame or reading the responses, from 0 to 1.
    pub(super) done: f64,
}

/// How long a connection has waited.
#[derive(Debug)]
pub(super) struct Timeouts {
    limit: Duration,
    missing: Option<(Missing, Instant)>,
    /// The bytes received since the time in `missing`.
    received: usize,
    /// When the read buffer began to count against the budget.
    frame_since: Option<Instant>,
    /// When parked requests or unread responses began to count against the budget.
    retained_since: Option<Instant>,
}

impl Timeouts {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, missing: None, received: 0, frame_since: None, retained_since: None }
    }

    /// Returns the interval between checks while the connection's memory counts against the budget.
    pub(super) fn short_period(&self) -> Duration {
        self.limit / 150
    }

    /// Returns the interval between checks while the connection is waiting for bytes or memory, but holds too
    /// little to count against the budget.
    pub(super) fn long_period(&self) -> Duration {
        self.limit / 30
    }

    /// Returns how long a large request waits for free memory in the process. The allocator returns freed
    /// memory in that time, and the client is still waiting for the response.
    pub(super) fn memory_wait(&self) -> Duration {
        self.limit / 3
    }

    pub(super) fn received(&mut self, bytes: usize) {
        self.received = self.received.saturating_add(bytes);
    }

    /// Restarts the frame timeouts after a frame was handled, was granted its memory, or was paused by
    /// throttling. The wait so far was not the peer's fault.
    pub(super) fn frame_moved_on(&mut self) {
        (self.missing, self.frame_since) = (None, None);
    }

    /// Restarts the timeout for parked requests and unsent responses, after a parked request has completed or
    /// all responses have been sent.
    pub(super) fn responded(&mut self) {
        self.retained_since = None;
    }

    /// Returns the reason to end the connection, if its first frame has taken too long.
    pub(super) fn check_frame(
        &mut self,
        now: Instant,
        missing: Missing,
        held: Option<Held>,
    ) -> Result<(), &'static str> {
        match self.missing.filter(|(before, _)| *before == missing) {
            Some((_, since)) if now - since < self.limit => {}
            Some((Missing::Memory, _)) => return Err("no memory is available for the request"),
            Some((Missing::Bytes, _)) if self.received < PROGRESS_BYTES => {
                return Err("timed out waiting for the rest of a request");
            }
            _ => (self.missing, self.received) = (Some((missing, now)), 0),
        }

        let held = held.filter(|_| missing != Missing::Memory);
        keep_to_schedule(&mut self.frame_since, self.limit, now, held)
    }

    /// Returns the reason to end the connection, if its parked requests or responses have taken too long.
    pub(super) fn check_retained(&mut self, now: Instant, held: Option<Held>) -> Result<(), &'static str> {
        keep_to_schedule(&mut self.retained_since, self.limit, now, held)
    }
}

fn keep_to_schedule(
    since: &mut Option<Instant>,
    limit: Duration,
    now: Instant,
    held: Option<Held>,
) -> Result<(), &'static str> {
    let Some(Held { pressure, done }) = held else {
        *since = None;
        return Ok(());
    };

    let taken = now - *since.get_or_insert(now);
    let whole = match pressure {
        Pressure::None | Pressure::Some => return Ok(()),
        // Long enough for the largest request on a slow link, and shorter than the timeout of a request that
        // waits for memory.
        Pressure::Much => limit * 2 / 3,
        Pressure::High => limit / 6,
    };
    match taken >= whole.mul_f64(HEAD_START + done) {
        true => Err("other requests need the memory that this slow request holds"),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many milliseconds a connection ends whose peer sends so many bytes in each of them. `None`:
    /// not in two minutes.
    fn end_ms(missing: Missing, bytes: usize, held: impl Fn(u64) -> Option<Held>) -> Option<u64> {
        let (start, mut timeouts) = (Instant::now(), Timeouts::new(Duration::from_secs(30)));
        (0..120_000).find(|ms| {
            timeouts.received(bytes);
            timeouts.check_frame(start + Duration::from_millis(*ms), missing, held(*ms)).is_err()
        })
    }

    #[test]
    fn stalled_transfers_and_memory_waits_time_out() {
        assert_eq!(end_ms(Missing::Bytes, 0, |_| None), Some(30_000));
        assert_eq!(end_ms(Missing::Bytes, 1, |_| None), None, "a slow peer that goes on may stay");
        assert_eq!(end_ms(Missing::Memory, 1, |_| None), Some(30_000));
        assert_eq!(end_ms(Missing::Nothing, 0, |_| None), None);
    }

    #[test]
    fn progress_extends_the_transfer_deadline_under_memory_pressure() {
        let stalled = |missing, pressure, done| end_ms(missing, 1, |_| Some(Held { pressure, done }));
        assert_eq!(stalled(Missing::Bytes, Pressure::Some, 0.0), None);
        assert_eq!(stalled(Missing::Bytes, Pressure::High, 0.0), Some(200));
        assert_eq!(stalled(Missing::Bytes, Pressure::High, 0.5), Some(2_700));
        assert_eq!(stalled(Missing::Bytes, Pressure::Much, 0.0), Some(800));
        assert_eq!(stalled(Missing::Nothing, Pressure::Much, 1.0), Some(20_800));
        assert_eq!(stalled(Missing::Memory, Pressure::High, 0.0), Some(30_000), "the node is the slow one");
        let in_four_seconds =
            |ms| (ms < 4_000).then_some(Held { pressure: Pressure::High, done: ms as f64 / 4e3 });
        assert_eq!(end_ms(Missing::Bytes, 1, in_four_seconds), None);
    }
}
