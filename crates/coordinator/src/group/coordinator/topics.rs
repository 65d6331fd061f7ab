//! Keeps the coordinator's view of the topics up to date ([`topic_identity`](super::super::topic_identity)),
//! and asks the metadata source whether missing topics were deleted.

use std::sync::{Arc, Weak};

use metadata::config::StaticConfig;
use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use tokio::sync::mpsc;

use crate::runtime::DeletedTopics;
use crate::source_rules::SourceRules;

use super::super::cluster_view::within_limits;
use super::GroupCoordinator;

impl GroupCoordinator {
    /// Supplies the broker's configuration, whose minimums and maximums then limit the settings of each
    /// group.
    pub fn limit_settings_by(&self, properties: &Arc<StaticConfig>) {
        self.shared.cluster.properties.get_or_init(|| properties.clone());
    }

    /// Sets the default assignment intervals of consumer, share and streams groups, in that order. A group's
    /// configuration can override them.
    pub fn set_assignment_intervals(&self, intervals_ms: [i32; 3]) {
        let cluster = &self.shared.cluster;
        let intervals = ["consumer", "share", "streams"].into_iter().zip(intervals_ms);
        for (known, (kind, ms)) in cluster.assignment_intervals.iter().zip(intervals) {
            let ms = within_limits(cluster.properties.get(), &format!("{kind}.assignment.interval.ms"), ms);
            known.store(ms, std::sync::atomic::Ordering::Relaxed);
        }
    }

    /// Tells the coordinator about new metadata before the broker applies it. The call must return before the
    /// new metadata causes a shard to be loaded, because a loaded shard checks its offsets against these
    /// topics.
    pub fn metadata_coming(self: &Arc<Self>, delta: &MetadataDelta, image: Arc<MetadataImage>) {
        let cluster = &self.shared.cluster;
        cluster.known.write().follow(delta, image);

        // On the first call, start the task that asks the metadata source whether missing topics were
        // deleted.
        cluster.missing.get_or_init(|| {
            let (sender, names) = mpsc::unbounded_channel();
            tokio::spawn(look_for_missing(Arc::downgrade(self), cluster.rules.clone(), names));
            sender
        });
    }

    /// Reports a metadata change that is already visible to the API handlers.
    pub fn metadata_changed(&self, delta: &MetadataDelta) {
        self.shared.cluster.note(delta);
    }
}

/// Receives the names of topics that have offsets but are missing from the metadata, and asks the metadata
/// source whether they were deleted. The offsets of those that were deleted are then dropped.
async fn look_for_missing(
    groups: Weak<GroupCoordinator>,
    rules: Arc<dyn SourceRules>,
    mut missing: mpsc::UnboundedReceiver<Vec<Arc<str>>>,
) {
    while let Some(names) = missing.recv().await {
        let deleted = rules.deleted(names).await;
        let Some(groups) = groups.upgrade() else { return };

        let mut has_new_deletions = false;
        for name in &deleted {
            has_new_deletions |= groups.shared.cluster.known.write().confirm_deleted(name);
        }
        if has_new_deletions {
            groups.drop_topics(DeletedTopics { names: deleted, ids: Vec::new() });
        }
    }
}
