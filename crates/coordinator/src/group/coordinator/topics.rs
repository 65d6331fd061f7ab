//! Keeps the coordinator's view of the topics up to date ([`topic_identity`](super::super::topic_identity)).

use std::sync::Arc;

use metadata::config::StaticConfig;
use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;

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
    pub fn metadata_coming(&self, image: Arc<MetadataImage>) {
        self.shared.cluster.known.write().follow(image);
    }

    /// Reports a metadata change that is already visible to the API handlers.
    pub fn metadata_changed(&self, delta: &MetadataDelta) {
        self.shared.cluster.record(delta);
    }
}
