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
//! In KRaft mode, offset records contain the topic id. No record version has both a topic id and a retention
//! time, so a commit with a retention time writes two records: one with the id, then the one that Apache
//! Kafka would write. Compaction keeps only the second. ZooKeeper mode uses the format of Apache Kafka 3.9,
//! which has no topic id.

use std::sync::Arc;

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
}

/// The status of a topic name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TopicStatus {
    /// The topic exists, and has this id.
    Exists(Uuid),
    /// The topic exists, but its id may have changed without a deletion: it was derived from the name, or the
    /// topic's znode was replaced. Offsets that were stored with a different id are still valid.
    Reidentified(Uuid),
    /// No topic has the name.
    Deleted,
    /// The topic is missing from metadata that may be incomplete. If an offset has a topic id, this broker
    /// has known the topic, and has been told of its deletion.
    Missing,
    /// There is no metadata yet, or the topic has vanished from it without a deletion.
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
        Self { image: None, absence }
    }

    /// Switches to the next metadata image.
    pub(super) fn follow(&mut self, image: Arc<MetadataImage>) {
        self.image = Some(image);
    }

    /// The status of the topic with this name.
    pub(super) fn status(&self, name: &str) -> TopicStatus {
        let Some(image) = &self.image else { return TopicStatus::Unknown };

        let has_vanished = image.gaps.vanished_topics.contains(name);
        match image.topics.by_name(name).map(|topic| topic.id) {
            Some(id) if has_vanished || is_derived_topic_id(name, id) => TopicStatus::Reidentified(id),
            Some(id) => TopicStatus::Exists(id),
            None if has_vanished => TopicStatus::Unknown,
            None if self.absence == Absence::Unconfirmed => TopicStatus::Missing,
            None => TopicStatus::Deleted,
        }
    }
}
