//! Verifies that the leader has the records that this node knows to be committed.
//!
//! Raft guarantees this within one quorum. However, new voters that form a majority by themselves start a
//! second quorum with the same cluster id. Its epochs and offsets start from 0 again, so they cannot tell the
//! two logs apart. Therefore:
//!
//! - The node infers a committed offset from the log itself, which also works after a restart. A leader
//!   appends data only after the first batch of its epoch is committed, and everything that a sole voter
//!   writes is committed.
//! - No leader may truncate the log below that offset, or replace it with a snapshot that ends below it.
//! - The first Fetch of each epoch requests a batch that this node already has, and the bytes must match. The
//!   request has no replica id, so the leader does not count it as an acknowledgement. Its last fetched epoch
//!   is the leader's own, so the leader returns whatever it has at that offset.
//!
//! If one of these checks fails, the node stops with a fault and leaves its log unchanged.

use bytes::Bytes;
use protocol::batch::PREFIX_SIZE;
use protocol::batch::control::ControlRecord;

use super::Node;
use crate::batch::{self, Batch};
use crate::effect::Fault;
use crate::log::Log;
use crate::message::FetchResponse;
use crate::replica::OffsetAndEpoch;

/// The committed offset that can be inferred from the batches in the log.
#[derive(Debug, Default)]
pub(super) struct Committed {
    /// Everything below this offset is committed.
    end: i64,
    /// The end offset and epoch of the latest LeaderChange batch, and whether the leader of that epoch was
    /// the sole voter.
    epoch_start: Option<(OffsetAndEpoch, bool)>,
    /// The last epoch in which this log was compared with the leader's.
    pub(super) compared_in: Option<i32>,
}

impl Committed {
    /// Updates the inferred committed offset from the next batch of the log, whose control records are in
    /// `control`. `is_static` is true if the voters cannot change within an epoch.
    pub(super) fn record(&mut self, batch: &Batch<'_>, control: &[(i64, ControlRecord)], is_static: bool) {
        let end = OffsetAndEpoch { offset: batch.next_offset(), epoch: batch.epoch() };
        if let Some((_, ControlRecord::LeaderChange(change))) = control.first() {
            let is_alone = matches!(&change.voters[..], [only] if only.voter_id == change.leader_id);
            self.epoch_start = Some((end, is_alone));
        }

        match self.epoch_start.filter(|(epoch_start, _)| epoch_start.epoch == end.epoch) {
            // A sole voter commits each batch as it writes it.
            Some((_, true)) if is_static => self.end = self.end.max(end.offset),

            // A leader appends data only after the first batch of its epoch is committed. So a data batch
            // proves that this first batch was committed.
            Some((epoch_start, _)) if !batch.is_control() => self.end = self.end.max(epoch_start.offset),
            _ => {}
        }
    }
}

impl<L: Log> Node<L> {
    /// The offset below which this node knows that its records are committed.
    fn committed_end(&self) -> i64 {
        self.committed.end.max(self.high_watermark.unwrap_or(0))
    }

    /// Called when the leader does not have this node's record at `offset`. Fails if that record is
    /// committed.
    pub(super) fn check_uncommitted(&self, offset: i64) -> Result<(), Fault> {
        if offset < self.committed_end() { Err(self.other_log(offset)) } else { Ok(()) }
    }

    fn other_log(&self, offset: i64) -> Fault {
        Fault::LeaderLacksRecords { leader_id: self.leader_id().unwrap_or(-1), offset }
    }

    /// Once per epoch, this node checks that the leader has the same committed records, by fetching one batch
    /// again and comparing it. Returns the offset of that batch, or `None` if there is nothing to compare or
    /// the check has already been done.
    pub(super) fn offset_to_compare(&self) -> Option<i64> {
        let end = self.committed_end();
        if self.committed.compared_in == Some(self.epoch) || end == 0 {
            return None;
        }

        // Use the last committed batch. A read error is ignored here, and surfaces where the records are
        // needed.
        let last = self.log.read((end - 1).max(self.log.log_start_offset()), 1).ok()?;
        let last = first_batch(&last)?;

        // Avoid fetching offset 0, because a leader may respond to it with a snapshot id instead of records.
        // Compare the second batch in that case.
        let offset = if last.base_offset() == 0 { last.next_offset() } else { last.base_offset() };
        (offset < self.log.log_end_offset()).then_some(offset)
    }

    /// Compares this node's batch at `offset` with the leader's copy in `response`. The check is skipped if
    /// either node has deleted the batch since the request, or if the leader's copy was corrupted in transit.
    pub(super) fn compare(&self, offset: i64, response: &FetchResponse) -> Result<(), Fault> {
        if let Some(leader_end) = response.diverging_epoch {
            return self.check_uncommitted(leader_end.offset);
        }

        if offset < self.log.log_start_offset() {
            return Ok(());
        }
        let own = self.log.read(offset, 1)?;
        let (Some(own), Some(theirs)) = (first_batch(&own), first_batch(&response.records)) else {
            return Ok(());
        };

        // Compare the two batches without their prefix, which the CRC does not cover. If they differ but have
        // the same epoch, they must come from different quorums. If their epochs differ, the logs have simply
        // diverged, which is an error only if this node's batch is committed.
        if own.bytes()[PREFIX_SIZE..] == theirs.bytes()[PREFIX_SIZE..] {
            Ok(())
        } else if own.epoch() == theirs.epoch() {
            Err(self.other_log(offset))
        } else {
            self.check_uncommitted(offset)
        }
    }

