//! The share partition states in one partition of `__share_group_state`.
//!
//! The log is not compacted. Instead, each state is periodically written as a snapshot, and the log is pruned
//! up to the oldest snapshot that is still needed.
//!
//! Invariants:
//! - A response that depends on a record is sent only once the record is committed.
//! - A snapshot is pruned only once the record that replaces it is committed.
//! - Writes with a stale leader epoch or state epoch are rejected.
//! - Once a state has a start offset, it keeps one until the state is deleted.
//! - If two writes report the delivery state of the same record, the one with the higher delivery count wins,
//!   whichever arrives first.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::compress::Codec;
use protocol::internal_topics::share_state::{
    SharePartitionKey, ShareSnapshotValue, ShareStateRecord, ShareUpdateValue, StateBatch,
};
use protocol::wire::DecodeError;
use uuid::Uuid;

use crate::runtime::{self, Appended, DeletedTopics, Entry, Shard, StoredRecord, Token, shrink, write_error};

use super::ranges::Ranges;
use super::{PartitionState, ShareKey, ShareTopics, StateRequest};

#[cfg(test)]
mod tests;

/// The log is pruned when it holds more than `SPARE_RECORDS + 2 * n` records, where `n` is the number of
/// share partitions in the shard.
const SPARE_RECORDS: i64 = 10_000;
/// The maximum number of snapshots or tombstones in one batch.
const SNAPSHOTS_AT_ONCE: usize = 100;
/// The codes of the delivery states Acknowledged and Archived. A record in either state is called finished,
/// because it is never delivered again.
const FINISHED: [i8; 2] = [2, 4];

/// The settings of the share coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareStateConfig {
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: i32,
    /// `share.coordinator.write.timeout.ms`.
    pub write_timeout_ms: i64,
    /// `share.coordinator.state.topic.num.partitions`. Used only until the topic exists.
    pub partitions: i32,
    /// `share.coordinator.state.topic.compression.codec`.
    pub codec: Codec,
}

/// The state that all shards of the share coordinator share.
pub struct ShareStates {
    pub(super) config: ShareStateConfig,
    pub(super) metadata: Arc<dyn ShareTopics>,
}

/// The response to a parked request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateResponse(pub(super) Result<PartitionState, ErrorCode>);

impl From<ErrorCode> for StateResponse {
    fn from(error: ErrorCode) -> Self {
        Self(Err(error))
    }
}

type Cx<'a> = runtime::Cx<'a, StateResponse>;

/// The in-memory state of one share partition.
#[derive(Clone, Debug, Default, PartialEq)]
struct StateEntry {
    state: PartitionState,
    snapshot_epoch: i32,
    created_ms: i64,
    /// The highest leader epoch seen so far, which is used for fencing. Unlike `state.leader_epoch`, it is
    /// not reset to 0 when the state is initialized again.
    highest_leader_epoch: i32,
    /// The number of updates since the last snapshot.
    updates: i32,
    /// The offset of the last snapshot.
    snapshot_at: i64,
    /// Whether a leader has written progress in this state epoch, as far as the loaded log shows.
    has_progress: bool,
}

/// A response that waits until its record is committed.
struct Waiting {
    token: Token,
    response: StateResponse,
    deadline_ms: i64,
}

/// A planned pruning: the records before `start_offset` can be deleted once the high watermark reaches
/// `end_offset`.
#[derive(Clone, Copy, Debug)]
struct PendingPrune {
    start_offset: i64,
    end_offset: i64,
}

/// The states of one partition. See the module's documentation.
pub struct StateShard {
    common: Arc<ShareStates>,
    entries: HashMap<ShareKey, StateEntry>,
    /// The keys of `entries`, by topic.
    by_topic: BTreeMap<Uuid, BTreeSet<ShareKey>>,
    /// The topics that may have been deleted, and must be checked. `None` means all topics, which is the case
    /// after a load.
    topics_to_check: Option<BTreeSet<Uuid>>,
    /// The last snapshot of each state, in the order of the log.
    snapshots: BTreeSet<(i64, ShareKey)>,
    /// The responses that wait for a commit, keyed by the high watermark that they need and a unique number.
    waiting: BTreeMap<(i64, u64), Waiting>,
    end_offset: i64,
    high_watermark: i64,
    /// The offset up to which the shard last asked the log to delete records.
    pruned_to: i64,
    /// A planned pruning that must wait until the newest snapshots are committed.
    pending_prune: Option<PendingPrune>,
}

