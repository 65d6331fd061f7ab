//! After the failures have ended, all replicas of a partition have exactly the committed records, each record once, and
//! all nodes have the same metadata.
//!
//! Source: the liveness property that the metadata converges, and these properties that the cluster tests
//! check from a client's view:
//! - P3: an offset has the same value for every reader.
//! - P19: acknowledged changes of topics are never lost.
//! - P20: after all faults are repaired, all replicas have the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use metadata::MetadataImage;
use metadata::partition::PartitionRegistration;

use super::{Held, REMOVED};
use crate::cluster::{DataLog, Key, World};

/// Describes the first disagreement; `None` if the cluster has converged.
pub(super) fn difference<'a>(
    world: &World,
    image: &MetadataImage,
    registrations: impl Iterator<Item = (Key, &'a PartitionRegistration)>,
    committed: impl Fn(Key) -> &'a [Held],
) -> Option<String> {
    let knows = |id: &i32| world.image(*id).is_some_and(|known| known.provenance == image.provenance);
    if let Some(behind) = world.node_ids().into_iter().find(|id| !knows(id)) {
        return Some(format!("node {behind} has other metadata"));
    }
    if let Some(difference) = world.difference_to_znodes() {
        return Some(difference);
    }

    for (key, registration) in registrations {
        let committed = committed(key);
        for id in &registration.replicas {
            let differs = world.with_data_log(*id, key, |log| first_difference(log, committed));
            if let Some(offset) = differs.unwrap_or(Some(0)) {
                let all = committed.len();
                return Some(format!(
                    "{key:?}: replica {id} has another record at {offset}; {all} records are committed"
                ));
            }
        }
    }
    None
}

fn first_difference(log: &DataLog, committed: &[Held]) -> Option<i64> {
    let mut records = log.records_from(log.start());
    let offsets = log.start()..;
    for (offset, known) in offsets.zip(committed.iter().skip(log.start() as usize)) {
        if *known != REMOVED && records.next() != Some((offset, *known)) {
            return Some(offset);
        }
    }

    let has_more = records.next().is_some() || log.end() != committed.len() as i64;
    has_more.then_some(committed.len() as i64)
}

pub(super) fn check_images(world: &World, image: &MetadataImage) {
    for id in world.node_ids() {
        let known = world.image(id).expect("all nodes run at the end");
        assert_eq!(&*known, image, "node {id}: other metadata at the same offset");
    }
}

/// Checks that no record is committed twice. Deleted records are exempt: the leader may forget their producer, and then
/// accept a retry as new.
pub(super) fn check_once(committed: &BTreeMap<Key, Vec<Held>>, deleted: &BTreeMap<Key, i64>) {
    let mut seen = BTreeSet::new();
    for (key, records) in committed {
        let deleted_to = deleted.get(key).copied().unwrap_or(0);
        for (_, id) in records.iter().skip(deleted_to as usize).filter(|held| **held != REMOVED) {
            assert!(seen.insert(*id), "{key:?}: record {id} exists twice");
        }
    }
}
