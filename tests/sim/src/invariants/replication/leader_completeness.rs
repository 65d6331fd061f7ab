//! A new leader has all committed records.
//!
//! Source: LeaderCompleteness of the replication models.

use super::{Held, REMOVED};
use crate::cluster::{Key, World};

pub(super) fn check(world: &World, id: i32, key: Key, committed: &[Held]) {
    let lacks = lacks(world, id, key, committed);
    assert!(lacks.is_none(), "{key:?}: leader {id} lacks committed records: {lacks:?}");
}

/// Finds a committed record that the replica lacks, and returns its offset, the committed record and the replica's
/// record. Logs that agree on one record agree on all earlier ones, so it is enough to check the last committed offset,
/// or the first gap before it. Deleted records are exempt.
pub(super) fn lacks(
    world: &World,
    id: i32,
    key: Key,
    committed: &[Held],
) -> Option<(usize, Held, Option<Held>)> {
    let last = committed.len().checked_sub(1)?;
    let looked = world.with_data_log(id, key, |log| {
        let at = log.gap.map_or(last, |gap| last.min(gap as usize));
        let is_deleted = log.start() > at as i64 && log.end() > last as i64;
        (at, log.held(at as i64), is_deleted)
    });

    let (at, held, is_deleted) = looked.unwrap_or((last, None, false));
    (held.unwrap_or(REMOVED) != committed[at] && !is_deleted).then_some((at, committed[at], held))
}
