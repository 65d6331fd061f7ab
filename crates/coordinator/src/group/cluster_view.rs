//! The groups' view of the cluster: the metadata, and when its topics last changed.

use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use metadata::config::{StaticConfig, Value};
use metadata::delta::MetadataDelta;
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use parking_lot::RwLock;

use crate::dev::DevClock;
use crate::dev::connections::Connections;
use crate::source_rules::SourceRules;

use super::consumer::Settings;
use super::modern::View;
use super::observer::GroupObserver;
use super::topic_changes::{Followed, TopicChanges};
use super::topic_identity::KnownTopics;
use super::{Now, TopicLookup, share, streams};

/// The cluster metadata, together with the metadata offsets at which topics last changed.
pub(crate) struct ClusterView {
    pub(super) topics: Arc<dyn TopicLookup>,
    pub(super) rules: Arc<dyn SourceRules>,
    pub(super) known: RwLock<KnownTopics>,
    /// The clock that the control API can advance. Set only under `minikafka dev`.
    pub(super) dev_clock: OnceLock<Arc<dyn DevClock>>,
    /// The open client connections. Tracked only if `dev_clock` is set.
    pub(super) connections: Arc<Connections>,
    /// Receives the joins, leaves and rebalances for the control API. Set only under `minikafka dev`.
    pub(super) observer: OnceLock<Arc<dyn GroupObserver>>,
    /// The broker's default assignment intervals in ms, for consumer, share and streams groups in that order.
    /// A group's configuration can override them.
    pub(super) assignment_intervals: [AtomicI32; 3],
    /// The broker's configuration, which sets the minimum and maximum for each setting of a group.
    pub(super) properties: OnceLock<Arc<StaticConfig>>,
    changes: RwLock<TopicChanges>,
    topics_created: AtomicI64,
}

/// The cluster at one moment.
pub(super) struct ClusterSnapshot {
    pub(super) metadata: Arc<MetadataImage>,
    pub(super) topics_changed: i64,
    pub(super) topics_created: i64,
    assignment_intervals: [i32; 3],
    properties: Option<Arc<StaticConfig>>,
}

impl ClusterView {
    pub(super) fn new(topics: Arc<dyn TopicLookup>) -> Self {
        let rules = topics.rules();
        Self {
            known: RwLock::new(KnownTopics::new(rules.absence())),
            rules,
            dev_clock: OnceLock::new(),
            connections: Arc::default(),
            observer: OnceLock::new(),
            topics,
            assignment_intervals: Default::default(),
            properties: OnceLock::new(),
            changes: RwLock::new(TopicChanges::new()),
            topics_created: AtomicI64::new(-1),
        }
    }

    /// Records which topics a metadata change affects. A group that uses one of these topics checks its topic
    /// metadata again at its next heartbeat.
    pub(super) fn record(&self, delta: &MetadataDelta) {
        let changes = &delta.changes;
        let offset = delta.after().provenance.last_offset;
        if !changes.topics_created.is_empty() {
            self.topics_created.store(offset, Ordering::Release);
        }

        let changed = changes.partitions.keys().filter_map(|id| delta.after().topics.by_id(*id));
        let deleted = changes.topics_deleted.values().map(|topic| topic.0.name.as_str());
        self.changes.write().record(changed.map(|topic| topic.name.as_str()).chain(deleted), offset);
    }

    /// A snapshot that is not specific to a group. Its `topics_changed` is the offset of the last change to
    /// any topic.
    pub(super) fn snapshot(&self) -> ClusterSnapshot {
        self.snapshot_for(&mut Followed::default(), |_| true)
    }

    /// A snapshot for one group, which ignores changes to topics that the group does not use.
    ///
    /// `followed` records which changes the group has already seen. `matters` is called with the topics that
    /// have changed since then, and returns whether the group depends on any of them.
    pub(super) fn snapshot_for(
        &self,
        followed: &mut Followed,
        matters: impl FnOnce(&[Arc<str>]) -> bool,
    ) -> ClusterSnapshot {
        // Read the changes before the metadata, so that the metadata includes every change that was read.
        let topics_changed = self.changes.read().follow(followed, matters);
        let topics_created = self.topics_created.load(Ordering::Acquire);
        let assignment_intervals = self.assignment_intervals.each_ref().map(|ms| ms.load(Ordering::Relaxed));
        ClusterSnapshot {
            metadata: self.topics.metadata(),
            topics_changed,
            topics_created,
            assignment_intervals,
            properties: self.properties.get().cloned(),
        }
    }
}

