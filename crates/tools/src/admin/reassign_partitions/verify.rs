//! `kafka-reassign-partitions --verify`: reports the progress of reassignments, and clears their throttles.

use std::collections::BTreeMap;

use client::{Admin, TopicPartition};

use super::assignment::Assignment;
use super::execute::current_replicas;
use super::{moves, throttles};
use crate::java::exception::Thrown;
use crate::java::numbers::id_list;
use crate::output::screen;

/// Prints the state of each partition and of each replica that needs a certain directory.
pub(super) async fn verify(admin: &Admin, assignment: &Assignment, keeps_throttles: bool) -> Thrown<()> {
    let moving = admin.list_reassignments(None).await?;
    let current = current_replicas(admin, assignment).await?;
    screen::out("Status of partition reassignment:");
    let targets: BTreeMap<&TopicPartition, &Vec<i32>> =
        assignment.replicas.iter().map(|(p, ids)| (p, ids)).collect();
    for (partition, target) in targets {
        let current = current.get(partition).map(Vec::as_slice).unwrap_or_default();
        let settled = (!moving.contains_key(partition)).then_some(current);
        if settled.is_some_and(|current| current != target) {
            screen::mark_failed();
        }
        screen::out(state(partition, target, settled));
    }
    let replica_dirs = moves::find_dirs(admin, assignment.dirs.keys()).await?;
    let states =
        replica_dirs.iter().map(|(replica, dirs)| dirs.describe(replica, &assignment.dirs[*replica]));
    screen::out(states.collect::<Vec<_>>().join("\n"));
    let is_moving = !moving.is_empty() || replica_dirs.values().any(|dirs| !dirs.is_stationary());
    if is_moving || keeps_throttles { Ok(()) } else { throttles::clear(admin, assignment).await }
}

/// The state of a partition. `None`: its replicas are on the move.
fn state(partition: &TopicPartition, target: &[i32], current: Option<&[i32]>) -> String {
    match current {
        None => format!("Reassignment of partition {partition} is still in progress."),
        Some(current) if current == target => format!("Reassignment of partition {partition} is completed."),
        Some(current) => format!(
            "There is no active reassignment of partition {partition}, but replica set is {} rather than {}.",
            id_list(current),
            id_list(target)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reassignment_is_complete_only_with_replicas_in_the_planned_order() {
        let partition = TopicPartition::new("orders", 0);
        let state = |current| state(&partition, &[1, 2], current);
        assert_eq!(state(Some(&[1, 2])), "Reassignment of partition orders-0 is completed.");
        assert!(state(Some(&[2, 1])).ends_with("but replica set is 2,1 rather than 1,2."));
        assert!(state(None).ends_with("is still in progress."));
    }
}
