//! The states of share partitions that one partition of `__share_group_state` holds.
//!
//! The log is not compacted. A state is written as a snapshot from time to time, and the log begins at the oldest snapshot that
//! is still needed.
//!
//! Invariants:
//! - A response that depends on a record leaves when the record is committed.
//! - A snapshot leaves the log only when the record that replaces it is committed.
//! - A state accepts no write of a leader or of a state epoch that it knows to be replaced.
//! - Only a deletion makes a state forget its start.
//! - Of two writes about the same record, the one with the higher delivery count wins, in whatever order they come.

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

/// The log may have this many records more than there are states. Then old snapshots are written again.
const SPARE_RECORDS: i64 = 10_000;
/// The largest number of snapshots that one request writes again.
const SNAPSHOTS_AT_ONCE: usize = 100;
/// The states of a record that was accepted or archived.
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

/// What all shards have in common.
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

/// What the shard knows of one share partition.
#[derive(Clone, Debug, Default, PartialEq)]
struct StateEntry {
    state: PartitionState,
    snapshot_epoch: i32,
    created_ms: i64,
    /// The highest leader epoch that was ever seen. A new state begins with the leader epoch 0.
    highest_leader: i32,
    /// The number of updates since the last snapshot.
    updates: i32,
    /// The offset of the last snapshot.
    snapshot_at: i64,
}

/// A response that waits until its record is committed.
struct Waiting {
    token: Token,
    answer: StateResponse,
    deadline_ms: i64,
}

/// The records before `start_offset` are not needed any more, once those before `end_offset` are committed.
#[derive(Clone, Copy, Debug)]
struct Cut {
    start_offset: i64,
    end_offset: i64,
}

/// The states of one partition. See the module's documentation.
pub struct StateShard {
    common: Arc<ShareStates>,
    kept: HashMap<ShareKey, StateEntry>,
    /// The keys of `kept`, by topic.
    by_topic: BTreeMap<Uuid, BTreeSet<ShareKey>>,
    /// The topics that may be deleted. `None` means all, as after the load.
    in_doubt: Option<BTreeSet<Uuid>>,
    /// The last snapshot of each state, in the order of the log.
    snapshots: BTreeSet<(i64, ShareKey)>,
    /// By the offset that commits them, and a unique number.
    waiting: BTreeMap<(i64, u64), Waiting>,
    end_offset: i64,
    high_watermark: i64,
    /// The log begins here.
    pruned_to: i64,
    /// Where the log will begin next.
    next_cut: Option<Cut>,
}

impl Shard for StateShard {
    type Shared = Arc<ShareStates>;
    type Response = StateResponse;
    const BASE_SEQUENCE: i32 = 0;

    fn new(common: &Arc<ShareStates>) -> Self {
        Self {
            common: common.clone(),
            kept: HashMap::new(),
            by_topic: BTreeMap::new(),
            in_doubt: None,
            snapshots: BTreeSet::new(),
            waiting: BTreeMap::new(),
            end_offset: 0,
            high_watermark: 0,
            pruned_to: 0,
            next_cut: None,
        }
    }

    fn replay(&mut self, record: StoredRecord<'_>) -> Result<(), DecodeError> {
        if let Some(state) = ShareStateRecord::decode(record.key, record.value)? {
            self.apply(state, record.offset);
        }
        Ok(())
    }

    /// Nobody writes to this topic in a transaction.
    fn replay_marker(&mut self, _producer_id: i64, _commit: bool) {}

    fn loaded(&mut self, end_offset: i64, high_watermark: i64, _cx: &mut Cx<'_>) {
        (self.end_offset, self.high_watermark) = (end_offset, high_watermark);
    }

    fn note_deleted(&mut self, topics: &DeletedTopics) {
        if let Some(in_doubt) = &mut self.in_doubt {
            in_doubt.extend(topics.ids.iter().filter(|id| self.by_topic.contains_key(id)));
        }
    }

    fn drop_deleted_topics(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let in_doubt = self.in_doubt.get_or_insert_with(|| self.by_topic.keys().copied().collect());
        let deleted = in_doubt.iter().filter(|id| self.common.metadata.is_topic_deleted(**id));
        let keys = deleted.filter_map(|id| self.by_topic.get(id)).flatten();
        let records: Vec<_> = keys.map(|key| ShareStateRecord::Snapshot(stored_key(key), None)).collect();
        for chunk in records.chunks(SNAPSHOTS_AT_ONCE) {
            self.write(chunk.to_vec(), cx)?;
        }
        self.in_doubt = Some(BTreeSet::new());
        Ok(())
    }

