//! Claims the memory for handling a large request, which can be many times its size.
//!
//! Produce requests are handled in place, and make their own claims.

use std::future::poll_fn;
use std::time::Duration;

use protocol::guard;
use protocol::memory::{self, Claim, SMALL_BYTES};
use protocol::request::HeaderView;
use protocol::versions::ApiKey;

use crate::service::{PendingResponse, RequestOutcome};
use crate::tasks::run_blocking;

/// A smaller request cannot take much more than the buffers that need no claim.
const LARGE_BYTES: usize = 128 * 1024;
/// A request's strings and bytes are copied for decoding, into the node's state, and into the response.
const COPIES: usize = 3;
/// A handler's state and response for an entry, such as a partition, are this many times the decoded entry.
const ENTRY_FACTOR: usize = 7;
/// The same for the bytes of an old request, which the guard does not know.
const OLD_REQUEST_FACTOR: usize = 32;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Calls `handle` if its memory is free. Otherwise the request waits while other work holds large memory, and then
/// its connection is closed.
#[inline]
pub(super) fn within_memory(
    frame: &mut [u8],
    handle: impl FnOnce(&mut [u8]) -> RequestOutcome,
) -> RequestOutcome {
    if frame.len() < LARGE_BYTES || frame.starts_with(&ApiKey::PRODUCE.to_be_bytes()) {
        return handle(frame);
    }

    match claim(frame) {
        Ok(claim) => match handle(frame) {
            RequestOutcome::Pending(response) => RequestOutcome::Pending(until_first_wait(claim, response)),
            RequestOutcome::Exclusive(response) => {
                RequestOutcome::Exclusive(until_first_wait(claim, response))
            }
            outcome => outcome,
        },
        Err(outcome) => outcome,
    }
}

#[cold]
fn claim(frame: &[u8]) -> Result<Claim, RequestOutcome> {
    // The service rejects a malformed request.
    let Ok(header) = HeaderView::parse(frame) else { return Ok(Claim::new()) };
    let checked =
        run_blocking(|| guard::check(header.api_key, header.api_version, &frame[header.body_start..]));

    let needed_bytes = match (checked, header.api_key) {
        // A broker cannot do without what the controller of ZooKeeper mode sends.
        (_, ApiKey::LEADER_AND_ISR | ApiKey::STOP_REPLICA | ApiKey::UPDATE_METADATA) => 0,
        (Ok(checked), _) => COPIES * frame.len() + ENTRY_FACTOR * checked.decoded_bytes,
        (Err(guard::GuardError::Unknown { .. }), _) => OLD_REQUEST_FACTOR * frame.len(),
        // The request is rejected, but may be copied before that.
        (Err(_), _) => frame.len(),
    };

    let mut claim = if header.api_key == ApiKey::FETCH { Claim::for_replication() } else { Claim::new() };
    let Err(shortage) = claim.cover(needed_bytes) else { return Ok(claim) };

    let may_fit_later =
        memory::claims() > usize::from(frame.len() > SMALL_BYTES) && needed_bytes < memory::usable_bytes();
    Err(match may_fit_later {
        true => RequestOutcome::Early(Box::pin(tokio::time::sleep(RETRY_BACKOFF))),
        false => RequestOutcome::Close(format!(
            "a request of {} bytes may need {} MiB, but {shortage}. Give the node more memory, or send smaller requests",
            frame.len(),
            needed_bytes >> 20
        )),
    })
}

/// Once a handler waits, it has allocated most of its memory, and measurements see that.
fn until_first_wait(claim: Claim, mut response: PendingResponse) -> PendingResponse {
    let mut claim = Some(claim);
    Box::pin(poll_fn(move |context| {
        let _claim = claim.take();
        response.as_mut().poll(context)
    }))
}
