//! The consumer's position in each partition, and the lookup or fetch that it needs next. No IO.
//!
//! Invariants:
//! - The position is the offset after the last record returned to the application. Commits use it, never the
//!   fetch offset.
//! - Each partition has a position version, which changes on a seek or a new assignment. A response to a
//!   request from an earlier version is ignored.
//! - A fetch carries the topic id and the leader epoch of the previous record, so the leader can detect a
//!   recreated topic or a diverged log (KIP-320).
//! - A partition accepts a fetch response only from the broker that it has asked last.

mod followers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use uuid::Uuid;

use self::followers::Avoidance;
pub(super) use self::followers::Follower;
use super::log_end::LogEnd;
use crate::admin::OffsetAt;
use crate::node::Node;
use crate::partition::TopicPartition;

/// The maximum number of buffered responses per partition. With two, the next is fetched while the
/// application reads the first.
const MAX_BUFFERED_RESPONSES: usize = 2;
/// The least that [`FetchTarget::max_wait`] can be.
const MIN_FETCH_WAIT: Duration = Duration::from_millis(1);
/// The least that [`FetchTarget::max_bytes`] can be: the default size of a batch.
const MIN_SHARE_BYTES: usize = 16 * 1024;
/// An unknown leader epoch, as after a seek.
pub(super) const NO_EPOCH: i32 = -1;

/// A partition in a request, with the position version for which the request was made.
#[derive(Debug, Clone)]
pub(super) struct RequestedPartition {
    pub(super) partition: Arc<TopicPartition>,
    pub(super) position_version: u64,
}

/// A partition in a fetch.
#[derive(Debug, Clone)]
pub(super) struct FetchTarget {
    pub(super) requested: RequestedPartition,
    /// The id of the topic that the offset belongs to; zero if the brokers do not support topic ids.
    pub(super) topic: Uuid,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    /// The leader epoch of the record before the offset.
    pub(super) last_epoch: i32,
    /// A limit for `fetch.max.wait.ms`, if the broker has another partition that must be fetched soon.
    pub(super) max_wait: Option<Duration>,
    /// A limit for `max.partition.fetch.bytes`.
    pub(super) max_bytes: usize,
    /// Whether the broker is not the partition's leader.
    pub(super) is_from_follower: bool,
    /// Whether the request has `client.rack`, so that a leader may name a follower instead of sending records.
    pub(super) has_rack: bool,
}

/// A broker's present address, and the partitions to fetch from it in sorted order.
pub(super) type FetchJob = (Arc<Node>, Vec<FetchTarget>);

/// The requests that are due.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Partitions that need their committed offset.
    pub(super) committed: Vec<RequestedPartition>,
    /// Partitions that need a ListOffsets lookup.
    pub(super) list_offsets: Vec<(RequestedPartition, OffsetAt)>,
    /// Partitions whose new position must be committed.
    pub(super) starts: Vec<(RequestedPartition, i64)>,
    /// The partitions to fetch from each broker, keyed by broker id. Each list is sorted by partition.
    pub(super) records: BTreeMap<i32, (Arc<Node>, Vec<FetchTarget>)>,
    /// Topics whose metadata is stale, or has a partition without a leader.
    pub(super) lost: BTreeSet<String>,
    /// Partitions whose topic was recreated, so that their positions must be reset.
    pub(super) replaced: Vec<RequestedPartition>,
}

/// Where a position moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SeekTarget {
    Offset(i64),
    /// A position that the partition has had. It keeps its topic id, so a recreated topic is still noticed.
    Earlier(OffsetAndEpoch),
    /// An offset that must be looked up with ListOffsets.
    Lookup(OffsetAt),
    /// The group's committed offset.
    Committed,
}

/// Why a partition needs a position that the application has not chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reset {
    NoOffset,
    OutOfRange(i64),
    Truncated { at: i64, position: i64 },
    Recreated,
}

