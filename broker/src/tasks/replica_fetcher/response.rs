//! Processes the leader's fetch response for one partition.

use std::sync::Arc;

use net::{LogPause, monotonic_ms};
use protocol::ErrorCode;
use protocol::batch::BatchHeader;
use protocol::messages::fetch_response::PartitionData;
use storage::{AppendError, StorageError, TopicPartition};
use tokio::time::Instant;

use super::session::Position;
use crate::clock;
use crate::context::Context;
use crate::replica::followed_leader::divergence_offset;
use crate::replica::partition::{LeaderOffsets, Locked, Partition, PartitionState, Repair, Truncation};
use crate::replica::rules::{Input, TOMBSTONES_FROM_TAG, Tombstones};

/// The next step for the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetcherStep {
    /// Fetch more records.
    Fetch,
    /// Write the checkpoints with the new log start offset and any truncation, and then fetch more records.
    WriteCheckpoints,
    /// Fetch again a little later.
    Pause,
    /// The directory is stalled, so the response was dropped. The leader must send it again in a new session.
    Dropped,
    /// The fetch offset is out of range. Ask the leader for its earliest and latest offsets.
    OutOfRange,
    /// Stop fetching this partition until the metadata tells the replica to follow a leader again. Its role
    /// or leader epoch has changed, or its disk has failed.
    Stop,
}

/// Applies one partition of a response, by appending the records or truncating the log, and returns the next
/// step.
pub(super) fn take(
    ctx: &Context,
    partition: &Arc<Partition>,
    requested: Position,
    data: &PartitionData,
) -> FetcherStep {
    let Some(mut state) = partition.lock_unless_stalled() else { return FetcherStep::Dropped };
    match classify(&state, requested, data) {
        ResponseKind::NotFollowed => FetcherStep::Stop,
        ResponseKind::Stale => FetcherStep::Fetch,
        ResponseKind::OffsetsOnly => append(ctx, partition, state, &data.clone().with_records(None)),
        ResponseKind::Truncate(to) => {
            let epoch = data.diverging_epoch.epoch;
            let end_offset = data.diverging_epoch.end_offset;
            tracing::info!(
                "{}: truncating to offset {to}; the leader ends epoch {epoch} at {end_offset}",
                partition.name
            );
            if to < partition.high_watermark() {
                tracing::warn!(
                    "{}: discarding offsets {to} to {}, which include committed records. The leader does not have them, \
                     as after an unclean election or a restore of older metadata",
                    partition.name,
                    state.log.log_end_offset() - 1
                );
            }

            truncate(ctx, partition, &mut state, Truncation::To(to))
        }
        // If fault injection has paused the replica, append nothing. It keeps fetching, so that it still
        // truncates its log to match a new leader.
        ResponseKind::Append if partition.is_paused() => FetcherStep::Pause,
        ResponseKind::Append => match state.hole() {
            Some(hole) => {
                let records = data.records.as_deref().unwrap_or_default();
                let chosen = state.choose_repair(ctx.config.node_id, hole, leader_offsets(data), records);
                let step = repair(ctx, partition, &mut state, chosen);

                let ends_at_hole = state.hole().is_none() && state.log.log_end_offset() == hole;
                // This request fetched from the start of a hole, which is a range of lost records in the
                // middle of the log. If the repair has truncated the log to that offset, the fetched records
                // continue the log. Append them now instead of fetching them again, because the leader does
                // not send the same high watermark twice in a fetch session.
                if ends_at_hole { append_or_restart(ctx, partition, state, data) } else { step }
            }
            None => append_or_restart(ctx, partition, state, data),
        },
        ResponseKind::Rejected(ErrorCode::CORRUPT_MESSAGE) => {
            partition.step(&mut state, Input::LeaderDamaged(requested.offset));
            FetcherStep::Pause
        }
        ResponseKind::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE) => FetcherStep::OutOfRange,
        ResponseKind::Rejected(ErrorCode::FENCED_LEADER_EPOCH) => {
            tracing::info!(
                "{}: the leader has a newer epoch than {}",
                partition.name,
                requested.leader_epoch
            );
            FetcherStep::Stop
        }
        ResponseKind::Rejected(code) => {
            log_leader_error(&partition.name, "Fetch", code);
            FetcherStep::Pause
        }
    }
}

