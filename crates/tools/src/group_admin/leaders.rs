//! Finds offline partitions, because a request for their offsets would only time out.

use std::collections::BTreeSet;

use client::{Admin, TopicPartition};

use crate::java::exception::Thrown;

/// Those of these partitions that exist and have no leader.
pub(super) async fn offline(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
) -> Thrown<BTreeSet<TopicPartition>> {
    let mut offline = BTreeSet::new();
    let names: BTreeSet<&str> = partitions.iter().map(|partition| &*partition.topic).collect();
    for (name, topic) in admin.describe_topics(&Vec::from_iter(names)).await? {
        let found = topic.iter().flat_map(|topic| &topic.partitions).filter(|found| found.leader.is_none());
        offline.extend(found.map(|found| TopicPartition::new(&*name, found.index)));
    }
    Ok(&offline & partitions)
}