impl Shard for StateShard {
    type Shared = Arc<ShareStates>;
    type Response = StateResponse;
    const BASE_SEQUENCE: i32 = 0;

    fn new(common: &Arc<ShareStates>) -> Self {
        Self {
            common: common.clone(),
            entries: HashMap::new(),
            by_topic: BTreeMap::new(),
            topics_to_check: None,
            snapshots: BTreeSet::new(),
            waiting: BTreeMap::new(),
            end_offset: 0,
            high_watermark: 0,
            pruned_to: 0,
            pending_prune: None,
        }
    }

    fn replay(&mut self, record: StoredRecord<'_>) -> Result<(), DecodeError> {
        if let Some(state) = ShareStateRecord::decode(record.key, record.value)? {
            self.apply(state, record.offset);
        }
        Ok(())
    }

    /// This topic has no transactional records.
    fn replay_marker(&mut self, _producer_id: i64, _commit: bool) {}

    fn loaded(&mut self, end_offset: i64, high_watermark: i64, _cx: &mut Cx<'_>) {
        self.end_offset = end_offset;
        self.high_watermark = high_watermark;
    }

    fn record_deleted(&mut self, topics: &DeletedTopics) {
        if let Some(topics_to_check) = &mut self.topics_to_check {
            topics_to_check.extend(topics.ids.iter().filter(|id| self.by_topic.contains_key(id)));
        }
    }

    fn drop_deleted_topics(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let topics_to_check =
            self.topics_to_check.get_or_insert_with(|| self.by_topic.keys().copied().collect());
        let deleted = topics_to_check.iter().filter(|id| self.common.metadata.is_topic_deleted(**id));
        let keys = deleted.filter_map(|id| self.by_topic.get(id)).flatten();
        let records: Vec<_> = keys.map(|key| ShareStateRecord::Snapshot(stored_key(key), None)).collect();

        for chunk in records.chunks(SNAPSHOTS_AT_ONCE) {
            self.write(chunk.to_vec(), cx)?;
        }
        self.topics_to_check = Some(BTreeSet::new());
        Ok(())
    }

    fn shrink(&mut self) {
        shrink(&mut self.entries);
    }

    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, StateResponse)>) {
        responses.extend(self.waiting.into_values().map(|waiting| (waiting.token, error.into())));
    }

    fn next_timer_ms(&mut self) -> Option<i64> {
        self.waiting.values().next().map(|waiting| waiting.deadline_ms)
    }

    fn advance_to(&mut self, high_watermark: i64, cx: &mut Cx<'_>) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        while let Some(first) = self.waiting.first_entry() {
            let is_committed = first.key().0 <= self.high_watermark;
            if !is_committed && first.get().deadline_ms > cx.now.monotonic_ms {
                return;
            }

            let Waiting { token, response: outcome, .. } = first.remove();
            let response =
                if is_committed { outcome } else { write_error(ErrorCode::REQUEST_TIMED_OUT).into() };
            cx.responses.push((token, response));
        }
    }
}

impl StateShard {
    /// Handles a request. The response to `token` comes through `cx`, now or later.
    pub(super) fn handle(&mut self, key: &ShareKey, request: &StateRequest, token: Token, cx: &mut Cx<'_>) {
        let result = self.execute(key, request, cx);

        // Hold back a successful response until the whole log is committed. This includes reads, whose result
        // may come from a record that is not committed yet.
        let is_committed = self.end_offset <= self.high_watermark;
        if result.is_err() || is_committed {
            return cx.responses.push((token, StateResponse(result)));
        }

        let deadline_ms = cx.now.monotonic_ms + self.common.config.write_timeout_ms;
        self.waiting.insert(
            (self.end_offset, token.0),
            Waiting { token, response: StateResponse(result), deadline_ms },
        );
    }

