//! Caches topic configurations while many replicas are updated.

use std::sync::Arc;

use metadata::image::{ConfigResource, MetadataImage};

use crate::config::{SettingsSource, TopicSettings};

/// Computes the settings only once for consecutive partitions of a topic, and once for all topics without settings of
/// their own. Their replicas then share the memory too.
pub(super) struct SettingsOfTopics {
    source: Arc<SettingsSource>,
    pub(super) image: MetadataImage,
    last: Option<(String, Arc<TopicSettings>)>,
    usual: Option<Arc<TopicSettings>>,
}

impl SettingsOfTopics {
    pub(super) fn new(source: &Arc<SettingsSource>, image: &MetadataImage) -> Self {
        Self { source: source.clone(), image: image.clone(), last: None, usual: None }
    }

    pub(super) fn of(&mut self, topic: &str) -> Arc<TopicSettings> {
        if let Some((_, settings)) = self.last.as_ref().filter(|(name, _)| name == topic) {
            return settings.clone();
        }
        let compute = || self.source.topic(&self.image, topic);
        let settings = match self.image.configs.of(&ConfigResource::topic(topic)).is_empty() {
            true => self.usual.get_or_insert_with(compute).clone(),
            false => compute(),
        };
        self.last = Some((topic.to_owned(), settings.clone()));
        settings
    }
}
