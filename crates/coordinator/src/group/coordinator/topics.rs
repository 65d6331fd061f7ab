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
    /// Makes the limits in the broker's properties apply to the groups' own configuration.
    pub fn limit_settings_by(&self, properties: &Arc<StaticConfig>) {
        self.shared.cluster.properties.get_or_init(|| properties.clone());
    }

    /// Sets the assignment intervals of consumer, share and streams groups that have none of their own.
    pub fn set_assignment_intervals(&self, intervals_ms: [i32; 3]) {
        let cluster = &self.shared.cluster;
        let intervals = ["consumer", "share", "streams"].into_iter().zip(intervals_ms);
        for (known, (kind, ms)) in cluster.assignment_intervals.iter().zip(intervals) {
            let ms = within_limits(cluster.properties.get(), &format!("{kind}.assignment.interval.ms"), ms);
            known.store(ms, std::sync::atomic::Ordering::Relaxed);
        }
    }

    /// Announces a metadata change. This must return before the change causes any shard to load.
    pub fn metadata_coming(self: &Arc<Self>, delta: &MetadataDelta, image: Arc<MetadataImage>) {
        let cluster = &self.shared.cluster;
        cluster.known.write().follow(delta, image);

        // Start the task that confirms deletions on the first call.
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

/// Confirms the deletion of topics that have offsets but are missing from the metadata.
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