    /// Validates a request, and writes its record if it needs one.
    fn execute(
        &mut self,
        key: &ShareKey,
        request: &StateRequest,
        cx: &mut Cx<'_>,
    ) -> Result<PartitionState, ErrorCode> {
        let existing = self.entries.get(key);
        let (record, response) = match request {
            StateRequest::Initialize { state_epoch, start_offset } => {
                if existing.is_some_and(|existing| existing.state.state_epoch > *state_epoch) {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }

                // Keep the state if this is a retry by the group coordinator or its successor. A reset would
                // skip records, or deliver acknowledged ones again. The epoch alone does not prove a retry,
                // because Apache Kafka 4.4 alters offsets repeatedly in one epoch.
                let is_in_use =
                    |entry: &StateEntry| entry.has_progress && entry.state.state_epoch == *state_epoch;
                if existing.is_some_and(|existing| *start_offset < 0 || is_in_use(existing)) {
                    return Ok(PartitionState::default());
                }

                let state = PartitionState {
                    state_epoch: *state_epoch,
                    start_offset: *start_offset,
                    finished: if *start_offset < 0 { -1 } else { 0 },
                    ..PartitionState::default()
                };
                (Some(snapshot(key, existing, state, cx)), PartitionState::default())
            }
            StateRequest::Read { leader_epoch } => {
                let existing = existing.ok_or(ErrorCode::INVALID_REQUEST)?;
                if existing.highest_leader_epoch > *leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }

                // If the leader epoch is new, write it to the log, which fences the earlier leaders.
                let is_new = existing.highest_leader_epoch != *leader_epoch;
                let update = ShareUpdateValue {
                    leader_epoch: *leader_epoch,
                    start_offset: -1,
                    ..ShareUpdateValue::default()
                };
                let record = is_new.then(|| self.change(key, existing, update, cx));
                (record, existing.state.clone())
            }
            StateRequest::Write { epochs: (state_epoch, leader_epoch), start_offset, finished, batches } => {
                let existing = existing.ok_or(ErrorCode::INVALID_REQUEST)?;
                if existing.highest_leader_epoch > *leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                if existing.state.state_epoch > *state_epoch {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }

                let update = ShareUpdateValue {
                    snapshot_epoch: 0,
                    leader_epoch: *leader_epoch,
                    start_offset: *start_offset,
                    state_batches: batches.clone(),
                    delivery_complete_count: *finished,
                };
                let record = self.change(key, existing, update, cx);
                (Some(record), PartitionState::default())
            }
            StateRequest::Delete => (
                existing.map(|_| ShareStateRecord::Snapshot(stored_key(key), None)),
                PartitionState::default(),
            ),
            StateRequest::Summary => {
                let unknown = PartitionState { start_offset: -1, finished: -1, ..PartitionState::default() };
                return Ok(existing.map_or(unknown, |existing| existing.state.clone()));
            }
        };