impl fmt::Display for Reset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoOffset => f.write_str("the group has no committed offset"),
            Self::OutOfRange(offset) => write!(f, "offset {offset} is out of range"),
            Self::Truncated { at, position } => {
                write!(f, "the log was truncated at offset {at}, before offset {position}")
            }
            Self::Recreated => f.write_str("the topic was deleted and recreated"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FetchState {
    /// The committed offset must be fetched.
    Unknown,
    /// The offset must be looked up with ListOffsets.
    Find(OffsetAt),
    /// This offset becomes the position once it is committed.
    Commit(i64),
    At {
        position: OffsetAndEpoch,
        fetch_from: OffsetAndEpoch,
    },
}

impl FetchState {
    fn of(target: SeekTarget) -> Self {
        match target {
            SeekTarget::Offset(offset) => FetchState::at(offset.into()),
            SeekTarget::Earlier(position) => FetchState::at(position),
            SeekTarget::Lookup(at) => FetchState::Find(at),
            SeekTarget::Committed => FetchState::Unknown,
        }
    }

    fn at(at: OffsetAndEpoch) -> Self {
        FetchState::At { position: at, fetch_from: at }
    }
}

/// An offset, and the leader epoch of the record before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OffsetAndEpoch {
    pub(super) offset: i64,
    pub(super) epoch: i32,
    /// The id of the topic that the offset belongs to; zero until it has been fetched from.
    pub(super) topic: Uuid,
}

impl From<i64> for OffsetAndEpoch {
    fn from(offset: i64) -> Self {
        OffsetAndEpoch { offset, epoch: NO_EPOCH, topic: Uuid::nil() }
    }
}

impl OffsetAndEpoch {
    /// Another offset in the same topic. Its epoch is unknown.
    pub(super) fn with_offset(self, offset: i64) -> Self {
        if offset == self.offset { self } else { Self { offset, epoch: NO_EPOCH, ..self } }
    }

    /// Moves to a new offset and leader epoch. If no batch was read, `epoch` is `None` and the current epoch
    /// is kept.
    fn advance(&mut self, (offset, epoch): (i64, Option<i32>)) {
        self.offset = offset;
        self.epoch = epoch.unwrap_or(self.epoch);
    }
}

#[derive(Debug)]
struct PartitionState {
    name: Arc<TopicPartition>,
    position_version: u64,
    fetch_state: FetchState,
    /// Why the position is being reset, while it is.
    cause: Option<Reset>,
    is_paused: bool,
    /// Whether its topic is no longer in the subscription. It stays assigned until the group revokes it.
    is_unsubscribed: bool,
    /// Whether a request for this partition is in flight.
    is_in_flight: bool,
    /// The size of each fetch response that the application has not finished reading.
    buffered: VecDeque<usize>,
    /// Since when `buffered` has kept the partition out of fetches.
    full_since: Option<Instant>,
    end: LogEnd,
    /// The broker that was last asked for records, unless a lookup has replaced that request.
    fetched_from: Option<i32>,
    follower: Option<Follower>,
    not_before: Option<Instant>,
}

impl PartitionState {
    fn is_held(&self) -> bool {
        self.is_paused || self.is_unsubscribed
    }

    /// Whether it may have a request now.
    fn is_due(&mut self, now: Instant) -> bool {
        // Clear an elapsed backoff, which would otherwise wake the consumer in a busy loop.
        self.not_before.take_if(|at| *at <= now);
        self.follower.take_if(|follower| follower.expires_at <= now);

        // A paused partition still gets its position, so that `latest` does not move with the pause.
        let has_position = matches!(self.fetch_state, FetchState::At { .. });
        let is_stopped = has_position && (self.is_held() || self.full_since.is_some());
        !self.is_in_flight && self.not_before.is_none() && !is_stopped
    }

