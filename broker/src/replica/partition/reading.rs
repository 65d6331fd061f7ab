//! Validates a fetch before the log is read: whether this replica may serve the reader, and whether their
//! logs diverge.
//!
//! Source: Kafka's `Partition.readRecords`, KIP-320 (epochs),
//! KIP-392 (followers serve consumers), KIP-595 (diverging epochs).

use protocol::ErrorCode;

use super::{Partition, PartitionState};
use crate::replica::recovery::{Comparison, LogEnd, OwnLog};
use crate::replica::rules::{Input, Role};

/// The sender of a fetch, and its position in one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader {
    /// The leader epoch that the reader knows. -1 if it knows none.
    pub(crate) current_leader_epoch: i32,
    pub(crate) fetch_offset: i64,
    /// The epoch of the reader's last record. -1 if it is unknown.
    pub(crate) last_fetched_epoch: i32,
    /// The id of the follower. `None` for a consumer.
    pub(crate) follower: Option<i32>,
    /// Whether this reader may fetch from a follower as well as from the leader (KIP-392).
    pub(crate) is_served_by_followers: bool,
}

impl PartitionState {
    /// Whether this replica may serve the reader.
    pub(crate) fn check_reader(&self, reader: &Reader) -> Result<(), ErrorCode> {
        // Fetch skips the epoch check for any negative leader epoch. Kafka's other requests skip it only for
        // -1.
        self.check_epoch(reader.current_leader_epoch.max(-1))?;

        // Reject a follower that is not in the replica list. If it has sent a leader epoch, respond with
        // UNKNOWN_LEADER_EPOCH, because this node may simply not have seen the reassignment yet.
        if reader.follower.is_some_and(|follower| !self.replicas.contains(&follower)) {
            return Err(match reader.current_leader_epoch {
                0.. => ErrorCode::UNKNOWN_LEADER_EPOCH,
                _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            });
        }

        // A follower must not serve consumers if records are missing in the middle of its log (a hole),
        // because the consumers would skip those records.
        let may_serve = self.is_leader()
            || (reader.is_served_by_followers && self.role.is_follower() && self.hole().is_none())
            || self.is_catching_up_to_lead(reader);
        if may_serve { Ok(()) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }

    /// Whether this leader should serve `reader` although it is still recovering. The only such reader is a
    /// follower that has the records which the leader has lost, but lacks the leader's newest records. That
    /// follower must fetch the newest records before it can take over the leadership.
    fn is_catching_up_to_lead(&self, reader: &Reader) -> bool {
        let end = LogEnd { epoch: reader.last_fetched_epoch, offset: reader.fetch_offset };
        reader.follower.is_some() && self.compare(end) == Some(Comparison::CanFillHole)
    }

    /// Compares a follower's log with this one. `None` unless this replica is recovering.
    fn compare(&self, end: LogEnd) -> Option<Comparison> {
        let Role::Recovering(recovery) = &self.role else { return None };
        let lost_from = self.loss.first_offset(self.log.log_end_offset());
        Some(end.compare(&OwnLog {
            log: &self.log,
            lost_from,
            was_last_in_sync: !recovery.is_marked_recovering,
        }))
    }

    /// The epoch and the end offset where the reader's log diverges from this log. `None` if it does not
    /// diverge.
    pub(crate) fn diverging(&self, reader: &Reader) -> Result<Option<(i32, i64)>, ErrorCode> {
        if reader.last_fetched_epoch < 0 {
            return Ok(None);
        }
        if reader.fetch_offset < self.log.log_start_offset() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }

        // The logs diverge if this one does not have the reader's last epoch, or if that epoch ends earlier
        // here.
        let (epoch, end) =
            self.log.end_offset_for_epoch(reader.last_fetched_epoch).ok_or(ErrorCode::OFFSET_OUT_OF_RANGE)?;
        let diverges = epoch < reader.last_fetched_epoch || end < reader.fetch_offset;
        if !diverges {
            return Ok(None);
        }
        Ok(Some((epoch, end)))
    }
}

impl Partition {
    /// Records where a follower's log ends, if this replica is recovering.
    pub(crate) fn record_follower_end(&self, state: &mut PartitionState, reader: &Reader, broker_epoch: i64) {
        let end = match reader.last_fetched_epoch {
            // The follower reports a leader epoch that does not exist yet, so its log is corrupt. Treat it as
            // empty.
            epoch if epoch > state.leader_epoch => LogEnd { epoch: -1, offset: 0 },
            epoch => LogEnd { epoch, offset: reader.fetch_offset },
        };

        if let Some(id) = reader.follower.filter(|_| reader.current_leader_epoch == state.leader_epoch)
            && let Some(comparison) = state.compare(end)
        {
            self.step(state, Input::FollowerReported { id, broker_epoch, end, comparison });
        }
    }
}
