//! What the broker does when the memory for a large batch is not free ([`protocol::memory`]).

use std::fmt::Display;
use std::time::Duration;

use net::LogPause;
use protocol::ErrorCode;
use protocol::memory::{self, SMALL_BYTES};
use tokio::time::Instant;

/// How often work asks for its memory again, and the pause between two attempts. Together, they stay well
/// below the clients' request timeout.
const ATTEMPTS: u32 = 100;
const PAUSE: Duration = Duration::from_millis(100);

/// The wait of a request that reads a large batch. Between its attempts, it holds neither memory nor a thread.
#[derive(Default)]
pub(crate) struct MemoryWait {
    attempts: u32,
}

impl MemoryWait {
    /// Pauses before the next attempt. Returns false if the request has waited long enough.
    pub(crate) async fn pause(&mut self, work: &str, partition: &(impl Display + Sync)) -> bool {
        self.attempts += 1;
        if self.attempts > ATTEMPTS {
            warn(work, partition);
            return false;
        }

        tokio::time::sleep(PAUSE).await;
        true
    }
}

/// The error for a produced batch whose memory was not free. A Produce request cannot wait once it has begun, so
/// the producer is told to try again if other work holds large memory.
pub(crate) fn produce_error(request_bytes: usize, partition: &impl Display) -> ErrorCode {
    let own_claims = usize::from(request_bytes > SMALL_BYTES);
    if memory::claims() > own_claims {
        return ErrorCode::REQUEST_TIMED_OUT;
    }

    warn("accept a batch for", partition);
    ErrorCode::MESSAGE_TOO_LARGE
}

/// Logs that `work` has failed for lack of memory.
pub(crate) fn warn(work: &str, partition: &impl Display) {
    static WARNINGS: LogPause = LogPause::new();
    if WARNINGS.is_over(Instant::now()) {
        tracing::warn!(
            "Cannot {work} {partition}, because only {} MiB of the node's {} MiB of memory are free. Give the node more memory, \
             or use smaller batches",
            memory::free_bytes() >> 20,
            memory::limit_bytes() >> 20
        );
    }
}
