//! Reads the partitions of a fetch, in order and within its limits.

use std::io;
use std::sync::Arc;

use protocol::{ErrorCode, StrBytes};
use storage::txn_index::AbortedTxn;
use storage::{ColdPart, LogSlice, ReadError, StorageError};

use crate::context::Context;
use crate::fetch_session::PartitionRequest;
use crate::metrics::Flow;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Offsets, Partition, PartitionState, ReadBound, Reader};
use crate::replica::reserve::{FETCH_BYTES_WITHOUT_SPACE, MARKER_BYTES};
use crate::replica::rules::leadership::FollowerFetch;
use crate::replica::rules::{Input, Role};
use crate::wire::PartitionKey;

/// The limits of a whole request.
pub(crate) struct Limits {
    /// The maximum total size of the records in the response. The first batch of the first non-empty
    /// partition may exceed it.
    pub(crate) max_bytes: usize,
    /// The offset up to which this reader may read.
    pub(crate) bound: ReadBound,
    /// The version of the request.
    pub(crate) version: i16,
    /// The follower that sent the request. `None` for a consumer.
    pub(crate) follower: Option<FollowerId>,
    /// The consumer's rack, for choosing a nearby replica. Set only if this broker has a replica selector
    /// (KIP-392).
    pub(crate) rack: Option<StrBytes>,
    /// False for a follower's fetch of 0 bytes, which only waits for the high watermark to advance.
    pub(crate) wants_records: bool,
}

/// Identifies the broker that fetches as a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerId {
    pub(crate) id: i32,
    /// The broker epoch from its registration. -1 before version 15.
    pub(crate) broker_epoch: i64,
}

/// The result of a fetch for one partition.
pub(crate) struct ReadResult {
    pub(crate) key: PartitionKey,
    pub(crate) error: ErrorCode,
    pub(crate) high_watermark: i64,
    pub(crate) last_stable: i64,
    pub(crate) log_start: i64,
    /// The epoch and the end offset where the reader's log diverges from this log (KIP-595).
    pub(crate) diverging: Option<(i32, i64)>,
    /// Whether the reader is a follower.
    pub(crate) to_follower: bool,
    /// Whether the reader is a throttled follower, whose bytes are charged to the replication throttle.
    pub(crate) is_throttled: bool,
    /// The replica from which the consumer should read instead.
    pub(crate) preferred: Option<i32>,
    /// [`storage::Log::tombstones_from`], for a follower that gets records of a log that is or was compacted.
    pub(crate) tombstones_from: Option<i64>,
    /// The aborted transactions in the range. Set only for read_committed.
    pub(crate) aborted: Option<Vec<AbortedTxn>>,
    /// The location of the records in a segment file.
    pub(crate) slice: Option<LogSlice>,
    /// The replica that owns the records.
    pub(crate) owner: Option<Owner>,
    /// Whether the response must be sent without waiting for more data. There are three cases:
    ///
    /// - The fetch offset is in an older segment, which cannot grow.
    /// - The reader is a follower that cannot join the ISR until it has learned the leader's log start
    ///   offset.
    /// - The reader is a follower that waits only for the high watermark, which has reached its fetch offset.
    pub(crate) behind: bool,
    /// Whether the reader is a follower that should get these records when the leader's next sync begins.
    /// They do not end the wait, but they are sent if something else ends it.
    pub(crate) is_held_back: bool,
    /// Whether the partition's log directory is stalled. If so, the other fields say nothing about the
    /// partition.
    pub(crate) is_stalled: bool,
    /// Whether the reader is a consumer that has all records of a leader that is cut off.
    pub(crate) is_cut_off: bool,
    /// Set if the data is not in the page cache. It holds the index of the partition's log directory, and the
    /// part of the log that must be loaded into the cache before the partition is read again.
    pub(crate) cold: Option<(usize, ColdPart)>,
}

/// The replica from which a response's records are read. If reading the file fails while the records are
/// being sent, this identifies the log directory that has failed.
#[derive(Clone)]
pub(crate) struct Owner {
    partition: Arc<Partition>,
    /// The index of the replica's log directory at the time of the read.
    log_dir: usize,
    replicas: Arc<ReplicaManager>,
}

impl Owner {
    fn of(partition: &Arc<Partition>, replicas: &Arc<ReplicaManager>) -> Self {
        Self { partition: partition.clone(), log_dir: partition.log_dir(), replicas: replicas.clone() }
    }

    /// Reports a failed read, and returns the error code for the response.
    pub(crate) fn failed(&self, error: io::Error) -> ErrorCode {
        let dir = &self.replicas.dirs()[self.log_dir].dir;
        let error = StorageError::of("read", dir.partition_path(&self.partition.name))(error);
        self.replicas.storage_failed_in(self.log_dir, &self.partition, &error)
    }
}

