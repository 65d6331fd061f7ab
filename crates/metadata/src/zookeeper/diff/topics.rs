//! Converts changed topic and partition state znodes to records.

use protocol::records::{PartitionRecord, Record, RemoveTopicRecord, TopicRecord};
use uuid::Uuid;

use crate::config::alter::validate_topic_name;
use crate::image::MetadataImage;
use crate::partition::NO_LEADER;
use crate::zookeeper::tree::Znode;
use crate::zookeeper::znode::{Assignment, PartitionStateZnode, TopicZnode, ZnodeError};

/// The leader epoch and partition epoch of a partition without a state znode. Both epochs become 0 when the
/// first state is written.
const NOT_BEGUN: i32 = -1;

/// Returns the records for a topic that was created, expanded or deleted.
///
/// Changes to the replicas of a known partition are ignored. Only the controller makes such changes, so any
/// difference comes from the controller's own write.
pub(super) fn topic(
    image: &MetadataImage,
    name: &str,
    znode: Option<&Znode>,
    new_topic_id: &mut dyn FnMut(&str) -> Uuid,
) -> Result<Vec<Record>, ZnodeError> {
    let old = image.topics.by_name(name);
    let remove = |topic_id| Record::RemoveTopic(RemoveTopicRecord { topic_id });
    let Some(znode) = znode else { return Ok(old.map(|old| remove(old.id)).into_iter().collect()) };
    let topic = TopicZnode::decode(&znode.data)?;
    check(name, &topic)?;

    let mut records = Vec::new();
    let same = old.filter(|old| topic.topic_id.is_none_or(|id| id == old.id));
    let topic_id = match same {
        Some(old) => old.id,
        None => {
            // If the name is known under a different id, the topic was recreated, so remove the old topic.
            records.extend(old.map(|old| remove(old.id)));
            let topic_id = topic.topic_id.unwrap_or_else(|| new_topic_id(name));
            records.push(TopicRecord { name: name.to_owned(), topic_id }.into());
            topic_id
        }
    };

    let is_new = |id: &i32| same.is_none_or(|old| old.partition(*id).is_none());
    let new = topic.partitions.into_iter().filter(|(id, _)| is_new(id));
    records.extend(new.map(|(id, assignment)| Record::Partition(not_begun(topic_id, id, assignment))));
    Ok(records)
}

/// Rejects an invalid topic, because brokers would reject every control request that includes it.
fn check(name: &str, topic: &TopicZnode) -> Result<(), ZnodeError> {
    validate_topic_name(name).map_err(|error| ZnodeError::new("topic", error))?;
    let is_possible = |(id, assignment): (&i32, &Assignment)| *id >= 0 && !assignment.replicas.is_empty();
    match topic.partitions.iter().find(|partition| !is_possible(*partition)) {
        Some((id, _)) => {
            Err(ZnodeError::new("topic", format!("partition {id} cannot exist, or has no replicas")))
        }
        None => Ok(()),
    }
}

/// Builds the record for a partition that has no state znode yet. All its replicas are empty, so all are in
/// the ISR and any of them can be elected leader.
fn not_begun(topic_id: Uuid, partition_id: i32, assignment: Assignment) -> PartitionRecord {
    PartitionRecord {
        partition_id,
        topic_id,
        isr: assignment.replicas.clone(),
        replicas: assignment.replicas,
        adding_replicas: assignment.adding,
        removing_replicas: assignment.removing,
        leader: NO_LEADER,
        leader_epoch: NOT_BEGUN,
        partition_epoch: NOT_BEGUN,
        ..PartitionRecord::default()
    }
}

/// Converts a partition's state znode into a metadata record. Returns no record if the znode is missing, the
/// partition is unknown, or the image already has this version of the state.
pub(super) fn partition_state(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
    znode: Option<&Znode>,
) -> Result<Vec<Record>, ZnodeError> {
    let known = image.topics.by_name(topic).and_then(|topic| Some((topic.id, topic.partition(partition)?)));
    let (Some(znode), Some((topic_id, old))) = (znode, known) else { return Ok(Vec::new()) };
    // A matching version is not enough to skip the znode. If the znode was unreadable earlier, the image
    // holds a substitute state (see `damage`) with the same version. Leader epoch -1 identifies that
    // substitute.
    if old.partition_epoch == znode.version && old.leader_epoch != NOT_BEGUN {
        return Ok(Vec::new());
    }

    let state = PartitionStateZnode::decode(&znode.data)?;
    let record = PartitionRecord {
        isr: state.isr,
        leader: state.leader,
        leader_recovery_state: state.leader_recovery_state.code(),
        leader_epoch: state.leader_epoch,
        partition_epoch: znode.version,
        ..old.to_record(topic_id, partition, 0)
    };
    Ok(vec![record.into()])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Anybody can write such invalid znodes with a ZooKeeper tool.
    #[test]
    fn invalid_topic_names_and_assignments_are_rejected() {
        let read = |name: &str, partitions: &str| {
            let data = format!(r#"{{"version":3,"partitions":{partitions}}}"#);
            let znode = Znode { data: data.into(), ..Znode::default() };
            let records = topic(&MetadataImage::empty(), name, Some(&znode), &mut |_| Uuid::from_u128(1));
            records.map(|records| records.len()).map_err(|error| error.reason)
        };
        assert_eq!(read("good", r#"{"0":[1]}"#), Ok(2));
        assert!(read("bad 3 ü", r#"{"0":[1]}"#).is_err());
        for partitions in [r#"{"-1":[1]}"#, r#"{"0":[1],"1":[]}"#] {
            assert!(read("t", partitions).unwrap_err().contains("cannot exist, or has no replicas"));
        }
    }
}