/// The cluster and the settings of one group, for one event.
pub(super) struct EventContext<Settings> {
    pub(super) seen: ClusterSnapshot,
    pub(super) settings: Settings,
    pub(super) now: Now,
}

impl<Settings> EventContext<Settings> {
    pub(super) fn view(&self) -> View<'_, Settings> {
        View {
            now: self.now,
            metadata: &self.seen.metadata,
            topics_changed: self.seen.topics_changed,
            topics_created: self.seen.topics_created,
            settings: &self.settings,
        }
    }
}

impl ClusterSnapshot {
    /// The settings of a streams group: the broker's, overridden by the group's configuration.
    pub(super) fn streams_settings(&self, group_id: &str, broker: streams::Settings) -> streams::Settings {
        let value = |key: &str, default: i32| self.own_value(group_id, key).unwrap_or(default);
        streams::Settings {
            assignment_interval_ms: value("streams.assignment.interval.ms", self.assignment_intervals[2]),
            session_timeout_ms: value("streams.session.timeout.ms", broker.session_timeout_ms),
            heartbeat_interval_ms: value("streams.heartbeat.interval.ms", broker.heartbeat_interval_ms),
            standby_replicas: value("streams.num.standby.replicas", broker.standby_replicas),
            initial_delay_ms: value("streams.initial.rebalance.delay.ms", broker.initial_delay_ms),
            task_offset_interval_ms: value("streams.task.offset.interval.ms", broker.task_offset_interval_ms),
            ..broker
        }
    }

    /// The settings of a share group: the broker's, overridden by the group's configuration.
    pub(super) fn share_settings(&self, group_id: &str, broker: share::Settings) -> share::Settings {
        let value = |key: &str, default: i32| self.own_value(group_id, key).unwrap_or(default);
        share::Settings {
            assignment_interval_ms: value("share.assignment.interval.ms", self.assignment_intervals[1]),
            session_timeout_ms: value("share.session.timeout.ms", broker.session_timeout_ms),
            heartbeat_interval_ms: value("share.heartbeat.interval.ms", broker.heartbeat_interval_ms),
            ..broker
        }
    }

    /// The settings of a consumer group: the broker's, overridden by the group's configuration.
    pub(super) fn settings(&self, group_id: &str, broker: Settings) -> Settings {
        let value = |key: &str, default: i32| self.own_value(group_id, key).unwrap_or(default);
        Settings {
            assignment_interval_ms: value("consumer.assignment.interval.ms", self.assignment_intervals[0]),
            session_timeout_ms: value("consumer.session.timeout.ms", broker.session_timeout_ms),
            heartbeat_interval_ms: value("consumer.heartbeat.interval.ms", broker.heartbeat_interval_ms),
            ..broker
        }
    }

    /// The value of a property in a group's configuration, clamped to the broker's limits. Values are stored
    /// exactly as the client sent them, so whitespace is trimmed before parsing.
    fn own_value(&self, group_id: &str, key: &str) -> Option<i32> {
        let resource = ConfigResource { kind: resource_type::GROUP, name: group_id.to_owned() };
        let value = self.metadata.configs.resources.get(&resource)?.get(key)?.trim().parse().ok()?;
        Some(within_limits(self.properties.as_ref(), key, value))
    }
}

/// Clamps a group's property to the broker's limits, which may have been tightened since the value was
/// stored.
pub(super) fn within_limits(properties: Option<&Arc<StaticConfig>>, key: &str, value: i32) -> i32 {
    // For example, `share.session.timeout.ms` is limited by `group.share.min.session.timeout.ms`.
    let (kind, stem) = key.split_once('.').unwrap_or_default();
    let limit = |end: &str| match properties?
        .value(&format!("group.{kind}.{end}.{}", stem.trim_start_matches("num.")))?
    {
        Value::Integer(limit) => i32::try_from(limit).ok(),
        _ => None,
    };
    value.max(limit("min").unwrap_or(i32::MIN)).min(limit("max").unwrap_or(i32::MAX))
}
