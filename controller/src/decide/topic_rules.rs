//! The topic configuration that elections depend on. It is resolved once per topic, and only once for all topics
//! without overrides.

use metadata::config::{Layers, NoOverrides, Overrides, Value};
use metadata::image::{ConfigResource, TopicImage};

use super::View;
use super::configs::{MIN_INSYNC_REPLICAS, elr_enabled, with_layers};

/// The key that allows leaders from outside the ISR.
pub(crate) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// Which leaders an election may choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// The first replica if it is in the ISR, otherwise like `Online`.
    Preferred,
    /// This replica if it is in the ISR, otherwise like `Online`.
    Chosen(i32),
    /// This replica if it is alive, even if it is not in the ISR, otherwise like `Online`.
    Forced(i32),
    /// A member of the ISR, preferably the current leader.
    Online,
    /// Like `Online`, but falls back to any live replica.
    Unclean,
}

/// A topic, and the configuration that its elections depend on.
#[derive(Clone, Copy, Debug)]
pub(super) struct TopicRules<'a> {
    pub(super) topic: &'a TopicImage,
    pub(super) values: Values,
}

/// The effective configuration values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Values {
    /// `min.insync.replicas`, before it is capped at a partition's replication factor.
    pub(super) min_insync_replicas: usize,
    /// `unclean.leader.election.enable`.
    pub(super) is_unclean_allowed: bool,
    /// Whether eligible leader replicas are enabled.
    pub(super) is_elr_enabled: bool,
}

impl<'a> TopicRules<'a> {
    /// The rules of one topic; for several topics see [`Resolver`].
    pub(super) fn of(view: View<'_>, topic: &'a TopicImage) -> Self {
        Resolver::new(view).rules(topic)
    }

    /// The election type for automatic elections.
    pub(super) fn election(&self) -> Election {
        if self.values.is_unclean_allowed { Election::Unclean } else { Election::Online }
    }
}

/// Resolves the rules of many topics.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resolver<'v> {
    view: View<'v>,
    default: Values,
}

impl<'v> Resolver<'v> {
    pub(super) fn new(view: View<'v>) -> Self {
        Self { view, default: resolve(view, &NoOverrides) }
    }

    pub(super) fn rules<'a>(&self, topic: &'a TopicImage) -> TopicRules<'a> {
        let resource = ConfigResource::topic(topic.name.as_str());
        let overrides = self.view.image.configs.resources.get(&resource);
        let values = overrides.map_or(self.default, |overrides| resolve(self.view, overrides));
        TopicRules { topic, values }
    }
}

fn resolve(view: View<'_>, overrides: &dyn Overrides) -> Values {
    let value = |layers: &Layers<'_>, key| layers.topic_value(overrides, key);
    with_layers(view, |layers| Values {
        min_insync_replicas: match value(layers, MIN_INSYNC_REPLICAS) {
            Some(Value::Integer(value)) => usize::try_from(value).unwrap_or(1),
            _ => 1,
        },
        is_unclean_allowed: matches!(value(layers, UNCLEAN_ELECTION), Some(Value::Boolean(true))),
        is_elr_enabled: elr_enabled(view),
    })
}
