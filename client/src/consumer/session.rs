//! An incremental fetch session (KIP-227): the broker remembers the partitions, and a request lists only changes. No IO.
//!
//! Invariant: after a failure, the next request is a full fetch, because the broker's state is unknown.

use std::sync::Arc;

use uuid::Uuid;

use super::positions::Wanted;
use crate::partition::TopicPartition;

/// What the node knows of a partition: the offset and the epochs of the last request.
#[derive(Debug)]
struct Told {
    partition: Arc<TopicPartition>,
    topic: Uuid,
    place: (i64, i32, i32),
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// 0 without a session.
    id: i32,
    /// The number of the next request; 0 begins a new session.
    epoch: i32,
    /// Sorted by partition.
    told: Vec<Told>,
}

/// The part of a request that depends on the session.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub(super) id: i32,
    pub(super) epoch: i32,
    /// The places of the partitions in `wanted` that the node must be told of.
    pub(super) told: Vec<usize>,
    /// Partitions that are not wanted any more, with the ids of their topics.
    pub(super) forgotten: Vec<(Arc<TopicPartition>, Uuid)>,
    /// Whether topics are named by their ids. That is the same in all requests of a session.
    pub(super) has_ids: bool,
}

impl Session {
    /// The number of the session; `None` if the node has none.
    pub(super) fn id(&self) -> Option<i32> {
        Some(self.id).filter(|id| *id != 0)
    }

    /// What the next request must tell if the node shall answer for all of `wanted`, which is sorted by partition.
    pub(super) fn next(&mut self, wanted: &[Wanted]) -> Changes {
        let place = |wanted: &Wanted| (wanted.offset, wanted.leader_epoch, wanted.last_epoch);
        let has_ids = wanted.iter().all(|wanted| !wanted.topic.is_nil());
        if has_ids != self.told.iter().all(|told| !told.topic.is_nil()) {
            self.failed();
        }
        let told = wanted.iter();
        let told = told
            .map(|w| Told { partition: w.asked.partition.clone(), topic: w.topic, place: place(w) })
            .collect();
        let before = std::mem::replace(&mut self.told, told);
        let is_open = self.epoch != 0;
        let mut before = before.into_iter().filter(|_| is_open).peekable();
        let mut changes = Changes { id: self.id, epoch: self.epoch, has_ids, ..Changes::default() };
        for (at, wanted) in wanted.iter().enumerate() {
            let name = &wanted.asked.partition;
            // Most partitions stay, and comparing names takes longer.
            let is_same = |old: &Told| Arc::ptr_eq(&old.partition, name) || old.partition == *name;
            while let Some(old) = before.next_if(|old| !is_same(old) && old.partition < *name) {
                changes.forgotten.push((old.partition, old.topic));
            }
            match before.next_if(is_same) {
                // The topic was made again. A new session is simpler than two partitions with one name.
                Some(old) if old.topic != wanted.topic => {
                    self.epoch = 0;
                    let told = (0..self.told.len()).collect();
                    return Changes { epoch: 0, told, forgotten: Vec::new(), ..changes };
                }
                Some(old) if old.place == place(wanted) => {}
                _ => changes.told.push(at),
            }
        }
        changes.forgotten.extend(before.map(|old| (old.partition, old.topic)));
        changes
    }

    /// The node has answered without an error for the whole request, and named the session.
    pub(super) fn answered(&mut self, id: i32) {
        self.epoch = match id {
            // The node has no place for a session at the moment.
            0 => 0,
            _ => self.epoch.checked_add(1).unwrap_or(1),
        };
        self.id = id;
    }

    /// There is no such answer. The next request replaces the session, if there is one.
    pub(super) fn failed(&mut self) {
        self.epoch = 0;
    }

    /// The node does not know the session any more.
    pub(super) fn is_gone(&mut self) {
        (self.id, self.epoch) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::super::positions::Asked;
    use super::*;

    fn wanted(places: &[(i32, i64)]) -> Vec<Wanted> {
        let wanted = |(index, offset): &(i32, i64)| {
            let partition = Arc::new(TopicPartition::new("orders", *index));
            let (asked, topic) = (Asked { partition, round: 1 }, Uuid::from_u128(1));
            Wanted { asked, topic, offset: *offset, leader_epoch: 3, last_epoch: 3 }
        };
        places.iter().map(wanted).collect()
    }

    /// The number of the request, the indexes of the partitions that are told, and those that are forgotten.
    fn next(session: &mut Session, places: &[(i32, i64)]) -> (i32, Vec<i32>, Vec<i32>) {
        let wanted = wanted(places);
        let changes = session.next(&wanted);
        let told = changes.told.iter().map(|at| wanted[*at].asked.partition.partition).collect();
        (changes.epoch, told, changes.forgotten.iter().map(|(name, _)| name.partition).collect())
    }

    #[test]
    fn a_request_tells_only_what_has_changed() {
        let mut session = Session::default();
        assert_eq!(next(&mut session, &[(0, 5), (1, 7)]), (0, vec![0, 1], vec![]));
        session.answered(42);
        assert_eq!(next(&mut session, &[(0, 5), (1, 9), (2, 0)]), (1, vec![1, 2], vec![]));
        session.answered(42);
        assert_eq!(next(&mut session, &[(0, 5), (2, 0)]), (2, vec![], vec![1]));
        session.answered(42);
        assert_eq!(next(&mut session, &[(0, 5), (1, 9), (2, 0)]), (3, vec![1], vec![]));
    }

    #[test]
    fn another_id_of_a_topic_begins_a_new_session() {
        for (id, has_ids) in [(2, true), (0, false)] {
            let mut session = Session::default();
            next(&mut session, &[(0, 5), (1, 7), (2, 0)]);
            session.answered(42);
            let mut wanted = wanted(&[(1, 7), (2, 0)]);
            wanted.iter_mut().for_each(|wanted| wanted.topic = Uuid::from_u128(id));
            let all = Changes { id: 42, epoch: 0, told: vec![0, 1], forgotten: Vec::new(), has_ids };
            assert_eq!(session.next(&wanted), all);
        }
    }

    #[test]
    fn after_a_failure_everything_is_told_again() {
        let mut session = Session::default();
        next(&mut session, &[(0, 5), (1, 7)]);
        session.answered(42);
        next(&mut session, &[(0, 6)]);
        session.failed();
        assert_eq!(session.next(&wanted(&[(0, 6)])).id, 42, "the node can drop the old session");
        session.is_gone();
        assert_eq!(next(&mut session, &[(0, 6)]), (0, vec![0], vec![]));
        assert_eq!(session.next(&wanted(&[(0, 6)])).id, 0);
        session.answered(0);
        assert_eq!(
            next(&mut session, &[(0, 6)]),
            (0, vec![0], vec![]),
            "a node without a place for sessions"
        );
    }
}