    fn shrink(&mut self) -> bool {
        shrink(&mut self.kept)
    }

    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, StateResponse)>) {
        responses.extend(self.waiting.into_values().map(|waiting| (waiting.token, error.into())));
    }

    fn next_timer_ms(&mut self) -> Option<i64> {
        self.waiting.values().next().map(|waiting| waiting.deadline_ms)
    }

    fn settle(&mut self, high_watermark: i64, cx: &mut Cx<'_>) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        while let Some(first) = self.waiting.first_entry() {
            let is_committed = first.key().0 <= self.high_watermark;
            if !is_committed && first.get().deadline_ms > cx.now.ticks_ms {
                return;
            }
            let Waiting { token, answer, .. } = first.remove();
            let late = || write_error(ErrorCode::REQUEST_TIMED_OUT).into();
            cx.responses.push((token, if is_committed { answer } else { late() }));
        }
    }
}

impl StateShard {
    /// Handles a request. The response to `token` comes through `cx`, now or later.
    pub(super) fn answer(&mut self, key: &ShareKey, request: &StateRequest, token: Token, cx: &mut Cx<'_>) {
        let answered = self.carry_out(key, request, cx);
        // A read may depend on a record that is not committed yet, too.
        let is_committed = self.end_offset <= self.high_watermark;
        if answered.is_err() || is_committed {
            return cx.responses.push((token, StateResponse(answered)));
        }
        let deadline_ms = cx.now.ticks_ms + self.common.config.write_timeout_ms;
        self.waiting.insert(
            (self.end_offset, token.0),
            Waiting { token, answer: StateResponse(answered), deadline_ms },
        );
    }

    fn carry_out(
        &mut self,
        key: &ShareKey,
        request: &StateRequest,
        cx: &mut Cx<'_>,
    ) -> Result<PartitionState, ErrorCode> {
        let kept = self.kept.get(key);
        let (record, answer) = match request {
            StateRequest::Initialize { state_epoch, start_offset } => {
                if kept.is_some_and(|kept| kept.state.state_epoch > *state_epoch) {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }
                if kept.is_some() && *start_offset < 0 {
                    // A group coordinator repeats itself, or was replaced. A new start at the log end would skip records.
                    return Ok(PartitionState::default());
                }
                let state = PartitionState {
                    state_epoch: *state_epoch,
                    start_offset: *start_offset,
                    finished: if *start_offset < 0 { -1 } else { 0 },
                    ..PartitionState::default()
                };
                (Some(snapshot(key, kept, state, cx)), PartitionState::default())
            }
            StateRequest::Read { leader_epoch } => {
                let kept = kept.ok_or(ErrorCode::INVALID_REQUEST)?;
                if kept.highest_leader > *leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                let is_new = kept.highest_leader != *leader_epoch;
                let update = ShareUpdateValue {
                    leader_epoch: *leader_epoch,
                    start_offset: -1,
                    ..ShareUpdateValue::default()
                };
                let record = is_new.then(|| self.change(key, kept, update, cx));
                (record, kept.state.clone())
            }
            StateRequest::Write { epochs, start_offset, finished, batches } => {
                let kept = kept.ok_or(ErrorCode::INVALID_REQUEST)?;
                if kept.highest_leader > epochs.1 {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                if kept.state.state_epoch > epochs.0 {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }
                let update = ShareUpdateValue {
                    snapshot_epoch: 0,
                    leader_epoch: epochs.1,
                    start_offset: *start_offset,
                    state_batches: batches.clone(),
                    delivery_complete_count: *finished,
                };
                let record = self.change(key, kept, update, cx);
                (Some(record), PartitionState::default())
            }
            StateRequest::Delete => {
                (kept.map(|_| ShareStateRecord::Snapshot(stored_key(key), None)), PartitionState::default())
            }
            StateRequest::Summary => {
                let unknown = PartitionState { start_offset: -1, finished: -1, ..PartitionState::default() };
                return Ok(kept.map_or(unknown, |kept| kept.state.clone()));
            }
        };
        if let Some(record) = record {
            self.write(vec![record], cx).map_err(write_error)?;
            self.prune(cx);
        }
        Ok(answer)
    }

    /// The record of a change: an update, or a snapshot from time to time.
    fn change(
        &self,
        key: &ShareKey,
        kept: &StateEntry,
        update: ShareUpdateValue,
        cx: &Cx<'_>,
    ) -> ShareStateRecord {
        if kept.updates >= self.common.config.updates_per_snapshot {
            let mut state = kept.state.clone();
            state.take(&update);
            return snapshot(key, Some(kept), state, cx);
        }
        let update = ShareUpdateValue { snapshot_epoch: kept.snapshot_epoch, ..update };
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
                let before = self.kept.remove(&key);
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
                let highest = before.map_or(0, |before| before.highest_leader).max(value.leader_epoch);
                let kept = StateEntry {
                    snapshot_epoch: value.snapshot_epoch,
                    created_ms: value.create_timestamp,
                    highest_leader: highest,
                    updates: 0,
                    snapshot_at: offset,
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
                self.kept.insert(key, kept);
            }
            ShareStateRecord::Update(key, value) => {
                let key =
                    ShareKey { group: key.group_id.into(), topic: key.topic_id, partition: key.partition };
                // An update without its snapshot belongs to a state that was deleted.
                let Some(kept) = self.kept.get_mut(&key) else { return };
                kept.highest_leader = kept.highest_leader.max(value.leader_epoch);
                kept.updates += 1;
                kept.state.take(&value);
            }
        }
    }