        if let Some(record) = record {
            self.write(vec![record], cx).map_err(write_error)?;
            self.prune(cx);
        }
        Ok(response)
    }

    /// The record for a change: an update, or a snapshot once enough updates have accumulated.
    fn change(
        &self,
        key: &ShareKey,
        existing: &StateEntry,
        update: ShareUpdateValue,
        cx: &Cx<'_>,
    ) -> ShareStateRecord {
        if existing.updates >= self.common.config.updates_per_snapshot {
            let mut state = existing.state.clone();
            state.take(&update);
            return snapshot(key, Some(existing), state, cx);
        }
        let update = ShareUpdateValue { snapshot_epoch: existing.snapshot_epoch, ..update };
        ShareStateRecord::Update(stored_key(key), update)
    }

    fn write(&mut self, records: Vec<ShareStateRecord>, cx: &Cx<'_>) -> Result<Appended, ErrorCode> {
        let entry = |record: &ShareStateRecord| {
            let (key, value) = record.encode().map_err(|_| ErrorCode::INVALID_REQUEST)?;
            Ok(Entry { key: key.freeze(), value: value.map(|value| value.freeze()) })
        };
        let entries: Result<Vec<_>, ErrorCode> = records.iter().map(entry).collect();
        let appended = cx.append(&entries?)?;

        self.end_offset = appended.end_offset;
        self.high_watermark = self.high_watermark.max(appended.high_watermark);
        records.into_iter().zip(appended.base_offset..).for_each(|(record, at)| self.apply(record, at));
        Ok(appended)
    }

    /// Applies a record of the log.
    fn apply(&mut self, record: ShareStateRecord, offset: i64) {
        match record {
            ShareStateRecord::Snapshot(key, value) => {
                let key =
                    ShareKey { group: key.group_id.into(), topic: key.topic_id, partition: key.partition };
                let before = self.entries.remove(&key);
                if let Some(before) = &before {
                    self.snapshots.remove(&(before.snapshot_at, key.clone()));
                }

                let of_topic = self.by_topic.entry(key.topic).or_default();
                let Some(value) = value else {
                    of_topic.remove(&key);
                    if of_topic.is_empty() {
                        self.by_topic.remove(&key.topic);
                    }
                    return;
                };

                of_topic.insert(key.clone());
                let has_progress = before.as_ref().is_some_and(|before| {
                    before.has_progress && before.state.state_epoch == value.state_epoch
                });
                let highest = before.map_or(0, |before| before.highest_leader_epoch).max(value.leader_epoch);
                let existing = StateEntry {
                    snapshot_epoch: value.snapshot_epoch,
                    created_ms: value.create_timestamp,
                    highest_leader_epoch: highest,
                    updates: 0,
                    snapshot_at: offset,
                    has_progress,
                    state: PartitionState {
                        state_epoch: value.state_epoch,
                        leader_epoch: value.leader_epoch,
                        start_offset: value.start_offset,
                        finished: finished(
                            value.start_offset,
                            value.delivery_complete_count.into(),
                            &value.state_batches,
                        ),
                        batches: value.state_batches,
                    },
                };
                self.snapshots.insert((offset, key.clone()));
                self.entries.insert(key, existing);
            }
            ShareStateRecord::Update(key, value) => {
                let key =
                    ShareKey { group: key.group_id.into(), topic: key.topic_id, partition: key.partition };
                // Ignore an update that has no earlier snapshot. It belongs to a state that was deleted.
                let Some(existing) = self.entries.get_mut(&key) else { return };
                existing.highest_leader_epoch = existing.highest_leader_epoch.max(value.leader_epoch);
                existing.updates += 1;
                existing.has_progress |= value.start_offset >= 0 || !value.state_batches.is_empty();
                existing.state.take(&value);
            }
        }
    }

    /// Deletes the beginning of the log once the log has grown too long. Old snapshots that are still needed
    /// are first copied to the end of the log.
    fn prune(&mut self, cx: &Cx<'_>) {
        self.finish_prune(cx);
        let limit = SPARE_RECORDS + 2 * i64::try_from(self.entries.len()).unwrap_or(i64::MAX / 4);
        if self.end_offset - self.pruned_to <= limit {
            return;
        }

        // Copy the oldest snapshots to the end of the log.
        let old = self.snapshots.iter().take_while(|(at, _)| *at < self.end_offset - limit / 2);
        let rewritten: Vec<_> = old
            .take(SNAPSHOTS_AT_ONCE)
            .filter_map(|(_, key)| {
                let existing = self.entries.get(key)?;
                Some(snapshot(key, Some(existing), existing.state.clone(), cx))
            })
            .collect();
        if !rewritten.is_empty()
            && let Err(error) = self.write(rewritten, cx)
        {
            tracing::debug!(
                target: "minikafka_broker::share::shard",
                error = error.name(), "cannot rewrite old share group state"
            );
            return;
        }

        // Delete everything before the oldest snapshot that is still needed.
        let needed = self.snapshots.first().map_or(self.end_offset, |(at, _)| *at);
        if needed > self.pruned_to && self.pending_prune.is_none() {
            self.pending_prune = Some(PendingPrune { start_offset: needed, end_offset: self.end_offset });
            self.finish_prune(cx);
        }
    }

    /// Carries out a planned pruning once the snapshots that replace the pruned ones are committed. Before
    /// that, a leader change could truncate the new snapshots, and their share partitions would have no
    /// snapshot at all.
    fn finish_prune(&mut self, cx: &Cx<'_>) {
        let Some(pending) = self.pending_prune.filter(|pending| pending.end_offset <= self.high_watermark)
        else {
            return;
        };
        cx.log.delete_before(pending.start_offset);
        self.pruned_to = pending.start_offset;
        self.pending_prune = None;
    }
}

