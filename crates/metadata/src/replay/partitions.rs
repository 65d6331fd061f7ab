//! Applies partition records. This must be cheap, because one broker failure changes all of that broker's
//! partitions.
//!
//! Consecutive records for the same topic are applied to a single copy of that topic's image.

use protocol::records::Record;
use uuid::Uuid;

use super::ReplayError;
use crate::delta::MetadataDelta;
use crate::image::TopicImage;
use crate::partition::PartitionRegistration;

/// Returns the topic id if the record creates or changes a partition.
pub(crate) fn topic_of(record: &Record) -> Option<Uuid> {
    match record {
        Record::Partition(record) => Some(record.topic_id),
        Record::PartitionChange(record) => Some(record.topic_id),
        _ => None,
    }
}

impl MetadataDelta {
    /// Applies partition records of `topic`. On an error, the earlier records remain applied.
    pub(super) fn replay_partitions<'a>(
        &mut self,
        topic: Uuid,
        records: impl Iterator<Item = &'a Record>,
    ) -> Result<(), ReplayError> {
        let mut changed = Vec::new();
        let replayed = self.after.topics.change(topic, |image| {
            for record in records {
                let Some((id, state)) = next_state(image, record)? else { continue };
                let state = self.shared.share(state);
                changed.push(id);
                image.set(id, state);
            }
            Ok(())
        });

        if !changed.is_empty() {
            let known = self.changes.partitions.entry(topic).or_default();
            if known.is_empty() { *known = changed.into_iter().collect() } else { known.extend(changed) }
        }
        replayed.ok_or(ReplayError::UnknownTopic(topic))?
    }
}

/// Returns the partition's id and its state after applying `record`, or `None` if this is not a partition
/// record.
fn next_state(
    topic: &TopicImage,
    record: &Record,
) -> Result<Option<(i32, PartitionRegistration)>, ReplayError> {
    let (id, state) = match record {
        Record::Partition(record) => (record.partition_id, PartitionRegistration::from_record(record)),
        Record::PartitionChange(record) => {
            let id = record.partition_id;
            (id, topic.partition(id).ok_or(ReplayError::UnknownPartition(topic.id, id))?.merge(record))
        }
        _ => return Ok(None),
    };
    Ok(Some((id, state.map_err(|error| ReplayError::Partition(topic.id, id, error))?)))
}
