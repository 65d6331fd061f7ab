//! A consumer group in virtual time, with a log, timers and topics.

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use protocol::records::{PartitionRecord, Record, TopicRecord};

use super::super::*;
use crate::group::modern::{MemberTimer, Rejected, TimerUpdate, When};
use crate::group::{ClientContext, Now};
use crate::runtime::timers::Timers;

/// The group and all that it depends on.
pub(super) struct World {
    group: ConsumerGroup,
    log: Vec<OffsetsRecord>,
    /// Where the records of the last event begin.
    last_event: usize,
    timers: Timers<(Arc<str>, MemberTimer)>,
    now_ms: i64,
    image: MetadataImage,
    topics_changed: i64,
    topics_created: i64,
    wanted: BTreeSet<Arc<str>>,
    pub(super) settings: Settings,
}

/// The id of a topic follows from its name.
pub(super) fn topic_id(name: &str) -> Uuid {
    let mut bytes = [0; 16];
    for (at, byte) in name.bytes().enumerate() {
        bytes[at % 16] ^= byte;
    }
    Uuid::from_bytes(bytes)
}

impl World {
    pub(super) fn new(topics: &[(&str, i32)]) -> Self {
        let settings = Settings {
            assignment_interval_ms: 0,
            max_size: 100,
            assignor: Assignor::Uniform,
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            pattern_refresh_ms: 600_000,
            may_upgrade: true,
            may_downgrade: true,
            classic_max_size: 100,
        };
        let mut world = Self {
            group: ConsumerGroup::new("g".into()),
            log: Vec::new(),
            last_event: 0,
            timers: Timers::default(),
            now_ms: 0,
            image: MetadataImage::empty(),
            topics_changed: -1,
            topics_created: -1,
            wanted: BTreeSet::new(),
            settings,
        };
        topics.iter().for_each(|(name, count)| world.set_topic(name, *count));
        world
    }

    /// The topics of the golden data.
    pub(super) fn golden() -> Self {
        let mut world = Self::new(&[]);
        let id = |text: &str| protocol::id::parse_base64_id(text).unwrap();
        world.set_topic_with_id("codecs", id("Q5bWTzs1SaizhEuFAaotxQ"), 4);
        world.set_topic_with_id("plain", id("EzeCT5tKRzCwhIGGmBQ7Xg"), 1);
        world
    }

    pub(super) fn group(&self) -> &ConsumerGroup {
        &self.group
    }

    pub(super) fn image(&self) -> &MetadataImage {
        &self.image
    }

    pub(super) fn last_records(&self) -> &[OffsetsRecord] {
        &self.log[self.last_event..]
    }

    /// Creates a topic, or gives it more partitions.
    pub(super) fn set_topic(&mut self, name: &str, count: i32) {
        self.set_topic_with_id(name, topic_id(name), count);
    }

    fn set_topic_with_id(&mut self, name: &str, topic_id: Uuid, count: i32) {
        let mut delta = MetadataDelta::new(self.image.clone());
        let before = self.image.topics.by_id(topic_id).map_or(0, |topic| topic.partitions.len());
        let offset = self.image.next_offset();
        if before == 0 {
            delta.replay(&Record::Topic(TopicRecord { name: name.into(), topic_id })).unwrap();
            self.topics_created = offset;
        }
        for partition_id in i32::try_from(before).unwrap()..count {
            let partition = PartitionRecord {
                partition_id,
                topic_id,
                replicas: vec![1],
                isr: vec![1],
                leader: 1,
                ..PartitionRecord::default()
            };
            delta.replay(&Record::Partition(partition)).unwrap();
        }
        delta.set_provenance(offset, 1, 0);
        self.topics_changed = offset;
        self.image = delta.after().clone();
    }

    fn now(&self) -> Now {
        Now { monotonic_ms: self.now_ms, wall_ms: 1_700_000_000_000 + self.now_ms }
    }

    fn with_view<R>(&self, event: impl FnOnce(&ConsumerGroup, &View<'_>) -> R) -> R {
        let view = View {
            now: self.now(),
            metadata: &self.image,
            topics_changed: self.topics_changed,
            topics_created: self.topics_created,
            settings: &self.settings,
        };
        event(&self.group, &view)
    }

    pub(super) fn heartbeat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, Rejected> {
        let client = ClientContext::local("c");
        let change = self.with_view(|group, view| group.heartbeat(request, client, view))?;
        Ok(self.carry_out(change))
    }

    fn carry_out<T>(&mut self, change: Change<T>) -> T {
        let Change { records, timer_updates, soft, look_up, classic, response } = change;
        assert!(classic.is_none());
        self.write(records);
        self.group.record(soft);
        self.wanted.extend(look_up);
        timer_updates.into_iter().for_each(|timer_update| self.set(timer_update));
        response
    }

    fn set(&mut self, TimerUpdate { member, timer, when }: TimerUpdate) {
        let key = (member, timer);
        match when {
            When::In(ms) => self.timers.set(key, self.now_ms + i64::from(ms)),
            When::InUnlessSet(_) if self.timers.is_set(&key) => {}
            When::InUnlessSet(ms) => self.timers.set(key, self.now_ms + i64::from(ms)),
            When::Never => self.timers.cancel(&key),
        }
    }

    /// Writes and applies records.
    pub(super) fn write(&mut self, records: Vec<OffsetsRecord>) {
        self.last_event = self.log.len();
        for record in records {
            self.log.push(record.clone());
            assert_eq!(self.group.apply(record), Applied::Exists);
        }
    }

    /// Resolves the patterns that heartbeats have asked for. Returns false if there are none.
    pub(super) fn look_up(&mut self) -> bool {
        let patterns = std::mem::take(&mut self.wanted);
        if patterns.is_empty() {
            return false;
        }
        let found = look_up(&patterns, &self.image, |_| true);
        let change = self.with_view(|group, view| group.patterns_resolved(found, view));
        self.carry_out(change);
        true
    }

    /// Time passes, and timers fire.
    pub(super) fn wait(&mut self, ms: i64) {
        let end = self.now_ms + ms;
        while let Some((member, timer)) = self.timers.pop_due(end) {
            let change = self.with_view(|group, view| group.expired(&member, timer, view));
            if let Some(change) = change {
                self.carry_out(change);
            }
        }
        self.now_ms = end;
    }

    /// Simulates a failover: the group is rebuilt from the log alone.
    pub(super) fn fail_over(&mut self) {
        let mut group = ConsumerGroup::new("g".into());
        for record in &self.log {
            group.apply(record.clone());
        }
        group.record(self.group.soft);
        assert_eq!(group, self.group, "the log must tell everything");
        group.record(SoftState::default());
        self.group = group;
        self.wanted.clear();
        self.timers = Timers::default();
        let timer_updates = self.with_view(|group, view| group.loaded(view.settings));
        timer_updates.into_iter().for_each(|timer_update| self.set(timer_update));
    }
}
