//! A new leader has all committed records.
//!
//! Source: LeaderCompleteness of the replication models.

use super::{Held, REMOVED};
use crate::cluster::{Key, World};

pub(super) fn check(world: &World, id: i32, key: Key, committed: &[Held]) {
    let lacks = lacks(world, id, key, committed);
    assert!(lacks.is_none(), "{key:?}: leader {id} lacks committed records: {lacks:?}");
}

/// Looks for a committed record that the replica lacks. Returns its offset, the committed record, and the
/// record that the replica has there instead, if any.
///
/// Only one offset is compared, because logs that agree on one record agree on all earlier ones. It is the
/// last committed offset, or the start of a gap in the replica's log if that is lower. Deleted records do not
/// count as missing.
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
