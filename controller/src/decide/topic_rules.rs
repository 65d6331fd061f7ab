//! The topic configuration that elections depend on. Resolving it through the configuration layers is done
//! once for each topic, not for each partition. All topics without overrides share one result.

use metadata::config::{Layers, NoOverrides, Overrides, Value};
use metadata::image::{ConfigResource, TopicImage};

use super::View;
use super::configs::{MIN_INSYNC_REPLICAS, elr_enabled, with_layers};

/// The key that allows leaders from outside the ISR.
pub(crate) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// Which leaders an election may choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// Elects the first replica of the assignment if it is in the ISR. Otherwise this is the same as
    /// `Online`.
    Preferred,
    /// Elects the given replica if it is in the ISR. Otherwise this is the same as `Online`.
    Chosen(i32),
    /// Elects the given replica if it is alive, even from outside the ISR. Otherwise this is the same as
    /// `Online`.
    Forced(i32),
    /// Elects a member of the ISR, and keeps the current leader if possible.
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

/// Resolves the election configuration of many topics. It computes the values for topics without overrides
/// only once.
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
    // An invalid value must not fall back to a broker's default that loses records.
    let may_be_unclean =
        overrides.get(UNCLEAN_ELECTION).is_none_or(|text| text.trim().eq_ignore_ascii_case("true"));

    // Eligible leader replicas are safe only if no leader has a lower minimum than this controller. Without a
    // stored value, each leader uses its own file, so this controller's file must not count.
    let default = view.image.configs.value(&ConfigResource::cluster_default(), MIN_INSYNC_REPLICAS);
    let is_minimum_shared = !elr_enabled(view) || default.or(overrides.get(MIN_INSYNC_REPLICAS)).is_some();

    with_layers(view, |layers| Values {
        min_insync_replicas: match value(layers, MIN_INSYNC_REPLICAS) {
            Some(Value::Integer(value)) if is_minimum_shared => usize::try_from(value).unwrap_or(1),
            _ => 1,
        },
        is_unclean_allowed: may_be_unclean
            && matches!(value(layers, UNCLEAN_ELECTION), Some(Value::Boolean(true))),
        is_elr_enabled: elr_enabled(view),
    })
}
