//! Whether a committed offset belongs to the topic that has its name now, or to a deleted one.
//!
//! The key of an offset has only the name. In memory each offset also has the id of its topic, and its record has it too if
//! the source of the metadata allows that format. In KRaft mode, a record without an id counts for the current topic.
//!
//! In ZooKeeper mode no record has an id. The creation time of the topic's znode takes its place: a commit is stamped with
//! at least that time, so a record with an earlier stamp belongs to a deleted topic.
//!
//! Invariants:
//! - In doubt an offset stays.
//! - No commit has a time before the creation of its topic ([`KnownTopics::commit_time`]), whatever the clocks say.
//!
//! After loading, a shard checks all its offsets against the metadata. When topics are deleted, it looks up only their
//! offsets, and retries if writing the tombstones fails. OffsetFetch hides those offsets even before the tombstones are
//! written.
//!
//! In KRaft mode, offset records contain the topic id. No record version has both a topic id and a retention time, so a
//! commit with a retention time writes two records: one with the id, then the one that Apache Kafka would write.
//! Compaction keeps only the second. ZooKeeper mode uses the format of Apache Kafka 3.9, which has no topic id.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use metadata::delta::MetadataDelta;
use metadata::image::{MetadataImage, TopicImage};
use uuid::Uuid;

use crate::metadata_source::Absence;

use super::OFFSETS_TOPIC;
use super::offsets::CommittedOffset;

/// The topics in the newest metadata. A shard may be loaded before the API handlers see that metadata.
pub(super) struct KnownTopics {
    /// `None` before the first metadata.
    image: Option<Arc<MetadataImage>>,
    absence: Absence,
    /// A time at or before the creation of each topic, in ms since 1970, once the source has told it.
    created_ms: HashMap<Uuid, i64>,
    /// Topics that the image lacks, and whose deletion the source has confirmed.
    deleted: HashSet<Arc<str>>,
}

/// What is known of the topic with some name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Named {
    /// The topic exists. Commits in `earlier` were for a deleted topic of its name; `None` if that time is not known yet.
    Exists { id: Uuid, earlier: Option<Range<i64>> },
    /// No topic has the name.
    Deleted,
    /// The metadata lacks the topic. Only its source can tell whether it exists.
    Missing,
    /// There is no metadata yet.
    Unknown,
}

impl Named {
    /// Whether the offset was committed for a topic that is deleted.
    pub(super) fn has_lost(&self, offset: &CommittedOffset) -> bool {
        let has_id = !offset.topic_id.is_nil();
        match self {
            Self::Exists { id, .. } if has_id => *id != offset.topic_id,
            Self::Exists { earlier, .. } => earlier.as_ref().is_some_and(|at| at.contains(&offset.commit_ms)),
            Self::Deleted => true,
            Self::Missing => has_id,
            Self::Unknown => false,
        }
    }

    /// The id for the offsets that [`Named::has_lost`] lets stay. `None` if they may still be of a deleted topic.
    pub(super) fn certain_id(&self) -> Option<Uuid> {
        match self {
            Self::Exists { id, earlier: Some(_) } => Some(*id),
            _ => None,
        }
    }
}

impl KnownTopics {
    pub(super) fn new(absence: Absence) -> Self {
        Self { image: None, absence, created_ms: HashMap::new(), deleted: HashSet::new() }
    }

    /// Takes the next metadata. Returns the new topics of which the source must tell when they were created.
    pub(super) fn follow<'a>(
        &mut self,
        delta: &'a MetadataDelta,
        image: Arc<MetadataImage>,
    ) -> Vec<&'a TopicImage> {
        for id in delta.changes.topics_deleted.keys() {
            self.created_ms.remove(id);
        }
        let mut undated = Vec::new();
        for topic in delta.changes.topics_created.iter().filter_map(|id| delta.after().topics.by_id(*id)) {
            self.deleted.remove(topic.name.as_str());
            if !self.created_ms.contains_key(&topic.id) {
                undated.push(&**topic);
            }
        }
        self.image = Some(image);
        undated
    }

    /// The source has told when topics were created. They may be deleted by now.
    pub(super) fn created(&mut self, times: Vec<(Uuid, i64)>) {
        let Some(image) = &self.image else { return };
        self.created_ms.extend(times.into_iter().filter(|(id, _)| image.topics.by_id(*id).is_some()));
    }

    /// The source has confirmed that a topic is deleted. Returns whether this is news.
    pub(super) fn confirm_deleted(&mut self, name: &Arc<str>) -> bool {
        self.id_of(name).is_none() && self.deleted.insert(name.clone())
    }

    /// What is known of the topic with this name.
    pub(super) fn named(&self, name: &str) -> Named {
        match self.id_of(name) {
            Some(id) => Named::Exists { id, earlier: self.earlier(id) },
            None if self.image.is_none() => Named::Unknown,
            None if self.absence == Absence::Unconfirmed && !self.deleted.contains(name) => Named::Missing,
            None => Named::Deleted,
        }
    }

    /// The time for a commit. The clock that dated the topic may be ahead of this broker's.
    pub(super) fn commit_time(&self, topic: Uuid, now_ms: i64) -> i64 {
        let created = [self.created_ms.get(&topic).copied(), self.first_commit_ms()];
        created.into_iter().flatten().fold(now_ms, i64::max)
    }

    /// The times of commits that came before a topic. No commit is older than the topic of the offsets. If one seems to be, the
    /// znodes were copied to another ensemble, and their times say nothing about it.
    fn earlier(&self, topic: Uuid) -> Option<Range<i64>> {
        Some(self.first_commit_ms()?..*self.created_ms.get(&topic)?)
    }

    fn first_commit_ms(&self) -> Option<i64> {
        self.created_ms.get(&self.id_of(OFFSETS_TOPIC)?).copied()
    }

    fn id_of(&self, name: &str) -> Option<Uuid> {
        Some(self.image.as_ref()?.topics.by_name(name)?.id)
    }
}