impl PartitionState {
    /// Merges an update from the partition leader. An epoch, offset or count of -1 means unchanged.
    pub fn take(&mut self, update: &ShareUpdateValue) {
        if update.leader_epoch != -1 {
            self.leader_epoch = update.leader_epoch;
        }

        // A leader's writes can arrive out of order, so keep the maximum of two values that never decrease.
        // One is the start offset. The other is the start offset plus the number of finished records after
        // it, which cannot decrease because a finished record stays finished.
        let sum = |start: i64, finished: i32| start + i64::from(finished.max(0));
        let finished_total = sum(self.start_offset, self.finished)
            .max(sum(update.start_offset, update.delivery_complete_count));
        self.start_offset = self.start_offset.max(update.start_offset);

        // For each record, keep the higher delivery count. If the counts are equal, keep the delivery state
        // with the higher code.
        let mut ranges: Ranges<(i16, i8)> = Ranges::default();
        for batch in self.batches.iter().chain(&update.state_batches) {
            let reported = (batch.delivery_count, batch.delivery_state);
            ranges.update(batch.first_offset, batch.last_offset, |_, known| {
                Some(known.copied().unwrap_or(reported).max(reported))
            });
        }

        // Advance the start offset past the finished records at the front.
        ranges.remove_below(self.start_offset);
        for (first, last, (_, state)) in ranges.iter() {
            if first != self.start_offset || !FINISHED.contains(state) {
                break;
            }
            self.start_offset = last + 1;
        }
        ranges.remove_below(self.start_offset);

        self.batches = ranges
            .iter()
            .map(|(first_offset, last_offset, &(delivery_count, delivery_state))| StateBatch {
                first_offset,
                last_offset,
                delivery_state,
                delivery_count,
            })
            .collect();
        self.finished = finished(self.start_offset, finished_total - self.start_offset, &self.batches);
    }
}

/// The number of acknowledged or archived records at or after the start offset. This is the larger of the
/// count in `batches` and the count that the leader `reported`. The leader's count can be higher, because it
/// includes offsets without a data record, such as transaction markers.
fn finished(start_offset: i64, reported: i64, batches: &[StateBatch]) -> i32 {
    if start_offset < 0 {
        return -1;
    }
    let known = batches.iter().filter(|batch| FINISHED.contains(&batch.delivery_state));
    let known: i64 = known.map(|batch| batch.last_offset - batch.first_offset + 1).sum();
    i32::try_from(known.max(reported)).unwrap_or(i32::MAX)
}

fn stored_key(key: &ShareKey) -> SharePartitionKey {
    SharePartitionKey { group_id: key.group.to_string(), topic_id: key.topic, partition: key.partition }
}

/// A snapshot record for `state`, which replaces the `existing` entry if there is one.
fn snapshot(
    key: &ShareKey,
    existing: Option<&StateEntry>,
    state: PartitionState,
    cx: &Cx<'_>,
) -> ShareStateRecord {
    let value = ShareSnapshotValue {
        snapshot_epoch: existing.map_or(0, |existing| existing.snapshot_epoch + 1),
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch,
        start_offset: state.start_offset,
        create_timestamp: existing.map_or(cx.now.wall_ms, |existing| existing.created_ms),
        write_timestamp: cx.now.wall_ms,
        state_batches: state.batches,
        delivery_complete_count: state.finished,
    };
    ShareStateRecord::Snapshot(stored_key(key), Some(value))
}