    /// Records that the partition is fetched from this broker. Returns where the fetch starts.
    fn start_fetch(&mut self, source: &Source) -> Option<OffsetAndEpoch> {
        let FetchState::At { position, fetch_from } = &mut self.fetch_state else { return None };

        // A committed leader epoch above the current leader epoch comes from a different log, as when offsets
        // are copied from another cluster. Drop the epoch, or the leader would report a valid offset as out of
        // range.
        if position.topic.is_nil() && fetch_from.epoch > source.epoch {
            (position.epoch, fetch_from.epoch) = (NO_EPOCH, NO_EPOCH);
        }

        position.topic = source.topic;
        self.fetched_from = Some(source.node.id);
        Some(*fetch_from)
    }
}

/// The fetch state of all assigned partitions.
#[derive(Debug, Default)]
pub(super) struct Positions {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    version: u64,
    /// The paused partitions, including those that are not assigned at present.
    paused: BTreeSet<TopicPartition>,
    /// Brokers with a fetch in flight.
    busy: Vec<i32>,
    /// Whether the application reads each partition at its own pace, so that none may wait for another.
    is_independent: bool,
    avoidance: Avoidance,
}

/// What the application has not read yet of the records from one broker.
#[derive(Default)]
struct Backlog {
    bytes: usize,
    has_full_partition: bool,
}

/// The broker to fetch a partition from: its leader or preferred read replica.
pub(super) struct Source {
    pub(super) node: Arc<Node>,
    pub(super) is_follower: bool,
    /// The leader epoch.
    pub(super) epoch: i32,
    /// The id of the topic.
    pub(super) topic: Uuid,
    /// Whether this is only the last known state, which must be refreshed.
    pub(super) is_stale: bool,
}