    /// Fails if the node that served a Fetch claims to lead an epoch for which this node knows a different
    /// leader.
    pub(super) fn check_one_leader(&self, response: &FetchResponse) -> Result<(), Fault> {
        let is_served = !response.error.is_error() && response.leader.epoch == self.epoch;
        match (self.leader_id(), response.leader.id) {
            (Some(known), Some(other)) if is_served && known != other => {
                Err(Fault::TwoLeaders { epoch: self.epoch, known, other })
            }
            _ => Ok(()),
        }
    }
}

fn first_batch(bytes: &Bytes) -> Option<Batch<'_>> {
    batch::batches(bytes).next()?.ok()
}

#[cfg(test)]
mod tests {
    use crate::memory_log::MemoryLog;
    use crate::sole_voter::sole_config;
    use crate::{Config, Effect, Input, QuorumState, control};

    use super::*;

    /// Builds a log with one batch per word. The digit is the epoch, and the letter is the content. `L`
    /// starts an epoch with three voters, `A` starts one with a sole voter, and `S` is followed by a
    /// snapshot.
    fn log(description: &str) -> MemoryLog {
        let mut log = MemoryLog::default();
        for (offset, word) in (0..).zip(description.split(' ')) {
            let epoch = word[..1].parse().unwrap();
            let begin = |voters: &[i32]| {
                control::encode_batch(offset, epoch, 0, &[control::leader_change(1, voters, voters)])
            };
            let bytes = match &word[1..] {
                "L" => begin(&[1, 2, 3]),
                "A" => begin(&[1]),
                data => batch::encode(offset, epoch, 0, false, &[(None, Bytes::from(data.to_owned()))]),
            };
            log.append(&bytes).unwrap();
            if word.ends_with('S') {
                let id = OffsetAndEpoch { offset: offset + 1, epoch };
                log.add_snapshot(id, control::snapshot_header_batch(epoch, 0, 0, 0, None));
            }
        }
        log
    }

    /// Starts a node with the log `own`, and lets it follow a leader. Returns the offset in its fault, if it
    /// fails.
    fn follow(own: &str, leaders: &str) -> Option<i64> {
        let state = QuorumState { leader_epoch: 8, ..QuorumState::default() };
        let (mut leader, _) = Node::start(sole_config(), log(leaders), Some(state), 0).unwrap();
        let config = Config { node_id: 2, listeners: Vec::new(), fetch_max_wait_ms: 0, ..sole_config() };
        let (mut node, mut effects) = Node::start(config, log(own), None, 0).unwrap();
        while node.high_watermark() != leader.high_watermark() {
            let (id, request) = match effects.pop().unwrap() {
                Effect::Send { id, request, .. } => (id, request),
                Effect::Fault(Fault::LeaderLacksRecords { leader_id: 1, offset }) => {
                    assert!(node.log().entries().eq(log(own).entries()), "the log is unchanged");
                    return Some(offset);
                }
                other => panic!("{other:?}"),
            };
            let effect = leader.step(Input::Request { id, listener: "CONTROLLER".into(), request }, 0).pop();
            let Some(Effect::Reply { response, .. }) = effect else { panic!("{effect:?}") };
            effects = node.step(Input::Response { id, result: Ok(response) }, 0);
        }
        assert!(node.log().entries().eq(leader.log().entries()));
        None
    }

    #[test]
    fn follower_replaces_its_uncommitted_records_with_those_of_the_leader() {
        assert_eq!(follow("1L 1a 1b", "1L 1a 1b 1c"), None);
        assert_eq!(follow("1L 1a 1b", "1L 2L 2c 2d"), None);
        assert_eq!(follow("1L 1a 2L", "1L 1a 1b 3L"), None);
        assert_eq!(follow("1L", "2L 2a"), None);
    }

    #[test]
    fn log_comparison_skips_a_batch_that_the_follower_has_deleted() {
        let (mut own, config) =
            (log("1L 1a 1S 1c"), Config { node_id: 2, listeners: Vec::new(), ..sole_config() });
        let records = own.read(1, 1).unwrap();
        own.delete_before(OffsetAndEpoch { offset: 3, epoch: 1 }).unwrap();
        let (node, _) = Node::start(config, own, None, 0).unwrap();
        let response = FetchResponse {
            top_level_error: protocol::ErrorCode::NONE,
            error: protocol::ErrorCode::NONE,
            leader: crate::message::CurrentLeader { id: Some(1), epoch: 1, endpoint: None },
            high_watermark: 4,
            log_start_offset: 0,
            diverging_epoch: None,
            snapshot_id: None,
            records,
        };
        assert!(node.compare(1, &response).is_ok());
    }

    #[test]
    fn leader_from_another_quorum_is_detected_regardless_of_epochs_and_log_length() {
        assert_eq!(follow("1L 1a 1b", "1L 1x 1y 1z"), Some(1), "offsets and epochs fit");
        assert_eq!(follow("1A 1a 1b", "1L 1x 1y 1z"), Some(2));
        assert_eq!(follow("1L 1a 1b", "2L 2x 2y 2z"), Some(0));
        assert_eq!(follow("1A 1a 1b", "2L 2x 2y 2S"), Some(2), "the leader would send its snapshot");
        assert_eq!(follow("1L 1a 3L 3b", "1L 1a 2L 2x"), Some(2));
        assert_eq!(follow("1A 1a 1b", "1A 1a"), Some(2), "an earlier copy of the same log");
    }
}
