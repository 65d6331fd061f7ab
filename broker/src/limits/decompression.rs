//! Validating a produced batch requires decompressing it. This module limits how much of that work runs on
//! the threads that serve clients.
//!
//! A few KiB can expand to many MiB, and no field of a batch reliably gives the size. So the thread that
//! serves the connection decompresses only a small amount. If the batch is larger, its validation restarts as
//! blocking work, while another thread serves the other connections. The connection's next request also runs
//! as blocking work, if a slot is free.

use parking_lot::{Condvar, Mutex};
use protocol::batch::BatchHeader;
use protocol::compress::{Codec, DecompressError, is_slow_level};
use storage::validate::{self, CompressionType, ValidateArgs, ValidateError, Validated};

use crate::blocking::run_blocking;

/// The maximum decompression work for a batch that is validated inline, on the thread that serves the
/// connection.
///
/// This module measures work in bytes of decompressed lz4 or snappy, which run at 1 to 5 GB/s. Slower
/// operations count as more bytes, according to the weights below.
const INLINE_BYTES: usize = 1024 * 1024;
/// Once a connection has done this many bytes of decompression work, it yields to other connections before
/// its next request. This takes about as long as a few small requests.
const TURN_BYTES: usize = 128 * 1024;
/// Decompressing gzip or zstd takes this many times longer than decompressing lz4 or snappy.
const SLOW_CODEC_WEIGHT: usize = 3;
/// Each compressed byte of gzip or zstd counts as this many bytes of work. The input is counted because these
/// codecs can be slow to decode a block even if it produces no output.
const SLOW_INPUT_WEIGHT: usize = 16;

/// Limits how many large batches are decompressed at once.
///
/// A thread that needs a slot blocks until one is free, because a request cannot be parked once some of its
/// batches are appended. The wait is short: a slot is held only for computation, never for IO.
#[derive(Debug)]
pub(crate) struct DecompressionSlots {
    free: Mutex<usize>,
    freed: Condvar,
}

impl DecompressionSlots {
    pub(crate) fn new(slots: usize) -> Self {
        Self { free: Mutex::new(slots), freed: Condvar::new() }
    }

    /// Waits for a slot and calls `work`. Another thread serves the other connections meanwhile.
    fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        run_blocking(|| {
            let mut free = self.free.lock();
            self.freed.wait_while(&mut free, |free| *free == 0);
            *free -= 1;
            drop(free);

            let _slot = Slot(self);
            work()
        })
    }
}

/// A taken slot. It is freed on drop.
struct Slot<'a>(&'a DecompressionSlots);

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        *self.0.free.lock() += 1;
        self.0.freed.notify_one();
    }
}

/// The recent decompression work of one connection.
#[derive(Debug, Default)]
pub(crate) struct DecompressionBudget {
    /// The number of bytes that the connection has decompressed since it last yielded to other connections.
    /// Bytes that are slow to process, such as those of gzip or zstd, count several times.
    used: usize,
    is_heavy: bool,
}

impl DecompressionBudget {
    /// Whether the work for the last batch alone exceeded [`INLINE_BYTES`]. If so, the connection's next
    /// batch is probably just as expensive.
    pub(crate) fn is_heavy(&self) -> bool {
        self.is_heavy
    }

    /// Treats the next batch as heavy, so that it is validated in a slot without first being tried inline.
    pub(crate) fn expect_heavy(&mut self) {
        self.is_heavy = true;
    }

    /// Whether the connection must yield to others.
    pub(crate) fn is_spent(&self) -> bool {
        self.used >= TURN_BYTES
    }

    /// Resets the count of decompressed bytes after the connection has yielded to other connections.
    pub(crate) fn turn_ended(&mut self) {
        self.used = 0;
    }

    /// Calls [`validate::validate`]. If that is expensive, another thread serves the other connections in the
    /// meantime.
    pub(crate) fn validate(
        &mut self,
        records: &mut [u8],
        args: &ValidateArgs<'_>,
        slots: &DecompressionSlots,
    ) -> Result<Validated, ValidateError> {
        // If the batch looks cheap, validate it on this thread. If it then expands beyond `INLINE_BYTES`,
        // start again in a slot. Each batch gets the full `INLINE_BYTES`, without subtracting `self.used`. A
        // lower limit would cause more restarts, and each restart discards the bytes decompressed so far.
        let expected = expected_work(records, args.compression);
        let is_light = !self.is_heavy && self.used < INLINE_BYTES && expected <= INLINE_BYTES;
        let inline_args =
            ValidateArgs { max_decompressed_bytes: INLINE_BYTES.min(args.max_decompressed_bytes), ..*args };
        let inline_result = is_light.then(|| validate::validate(records, &inline_args));
        let validated = match inline_result {
            Some(Err(ValidateError::Decompress(DecompressError::TooLarge(INLINE_BYTES)))) => {
                slots.run(|| validate::validate(records, args))
            }
            Some(validated) => validated,
            None => slots.run(|| validate::validate(records, args)),
        };

        // Charge the work to the connection, weighted by the cost of the codec and of recompression.
        let reported = match &validated {
            Ok(Validated { rewritten: Some(batch), opened_bytes, .. }) => {
                opened_bytes.saturating_mul(codec_of(batch).map_or(1, rewrite_weight))
            }
            Ok(done) if matches!(done.first.codec(), Some(Codec::Gzip | Codec::Zstd)) => {
                done.opened_bytes.saturating_mul(SLOW_CODEC_WEIGHT)
            }
            Ok(done) => done.opened_bytes,

            // An error does not say how much was decompressed before it, so assume the worst.
            Err(_) if expected > 0 => usize::MAX,
            Err(_) => 0,
        };
        let work = reported.max(expected);
        self.used = self.used.saturating_add(work);
        self.is_heavy = work > INLINE_BYTES;
        validated
    }
}

/// Rewriting a record with this codec takes so many times longer than checking it.
fn rewrite_weight(codec: Codec) -> usize {
    match codec {
        Codec::None | Codec::Lz4 | Codec::Snappy => 8,
        Codec::Zstd => 16,
        Codec::Gzip => 48,
    }
}

fn codec_of(batch: &[u8]) -> Option<Codec> {
    BatchHeader::parse(batch).ok()?.codec()
}

/// Estimates the work for a batch from its header and size. Returns 0 if it needs neither decompression nor
/// compression.
fn expected_work(records: &[u8], topic: CompressionType) -> usize {
    let Some(source) = codec_of(records) else { return 0 };

    let weight = match (source, topic) {
        // If the topic has a slow compression level, treat every batch as heavy. That includes a batch that
        // already has the topic's codec, because it is compressed again if its offset deltas are not
        // consecutive.
        (_, CompressionType::Codec { codec, level: Some(level) }) if is_slow_level(codec, level) => {
            usize::MAX
        }
        (Codec::Gzip | Codec::Zstd, _) => SLOW_INPUT_WEIGHT,
        (_, CompressionType::Codec { codec, .. }) if codec != source => rewrite_weight(codec),
        (Codec::Lz4 | Codec::Snappy, _) => 1,
        (Codec::None, _) => 0,
    };
    records.len().saturating_mul(weight)
}

#[cfg(test)]
mod tests;
