//! A pool of read buffers. The first use of newly allocated memory is ten times slower than reusing a buffer.

use parking_lot::Mutex;

/// Size of a pooled buffer. It holds the five requests of 16 KiB that a Java producer has in flight by
/// default, so they share one read, one write, and one fetch of each follower. For a larger frame, the buffer
/// grows.
///
/// The size must stay below 128 KiB. For allocations of 128 KiB or more, `malloc` returns memory that starts
/// 16 bytes into a page, and on some AMD processors the kernel copies to such an address several times more
/// slowly.
pub(crate) const BUFFER_BYTES: usize = 120 * 1024;
/// A buffer larger than this is freed and does not return to the pool.
const KEEP_BYTES: usize = 2 * 1024 * 1024;
/// The pool holds at most this many bytes.
const POOL_BYTES: usize = 8 * 1024 * 1024;

struct Pool {
    buffers: Vec<Vec<u8>>,
    bytes: usize,
}

static POOL: Mutex<Pool> = Mutex::new(Pool { buffers: Vec::new(), bytes: 0 });

/// Takes a buffer. All of its bytes are initialised and may be overwritten.
pub(crate) fn take() -> Vec<u8> {
    let mut pool = POOL.lock();
    match pool.buffers.pop() {
        Some(buffer) => {
            pool.bytes -= buffer.len();
            buffer
        }
        None => {
            drop(pool);
            vec![0; BUFFER_BYTES]
        }
    }
}

/// Returns a buffer to the pool. The buffer is freed instead if it is too small or too large, or if the pool
/// is full.
pub(crate) fn put(buffer: Vec<u8>) {
    if buffer.len() < BUFFER_BYTES || buffer.len() > KEEP_BYTES {
        return;
    }
    let mut pool = POOL.lock();
    if pool.bytes + buffer.len() <= POOL_BYTES {
        pool.bytes += buffer.len();
        pool.buffers.push(buffer);
    }
}
