//! Decides whether a committed offset belongs to an existing topic, or to a deleted one with the same name.
//!
//! An offset's key has only the topic name. In memory, each offset also has the topic id. Its record stores
//! the id too, if the record format allows it. If a record has no id, the shard assumes that it belongs to
//! the topic that has this name at load time. In case of doubt, an offset is therefore kept.
//!
//! After loading, a shard checks all its offsets against the metadata. When topics are deleted, it checks
//! only the offsets of those topics. If writing their tombstones fails, it tries again later. OffsetFetch
//! hides those offsets even before the tombstones are written.
//!
//! In KRaft mode, offset records contain the topic id. No record version has both a topic id and a retention time, so a
//! commit with a retention time writes two records: one with the id, then the one that Apache Kafka would write.
//! Compaction keeps only the second. ZooKeeper mode uses the format of Apache Kafka 3.9, which has no topic id.

use std::collections::HashSet;
use std::sync::Arc;

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use metadata::zookeeper::migration::is_derived_topic_id;
use uuid::Uuid;

use crate::source_rules::Absence;

use super::offsets::CommittedOffset;

/// The topics in the newest metadata. A shard may be loaded before the API handlers see that metadata.
pub(super) struct KnownTopics {
    /// `None` before the first metadata.
    image: Option<Arc<MetadataImage>>,
    absence: Absence,
    /// Topics that are missing from the image, and whose deletion the metadata source has confirmed.
    deleted: HashSet<Arc<str>>,
}

/// The status of a topic name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TopicStatus {
    /// The topic exists, and has this id.
    Exists(Uuid),
    /// The topic exists, but ZooKeeper had no id for it, so its id was derived from its name. Offsets that
    /// were stored with a different id are still valid.
    Reidentified(Uuid),
    /// No topic has the name.
    Deleted,
    /// The topic is missing from the metadata. Only the metadata source can tell whether it exists.
    Missing,
    /// There is no metadata yet.
    Unknown,
}

impl TopicStatus {
    /// Whether the offset belongs to a topic that has been deleted, even if a new topic now has the same
    /// name.
    pub(super) fn is_stale(&self, offset: &CommittedOffset) -> bool {
        let has_id = !offset.topic_id.is_nil();
        match self {
            Self::Exists(id) => has_id && *id != offset.topic_id,
            Self::Deleted => true,
            Self::Missing => has_id,
            Self::Reidentified(_) | Self::Unknown => false,
        }
    }
}

impl KnownTopics {
    pub(super) fn new(absence: Absence) -> Self {
        Self { image: None, absence, deleted: HashSet::new() }
    }

    /// Switches to the next metadata image.
    pub(super) fn follow(&mut self, delta: &MetadataDelta, image: Arc<MetadataImage>) {
        for topic in delta.changes.topics_created.iter().filter_map(|id| delta.after().topics.by_id(*id)) {
            self.deleted.remove(topic.name.as_str());
        }
        self.image = Some(image);
    }

    /// Records that the metadata source has confirmed a topic's deletion. Returns whether that was not known
    /// before.
    pub(super) fn confirm_deleted(&mut self, name: &Arc<str>) -> bool {
        self.id_of(name).is_none() && self.deleted.insert(name.clone())
    }

    /// The status of the topic with this name.
    pub(super) fn status(&self, name: &str) -> TopicStatus {
        match self.id_of(name) {
            Some(id) if is_derived_topic_id(name, id) => TopicStatus::Reidentified(id),
            Some(id) => TopicStatus::Exists(id),
            None if self.image.is_none() => TopicStatus::Unknown,
            None if self.absence == Absence::Unconfirmed && !self.deleted.contains(name) => {
                TopicStatus::Missing
            }
            None => TopicStatus::Deleted,
        }
    }

    fn id_of(&self, name: &str) -> Option<Uuid> {
        Some(self.image.as_ref()?.topics.by_name(name)?.id)
    }
}