impl ReadResult {
    /// Creates a result with an error code, and without records or offsets.
    pub(crate) fn failed(key: PartitionKey, error: ErrorCode) -> Self {
        Self {
            key,
            error,
            high_watermark: -1,
            last_stable: -1,
            log_start: -1,
            diverging: None,
            to_follower: false,
            is_throttled: false,
            preferred: None,
            tombstones_from: None,
            aborted: None,
            slice: None,
            owner: None,
            behind: false,
            is_held_back: false,
            is_cut_off: false,
            is_stalled: false,
            cold: None,
        }
    }

    fn set_offsets(&mut self, offsets: &Offsets) {
        self.high_watermark = offsets.high_watermark;
        self.last_stable = offsets.last_stable;
        self.log_start = offsets.log_start;
    }

    /// The size of the records, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.slice.as_ref().map_or(0, |slice| slice.len)
    }

    /// The bytes that count towards the request's `min_bytes`.
    pub(crate) fn ready_bytes(&self) -> usize {
        if self.is_held_back { 0 } else { self.len() }
    }

    /// Whether the response must not wait for more data.
    pub(crate) fn is_urgent(&self) -> bool {
        self.error != ErrorCode::NONE || self.diverging.is_some() || self.preferred.is_some() || self.behind
    }

    /// Whether an incremental response must contain the partition.
    pub(crate) fn is_noteworthy(&self) -> bool {
        let is_redirected = self.diverging.is_some() || self.preferred.is_some();
        self.len() > 0 || self.error != ErrorCode::NONE || is_redirected
    }
}

/// A fetch may read its partitions several times. This says which of those passes is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPass {
    /// The first pass also records a follower's fetch offsets, which cannot change in later passes.
    First,
    /// A later pass, after the fetch has waited or after data was loaded into the page cache.
    Again,
    /// The last resort: this pass reads from the disk even if that blocks the thread.
    Blocking,
}

/// Reads every partition of the request, in order.
pub(crate) fn read_all(
    ctx: &Context,
    partitions: &[PartitionRequest],
    limits: &Limits,
    pass: ReadPass,
) -> Vec<ReadResult> {
    let mut left = limits.max_bytes;
    let mut is_first = true;
    let mut results = Vec::with_capacity(partitions.len());
    for request in partitions {
        let result = match ctx.replicas.find(&request.key.0, request.key.1) {
            Ok(partition) => {
                let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(left);
                let options = ReadOne { max_bytes, min_one_batch: is_first, pass };
                read_one(ctx, &partition, request, limits, options).unwrap_or_else(|error| {
                    if error == ErrorCode::CORRUPT_MESSAGE {
                        partition.traffic.add(Flow::FetchFailures, 1);
                    }
                    ReadResult::failed(request.key.clone(), error)
                })
            }
            // Return an empty list of aborted transactions for a partition that is not on this broker, as
            // Kafka does. For a read that has failed, Kafka returns null instead.
            Err(error) => {
                ctx.replicas.elsewhere.add(Flow::FetchRequests, 1);
                ReadResult { aborted: Some(Vec::new()), ..ReadResult::failed(request.key.clone(), error) }
            }
        };

        // Records that are not in the page cache are returned by the next read pass. Reserve room for them
        // now, by subtracting the partition's `max_bytes` from the response limit.
        let taken = if result.cold.is_some() { request.max_bytes.max(0) as usize } else { result.len() };
        left = left.saturating_sub(taken);
        is_first &= result.len() == 0;
        results.push(result);
    }
    results
}

/// How many times a request tries to load its records into the page cache on another thread. If they keep
/// being evicted before they are read, memory is short. The request then reads from the disk on its own
/// thread.
const MAX_COLD_LOADS: usize = 8;

/// Reads all partitions again. Data that is not in the page cache is loaded on other threads, so that no
/// other request waits for the disk.
pub(crate) async fn read_loaded(
    ctx: &Context,
    partitions: &[PartitionRequest],
    limits: &Limits,
) -> Vec<ReadResult> {
    for _ in 0..MAX_COLD_LOADS {
        let mut results = read_all(ctx, partitions, limits, ReadPass::Again);
        let cold: Vec<_> = results.iter_mut().filter_map(|result| result.cold.take()).collect();
        if cold.is_empty() {
            return results;
        }

        for (log_dir, part) in cold {
            let replicas = ctx.replicas.clone();
            let load = move || {
                let mut _work = None;
                part.load_in_pieces(|| _work = Some(replicas.stall_detector().work(log_dir)));
            };
            if ctx.replicas.read_blocking(log_dir, load).await.is_none() {
                break;
            }
        }
    }

    read_all(ctx, partitions, limits, ReadPass::Blocking)
}

struct ReadOne {
    max_bytes: usize,
    min_one_batch: bool,
    pass: ReadPass,
}

