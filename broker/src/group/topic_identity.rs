//! Whether a committed offset belongs to the topic that has its name now, or to a deleted one.
//!
//! The key of an offset has only the name. In memory each offset also has the id of its topic, and in KRaft mode its record
//! has it too. A record without an id (ZooKeeper mode, earlier releases, a commit with its own retention time) is of a deleted
//! topic if it is older than the topic of its name.
//!
//! Invariants:
//! - In doubt an offset stays.
//! - No commit has a time before the creation of its topic ([`KnownTopics::commit_time`]), whatever the clocks say.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use uuid::Uuid;

use super::OFFSETS_TOPIC;
use super::offsets::CommittedOffset;

/// The topics in the newest metadata. A shard may be loaded before the API handlers see that metadata.
#[derive(Default)]
pub(super) struct KnownTopics {
    /// `None` before the first metadata.
    image: Option<Arc<MetadataImage>>,
    /// In ZooKeeper mode, a new controller may name a leader before it has told of all topics.
    may_lack_topics: bool,
    /// A time at or before the creation of each topic, if one is known, in ms since 1970.
    created_ms: HashMap<Uuid, i64>,
    /// Topics that the image lacks, and that are deleted in ZooKeeper too.
    deleted: HashSet<Arc<str>>,
}

/// What is known of the topic with some name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Named {
    /// The topic exists. Commits in `earlier` were for a deleted topic of its name; `None` if that time is not known yet.
    Exists { id: Uuid, earlier: Option<Range<i64>> },
    /// No topic has the name.
    Deleted,
    /// The metadata lacks the topic. Only ZooKeeper can tell whether it exists.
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
    pub(super) fn new(is_told: bool) -> Self {
        Self { may_lack_topics: is_told, ..Self::default() }
    }

    /// Takes the next metadata. Returns the new topics of which ZooKeeper must tell when they were created.
    pub(super) fn follow(
        &mut self,
        delta: &MetadataDelta,
        image: Arc<MetadataImage>,
        now_ms: i64,
    ) -> Vec<Arc<str>> {
        for id in delta.changes.topics_deleted.keys() {
            self.created_ms.remove(id);
        }
        // The record before a creation is older than the topic. The controller's clock may be ahead of that of the brokers.
        let before_ms = delta.before().provenance.last_timestamp_ms.min(now_ms);
        let mut undated = Vec::new();
        for topic in delta.changes.topics_created.iter().filter_map(|id| image.topics.by_id(*id)) {
            self.deleted.remove(topic.name.as_str());
            if self.created_ms.contains_key(&topic.id) {
                continue;
            }
            if self.may_lack_topics {
                undated.push(topic.name.as_str().into());
            } else if before_ms >= 0 {
                self.created_ms.insert(topic.id, before_ms);
            }
        }
        self.image = Some(image);
        undated
    }

    /// ZooKeeper has a topic since this time. The znode of an old topic has no id.
    pub(super) fn created(&mut self, name: &str, id: Option<Uuid>, at_ms: i64) {
        if let Some(known) = self.id_of(name).filter(|known| id.is_none_or(|id| id == *known)) {
            self.created_ms.insert(known, at_ms);
        }
    }

    /// ZooKeeper lacks a topic, or has the order to delete it. Returns whether this is news.
    pub(super) fn confirm_deleted(&mut self, name: &Arc<str>) -> bool {
        self.id_of(name).is_none() && self.deleted.insert(name.clone())
    }

    /// What is known of the topic with this name.
    pub(super) fn named(&self, name: &str) -> Named {
        match self.id_of(name) {
            Some(id) => Named::Exists { id, earlier: self.earlier(id) },
            None if self.image.is_none() => Named::Unknown,
            None if self.may_lack_topics && !self.deleted.contains(name) => Named::Missing,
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
        let or_unknown = |at: Option<i64>| at.or((!self.may_lack_topics).then_some(i64::MIN));
        Some(or_unknown(self.first_commit_ms())?..or_unknown(self.created_ms.get(&topic).copied())?)
    }

    fn first_commit_ms(&self) -> Option<i64> {
        self.created_ms.get(&self.id_of(OFFSETS_TOPIC)?).copied()
    }

    fn id_of(&self, name: &str) -> Option<Uuid> {
        Some(self.image.as_ref()?.topics.by_name(name)?.id)
    }
}
