//! An incremental fetch session (KIP-227): the broker remembers the partitions, and a request lists only
//! changes. No IO.
//!
//! Invariant: after a failure, the next request is a full fetch, because the broker's state is unknown.

use std::sync::Arc;

use uuid::Uuid;

use super::positions::FetchTarget;
use crate::partition::TopicPartition;

/// The state of a partition that was last sent to the broker, and that its session therefore remembers.
#[derive(Debug)]
struct SentPartition {
    partition: Arc<TopicPartition>,
    topic_id: Uuid,
    fetch_offset: i64,
    leader_epoch: i32,
    last_fetched_epoch: i32,
}

impl SentPartition {
    fn new(target: &FetchTarget) -> Self {
        Self {
            partition: target.requested.partition.clone(),
            topic_id: target.topic,
            fetch_offset: target.offset,
            leader_epoch: target.leader_epoch,
            last_fetched_epoch: target.last_epoch,
        }
    }

    fn is_for(&self, partition: &Arc<TopicPartition>) -> bool {
        // Most partitions stay in the session, and comparing pointers is faster than comparing names.
        Arc::ptr_eq(&self.partition, partition) || self.partition == *partition
    }

    fn has_position_of(&self, target: &FetchTarget) -> bool {
        self.fetch_offset == target.offset
            && self.leader_epoch == target.leader_epoch
            && self.last_fetched_epoch == target.last_epoch
    }
}

/// The consumer's side of its fetch session with one broker.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The session id, or 0 if there is no session.
    id: i32,
    /// The session epoch of the next request. Epoch 0 is a full fetch, which starts a new session.
    epoch: i32,
    /// The partitions that the broker's session holds, in sorted order.
    sent: Vec<SentPartition>,
}

/// The part of a Fetch request that depends on the session.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub(super) id: i32,
    pub(super) epoch: i32,
    /// The indexes in `wanted` of the new and changed partitions, which the request must list.
    pub(super) updated: Vec<usize>,
    /// The partitions to remove from the session, with their topic ids.
    pub(super) forgotten: Vec<(Arc<TopicPartition>, Uuid)>,
    /// Whether topics are identified by id rather than by name. All requests of a session must agree on this.
    pub(super) has_ids: bool,
}

impl Session {
    /// The session id, or `None` if the broker has not created a session.
    pub(super) fn id(&self) -> Option<i32> {
        Some(self.id).filter(|id| *id != 0)
    }

    /// Whether the next request continues a session.
    pub(super) fn is_incremental(&self) -> bool {
        self.epoch != 0
    }

    /// Computes what the next request must contain to fetch all of `targets`, which is sorted by partition.
    pub(super) fn next(&mut self, targets: &[FetchTarget]) -> Changes {
        // Switching between topic names and topic ids requires a new session.
        let has_ids = targets.iter().all(|target| !target.topic.is_nil());
        if has_ids != self.sent.iter().all(|sent| !sent.topic_id.is_nil()) {
            self.failed();
        }

        // A full fetch lists every partition, so it ignores what was sent before.
        let before = std::mem::replace(&mut self.sent, targets.iter().map(SentPartition::new).collect());
        let is_incremental = self.is_incremental();
        let mut before = before.into_iter().filter(|_| is_incremental).peekable();

        // Both lists are sorted, so one pass finds the removed, new and changed partitions.
        let mut changes = Changes { id: self.id, epoch: self.epoch, has_ids, ..Changes::default() };
        for (at, target) in targets.iter().enumerate() {
            let name = &target.requested.partition;
            while let Some(old) = before.next_if(|old| !old.is_for(name) && old.partition < *name) {
                changes.forgotten.push((old.partition, old.topic_id));
            }

            match before.next_if(|old| old.is_for(name)) {
                // The topic was recreated. A new session is simpler than tracking both topic ids.
                Some(old) if old.topic_id != target.topic => {
                    self.epoch = 0;
                    let updated = (0..self.sent.len()).collect();
                    return Changes { epoch: 0, updated, forgotten: Vec::new(), ..changes };
                }
                Some(old) if old.has_position_of(target) => {}
                _ => changes.updated.push(at),
            }
        }

        changes.forgotten.extend(before.map(|old| (old.partition, old.topic_id)));
        changes
    }