impl Positions {
    /// Replaces the assignment. Retained partitions keep their positions.
    pub(super) fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        let mut old = std::mem::take(&mut self.partitions);
        self.version += 1;
        for name in partitions {
            self.version += 1;
            let new = || PartitionState {
                name: Arc::new(name.clone()),
                position_version: self.version,
                fetch_state: FetchState::Unknown,
                cause: None,
                is_paused: self.paused.contains(&name),
                is_unsubscribed: false,
                is_in_flight: false,
                buffered: VecDeque::new(),
                full_since: None,
                end: LogEnd::default(),
                fetched_from: None,
                follower: None,
                not_before: None,
            };
            let tracked = old.remove(&name).unwrap_or_else(new);
            self.partitions.insert(name, tracked);
        }
    }

    /// A counter that changes whenever buffered responses may have become stale, paused or resumed.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// The assigned partitions.
    pub(super) fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Whether this partition is assigned.
    pub(super) fn is_assigned(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains_key(partition)
    }

    /// Whether this partition is waiting for its committed offset.
    pub(super) fn needs_committed(&self, partition: &TopicPartition) -> bool {
        self.partitions.get(partition).is_some_and(|tracked| tracked.fetch_state == FetchState::Unknown)
    }

    /// Returns the offset of the next record to deliver to the application, if it is known.
    pub(super) fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.position_and_epoch(partition).map(|at| at.offset)
    }

    /// Returns the position together with the leader epoch of the preceding record.
    pub(super) fn position_and_epoch(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        match self.partitions.get(partition)?.fetch_state {
            FetchState::At { position, .. } => Some(position),
            _ => None,
        }
    }

    pub(super) fn seek(&mut self, partition: &TopicPartition, target: SeekTarget) {
        self.restart(partition, |tracked| tracked.fetch_state = FetchState::of(target));
    }

    /// Handles log truncation, where `epoch` ends at `offset` on the leader. Fetching resumes at that offset
    /// or at the current position, whichever is lower.
    pub(super) fn truncate(&mut self, requested: &RequestedPartition, offset: i64, epoch: i32) {
        if self.is_current(requested) {
            self.restart(&requested.partition, |tracked| {
                if let FetchState::At { position, .. } = &mut tracked.fetch_state {
                    position.offset = position.offset.min(offset);
                    position.epoch = position.epoch.min(epoch);
                }
            });
        }
    }

    /// Pauses or resumes a partition. Returns false if it is neither assigned nor being resumed from a pause.
    pub(super) fn pause(&mut self, partition: &TopicPartition, is_paused: bool) -> bool {
        let is_resumed = !is_paused && self.paused.remove(partition);
        let Some(tracked) = self.partitions.get_mut(partition) else { return is_resumed };
        if is_paused {
            self.paused.insert(partition.clone());
        }

        self.version += u64::from(tracked.is_paused != is_paused);
        tracked.is_paused = is_paused;
        true
    }

    /// Stops reading the partitions of all other topics.
    pub(super) fn restrict_to(&mut self, is_subscribed: impl Fn(&str) -> bool) {
        self.version += 1;
        self.partitions
            .values_mut()
            .for_each(|tracked| tracked.is_unsubscribed = !is_subscribed(&tracked.name.topic));
    }

    /// Whether the records of this partition must wait in the buffer.
    pub(super) fn is_held(&self, partition: &TopicPartition) -> bool {
        self.partitions.get(partition).is_some_and(PartitionState::is_held)
    }

    /// Sets whether a broker is fetched from even while some of its partitions are not being read.
    pub(super) fn fetch_independently(&mut self, is_independent: bool) {
        self.is_independent = is_independent;
    }

    pub(super) fn end_mut(&mut self, partition: &TopicPartition) -> Option<&mut LogEnd> {
        self.partitions.get_mut(partition).map(|tracked| &mut tracked.end)
    }

    /// The partitions whose end must be looked up to keep their lag known.
    pub(super) fn with_old_ends(&self, now: Instant) -> Vec<TopicPartition> {
        let old =
            self.partitions.values().filter(|tracked| tracked.end.needs_lookup(tracked.is_in_flight, now));
        old.map(|tracked| (*tracked.name).clone()).collect()
    }

    /// The partitions that are due for a warning about an open transaction, each with the offset it holds back.
    pub(super) fn blocked_for_long(&mut self, now: Instant) -> impl Iterator<Item = (&TopicPartition, i64)> {
        let waiting = self.partitions.iter_mut().filter(|(_, it)| it.is_in_flight && it.buffered.is_empty());
        waiting.filter_map(move |(name, tracked)| Some((name, tracked.end.blocked_for_long(now)?)))
    }

    /// A partition's end offset, and the size of its buffered responses.
    pub(super) fn fetch_progress(&self, partition: &TopicPartition, now: Instant) -> (Option<i64>, usize) {
        let tracked = self.partitions.get(partition);
        tracked.map_or((None, 0), |tracked| (tracked.end.offset(now), tracked.buffered.iter().sum()))
    }

    /// Applies `change` and starts a new position version, which invalidates buffered and in-flight responses.
    fn restart(&mut self, partition: &TopicPartition, change: impl FnOnce(&mut PartitionState)) {
        let Some(tracked) = self.partitions.get_mut(partition) else { return };
        self.version += 1;
        tracked.position_version = self.version;
        tracked.is_in_flight = false;
        tracked.fetched_from = None;
        tracked.cause = None;
        tracked.buffered.clear();
        change(tracked);
        if let FetchState::At { position, fetch_from, .. } = &mut tracked.fetch_state {
            *fetch_from = *position;
        }
    }

    /// Returns the requests that are due, and marks them as in flight. `source` returns the broker to fetch a
    /// partition from, given the id of its preferred read replica, if any.
    pub(super) fn due_requests(
        &mut self,
        now: Instant,
        max_bytes: usize,
        source: impl Fn(&TopicPartition, Option<i32>) -> Option<Source>,
    ) -> Requests {
        let mut requests = Requests::default();
        let source =
            |tracked: &PartitionState| source(&tracked.name, tracked.follower.as_ref().map(|it| it.id));
        let has_rack = !self.avoidance.is_active(now);

        let (skipped, max_waits) =
            self.backpressure(now, max_bytes, |tracked| Some(source(tracked)?.node.id));

        // No independent partition waits for another's buffer, so each may fill only its share.
        let sharers = if self.is_independent { self.partitions.len().max(1) } else { 1 };
        let share = (max_bytes / sharers).max(MIN_SHARE_BYTES);

        for tracked in self.partitions.values_mut() {
            if !tracked.is_due(now) {
                continue;
            }

            let requested = RequestedPartition {
                partition: tracked.name.clone(),
                position_version: tracked.position_version,
            };
            match tracked.fetch_state {
                FetchState::Unknown => requests.committed.push(requested),
                // Offsets are looked up together, so a leaderless partition would delay the others.
                FetchState::Find(_) if source(tracked).is_none_or(|source| source.is_stale) => {
                    requests.lost.insert(tracked.name.topic.clone());
                    continue;
                }
                FetchState::Commit(offset) => requests.starts.push((requested, offset)),
                FetchState::Find(at) => requests.list_offsets.push((requested, at)),
                FetchState::At { position: OffsetAndEpoch { topic: known, .. }, .. } => {
                    // A new position needs the current topic id. Any other goes on while the metadata is
                    // refreshed.
                    let source = source(tracked);
                    if source.as_ref().is_none_or(|source| source.is_stale) {
                        requests.lost.insert(tracked.name.topic.clone());
                    }
                    let Some(source) = source.filter(|source| !source.is_stale || !known.is_nil()) else {
                        continue;
                    };
                    if !known.is_nil() && !source.topic.is_nil() && known != source.topic {
                        // Let the application read the old topic's buffered records first.
                        requests.replaced.extend(tracked.buffered.is_empty().then_some(requested));
                        continue;
                    }

                    let id = source.node.id;
                    if self.busy.contains(&id) || skipped.contains(&id) {
                        continue;
                    }
                    let Some(start) = tracked.start_fetch(&source) else { continue };
                    let target = FetchTarget {
                        requested,
                        topic: source.topic,
                        offset: start.offset,
                        leader_epoch: source.epoch,
                        last_epoch: start.epoch,
                        max_wait: max_waits.get(&id).copied(),
                        max_bytes: share,
                        is_from_follower: source.is_follower,
                        has_rack,
                    };
                    requests.records.entry(id).or_insert_with(|| (source.node, Vec::new())).1.push(target);
                }
            }
            tracked.is_in_flight = true;
        }

        self.busy.extend(requests.records.keys());
        requests
    }

    /// Marks the partitions whose buffers are full. Returns the brokers not to fetch from, and for others how
    /// long a fetch may wait.
    ///
    /// A broker holds a fetch while its partitions have no new records. That would delay the next fetch of a
    /// full partition, which is not in the request.
    fn backpressure(
        &mut self,
        now: Instant,
        max_bytes: usize,
        broker_of: impl Fn(&PartitionState) -> Option<i32>,
    ) -> (BTreeSet<i32>, BTreeMap<i32, Duration>) {
        let broker_of = |tracked: &PartitionState| {
            (!tracked.buffered.is_empty() && !tracked.is_held()).then(|| broker_of(tracked)).flatten()
        };
        let mut backlogs = BTreeMap::<i32, Backlog>::new();
        for tracked in self.partitions.values() {
            let Some(broker) = broker_of(tracked) else { continue };
            let backlog = backlogs.entry(broker).or_default();
            backlog.bytes += tracked.buffered.iter().sum::<usize>();
            backlog.has_full_partition |= tracked.buffered.len() >= MAX_BUFFERED_RESPONSES;
        }

        // An independent partition is left out alone. The longer it has been full, the slower it is read, and
        // the longer the others' fetch may take. Once `max_bytes` are unread, one response fills a partition.
        let mut max_waits = BTreeMap::<i32, Duration>::new();
        for tracked in self.partitions.values_mut() {
            let broker = self.is_independent.then(|| broker_of(tracked)).flatten();
            let is_full = tracked.buffered.len() >= MAX_BUFFERED_RESPONSES
                || broker.is_some_and(|broker| backlogs[&broker].bytes >= max_bytes);
            tracked.full_since = is_full.then(|| tracked.full_since.unwrap_or(now));

            if let Some((broker, since)) = broker.zip(tracked.full_since) {
                let max_wait = max_waits.entry(broker).or_insert(Duration::MAX);
                *max_wait = now.duration_since(since).max(MIN_FETCH_WAIT).min(*max_wait);
            }
        }

        // Otherwise the application reads the responses in the order of their arrival, so the whole broker
        // can wait. That also limits its unread records to `max_bytes`, however many partitions it has.
        backlogs.retain(|_, backlog| {
            !self.is_independent && (backlog.has_full_partition || backlog.bytes >= max_bytes)
        });
        (backlogs.into_keys().collect(), max_waits)
    }

    /// When the earliest retry backoff ends.
    pub(super) fn next_retry_at(&self) -> Option<Instant> {
        self.partitions
            .values()
            .filter(|tracked| !tracked.is_in_flight)
            .filter_map(|tracked| tracked.not_before)
            .min()
    }

    /// Records that this broker's fetch is no longer in flight.
    pub(super) fn on_response(&mut self, node: i32) {
        self.busy.retain(|busy| *busy != node);
    }

    /// Whether this broker's response counts for the partition.
    pub(super) fn expects(&mut self, requested: &RequestedPartition, node: i32) -> bool {
        self.current(requested).is_some_and(|tracked| tracked.fetched_from == Some(node))
    }

    /// Lets other brokers serve the partitions of a silent one. Its response still counts for those that stay.
    pub(super) fn stop_waiting_for(&mut self, node: i32, targets: &[FetchTarget], now: Instant) {
        for FetchTarget { requested, .. } in targets {
            if let Some(tracked) = self.current(requested).filter(|it| it.fetched_from == Some(node)) {
                tracked.is_in_flight = false;
            }
        }

        // This includes the partitions that wait for the broker's next fetch.
        for tracked in self.partitions.values_mut() {
            if tracked.follower.take_if(|follower| follower.id == node).is_some() {
                self.avoidance.follower_failed(now);
            }
        }
    }

    /// Records that no request in flight will get a response.
    pub(super) fn forget_requests(&mut self) {
        self.busy.clear();
        for tracked in self.partitions.values_mut() {
            tracked.is_in_flight = false;
            tracked.follower = None;
        }
    }

    fn current(&mut self, requested: &RequestedPartition) -> Option<&mut PartitionState> {
        self.partitions
            .get_mut(&*requested.partition)
            .filter(|tracked| tracked.position_version == requested.position_version)
    }

    /// Whether the request belongs to the partition's current position version.
    pub(super) fn is_current(&self, requested: &RequestedPartition) -> bool {
        self.partitions
            .get(&*requested.partition)
            .is_some_and(|tracked| tracked.position_version == requested.position_version)
    }

    /// Applies the result of a lookup.
    pub(super) fn found(&mut self, requested: &RequestedPartition, target: SeekTarget) {
        self.respond(requested, FetchState::of(target), None);
    }

    /// Gives the position up, and looks up a new one.
    pub(super) fn reset(&mut self, requested: &RequestedPartition, at: OffsetAt, cause: Reset) {
        self.respond(requested, FetchState::Find(at), Some(cause));
    }

    /// Why the position is being reset. `None` if it is not, or if the request is stale.
    pub(super) fn cause(&mut self, requested: &RequestedPartition) -> Option<Reset> {
        self.current(requested)?.cause
    }

    /// Records the offset that a reset has found, which must be committed first.
    pub(super) fn await_commit(&mut self, requested: &RequestedPartition, offset: i64) {
        let cause = self.cause(requested);
        self.respond(requested, FetchState::Commit(offset), cause);
    }

    fn respond(&mut self, requested: &RequestedPartition, fetch_state: FetchState, cause: Option<Reset>) {
        if let Some(tracked) = self.current(requested) {
            tracked.is_in_flight = false;
            tracked.fetched_from = None;
            tracked.fetch_state = fetch_state;
            tracked.cause = cause;
        }
    }

    /// Sets the position to the group's committed offset.
    pub(super) fn resume(&mut self, requested: &RequestedPartition, committed: OffsetAndEpoch) {
        self.respond(requested, FetchState::at(committed), None);
    }

    /// Whether the application has read all records before this request's fetch offset.
    pub(super) fn is_reached(&mut self, requested: &RequestedPartition) -> bool {
        self.current(requested).is_some_and(|tracked| tracked.buffered.is_empty())
    }

    /// Records a completed fetch. If it returned records, `end` holds the next fetch offset with the last
    /// batch's leader epoch, and their size. Returns false if the response is stale.
    pub(super) fn fetched(
        &mut self,
        requested: &RequestedPartition,
        end: Option<((i64, Option<i32>), usize)>,
    ) -> bool {
        let Some(tracked) = self.current(requested) else { return false };
        tracked.is_in_flight = false;
        if let (Some((end, size)), FetchState::At { fetch_from, .. }) = (end, &mut tracked.fetch_state) {
            fetch_from.advance(end);
            tracked.buffered.push_back(size);
        }
        true
    }

    /// Records that an incremental response has omitted the partition.
    pub(super) fn unchanged(&mut self, requested: &RequestedPartition, now: Instant) {
        if let Some(tracked) = self.current(requested) {
            tracked.is_in_flight = false;
            tracked.end.confirm(now);
        }
    }

    /// Records a failed request, which is retried after `pause`. Also clears the preferred read replica.
    pub(super) fn failed(&mut self, requested: &RequestedPartition, now: Instant, pause: Duration) {
        if let Some(tracked) = self.current(requested) {
            tracked.is_in_flight = false;
            tracked.not_before = Some(now + pause);
            tracked.follower = None;
        }
    }

    /// Holds back the partition's next request.
    pub(super) fn back_off(&mut self, requested: &RequestedPartition, until: Instant) {
        if let Some(tracked) = self.current(requested) {
            tracked.not_before = Some(until);
        }
    }

    /// Records the preferred read replica that the leader returned.
    pub(super) fn prefer(&mut self, requested: &RequestedPartition, follower: Follower) {
        if let Some(tracked) = self.current(requested) {
            tracked.is_in_flight = false;
            tracked.follower = Some(follower);
        }
    }

    pub(super) fn follower_mut(&mut self, partition: &TopicPartition) -> Option<&mut Follower> {
        self.partitions.get_mut(partition)?.follower.as_mut()
    }

    /// Records that broker `node` has throttled a fetch.
    pub(super) fn throttled_by(&mut self, node: i32) {
        let followers = self.partitions.values_mut().filter_map(|tracked| tracked.follower.as_mut());
        followers.filter(|follower| follower.id == node).for_each(Follower::throttled);
    }

    /// Makes the leaders serve the next fetches themselves, because a follower has failed.
    pub(super) fn avoid_followers(&mut self, now: Instant) {
        self.avoidance.follower_failed(now);
    }

    /// The partitions whose follower is due for a comparison with the leader. Each is returned once.
    pub(super) fn start_comparisons(&mut self, now: Instant) -> Vec<TopicPartition> {
        let due = self.partitions.iter_mut().filter(|(_, it)| !it.is_held()).filter_map(|(name, tracked)| {
            tracked.follower.as_mut()?.starts_comparison(now).then(|| name.clone())
        });
        due.collect()
    }

    /// Advances the position to `next`. `is_end` means that a buffered response has been fully read. Returns
    /// whether a request may have been waiting for that.
    pub(super) fn passed(
        &mut self,
        requested: &RequestedPartition,
        next: (i64, Option<i32>),
        is_end: bool,
    ) -> bool {
        let Some(tracked) = self.current(requested) else { return false };
        if let FetchState::At { position, .. } = &mut tracked.fetch_state {
            position.advance(next);
        }
        if is_end {
            tracked.buffered.pop_front();
        }
        is_end && !tracked.is_in_flight
    }
}

#[cfg(test)]
mod tests;
