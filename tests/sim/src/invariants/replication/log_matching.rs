//! If two logs have a record with the same epoch at an offset, they have the same record there, and
//! the same records before it.
//!
//! Source: LogMatching of the replication models; KIP-101, KIP-279.

use super::Observed;
use crate::cluster::{Key, World};

/// A batch as it was first seen in any log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Written {
    next: i64,
    first: u64,
    /// The leader epoch of the preceding batch. `None` if no log has been seen with a preceding batch.
    before: Option<i32>,
}

pub(super) fn check(observed: &mut Observed, world: &World, id: i32, key: Key, from: i64) {
    let written = &mut observed.written;
    world.with_data_log(id, key, |log| {
        for batch in log.batches_from(from.max(log.start())) {
            let before = log.batch_before(batch.base).map(|before| before.epoch);
            let now = Written { next: batch.next, first: batch.first, before };
            let known = written.entry((key, batch.base, batch.epoch)).or_insert(now);
            // If a batch is the first in its log, the epoch of the preceding batch is unknown. Fill it in as
            // soon as any log has both batches.
            known.before = known.before.or(before);
            assert_eq!(
                *known,
                Written { before: before.or(known.before), ..now },
                "{key:?}: replica {id} has another batch of epoch {} at {}, or another epoch before it",
                batch.epoch,
                batch.base
            );
        }
    });
}
