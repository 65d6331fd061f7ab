//! Schedules Produce requests before version 3. Their records must be converted to batches, which is slow. To
//! limit how many conversions run at a time, each request must first take one of a fixed number of slots.

use net::RequestOutcome;

use super::Received;
use crate::blocking::run_blocking;
use crate::connection_state::Produced;
use crate::context::Context;
use crate::limits::conversion::are_light;
use crate::verification::permits::Permit;

/// Calls `handle` as blocking work if a decompression slot is free. Otherwise the request waits for a slot,
/// unless it is cheap to convert.
#[cold]
pub(super) fn run_in_slot<'a>(
    ctx: &Context,
    received: Received<'a>,
    produced: &mut Produced,
    handle: impl FnOnce(Received<'a>, &mut Produced) -> RequestOutcome,
) -> RequestOutcome {
    let wait = match ctx.decompressors.take() {
        Ok(_slot) => return run_blocking(|| handle(received, produced)),
        Err(freed) => RequestOutcome::Early(Box::pin(freed)),
    };

    // All slots for decompression are busy. An expensive request must wait for one. A request that is cheap
    // to convert can use one of the separate conversion slots instead.
    if produced.decompression.is_heavy() {
        return wait;
    }
    ctx.converters.run(|| {
        if is_light(&received, produced) {
            return handle(received, produced);
        }

        // The request is handled again every time a decompression slot becomes free. Remember that it is
        // expensive, so that those attempts skip `is_light`.
        produced.decompression.expect_heavy();
        wait
    })
}

/// Whether the request is cheap to convert. Partitions that the client may not write are ignored.
fn is_light(received: &Received<'_>, produced: &Produced) -> bool {
    let mut permits = produced.permits.iter().flat_map(|permits| &permits.each);
    let partitions = received.request.topics.iter().flat_map(|topic| &topic.partitions);
    let allowed = partitions.filter(|_| !matches!(permits.next(), Some(Permit::Forbidden(_))));
    let sets = allowed.filter_map(|partition| received.frame.get(partition.records.clone()?));
    are_light(sets, received.frame.len())
}
