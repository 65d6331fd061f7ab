//! Validates a fetch before the log is read: whether this replica may serve the reader, and whether their
//! logs diverge.
//!
//! Source: Kafka's `Partition.readRecords`, KIP-320 (epochs),
//! KIP-392 (followers serve consumers), KIP-595 (diverging epochs).

use protocol::ErrorCode;

use super::PartitionState;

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
