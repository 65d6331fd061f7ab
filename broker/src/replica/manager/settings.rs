//! Caches topic configurations while many replicas are updated.

use std::sync::Arc;

use metadata::image::{ConfigResource, MetadataImage};

use crate::config::{SettingsSource, TopicSettings};

/// A cache of topic settings for one metadata image.
///
/// It keeps the settings of the most recent topic, because the partitions of a topic are usually processed
/// one after another. It also keeps the default settings, which all topics without overrides use. Replicas
/// with the same cached settings share one allocation.
pub(super) struct SettingsOfTopics {
    source: Arc<SettingsSource>,
    pub(super) image: MetadataImage,
    last: Option<(String, Arc<TopicSettings>)>,
    /// The settings of topics without overrides.
    defaults: Option<Arc<TopicSettings>>,
}

impl SettingsOfTopics {
    pub(super) fn new(source: &Arc<SettingsSource>, image: &MetadataImage) -> Self {
        Self { source: source.clone(), image: image.clone(), last: None, defaults: None }
    }

    pub(super) fn of(&mut self, topic: &str) -> Arc<TopicSettings> {
        if let Some((_, settings)) = self.last.as_ref().filter(|(name, _)| name == topic) {
            return settings.clone();
        }

        let compute = || self.source.topic(&self.image, topic);
        let resource = ConfigResource::topic(topic);
        let has_overrides =
            !self.image.configs.of(&resource).is_empty() || self.image.gaps.configs.contains(&resource);
        let settings =
            if has_overrides { compute() } else { self.defaults.get_or_insert_with(compute).clone() };
        self.last = Some((topic.to_owned(), settings.clone()));
        settings
    }
}
