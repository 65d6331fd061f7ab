//! The groups' view of the cluster: the metadata, and when its topics last changed.

use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use metadata::config::{StaticConfig, Value};
use metadata::delta::MetadataDelta;
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use parking_lot::RwLock;
use tokio::sync::mpsc;

use crate::dev::DevClock;
use crate::dev::connections::Connections;
use crate::source_rules::SourceRules;

use super::consumer::Settings;
use super::modern::View;
use super::observer::GroupObserver;
use super::topic_changes::{Followed, TopicChanges};
use super::topic_identity::KnownTopics;
use super::{Now, TopicLookup, share, streams};

/// The metadata, and the offsets of its last changes that concern groups.
pub(crate) struct ClusterView {
    pub(super) topics: Arc<dyn TopicLookup>,
    pub(super) rules: Arc<dyn SourceRules>,
    pub(super) known: RwLock<KnownTopics>,
    /// A channel for the names of topics that have offsets, and whose deletion the metadata source must
    /// confirm.
    pub(super) missing: OnceLock<mpsc::UnboundedSender<Vec<Arc<str>>>>,
    /// Set only under `dev`.
    pub(super) dev_clock: OnceLock<Arc<dyn DevClock>>,
    /// Empty unless `dev_clock` is set.
    pub(super) connections: Arc<Connections>,
    /// Set only under `minikafka dev`.
    pub(super) observer: OnceLock<Arc<dyn GroupObserver>>,
    /// The assignment intervals of consumer, share and streams groups that have none of their own, in ms.
    pub(super) assignment_intervals: [AtomicI32; 3],
    /// The broker's properties, which have the limits for the settings of groups.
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
            missing: OnceLock::new(),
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

    /// Records which topics a metadata change affects. The groups that use them recheck them at their next
    /// heartbeat.
    pub(super) fn note(&self, delta: &MetadataDelta) {
        let changes = &delta.changes;
        let offset = delta.after().provenance.last_offset;
        if !changes.topics_created.is_empty() {
            self.topics_created.store(offset, Ordering::Release);
        }

        let changed = changes.partitions.keys().filter_map(|id| delta.after().topics.by_id(*id));
        let deleted = changes.topics_deleted.values().map(|topic| topic.0.name.as_str());
        self.changes.write().note(changed.map(|topic| topic.name.as_str()).chain(deleted), offset);
    }

    /// A snapshot in which a change to any topic counts.
    pub(super) fn snapshot(&self) -> ClusterSnapshot {
        self.snapshot_for(&mut Followed::default(), |_| true)
    }

    /// A snapshot for one group. `followed` tracks the changes that the group has seen, and `matters` tells
    /// whether it depends on any of the given topics.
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

    /// The value of a property in a group's configuration. It is stored verbatim, so it may need trimming.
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
