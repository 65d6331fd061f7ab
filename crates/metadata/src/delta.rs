//! The difference between one metadata image and the next.
//!
//! Invariants: `after` is `before` plus the replayed records. Every resource that differs between the two
//! images is covered by [`Changes`], which may also include a resource that was changed and then changed
//! back.

mod replicas;
mod shared_states;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use self::shared_states::SharedStates;
use crate::image::{ConfigResource, MetadataImage, TopicImage};
use crate::local::LocalChanges;

/// The changes between two images.
#[derive(Clone, Debug)]
pub struct MetadataDelta {
    before: MetadataImage,
    pub(crate) after: MetadataImage,
    /// A summary of what changed between the two images.
    pub changes: Changes,
    /// The replica changes that the controller sent in ZooKeeper mode. If `None`, they are derived from the
    /// images.
    replica_changes: Option<Arc<LocalChanges>>,
    pub(crate) shared: SharedStates,
}

/// A summary of what a delta changed. Some kinds of metadata list the affected resources; the others have
/// only a flag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Topics that exist in `after` but not in `before`.
    pub topics_created: BTreeSet<Uuid>,
    /// Topics that exist in `before` but not in `after`, with their last state.
    pub topics_deleted: BTreeMap<Uuid, DeletedTopic>,
    /// Partitions that were created or changed, by topic id. Deleted topics are not included.
    pub partitions: BTreeMap<Uuid, BTreeSet<i32>>,
    /// The resources for which a configuration key was set or removed, including deleted topics. Also lists
    /// the resources that were added to or removed from [`crate::image::Gaps::configs`].
    pub configs: BTreeSet<ConfigResource>,
    /// Brokers whose registration was added, changed or removed.
    pub brokers: BTreeSet<i32>,
    /// Controllers whose registration was added, changed or removed.
    pub controllers: BTreeSet<i32>,
    /// Whether a finalized feature has changed.
    pub features: bool,
    /// Whether a client quota has changed.
    pub quotas: bool,
    /// Whether an access control entry has changed.
    pub acls: bool,
    /// Whether a SCRAM credential has changed.
    pub scram: bool,
    /// Whether a delegation token has changed.
    pub tokens: bool,
    /// Whether a block of producer ids was allocated.
    pub producer_ids: bool,
}

/// A deleted topic with its last state.
#[derive(Clone, Debug, PartialEq)]
pub struct DeletedTopic(pub Arc<TopicImage>);

// `TopicImage` contains no floating-point numbers, so its equality is total.
impl Eq for DeletedTopic {}

impl MetadataDelta {
    /// Creates an empty delta on top of `before`.
    pub fn new(before: MetadataImage) -> Self {
        Self {
            after: before.clone(),
            before,
            changes: Changes::default(),
            replica_changes: None,
            shared: SharedStates::default(),
        }
    }

    /// Computes the delta between any two images by comparing them. This is needed after loading a snapshot.
    pub fn between(before: MetadataImage, after: MetadataImage) -> Self {
        let mut changes = Changes {
            features: before.features != after.features,
            quotas: before.quotas != after.quotas,
            acls: before.acls != after.acls,
            scram: before.scram != after.scram,
            tokens: before.tokens != after.tokens,
            producer_ids: before.next_producer_id != after.next_producer_id,
            ..Changes::default()
        };
        changes.brokers = changed_keys(&before.cluster.brokers, &after.cluster.brokers);
        changes.controllers = changed_keys(&before.cluster.controllers, &after.cluster.controllers);
        changes.configs = changed_keys(&before.configs.resources, &after.configs.resources);
        changes.configs.extend(before.gaps.configs.clone().symmetric_difference(after.gaps.configs.clone()));

        for topic in before.topics.iter() {
            if after.topics.by_id(topic.id).is_none() {
                changes.topics_deleted.insert(topic.id, DeletedTopic(Arc::clone(topic)));
            }
        }

        for topic in after.topics.iter() {
            let old = before.topics.by_id(topic.id);
            if old.is_none() {
                changes.topics_created.insert(topic.id);
            }

            let partitions = match old {
                Some(old) if Arc::ptr_eq(old, topic) => BTreeSet::new(),
                Some(old) => {
                    let gone = old.partitions.keys().filter(|id| !topic.partitions.contains_key(id));
                    let changed =
                        topic.partitions.iter().filter(|(id, new)| old.partitions.get(id) != Some(new));
                    gone.chain(changed.map(|(id, _)| id)).copied().collect()
                }
                None => topic.partitions.keys().copied().collect(),
            };
            if !partitions.is_empty() {
                changes.partitions.insert(topic.id, partitions);
            }
        }

        Self { before, after, changes, replica_changes: None, shared: SharedStates::default() }
    }