/// Logs an error that the leader has returned. Retriable errors are normal while leadership moves, and are
/// logged at debug level. Others, such as a missing ACL, last until an operator acts, and are logged as
/// warnings.
#[cold]
pub(super) fn log_leader_error(name: &TopicPartition, request: &str, code: ErrorCode) {
    if code.is_retriable() {
        tracing::debug!("{name}: the leader answered {request} with {code}");
    } else {
        tracing::warn!("{name}: cannot replicate, because the leader answered {request} with {code}");
    }
}

/// The meaning of a leader's fetch response for the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ResponseKind {
    /// The replica's role or leader epoch has changed since the request.
    NotFollowed,
    /// The log has been truncated since the request, so the response is stale.
    Stale,
    /// Apply the leader's offsets but not its records. The records are stale, because the local log has grown
    /// since the request. The high watermark is still needed, because the leader sends it only once.
    OffsetsOnly,
    /// The logs diverge at this offset.
    Truncate(i64),
    /// Append the records, and apply the leader's offsets.
    Append,
    /// The leader has returned an error.
    Rejected(ErrorCode),
}

/// Classifies one partition of a response. `requested` is the replica's position in the request.
fn classify(state: &PartitionState, requested: Position, data: &PartitionData) -> ResponseKind {
    if !is_followed(state, requested.leader_epoch) {
        return ResponseKind::NotFollowed;
    }

    let log_end = state.hole().unwrap_or(state.log.log_end_offset());
    match ErrorCode(data.error_code) {
        ErrorCode::NONE if log_end < requested.offset => ResponseKind::Stale,
        ErrorCode::NONE if log_end > requested.offset => ResponseKind::OffsetsOnly,
        ErrorCode::NONE if data.diverging_epoch.epoch >= 0 => {
            let epoch = data.diverging_epoch.epoch;
            let end_offset = data.diverging_epoch.end_offset;
            let own = state.log.end_offset_for_epoch(epoch);
            ResponseKind::Truncate(divergence_offset(own, log_end, epoch, end_offset))
        }
        ErrorCode::NONE => ResponseKind::Append,
        code => ResponseKind::Rejected(code),
    }
}

/// Handles OFFSET_OUT_OF_RANGE. The leader has either lost records that this log has, or deleted the records
/// that this log needs next (KIP-101).
pub(super) fn handle_out_of_range(
    ctx: &Context,
    partition: &Arc<Partition>,
    state: &mut Locked<'_>,
    (earliest, latest): (i64, i64),
) -> Option<FetcherStep> {
    let log_end = state.hole().unwrap_or(state.log.log_end_offset());
    let truncation = match into_range(log_end, earliest, latest)? {
        // The log has a hole (a range of lost records), so `choose_repair` decides what happens to the
        // records after it.
        Truncation::FullyAndStartAt(_) if state.hole().is_some() => {
            let leader = LeaderOffsets { high_watermark: earliest, log_start: earliest };
            let chosen = state.choose_repair(ctx.config.node_id, log_end, leader, &[]);
            return Some(repair(ctx, partition, state, chosen));
        }
        truncation => truncation,
    };

    tracing::warn!(
        "{}: offset {log_end} is out of the leader's range {earliest} to {latest}: {truncation:?}",
        partition.name
    );
    Some(truncate(ctx, partition, state, truncation))
}

/// How to truncate a log that ends at `log_end`, so that it is within the leader's range. `None` if it
/// already is.
fn into_range(log_end: i64, earliest: i64, latest: i64) -> Option<Truncation> {
    if latest < log_end {
        Some(Truncation::To(latest))
    } else if earliest > log_end {
        Some(Truncation::FullyAndStartAt(earliest))
    } else {
        None
    }
}

/// Whether the replica still follows a leader in this epoch.
pub(super) fn is_followed(state: &PartitionState, leader_epoch: i32) -> bool {
    state.role.is_follower() && state.leader_epoch == leader_epoch
}

/// Whether the replica must not append records, because its log directory has only its reserved space left.
pub(super) fn is_short_of_space(ctx: &Context, partition: &Partition) -> bool {
    ctx.replicas.reserve_of(partition).blocks(&partition.name.topic)
}

