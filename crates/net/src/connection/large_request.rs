//! Claims the memory for handling a large request, which can be many times its size.
//!
//! Produce requests are handled in place, and make their own claims.

use std::future::poll_fn;
use std::time::Duration;

use protocol::guard;
use protocol::memory::{self, Claim, Retry, Shortage};
use protocol::request::HeaderView;
use protocol::versions::ApiKey;

use crate::service::{PendingResponse, RequestOutcome};
use crate::tasks::run_blocking;

/// A smaller request cannot take much more than the buffers that need no claim.
const LARGE_BYTES: usize = 128 * 1024;
/// Handling an old request, which the guard does not know, takes at most this many times its size.
const OLD_REQUEST_FACTOR: usize = 32;

/// The memory for handling a request is not free.
pub(super) struct Unclaimed {
    needed_bytes: usize,
    shortage: Shortage,
}

/// Calls `handle` if its memory is free.
#[inline]
pub(super) fn within_memory(
    frame: &mut [u8],
    handle: impl FnOnce(&mut [u8]) -> RequestOutcome,
) -> Result<RequestOutcome, Unclaimed> {
    if frame.len() < LARGE_BYTES || frame.starts_with(&ApiKey::PRODUCE.to_be_bytes()) {
        return Ok(handle(frame));
    }

    let claim = claim(frame)?;
    Ok(match handle(frame) {
        RequestOutcome::Pending(response) => RequestOutcome::Pending(until_first_wait(claim, response)),
        RequestOutcome::Exclusive(response) => RequestOutcome::Exclusive(until_first_wait(claim, response)),
        outcome => outcome,
    })
}

#[cold]
fn claim(frame: &[u8]) -> Result<Claim, Unclaimed> {
    // The service rejects a malformed request.
    let Ok(header) = HeaderView::parse(frame) else { return Ok(Claim::new()) };
    let checked =
        run_blocking(|| guard::check(header.api_key, header.api_version, &frame[header.body_start..]));

    let needed_bytes = match (checked, header.api_key) {
        // A broker cannot do without what the controller of ZooKeeper mode sends.
        (_, ApiKey::LEADER_AND_ISR | ApiKey::STOP_REPLICA | ApiKey::UPDATE_METADATA) => 0,
        // Bytes after the body are ignored, but they are copied with the frame.
        (Ok(checked), _) => checked.handling_bytes() + (frame.len() - checked.body_len),
        (Err(guard::GuardError::Unknown { .. }), _) => OLD_REQUEST_FACTOR * frame.len(),
        // The request is rejected, but may be copied before that.
        (Err(_), _) => frame.len(),
    };

    let mut claim = if header.api_key == ApiKey::FETCH { Claim::for_replication() } else { Claim::new() };
    claim.cover(needed_bytes).map_err(|shortage| Unclaimed { needed_bytes, shortage })?;
    Ok(claim)
}

impl Unclaimed {
    /// Returns the pause before the next attempt, or the reason to close the connection.
    pub(super) fn next_pause(&self, retry: &mut Retry, request_bytes: usize) -> Result<Duration, String> {
        let Self { needed_bytes, shortage } = self;
        retry.next_pause().filter(|_| *needed_bytes < memory::usable_bytes()).ok_or_else(|| {
            format!(
                "a request of {request_bytes} bytes may need {} MiB, but {shortage}. Give the node more memory, or send smaller \
                 requests",
                needed_bytes >> 20
            )
        })
    }
}

/// Once a handler waits, it has allocated most of its memory, and measurements see that.
fn until_first_wait(claim: Claim, mut response: PendingResponse) -> PendingResponse {
    let mut claim = Some(claim);
    Box::pin(poll_fn(move |context| {
        let _claim = claim.take();
        response.as_mut().poll(context)
    }))
}