    /// The image before the changes.
    pub fn before(&self) -> &MetadataImage {
        &self.before
    }

    /// The image after the changes.
    pub fn after(&self) -> &MetadataImage {
        &self.after
    }

    /// Returns whether the delta changes no metadata. The log position (`provenance`) may still have changed.
    pub fn is_empty(&self) -> bool {
        self.changes == Changes::default()
    }

    /// Whether partitions were created or deleted. Clients wait for such a change to reach every broker,
    /// because they may ask any broker about a new topic.
    pub fn adds_or_removes_partitions(&self) -> bool {
        let count =
            |image: &MetadataImage, id| image.topics.by_id(id).map_or(0, |topic| topic.partitions.len());
        let changed = |id: &Uuid| count(&self.before, *id) != count(&self.after, *id);
        !self.changes.topics_deleted.is_empty() || self.changes.partitions.keys().any(changed)
    }

    /// Sets this broker's replica changes. In ZooKeeper mode, the controller sends them separately from the
    /// metadata: a replica stays until the controller stops it, even if the metadata no longer lists it.
    pub fn set_local_changes(&mut self, replica_changes: LocalChanges) {
        self.replica_changes = Some(Arc::new(replica_changes));
    }

    /// Records whether the configuration of a resource is known ([`crate::image::Gaps::configs`]).
    pub fn set_config_known(&mut self, resource: &ConfigResource, is_known: bool) {
        let unknown = &mut self.after.gaps.configs;
        let has_changed = if is_known {
            unknown.remove(resource).is_some()
        } else {
            unknown.insert(resource.clone()).is_none()
        };
        if has_changed {
            self.changes.configs.insert(resource.clone());
        }
    }

    /// Records whether a topic disappeared without being deleted ([`crate::image::Gaps::vanished_topics`]).
    pub fn set_vanished(&mut self, topic: &str, has_vanished: bool) {
        if has_vanished {
            self.after.gaps.vanished_topics.insert(topic.to_owned());
        } else {
            self.after.gaps.vanished_topics.remove(topic);
        }

        // A vanished topic keeps its logs, but its configuration was removed from the image along with the
        // topic. The configuration is therefore marked as unknown for as long as the topic counts as
        // vanished.
        if self.after.topics.by_name(topic).is_none() {
            self.set_config_known(&ConfigResource::topic(topic), !has_vanished);
        }
    }

    /// Sets the offset, the epoch and the time of the last record in the delta.
    pub fn set_provenance(&mut self, last_offset: i64, last_epoch: i32, last_timestamp_ms: i64) {
        self.after.provenance = crate::image::Provenance { last_offset, last_epoch, last_timestamp_ms };
    }

    /// Sets the level of `kraft.version`, which comes from control records rather than metadata records.
    pub fn set_kraft_version(&mut self, level: i16) {
        if self.after.features.kraft_version != level {
            self.after.features.kraft_version = level;
            self.changes.features = true;
        }
    }
}

/// Returns the keys that were added, removed or changed between the two maps.
fn changed_keys<K: Ord + Clone, V: PartialEq + Clone>(
    before: &imbl::OrdMap<K, V>,
    after: &imbl::OrdMap<K, V>,
) -> BTreeSet<K> {
    let gone = before.keys().filter(|key| !after.contains_key(*key));
    let changed = after.iter().filter(|(key, value)| before.get(*key) != Some(value)).map(|(key, _)| key);
    gone.chain(changed).cloned().collect()
}