/// Whether a reassignment is still copying the partition to this replica, and appending `bytes` would leave
/// its disk nearly full. The copying (`is_copy`) begins when the replica is outside the ISR during a
/// reassignment, and ends when the replica joins the ISR.
fn is_copy_without_space(ctx: &Context, partition: &Partition, state: &PartitionState, bytes: usize) -> bool {
    static WARNINGS: LogPause = LogPause::new();
    if bytes == 0 || !state.is_copy {
        return false;
    }

    let (at, replicas) = (partition.log_dir(), &ctx.replicas);
    let dir = &replicas.dirs()[at];
    let lacks_space = !replicas.stall_detector().write_inside(at, || dir.admits_copy(bytes));
    if lacks_space && WARNINGS.is_over(Instant::now()) {
        tracing::warn!(
            "{}: the copy for a reassignment is paused, because {} is nearly full. Free some space, or cancel the \
             reassignment",
            partition.name,
            dir.absolute_path()
        );
    }
    lacks_space
}

fn leader_offsets(data: &PartitionData) -> LeaderOffsets {
    LeaderOffsets { high_watermark: data.high_watermark, log_start: data.log_start_offset }
}

/// Appends the records, unless the log must be copied again because it may have missed a tombstone.
fn append_or_restart(
    ctx: &Context,
    partition: &Arc<Partition>,
    mut state: Locked<'_>,
    data: &PartitionData,
) -> FetcherStep {
    let Some(records) = data.records.as_deref().filter(|records| !records.is_empty()) else {
        return append(ctx, partition, state, data);
    };

    let (own, log) = (state.log.tombstones_from(), state.view());
    let field = data.unknown_tagged_fields.get(&TOMBSTONES_FROM_TAG.cast_signed());
    let age_ms = || state.log.newest_age_ms(clock::now_ms());
    let tombstones = match field.and_then(|bytes| bytes.first_chunk()) {
        Some(of_leader) => Tombstones::compare(own, i64::from_be_bytes(*of_leader), &log),
        None => Tombstones::estimate(own, (records, data.high_watermark), &log, age_ms),
    };
    let Tombstones::StartAgain(offset) = tombstones else { return append(ctx, partition, state, data) };

    let was_empty = log.start == log.end;
    state.expect_syncs();
    let started = partition.start_again(&mut state, data.log_start_offset, offset);
    if was_empty && started.is_ok() {
        return append(ctx, partition, state, data);
    }
    after_truncation(ctx, partition, started)
}

fn append(
    ctx: &Context,
    partition: &Arc<Partition>,
    mut state: Locked<'_>,
    data: &PartitionData,
) -> FetcherStep {
    // A truncation may leave offsets in the checkpoint files that are too high for the log. Append no records
    // until those files have been rewritten.
    let must_wait = partition.unwritten_truncations() > 0;
    let records = data.records.as_deref().filter(|_| !must_wait).unwrap_or_default();
    let offered = up_to_epoch(records, state.leader_epoch);

    // If the disk is nearly full, append only the transaction markers that come before the first data batch.
    // The replica still follows the leader's log start offset, which lets it free space.
    let records = if is_short_of_space(ctx, partition) {
        leading_batches(offered, BatchHeader::is_control)
    } else if is_copy_without_space(ctx, partition, &state, offered.len()) {
        &[]
    } else {
        offered
    };

    let now_ms = clock::now_ms();
    state.prepare_append(records, now_ms);
    if let Err(error) = partition.append_as_follower(&mut state, records, leader_offsets(data), now_ms) {
        drop(state);
        return after_failed_append(ctx, partition, &error);
    }
    ctx.awaited_commits.record_change(partition, &state);
    let is_throttled = state.settings.follower_throttled.has(partition.name.partition, ctx.config.node_id);
    let is_trimmed = state.log.log_start_offset() > partition.log_start_on_disk(&state);
    drop(state);

    // Account for the written bytes.
    ctx.replicas.reserve_of(partition).record_write(records.len());
    if is_throttled && !records.is_empty() {
        ctx.throttles.follower.record(records.len(), monotonic_ms());
    }

    if is_trimmed || must_wait {
        FetcherStep::WriteCheckpoints
    } else if records.is_empty() && data.records.as_ref().is_some_and(|sent| !sent.is_empty()) {
        // Back off, because none of the records were appended and the leader would send the same ones again
        // at once.
        FetcherStep::Pause
    } else {
        FetcherStep::Fetch
    }
}

