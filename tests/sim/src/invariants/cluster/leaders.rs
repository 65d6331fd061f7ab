//! What Metadata responses may say of a partition. A broker's view can be old, but it must once have been true.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

/// One broker's view of a partition that has a leader.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) partition: String,
    pub(crate) topic_id: Uuid,
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
}

/// The leader of each partition in each leader epoch.
#[derive(Default)]
pub(crate) struct Leaders(BTreeMap<(Uuid, String, i32), i32>);

impl Leaders {
    pub(crate) fn check(&mut self, broker: i32, view: &View) {
        let View { partition, topic_id, leader, leader_epoch, replicas, isr } = view;
        let is_set = |ids: &[i32]| ids.iter().collect::<BTreeSet<_>>().len() == ids.len();
        assert!(
            is_set(replicas)
                && is_set(isr)
                && isr.contains(leader)
                && isr.iter().all(|id| replicas.contains(id)),
            "broker {broker} gives {partition} the leader {leader}, the ISR {isr:?} and the replicas {replicas:?}"
        );

        let known = *self.0.entry((*topic_id, partition.clone(), *leader_epoch)).or_insert(*leader);
        assert!(known == *leader, "{partition} has the leaders {known} and {leader} in epoch {leader_epoch}");
    }

    /// Whether another broker than `leader` is known to have led the partition after `epoch`.
    pub(crate) fn is_replaced(&self, partition: &str, leader: i32, epoch: i32) -> bool {
        self.0.iter().any(|((_, name, later), other)| name == partition && *later > epoch && *other != leader)
    }

    /// The last epoch before a view in which another broker is known to have led.
    pub(crate) fn predecessor_epoch(&self, view: &View) -> Option<i32> {
        let key = |epoch| (view.topic_id, view.partition.clone(), epoch);
        let mut earlier = self.0.range(key(i32::MIN)..key(view.leader_epoch));
        earlier.rfind(|(_, leader)| **leader != view.leader).map(|((.., epoch), _)| *epoch)
    }
}

/// The leader epochs that one connection has been told. They never go back.
#[derive(Default)]
pub(crate) struct Epochs(BTreeMap<(Uuid, String), i32>);

impl Epochs {
    pub(crate) fn check(&mut self, broker: i32, view: &View) {
        let View { partition, topic_id, leader_epoch, .. } = view;
        let before = self.0.insert((*topic_id, partition.clone()), *leader_epoch).unwrap_or(*leader_epoch);
        assert!(
            before <= *leader_epoch,
            "the leader epoch of {partition} has gone back from {before} to {leader_epoch} on broker {broker}"
        );
    }
}
