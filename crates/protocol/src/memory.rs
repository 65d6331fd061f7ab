//! The one budget for large memory, which the whole process shares.
//!
//! Everything that can hold a whole batch or a long response has a [`Claim`], and asks it before each allocation: the
//! buffer of a request or response, a read from a segment, the decompressors, and the copiers and converters of batches.
//! Their callers need not do anything but handle the [`Shortage`], usually by trying again later.
//!
//! What is in use is measured, so work is refused only if it really does not fit. A measurement cannot see
//! memory that is about to be allocated, so a claim also counts until its owner has written to the memory.
//!
//! Invariants: two claims never count on the same bytes. Up to [`SMALL_BYTES`], a claim is free and cannot fail.
//! Without [`set_limit`], as in a client, no claim fails. Nobody waits for a claim whose owner waits for memory
//! ([`Retry`]).

#[cfg(feature = "server")]
pub mod long_response;
mod retry;

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

pub use self::retry::Retry;

/// Buffers of up to this size come out of the margin. Other limits bound how many there are.
pub const SMALL_BYTES: usize = 2 << 20;
/// The most that one system call may read from a file. The kernel cannot reclaim the cached pages of a read until it
/// has copied them all, so a larger read would need its size twice.
pub const READ_BYTES: usize = 1 << 20;
/// A claim grows by at least this much, because each measurement takes a few microseconds.
const STEP_BYTES: usize = 1 << 20;
/// This part of the limit is left for the program's code, the kernel and small buffers.
const MARGIN_PART: usize = 8;
/// Replication leaves a smaller margin, so that a follower can copy any batch that an equal leader has accepted.
const REPLICATION_MARGIN_PART: usize = 32;

static LEDGER: Mutex<Ledger> = Mutex::new(Ledger::UNLIMITED);
/// A copy of the ledger's limit, which responses read without waiting for a measurement.
static LIMIT_BYTES: AtomicUsize = AtomicUsize::new(usize::MAX);
/// See [`shortages`].
static SHORTAGES: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// See [`essential`].
    static IS_ESSENTIAL: Cell<bool> = const { Cell::new(false) };
    /// See [`with_free_bytes`].
    static PRETENDED_FREE_BYTES: Cell<usize> = const { Cell::new(usize::MAX) };
}

/// The memory of the process.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// The memory of the container or the machine.
    pub bytes: usize,
    /// Measures the bytes that the process uses. Where it returns `None`, only the claims count.
    pub in_use: fn() -> Option<usize>,
    /// Makes the allocator return freed memory, which is otherwise measured as in use.
    pub trim: fn(),
}

/// The memory that was asked for is not free.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("only {} MiB of memory are free", .free_bytes >> 20)]
pub struct Shortage {
    /// What a claim could have got.
    pub free_bytes: usize,
}

impl From<Shortage> for io::Error {
    fn from(shortage: Shortage) -> Self {
        Self::new(io::ErrorKind::OutOfMemory, shortage)
    }
}

#[derive(Debug)]
struct Ledger {
    limit: Limit,
    /// The number of claims above [`SMALL_BYTES`].
    claims: usize,
    /// The part of `claims` whose owners wait for more memory.
    waiting_claims: usize,
    claimed_bytes: usize,
    /// The part of `claimed_bytes` that may not have been written to yet.
    promised_bytes: usize,
}

impl Ledger {
    const UNLIMITED: Self = Self {
        limit: Limit { bytes: usize::MAX, in_use: || None, trim: || () },
        claims: 0,
        waiting_claims: 0,
        claimed_bytes: 0,
        promised_bytes: 0,
    };

    fn usable_bytes(&self, margin_part: usize) -> usize {
        self.limit.bytes - self.limit.bytes / margin_part
    }

    fn free_bytes(&self, margin_part: usize) -> usize {
        let measured = (self.limit.in_use)();
        let in_use = measured.map_or(self.claimed_bytes, |measured| measured + self.promised_bytes);
        self.usable_bytes(margin_part).saturating_sub(in_use).min(PRETENDED_FREE_BYTES.get())
    }

    /// Adds `more` bytes to a claim.
    fn grant(&mut self, claim: &mut Claim, more: usize) {
        self.claims += usize::from(claim.bytes == 0);
        self.claimed_bytes += more;
        self.promised_bytes += more;
        claim.bytes += more;
        claim.promised_bytes += more;
    }