/// Describes the client and its position in a partition, in the form that the replica validates.
pub(crate) fn reader(request: &PartitionRequest, limits: &Limits) -> Reader {
    Reader {
        current_leader_epoch: request.current_leader_epoch,
        fetch_offset: request.fetch_offset,
        last_fetched_epoch: request.last_fetched_epoch,
        follower: limits.follower.map(|follower| follower.id),
        is_served_by_followers: limits.version >= 11 && limits.follower.is_none(),
    }
}

/// Checks whether this replica may serve the request. If this replica is a recovering leader, it first
/// records the follower's log end offset, because recovery needs that offset even if the request is rejected.
fn admit(
    partition: &Partition,
    state: &mut PartitionState,
    request: &PartitionRequest,
    limits: &Limits,
) -> Result<Reader, ErrorCode> {
    let reader = reader(request, limits);
    if let Some(follower) = limits.follower.filter(|_| limits.wants_records) {
        partition.record_follower_end(state, &reader, follower.broker_epoch);
    }
    state.check_reader(&reader)?;
    Ok(reader)
}

/// Whether this follower has left the ISR, or must assume so. The error that a consumer then gets in place of
/// an empty response sends it back to the leader, where Apache Kafka lets it wait for `metadata.max.age.ms`.
fn has_fallen_out(ctx: &Context, partition: &Partition, leader: i32) -> bool {
    // In ZooKeeper mode, only the metadata tells a follower of changes to the ISR.
    let image = ctx.metadata.image();
    let state = image.topics.partition(partition.topic_id, partition.name.partition);
    let limit_ms = ctx.settings().replica_lag_time_max_ms;
    state.is_some_and(|state| !state.isr.contains(&ctx.config.node_id))
        || ctx.replicas.leader_contacts.is_lost(leader, limit_ms, net::monotonic_ms())
}

/// Records that a consumer waits at this replica, or sends it away if no more records will come.
fn let_consumer_wait(
    ctx: &Context,
    partition: &Arc<Partition>,
    state: &PartitionState,
) -> Result<(), ErrorCode> {
    if state.role.is_follower() && has_fallen_out(ctx, partition, state.leader) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    ctx.awaited_commits.record_consumer(partition, state);
    Ok(())
}

fn read_one(
    ctx: &Context,
    partition: &Arc<Partition>,
    request: &PartitionRequest,
    limits: &Limits,
    options: ReadOne,
) -> Result<ReadResult, ErrorCode> {
    if partition.is_offline() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    let Some(mut state) = partition.lock_unless_stalled() else {
        let key = request.key.clone();
        return Ok(ReadResult { is_stalled: true, ..ReadResult::failed(key, ErrorCode::NONE) });
    };

    // `add_locked` requires the partition's lock, which is held here.
    partition.traffic.add_locked(Flow::FetchRequests, 1);
    if partition.is_deleted() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    let reader = admit(partition, &mut state, request, limits)?;

    // Three kinds of result have offsets but no records: a redirect to a preferred read replica, a diverging
    // epoch, and the result for a follower that waits only for the high watermark.
    let mut result = ReadResult::failed(request.key.clone(), ErrorCode::NONE);
    result.preferred = preferred(ctx, &state, request, limits);
    match result.preferred {
        None => result.diverging = state.diverging(&reader)?,
        // The consumer is being redirected to a follower. Complete the followers' waiting fetches, so that
        // the followers learn the current high watermark. Otherwise the consumer could mistake a follower's
        // stale high watermark for the end of the log.
        Some(_) if options.pass == ReadPass::First => partition.waiters.end_follower_fetches(),
        Some(_) => {}
    }
    if result.preferred.is_some() || result.diverging.is_some() || !limits.wants_records {
        result.set_offsets(&partition.offsets(&state));
        result.behind = !limits.wants_records && result.high_watermark >= request.fetch_offset;
        return Ok(result);
    }

    // Locate the records, unless that would block this thread on the disk.
    let cold = match options.pass {
        ReadPass::Blocking => Ok(None),
        _ => state.log.cold_part(request.fetch_offset, options.max_bytes),
    };
    let cold = cold.map_err(|error| read_failed(ctx, partition, &mut state, &error))?;

    let (offset, bound) = (request.fetch_offset, limits.bound);
    let read = || partition.read(&mut state, offset, options.max_bytes, bound, options.min_one_batch);
    let slice = cold.is_none().then(read).transpose();
    let slice = slice.map_err(|error| read_failed(ctx, partition, &mut state, &error))?;

    // A follower's fetch can advance the high watermark, so record it before reading the offsets for the
    // response.
    if let Some(follower) = limits.follower.filter(|_| options.pass == ReadPass::First) {
        record_follower_fetch(partition, &mut state, request, follower)?;
    }
    result.set_offsets(&partition.offsets(&state));

    let Some(slice) = slice else {
        result.cold = cold.map(|cold| (partition.log_dir(), cold));
        return Ok(result);
    };

    // The consumer got no records. If this replica is a follower, it may have records that it does not yet
    // know to be committed. In that case, record that a consumer is waiting for its high watermark to
    // advance.
    if slice.len == 0 && limits.follower.is_none() {
        let_consumer_wait(ctx, partition, &state)?;
        result.is_cut_off = state.is_cut_off(&**partition, net::monotonic_ms());
    }

    // A read_committed consumer needs the aborted transactions to filter the records.
    if limits.bound == ReadBound::LastStableOffset {
        let upper = if slice.len == 0 { request.fetch_offset } else { slice.upper_offset };
        let aborted = state.log.aborted_transactions(request.fetch_offset, upper);
        result.aborted = Some(aborted.map_err(|error| read_failed(ctx, partition, &mut state, &error))?);
    }

    // Withhold the records from a follower in two cases. A throttled follower outside the ISR gets none while
    // the throttle rate is exceeded. A follower that is low on disk space gets only transaction markers.
    if let Some(follower) = limits.follower {
        result.is_throttled =
            state.settings.leader_throttled.has(partition.name.partition, ctx.config.node_id);
        let would_discard = request.max_bytes == FETCH_BYTES_WITHOUT_SPACE && slice.len > MARKER_BYTES;
        let must_wait = result.is_throttled && !state.isr.contains(&follower.id) && is_over_the_rate(ctx);
        if would_discard || must_wait {
            return Ok(result);
        }
        result.tombstones_from = tombstones_from(&state).filter(|_| slice.len > 0);
    }

    result.behind = is_behind(&state, request, limits, &slice, result.log_start);
    result.owner = (slice.len > 0).then(|| Owner::of(partition, &ctx.replicas));
    result.slice = Some(slice);
    result.to_follower = limits.follower.is_some();
    result.is_held_back = result.to_follower && state.holds_back(request.fetch_offset, &state.view());
    Ok(result)
}