    /// Removes the start of the log if nobody needs it. If a few old snapshots need it, they are written again.
    fn prune(&mut self, cx: &Cx<'_>) {
        self.cut(cx);
        let limit = SPARE_RECORDS + 2 * i64::try_from(self.kept.len()).unwrap_or(i64::MAX / 4);
        if self.end_offset - self.pruned_to <= limit {
            return;
        }
        let old = self.snapshots.iter().take_while(|(at, _)| *at < self.end_offset - limit / 2);
        let again: Vec<_> = old
            .take(SNAPSHOTS_AT_ONCE)
            .filter_map(|(_, key)| {
                let kept = self.kept.get(key)?;
                Some(snapshot(key, Some(kept), kept.state.clone(), cx))
            })
            .collect();
        if !again.is_empty()
            && let Err(error) = self.write(again, cx)
        {
            tracing::debug!(
                target: "minikafka_broker::share::shard",
                error = error.name(), "cannot rewrite old share group state"
            );
            return;
        }
        let needed = self.snapshots.first().map_or(self.end_offset, |(at, _)| *at);
        if needed > self.pruned_to && self.next_cut.is_none() {
            self.next_cut = Some(Cut { start_offset: needed, end_offset: self.end_offset });
            self.cut(cx);
        }
    }

    /// Moves the start of the log, if the newer snapshots are committed. Until then, another leader could make this replica
    /// truncate them, and it would have no snapshot of these states at all.
    fn cut(&mut self, cx: &Cx<'_>) {
        let Some(cut) = self.next_cut.filter(|cut| cut.end_offset <= self.high_watermark) else { return };
        cx.log.delete_before(cut.start_offset);
        (self.pruned_to, self.next_cut) = (cut.start_offset, None);
    }
}

impl PartitionState {
    /// Takes over what a leader has written. An epoch, offset or number of -1 has not changed.
    pub fn take(&mut self, update: &ShareUpdateValue) {
        if update.leader_epoch != -1 {
            self.leader_epoch = update.leader_epoch;
        }
        // Requests of a leader can overtake each other. But the start only moves forward, and so does this sum, because a
        // record is finished once.
        let sum = |start: i64, finished: i32| start + i64::from(finished.max(0));
        let most = sum(self.start_offset, self.finished)
            .max(sum(update.start_offset, update.delivery_complete_count));
        self.start_offset = self.start_offset.max(update.start_offset);
        let mut ranges: Ranges<(i16, i8)> = Ranges::default();
        for batch in self.batches.iter().chain(&update.state_batches) {
            let told = (batch.delivery_count, batch.delivery_state);
            ranges.update(batch.first_offset, batch.last_offset, |_, known| {
                Some(known.copied().unwrap_or(told).max(told))
            });
        }
        ranges.remove_below(self.start_offset);
        for (first, last, (_, state)) in ranges.iter() {
            if first != self.start_offset || !FINISHED.contains(state) {
                break;
            }
            self.start_offset = last + 1;
        }
        ranges.remove_below(self.start_offset);
        let batch = |(first_offset, last_offset, told): (i64, i64, &(i16, i8))| StateBatch {
            first_offset,
            last_offset,
            delivery_state: told.1,
            delivery_count: told.0,
        };
        self.batches = ranges.iter().map(batch).collect();
        self.finished = finished(self.start_offset, most - self.start_offset, &self.batches);
    }
}

/// How many records from the start on are finished. A leader may `tell` a higher number than the batches have: it counts
/// the offsets without a record.
fn finished(start_offset: i64, told: i64, batches: &[StateBatch]) -> i32 {
    if start_offset < 0 {
        return -1;
    }
    let known = batches.iter().filter(|batch| FINISHED.contains(&batch.delivery_state));
    let known: i64 = known.map(|batch| batch.last_offset - batch.first_offset + 1).sum();
    i32::try_from(known.max(told)).unwrap_or(i32::MAX)
}

fn stored_key(key: &ShareKey) -> SharePartitionKey {
    SharePartitionKey { group_id: key.group.to_string(), topic_id: key.topic, partition: key.partition }
}

/// The record with a whole state. `kept` is what was known before.
fn snapshot(
    key: &ShareKey,
    kept: Option<&StateEntry>,
    state: PartitionState,
    cx: &Cx<'_>,
) -> ShareStateRecord {
    let value = ShareSnapshotValue {
        snapshot_epoch: kept.map_or(0, |kept| kept.snapshot_epoch + 1),
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch,
        start_offset: state.start_offset,
        create_timestamp: kept.map_or(cx.now.wall_ms, |kept| kept.created_ms),
        write_timestamp: cx.now.wall_ms,
        state_batches: state.batches,
        delivery_complete_count: state.finished,
    };
    ShareStateRecord::Snapshot(stored_key(key), Some(value))
}