    /// Notes that the owner has written to all of a claim's memory, so that measurements include it.
    fn end_promise(&mut self, claim: &mut Claim) {
        self.promised_bytes -= std::mem::take(&mut claim.promised_bytes);
    }

    fn set_waiting(&mut self, claim: &mut Claim, is_waiting: bool) {
        self.waiting_claims -= usize::from(claim.is_waiting);
        claim.is_waiting = is_waiting && claim.bytes > 0;
        self.waiting_claims += usize::from(claim.is_waiting);
    }

    fn working_claims(&self) -> usize {
        self.claims - self.waiting_claims
    }

    fn release(&mut self, claim: &mut Claim) {
        self.set_waiting(claim, false);
        self.end_promise(claim);
        self.claims -= usize::from(claim.bytes > 0);
        self.claimed_bytes -= std::mem::take(&mut claim.bytes);
    }
}

fn ledger() -> MutexGuard<'static, Ledger> {
    LEDGER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets the memory of the process.
pub fn set_limit(limit: Limit) {
    ledger().limit = limit;
    LIMIT_BYTES.store(limit.bytes, Ordering::Relaxed);
}

/// The memory of the container or the machine.
pub fn limit_bytes() -> usize {
    LIMIT_BYTES.load(Ordering::Relaxed)
}

/// The most that a claim could get if nothing else were in use.
pub fn usable_bytes() -> usize {
    ledger().usable_bytes(MARGIN_PART)
}

/// What a claim could get now. Only a claim keeps others from taking it.
pub fn free_bytes() -> usize {
    ledger().free_bytes(MARGIN_PART)
}

/// The number of large claims. While others have any, a shortage may pass.
pub fn claims() -> usize {
    ledger().claims
}

/// The number of large claims whose owners do not wait for memory. Only these are worth waiting for.
pub fn working_claims() -> usize {
    ledger().working_claims()
}

/// How many claims have failed so far. A change shows that some work needs memory.
pub fn shortages() -> usize {
    SHORTAGES.load(Ordering::Relaxed)
}

/// Runs work that a node cannot do without, such as loading its own state. Its claims count, but never fail.
pub fn essential<T>(work: impl FnOnce() -> T) -> T {
    let before = IS_ESSENTIAL.replace(true);
    let result = work();
    IS_ESSENTIAL.set(before);
    result
}

/// For tests: runs `work` as if no more than `bytes` were ever free.
pub fn with_free_bytes<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let before = PRETENDED_FREE_BYTES.replace(bytes);
    let result = work();
    PRETENDED_FREE_BYTES.set(before);
    result
}

/// The memory of one buffer or one task. Drop it when that memory is freed.
#[derive(Debug, Default)]
pub struct Claim {
    /// 0, or more than [`SMALL_BYTES`].
    bytes: usize,
    promised_bytes: usize,
    is_for_replication: bool,
    is_waiting: bool,
}

impl Claim {
    /// An empty claim.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty claim that may use most of the margin.
    pub fn for_replication() -> Self {
        Self { bytes: 0, promised_bytes: 0, is_for_replication: true, is_waiting: false }
    }

    /// Raises the claim to `total` bytes, for memory that is allocated gradually. The owner must write to them
    /// before it raises the claim again.
    #[inline]
    pub fn cover(&mut self, total: usize) -> Result<(), Shortage> {
        if total <= self.bytes.max(SMALL_BYTES) { Ok(()) } else { self.raise(total) }
    }

    /// Raises the claim to `total` bytes and calls `allocate`, which must write to what it allocates.
    #[inline]
    pub fn allocate<T>(&mut self, total: usize, allocate: impl FnOnce() -> T) -> Result<T, Shortage> {
        self.cover(total)?;
        let allocated = allocate();
        if self.promised_bytes > 0 {
            ledger().end_promise(self);
        }
        Ok(allocated)
    }

    /// Raises the claim to `total` bytes that the owner has already written to, whether or not they were free.
    #[inline]
    pub fn record(&mut self, total: usize) {
        if total > self.bytes.max(SMALL_BYTES) {
            let mut ledger = ledger();
            ledger.grant(self, total - self.bytes);
            ledger.end_promise(self);
        }
    }