/// The error code for a failed read.
fn read_failed(
    ctx: &Context,
    partition: &Partition,
    state: &mut PartitionState,
    error: &ReadError,
) -> ErrorCode {
    partition.report_damage(state, error).unwrap_or_else(|| ctx.replicas.read_failed(partition, error))
}

/// `None` for a log that is not compacted, and never was.
fn tombstones_from(state: &PartitionState) -> Option<i64> {
    Some(state.log.tombstones_from()).filter(|from| *from > 0 || state.settings.log.cleanup_compact)
}

/// Whether the response must be sent without waiting for more data. [`ReadResult::behind`] lists the cases.
fn is_behind(
    state: &PartitionState,
    request: &PartitionRequest,
    limits: &Limits,
    slice: &LogSlice,
    log_start: i64,
) -> bool {
    let is_in_old_segment =
        slice.len > 0 && slice.segment.base_offset() != state.log.active_segment_base_offset();
    let starts_lower =
        |follower: FollowerId| request.log_start_offset < log_start && !state.isr.contains(&follower.id);
    is_in_old_segment || limits.follower.is_some_and(starts_lower)
}

/// Whether `leader.replication.throttled.rate` is currently exceeded.
fn is_over_the_rate(ctx: &Context) -> bool {
    let rate = ctx.settings().leader_replication_throttled_rate;
    ctx.throttles.leader.is_exceeded(rate, net::monotonic_ms())
}

/// Records a follower's fetch offset. This may advance the high watermark, or propose to the controller that
/// the follower join the ISR.
fn record_follower_fetch(
    partition: &Partition,
    state: &mut PartitionState,
    request: &PartitionRequest,
    follower: FollowerId,
) -> Result<(), ErrorCode> {
    let fetch = FollowerFetch {
        id: follower.id,
        offset: request.fetch_offset,
        log_start_offset: request.log_start_offset,
        broker_epoch: follower.broker_epoch,
        has_space: request.max_bytes != FETCH_BYTES_WITHOUT_SPACE,
    };
    let effects = partition.step(state, Input::FollowerFetched(fetch));
    if effects.is_rejected { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) } else { Ok(()) }
}

/// The preferred read replica for a consumer. Only the leader selects one.
pub(super) fn preferred(
    ctx: &Context,
    state: &PartitionState,
    request: &PartitionRequest,
    limits: &Limits,
) -> Option<i32> {
    let rack = limits.rack.as_deref()?;
    let Role::Leader(leadership) = &state.role else { return None };
    let is_in_rack = |id, rack: &str| ctx.metadata.is_in_rack(id, rack);
    leadership.preferred(&state.isr, request.fetch_offset, rack, is_in_rack)
}
