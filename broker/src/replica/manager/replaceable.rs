//! Replaces the lost log of a replica that the controller is waiting to elect.
//!
//! Suppose that all replicas have crashed, this replica was the last leader, and its log directory is gone.
//! The controller can elect only this replica, so the partition stays offline until the replica has a log.
//!
//! If `min.insync.replicas` is greater than 1, every committed record was also written to another replica. So
//! this replica gets a new, empty log once so many other replicas are alive, on their old disks, that one of
//! them must have all committed records ([`enough_others`]). It is then elected, finds the replica with the most records, and
//! hands the leadership over to that replica ([`crate::replica::recovery`]).
//!
//! If `min.insync.replicas` is 1, the lost log may have had the only copy of some committed records, so it is
//! not replaced this way.

use metadata::partition::{NO_LEADER, PartitionRegistration};

use crate::replica::manager::ReplicaManager;

/// Whether the partition has no leader, and the controller can elect no replica other than the one on
/// `node_id`.
pub(super) fn is_awaited(state: &PartitionRegistration, node_id: i32) -> bool {
    let last = match (&state.isr[..], &state.elr[..]) {
        ([], []) => &state.last_known_elr,
        _ => &state.isr,
    };
    state.leader == NO_LEADER && *last == [node_id]
}

/// How many other replicas must be alive to guarantee that at least one of them has every committed record.
/// `None` if no number is enough: if `min_isr` or `replicas` is 1, this replica may have had the only copy of
/// a record.
fn enough_others(replicas: usize, min_isr: usize) -> Option<usize> {
    let min_isr = min_isr.min(replicas);
    (min_isr > 1).then(|| replicas - min_isr + 1)
}

impl ReplicaManager {
    /// Whether a replica whose log directory is missing may get a new log, because other live brokers have
    /// its records.
    pub(super) fn is_replaceable(&self, state: &PartitionRegistration, min_isr: usize) -> bool {
        if !is_awaited(state, self.node_id) {
            return false;
        }
        let Some(enough) = enough_others(state.replicas.len(), min_isr) else { return false };

        let image = self.shared.metadata.image();
        let has_its_disk = |id: &&i32| {
            let known = image.cluster.broker(**id).zip(state.directory(**id));
            known.is_some_and(|(broker, dir)| !broker.fenced && broker.has_online_directory(dir))
        };
        let others = state.replicas.iter().filter(|id| **id != self.node_id);
        others.filter(has_its_disk).count() >= enough
    }

    /// Whether any replica whose log directory is missing can now get a new log. That becomes possible when
    /// enough other brokers have started.
    pub(super) fn has_replaceable(&self) -> bool {
        let image = self.shared.metadata.image();
        let without_dir = self.unavailable.lock().without_dir();
        without_dir.into_iter().any(|(topic, partition)| {
            let Some(topic) = image.topics.by_id(topic) else { return false };
            let min_isr = || self.settings.topic(&image, &topic.name).min_insync_replicas();
            let state = topic.partition(partition).filter(|state| is_awaited(state, self.node_id));
            state.is_some_and(|state| self.is_replaceable(state, min_isr()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaderless_partition_waits_for_its_only_electable_replica() {
        let is_awaited = |leader: i32, isr: &[i32], elr: &[i32], last_known_elr: &[i32]| {
            let [isr, elr, last_known_elr] = [isr, elr, last_known_elr].map(<[i32]>::to_vec);
            let state = PartitionRegistration { leader, isr, elr, last_known_elr, ..Default::default() };
            super::is_awaited(&state, 1)
        };
        assert!(is_awaited(NO_LEADER, &[1], &[], &[]));
        assert!(is_awaited(NO_LEADER, &[], &[], &[1]));
        assert!(!is_awaited(1, &[1], &[], &[]), "it leads already");
        assert!(!is_awaited(NO_LEADER, &[], &[2], &[1]), "another replica can be elected");
        assert!(!is_awaited(NO_LEADER, &[], &[], &[2]));
    }

    #[test]
    fn min_isr_determines_how_many_live_replicas_are_needed_to_replace_a_lost_log() {
        let wanted =
            [((1, 1), None), ((3, 1), None), ((2, 2), Some(1)), ((3, 2), Some(2)), ((3, 9), Some(1))];
        for ((replicas, min_isr), enough) in wanted {
            assert_eq!(enough_others(replicas, min_isr), enough, "{replicas} replicas, {min_isr} in sync");
        }
    }
}
