//! Lets Produce requests wait for a stalled (currently unresponsive) log directory without blocking a thread.

use std::sync::Arc;

use net::{Outbox, RequestOutcome};

use super::{ProduceRequest, Received, find, handle, undecodable};
use crate::connection_state::Produced;
use crate::context::Context;
use crate::replica::partition::Partition;
use crate::replica::stall_detector::HUNG_AFTER;

/// Parks a Produce request while one of its partitions is in a stalled directory. Returns `None`
/// if it does not have to wait. Later requests on the same connection wait too, as in Kafka.
pub(super) fn wait(
    ctx: &Arc<Context>,
    received: &Received<'_>,
    produced: &mut Produced,
) -> Option<RequestOutcome> {
    if !ctx.replicas.stall_detector().any_stalled() {
        return None;
    }

    let Received { header, frame, request, listener } = received;
    let named = request.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (&t.topic, p.index)));
    let found = named.filter_map(|(topic, index)| find(ctx, topic, index).ok());
    let stalled: Vec<_> = found.filter(|partition| must_wait(partition)).collect();
    if stalled.is_empty() {
        return None;
    }

    // Close the connection instead of waiting if the directory has been stalled for `HUNG_AFTER`, and waiting
    // requests already use much of the memory budget. The remaining memory is needed for requests to the
    // healthy disks.
    let hangs = |partition: &Arc<Partition>| partition.stalled_for() >= HUNG_AFTER;
    if ctx.bounds.memory.is_much_retained() && stalled.iter().any(hangs) {
        return Some(RequestOutcome::Close(
            "a log directory is not responding, and request memory is low".to_owned(),
        ));
    }

    // Copy the request out of the connection's buffer, and parse it again when the directory responds.
    let ctx = ctx.clone();
    let header = (*header).clone();
    let mut frame = frame.to_vec();
    let listener = Arc::clone(listener);
    let mut produced = Produced { permits: produced.permits.take(), ..Produced::default() };
    Some(RequestOutcome::Exclusive(Box::pin(async move {
        ctx.replicas
            .stall_detector()
            .wait_until(|| !stalled.iter().any(|partition| must_wait(partition)))
            .await;

        let mut out = Outbox::new();
        let outcome = match ProduceRequest::read(&header, &frame) {
            None => undecodable(&header),
            Some(request) => {
                let received = Received { header: &header, frame: &mut frame, request, listener: &listener };
                // Another directory may have stalled meanwhile.
                match wait(&ctx, &received, &mut produced) {
                    Some(next_wait) => next_wait,
                    None => handle(&ctx, received, &mut produced, &mut out),
                }
            }
        };

        // Normally the connection wakes the waiting fetches after the appends. But these appends were
        // recorded in this task's own `produced`, which the connection cannot see, so wake the fetches here.
        // Then free the copy of the request before waiting for replication.
        produced.appended_partitions.iter().for_each(|partition| partition.waiters.appended());
        drop(frame);
        match outcome {
            RequestOutcome::Responded | RequestOutcome::NoResponse => Some(out),
            RequestOutcome::Pending(pending)
            | RequestOutcome::Exclusive(pending)
            | RequestOutcome::Last(pending) => pending.await,
            RequestOutcome::Early(_) => None,
            RequestOutcome::Close(reason) => {
                tracing::info!("closing a connection: {reason}");
                None
            }
        }
    })))
}

/// Whether the request should wait because the partition's log directory is stalled but has not failed.
fn must_wait(partition: &Partition) -> bool {
    partition.is_stalled() && !partition.is_offline()
}