/// Reports a failed append, and returns the next step.
fn after_failed_append(ctx: &Context, partition: &Partition, error: &AppendError) -> FetcherStep {
    let code = ctx.replicas.append_failed(partition, error);
    if partition.is_offline() || partition.is_deleted() {
        return FetcherStep::Stop;
    }

    // `append_failed` has already logged a storage error.
    if code != ErrorCode::KAFKA_STORAGE_ERROR {
        tracing::error!("{}: cannot append the records fetched from the leader: {error}", partition.name);
    }
    FetcherStep::Pause
}

/// Returns the leading complete batches whose leader epoch is at most `leader_epoch`. Batches of a later
/// epoch are fetched again once the follower has learned of that epoch from the metadata.
fn up_to_epoch(records: &[u8], leader_epoch: i32) -> &[u8] {
    leading_batches(records, |header| header.partition_leader_epoch <= leader_epoch)
}

/// Returns the leading complete batches that satisfy `predicate`.
fn leading_batches(records: &[u8], predicate: impl Fn(&BatchHeader) -> bool) -> &[u8] {
    let mut end = 0;
    for batch in protocol::batch::batches(records).flatten() {
        match batch.header() {
            Ok(header) if predicate(&header) => {
                end = batch.position + batch.bytes.len();
            }
            _ => break,
        }
    }
    &records[..end]
}

fn truncate(
    ctx: &Context,
    partition: &Arc<Partition>,
    state: &mut Locked<'_>,
    truncation: Truncation,
) -> FetcherStep {
    let delay_ms = state.settings.log.file_delete_delay_ms;
    state.expect_syncs();
    let truncated = partition.truncate(state, truncation).map(|deleted_files| {
        deleted_files.paths.into_iter().for_each(|path| ctx.replicas.remove_later(path, delay_ms));
    });
    after_truncation(ctx, partition, truncated)
}

fn repair(ctx: &Context, partition: &Partition, state: &mut Locked<'_>, repair: Repair) -> FetcherStep {
    if repair == Repair::Wait {
        return FetcherStep::Pause;
    }

    state.expect_syncs();
    after_truncation(ctx, partition, partition.repair(state, repair))
}

/// Returns the next step after a truncation. An IO error may take the directory offline.
fn after_truncation(ctx: &Context, partition: &Partition, result: Result<(), StorageError>) -> FetcherStep {
    let Err(error) = result else {
        return if partition.unwritten_truncations() > 0 {
            FetcherStep::WriteCheckpoints
        } else {
            FetcherStep::Fetch
        };
    };

    ctx.replicas.storage_failed(partition, &error);
    if partition.is_offline() || partition.is_deleted() { FetcherStep::Stop } else { FetcherStep::Pause }
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;

    #[test]
    fn logs_diverge_at_the_lower_end_offset_of_their_common_epoch() {
        assert_eq!(divergence_offset(Some((3, 50)), 60, 3, 40), 40, "the leader's epoch is shorter");
        assert_eq!(divergence_offset(Some((3, 50)), 60, 3, 70), 50, "the epoch of this log is shorter");
        assert_eq!(divergence_offset(Some((3, 80)), 60, 3, 70), 60, "never above the log end");
    }

    #[test]
    fn follower_without_the_leaders_epoch_truncates_to_its_previous_epoch() {
        assert_eq!(divergence_offset(Some((2, 30)), 60, 3, 40), 30);
        assert_eq!(divergence_offset(None, 60, 3, 40), 40);
        assert_eq!(divergence_offset(None, 20, 3, 40), 20);
    }

    fn batch(epoch: i32) -> Vec<u8> {
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(1, None, Some(b"value"));
        let mut bytes = builder.build().to_vec();
        // `partitionLeaderEpoch`. No checksum covers this field.
        bytes[12..16].copy_from_slice(&epoch.to_be_bytes());
        bytes
    }

    #[test]
    fn partial_batches_and_batches_of_later_epochs_are_not_appended() {
        let records = [batch(1), batch(2), batch(3)].concat();
        let one = batch(1).len();
        assert_eq!(up_to_epoch(&records, 3), records);
        assert_eq!(up_to_epoch(&records, 2), &records[..2 * one]);
        assert_eq!(up_to_epoch(&records, 0), b"");
        assert_eq!(up_to_epoch(&records[..2 * one + 20], 3), &records[..2 * one]);
    }
}