    /// Tells other claimants whether the owner waits for more memory, and keeps this claim until then.
    #[inline]
    pub fn set_waiting(&mut self, is_waiting: bool) {
        if self.bytes > 0 && self.is_waiting != is_waiting {
            ledger().set_waiting(self, is_waiting);
        }
    }

    /// Ties the claim to its buffer, so that they end together.
    pub fn attach(self, buffer: Vec<u8>) -> Bytes {
        if self.bytes == 0 { buffer.into() } else { Bytes::from_owner(Claimed { buffer, _claim: self }) }
    }

    #[cold]
    fn raise(&mut self, total: usize) -> Result<(), Shortage> {
        let more = (total - self.bytes).max(STEP_BYTES);
        let margin_part = if self.is_for_replication { REPLICATION_MARGIN_PART } else { MARGIN_PART };

        let mut ledger = ledger();
        ledger.end_promise(self);
        if more > ledger.free_bytes(margin_part) {
            (ledger.limit.trim)();

            let free_bytes = ledger.free_bytes(margin_part);
            if more > free_bytes && !IS_ESSENTIAL.get() {
                SHORTAGES.fetch_add(1, Ordering::Relaxed);
                return Err(Shortage { free_bytes });
            }
        }

        ledger.grant(self, more);
        Ok(())
    }
}

impl Drop for Claim {
    #[inline]
    fn drop(&mut self) {
        if self.bytes > 0 {
            ledger().release(self);
        }
    }
}

struct Claimed {
    buffer: Vec<u8>,
    _claim: Claim,
}

impl AsRef<[u8]> for Claimed {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn ledger_of_128_mib(in_use: fn() -> Option<usize>) -> Ledger {
        Ledger { limit: Limit { bytes: 128 * MIB, in_use, trim: || () }, ..Ledger::UNLIMITED }
    }

    #[test]
    fn largest_default_request_is_usable_in_128_mib() {
        let ledger = ledger_of_128_mib(|| Some(0));
        let free_mib = [MARGIN_PART, REPLICATION_MARGIN_PART].map(|part| ledger.free_bytes(part) / MIB);
        assert_eq!(free_mib, [112, 124]);
    }

    #[test]
    fn claim_counts_until_a_measurement_can_see_it() {
        let (mut ledger, mut claim) = (ledger_of_128_mib(|| Some(12 * MIB)), Claim::new());
        ledger.grant(&mut claim, 60 * MIB);
        assert_eq!((ledger.free_bytes(MARGIN_PART) / MIB, ledger.claims), (40, 1));

        ledger.end_promise(&mut claim);
        assert_eq!((ledger.free_bytes(MARGIN_PART) / MIB, ledger.claims), (100, 1));

        ledger.release(&mut claim);
        assert_eq!(ledger.claims, 0);
    }

    #[test]
    fn without_measurements_a_claim_counts_until_it_is_released() {
        let (mut ledger, mut claim) = (ledger_of_128_mib(|| None), Claim::new());
        ledger.grant(&mut claim, 60 * MIB);
        ledger.end_promise(&mut claim);
        assert_eq!(ledger.free_bytes(MARGIN_PART) / MIB, 52);

        ledger.release(&mut claim);
        assert_eq!(ledger.free_bytes(MARGIN_PART) / MIB, 112);
    }

    #[test]
    fn claim_whose_owner_waits_is_not_worth_waiting_for() {
        let mut ledger = ledger_of_128_mib(|| None);
        let mut claims = [Claim::new(), Claim::new()];
        claims.iter_mut().for_each(|claim| ledger.grant(claim, 10 * MIB));

        ledger.set_waiting(&mut claims[0], true);
        assert_eq!(ledger.working_claims(), 1);
        ledger.set_waiting(&mut claims[1], true);
        assert_eq!(ledger.working_claims(), 0);

        claims.iter_mut().for_each(|claim| ledger.release(claim));
        assert_eq!((ledger.claims, ledger.waiting_claims), (0, 0));
    }

    #[test]
    fn only_small_and_essential_claims_succeed_without_free_memory() {
        with_free_bytes(0, || {
            assert_eq!(Claim::new().cover(SMALL_BYTES), Ok(()));
            assert_eq!(essential(|| Claim::new().cover(50 * MIB)), Ok(()));
            assert_eq!(Claim::new().cover(SMALL_BYTES + 1), Err(Shortage { free_bytes: 0 }));
        });
    }
}