    /// Records a response without a top-level error. `id` is the session id in that response.
    pub(super) fn on_response(&mut self, id: i32) {
        self.epoch = match id {
            // The broker did not create a session, for example because its session cache is full.
            0 => 0,
            _ => self.epoch.checked_add(1).unwrap_or(1),
        };
        self.id = id;
    }

    /// Records a failed request. The next request is a full fetch, which replaces any existing session.
    pub(super) fn failed(&mut self) {
        self.epoch = 0;
    }

    /// Records that the broker does not know the session.
    pub(super) fn is_gone(&mut self) {
        self.id = 0;
        self.epoch = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::super::positions::RequestedPartition;
    use super::*;

    fn wanted(positions: &[(i32, i64)]) -> Vec<FetchTarget> {
        let target = |(index, offset): &(i32, i64)| {
            let partition = Arc::new(TopicPartition::new("orders", *index));
            let (requested, topic) =
                (RequestedPartition { partition, position_version: 1 }, Uuid::from_u128(1));
            FetchTarget {
                requested,
                topic,
                offset: *offset,
                leader_epoch: 3,
                last_epoch: 3,
                max_wait: None,
                max_bytes: 1,
                is_from_follower: false,
                has_rack: true,
            }
        };
        positions.iter().map(target).collect()
    }

    /// Returns the session epoch of the next request, its updated partitions and its forgotten partitions.
    fn next(session: &mut Session, positions: &[(i32, i64)]) -> (i32, Vec<i32>, Vec<i32>) {
        let wanted = wanted(positions);
        let changes = session.next(&wanted);
        let updated = changes.updated.iter().map(|at| wanted[*at].requested.partition.partition).collect();
        (changes.epoch, updated, changes.forgotten.iter().map(|(name, _)| name.partition).collect())
    }

    #[test]
    fn incremental_fetch_lists_only_changed_partitions() {
        let mut session = Session::default();
        assert_eq!(next(&mut session, &[(0, 5), (1, 7)]), (0, vec![0, 1], vec![]));
        session.on_response(42);
        assert_eq!(next(&mut session, &[(0, 5), (1, 9), (2, 0)]), (1, vec![1, 2], vec![]));
        session.on_response(42);
        assert_eq!(next(&mut session, &[(0, 5), (2, 0)]), (2, vec![], vec![1]));
        session.on_response(42);
        assert_eq!(next(&mut session, &[(0, 5), (1, 9), (2, 0)]), (3, vec![1], vec![]));
    }

    #[test]
    fn changed_topic_id_starts_a_new_fetch_session() {
        for (id, has_ids) in [(2, true), (0, false)] {
            let mut session = Session::default();
            next(&mut session, &[(0, 5), (1, 7), (2, 0)]);
            session.on_response(42);
            let mut wanted = wanted(&[(1, 7), (2, 0)]);
            wanted.iter_mut().for_each(|wanted| wanted.topic = Uuid::from_u128(id));
            let all = Changes { id: 42, epoch: 0, updated: vec![0, 1], forgotten: Vec::new(), has_ids };
            assert_eq!(session.next(&wanted), all);
        }
    }

    #[test]
    fn failed_fetch_is_followed_by_a_full_fetch() {
        let mut session = Session::default();
        next(&mut session, &[(0, 5), (1, 7)]);
        session.on_response(42);
        next(&mut session, &[(0, 6)]);
        session.failed();
        assert_eq!(session.next(&wanted(&[(0, 6)])).id, 42, "the node can drop the old session");
        session.is_gone();
        assert_eq!(next(&mut session, &[(0, 6)]), (0, vec![0], vec![]));
        assert_eq!(session.next(&wanted(&[(0, 6)])).id, 0);
        session.on_response(0);
        assert_eq!(
            next(&mut session, &[(0, 6)]),
            (0, vec![0], vec![]),
            "the broker has no room for a session"
        );
    }
}
