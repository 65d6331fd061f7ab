//! Compares what different brokers say about their cluster.

use std::collections::{BTreeMap, BTreeSet};

use client::{ClusterDescription, Node, TopicPartition};

use crate::snapshot::{LogDir, Mismatch, Partition, Topic};

/// One broker's metadata.
#[derive(Debug, Default)]
pub(super) struct View {
    cluster_id: String,
    /// The brokers that are in service.
    pub(super) brokers: BTreeMap<i32, Node>,
    pub(super) fenced: Vec<Node>,
    pub(super) topics: BTreeMap<String, Topic>,
}

impl View {
    pub(super) fn new(cluster: ClusterDescription, topics: Vec<client::Topic>) -> Self {
        let partition = |client::Partition { index, leader, replicas, isr, .. }| {
            (index, Partition { leader, replicas, isr, bytes: 0 })
        };
        let topic = |found: client::Topic| {
            let partitions = found.partitions.into_iter().map(partition).collect();
            (found.name, Topic { is_internal: found.is_internal, min_isr: 1, partitions, ..Topic::default() })
        };
        Self {
            cluster_id: cluster.cluster_id,
            brokers: cluster.nodes.into_iter().map(|node| (node.id, node)).collect(),
            fenced: cluster.fenced,
            topics: topics.into_iter().map(topic).collect(),
        }
    }

    fn partition(&self, topic: &str, index: i32) -> Option<&Partition> {
        self.topics.get(topic)?.partitions.get(&index)
    }

    fn partitions(&self) -> impl Iterator<Item = (&str, i32, &Partition)> {
        self.topics.iter().flat_map(|(name, topic)| {
            topic.partitions.iter().map(move |(index, partition)| (name.as_str(), *index, partition))
        })
    }

    /// What this view has, and `other` lacks or describes differently.
    fn unconfirmed_by<'a>(&'a self, other: &'a View) -> impl Iterator<Item = Mismatch> {
        let cluster_id = (self.cluster_id != other.cluster_id).then_some(Mismatch::ClusterId);
        let brokers = self.brokers.keys().filter(|id| !other.brokers.contains_key(id));
        let partitions = self.partitions().filter(|(topic, index, own)| {
            other.partition(topic, *index).is_none_or(|other| {
                own.leader != other.leader
                    || own.replicas != other.replicas
                    || own.isr.iter().any(|id| !other.isr.contains(id))
            })
        });

        let partitions =
            partitions.map(|(topic, index, _)| Mismatch::Partition(TopicPartition::new(topic, index)));
        cluster_id.into_iter().chain(brokers.copied().map(Mismatch::Broker)).chain(partitions)
    }

    fn differences<'a>(&'a self, other: &'a View) -> impl Iterator<Item = Mismatch> {
        self.unconfirmed_by(other).chain(other.unconfirmed_by(self))
    }
}

/// The broker to compare the others with: a `trusted` one if there is any, and preferably one that most agree
/// with.
pub(super) fn choose_reference(views: &BTreeMap<i32, View>, trusted: &BTreeSet<i32>) -> Option<i32> {
    let has_trusted = views.keys().any(|id| trusted.contains(id));
    let mut candidates = views.keys().copied().filter(|id| !has_trusted || trusted.contains(id));
    let has_majority = |id: &i32| {
        let agreeing = views.values().filter(|other| views[id].differences(other).next().is_none());
        2 * agreeing.count() > views.len()
    };
    candidates.clone().find(has_majority).or_else(|| candidates.next())
}

/// Where the metadata and the logs of broker `id` differ from the reference.
pub(super) fn mismatches(reference: &View, id: i32, view: &View, dirs: &[LogDir]) -> BTreeSet<Mismatch> {
    let mut found: BTreeSet<Mismatch> = reference.differences(view).collect();

    for dir in dirs {
        for (name, _) in dir.logs.iter().filter(|(_, size)| **size > 0) {
            match reference.partition(&name.topic, name.partition) {
                Some(partition) if partition.replicas.contains(&id) => continue,
                None if dir.lists_strays => found.insert(Mismatch::UnknownLog(name.clone())),
                _ => found.insert(Mismatch::UnassignedLog(name.clone())),
            };
        }
    }

    // A broker without any directory has refused to list them.
    let in_sync =
        reference.partitions().filter(|(_, _, partition)| !dirs.is_empty() && partition.isr.contains(&id));
    let names = in_sync.map(|(topic, index, _)| TopicPartition::new(topic, index));
    found.extend(
        names.filter(|name| dirs.iter().all(|dir| !dir.logs.contains_key(name))).map(Mismatch::MissingLog),
    );
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::Snapshot;

    fn view(isr: &[i32]) -> View {
        let mut snapshot = Snapshot::default().with_topic("t", &[[1, 2, 3]]).with_topic("u", &[[2]]);
        snapshot.partition_mut("t", 0).isr = isr.into();
        View { topics: snapshot.topics, ..View::default() }
    }

    #[test]
    fn broker_in_contact_with_the_controller_outweighs_a_majority() {
        let views = [(1, view(&[1, 2, 3])), (2, view(&[2, 3])), (3, view(&[3, 2]))].into();
        assert_eq!(choose_reference(&views, &[1].into()), Some(1));
        assert_eq!(choose_reference(&views, &[1, 3].into()), Some(3));
        assert_eq!(choose_reference(&views, &[].into()), Some(2));
    }

    #[test]
    fn logs_are_compared_with_the_assignment_of_the_reference() {
        let name = |topic: &str| TopicPartition::new(topic, 0);
        let logs = [(name("u"), 1), (name("lost"), 1), (name("empty"), 0)].into();
        let found = mismatches(
            &view(&[1, 2]),
            1,
            &view(&[1, 2, 3]),
            &[LogDir { logs, lists_strays: true, ..LogDir::default() }],
        );

        let expected = [
            Mismatch::Partition(name("t")),
            Mismatch::MissingLog(name("t")),
            Mismatch::UnknownLog(name("lost")),
            Mismatch::UnassignedLog(name("u")),
        ];
        assert_eq!(found, expected.into());
    }
}
