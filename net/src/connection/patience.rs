//! The rules about slow peers. They get the time and the state of the memory, and say whether a connection has to end.
//!
//! Three things may not take forever: the rest of a request, memory for it, and answers that the peer does not read. The time
//! limit is [`ConnectionLimits::frame`](super::ConnectionLimits::frame). While memory is short, it is a fraction of that. A
//! connection with a slow request is also closed when another connection needs its memory ([`crate::budget::holders`]).

use std::time::Duration;

use tokio::time::Instant;

use crate::budget::Kept;
use crate::pool::BUFFER_BYTES;

/// While memory is short, the time limit is divided by this number.
const PRESSURE: u32 = 6;
/// For two checks, the time limit is divided by this number. If answers take too much memory, a peer that reads nothing for
/// this time is closed. If a connection has waited for memory this long, slow senders are closed.
const STALL: u32 = 150;
/// A connection checks the pace of an incoming request this many times within the time limit.
const LOOKS: u32 = 30;
/// A peer that sends or reads this many bytes within the time limit gets the same time again.
const PROGRESS_BYTES: usize = 4 * 1024;

/// What a connection waits for, if that may not take forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Watched {
    Nothing,
    /// The rest of a frame.
    Frame,
    /// Memory or a place for a frame.
    Memory,
    /// Answers that take memory, because a request before them is parked.
    Answers,
    /// Parked requests that keep much memory, or keep the connection from reading. They may wait for ever, unless others need
    /// that memory or the peer has left.
    Turn,
}

/// What the memory budget lacks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shortage {
    /// Requests wait for memory.
    pub(super) is_exhausted: bool,
    /// Answers that are not sent take too much of it.
    pub(super) is_clogged: bool,
}

/// How long a connection has waited.
#[derive(Debug)]
pub(super) struct Patience {
    limit: Duration,
    watched: Watched,
    /// The time from which `watched` counts, and the bytes received since then.
    since: Instant,
    received: usize,
}

impl Patience {
    pub(super) fn new(limit: Duration, now: Instant) -> Self {
        Self { limit, watched: Watched::Nothing, since: now, received: 0 }
    }

    pub(super) fn watched(&self) -> Watched {
        self.watched
    }

    /// A wait begins. Returns the time of its first check.
    pub(super) fn begin(&mut self, watched: Watched, now: Instant) -> Instant {
        (self.watched, self.since, self.received) = (watched, now, 0);
        now + self.period()
    }

    /// The wait is over.
    pub(super) fn end(&mut self) {
        self.watched = Watched::Nothing;
    }

    pub(super) fn received(&mut self, bytes: usize) {
        self.received += bytes;
    }

    /// The time between two checks.
    pub(super) fn period(&self) -> Duration {
        self.limit / if matches!(self.watched, Watched::Frame | Watched::Turn) { LOOKS } else { STALL }
    }

    /// The time of the check after this one. A turn can take days, so its checks become rare.
    pub(super) fn next_check(&self, now: Instant) -> Instant {
        match self.watched {
            Watched::Turn => now + now.duration_since(self.since).clamp(self.period(), self.limit),
            _ => now + self.period(),
        }
    }

    /// Returns the reason to end the connection, if it has waited too long.
    pub(super) fn check(&mut self, now: Instant, shortage: Shortage) -> Result<(), &'static str> {
        let waited = now.duration_since(self.since);
        let for_frame = if shortage.is_exhausted { self.limit / PRESSURE } else { self.limit };
        match self.watched {
            Watched::Frame if waited >= for_frame => {
                if self.received < PROGRESS_BYTES {
                    return Err("the rest of a request did not come in time");
                }
                (self.since, self.received) = (now, 0);
                Ok(())
            }
            Watched::Memory if waited >= self.limit => Err("there is no memory for a request"),
            Watched::Answers if shortage.is_clogged && waited >= self.limit / STALL => {
                Err("answers waited too long while memory was short")
            }
            _ => Ok(()),
        }
    }
}

/// The memory for which a connection may be closed: that of its `parked` requests, and the buffer of read ones that are `stuck`
/// behind them. 0 if it is too little to help others, as with a consumer's fetch.
pub(super) fn burden(parked: Kept, stuck: Option<usize>) -> usize {
    match stuck {
        Some(buffer) => parked.bytes + buffer,
        None if parked.bytes >= BUFFER_BYTES || parked.is_overdraft => parked.bytes,
        None => 0,
    }
}

/// Watches a peer that reads more slowly than the node sends.
#[derive(Debug)]
pub(super) struct SlowReader {
    window: Duration,
    next_check: Instant,
    /// The bytes that were not sent at the last check.
    unsent: usize,
}

impl SlowReader {
    pub(super) fn new(limit: Duration, now: Instant, unsent: usize) -> Self {
        Self { window: limit / STALL, next_check: now + limit / STALL, unsent }
    }

    pub(super) fn next_check(&self) -> Instant {
        self.next_check
    }

    /// Whether the peer has read next to nothing since the last check.
    pub(super) fn has_stalled(&mut self, now: Instant, unsent: usize) -> bool {
        self.next_check = now + self.window;
        std::mem::replace(&mut self.unsent, unsent) - unsent < PROGRESS_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);
    const EXHAUSTED: Shortage = Shortage { is_exhausted: true, is_clogged: false };
    const CLOGGED: Shortage = Shortage { is_exhausted: false, is_clogged: true };

    /// After how many milliseconds a connection ends whose peer sends so many bytes in each of them. `None`: not in two minutes.
    fn end_ms(watched: Watched, shortage: Shortage, bytes: usize) -> Option<u64> {
        let start = Instant::now();
        let mut patience = Patience::new(LIMIT, start);
        patience.begin(watched, start);
        (1..120_000).find(|ms| {
            patience.received(bytes);
            patience.check(start + Duration::from_millis(*ms), shortage).is_err()
        })
    }

    #[test]
    fn each_wait_has_its_limit() {
        let plenty = Shortage::default();
        assert_eq!(end_ms(Watched::Frame, plenty, 0), Some(30_000));
        assert_eq!(end_ms(Watched::Frame, EXHAUSTED, 0), Some(5_000));
        assert_eq!(end_ms(Watched::Frame, EXHAUSTED, 1), None, "a slow peer that goes on may stay");
        assert_eq!(end_ms(Watched::Memory, EXHAUSTED, 1), Some(30_000));
        assert_eq!(end_ms(Watched::Answers, plenty, 0), None);
        assert_eq!(end_ms(Watched::Answers, CLOGGED, 0), Some(200));
        assert_eq!(end_ms(Watched::Turn, EXHAUSTED, 0), None);
        assert_eq!(end_ms(Watched::Nothing, CLOGGED, 0), None);
    }

    #[test]
    fn small_parked_requests_alone_are_no_burden() {
        let kept = |bytes| Kept { bytes, is_overdraft: false };
        assert_eq!(burden(kept(BUFFER_BYTES - 1), None), 0);
        assert_eq!(burden(kept(BUFFER_BYTES), None), BUFFER_BYTES);
        assert_eq!(burden(kept(100), Some(BUFFER_BYTES)), BUFFER_BYTES + 100);
        assert_eq!(burden(Kept { bytes: 100, is_overdraft: true }, None), 100);
    }

    #[test]
    fn a_reader_is_judged_by_its_last_window() {
        let now = Instant::now();
        let mut reader = SlowReader::new(LIMIT, now, 100_000);
        assert!(!reader.has_stalled(now, 50_000));
        assert!(reader.has_stalled(now, 49_000));
    }
}
