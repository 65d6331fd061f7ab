//! Makes sure that the leader has the records that this node knows to be committed.
//!
//! Raft guarantees that within one quorum. But new voters that are a majority by themselves begin a second quorum with the
//! same cluster id. Its epochs and offsets count from 0 again, so they do not tell the two logs apart. Therefore:
//!
//! - The log itself shows what is committed, also after a restart. A leader appends data only when the first batch of its
//!   epoch is committed. And everything that a sole voter has written is committed.
//! - No leader may cut the log below that offset, or replace it with a shorter snapshot.
//! - The first Fetch of an epoch asks for a batch that this node has, and the bytes must be the same. It names no replica,
//!   so the leader does not count it as an acknowledgement. It claims the leader's own epoch for the records before, so
//!   the leader sends whatever it has at that offset.
//!
//! A node that fails one of these checks ends with an unchanged log.

use bytes::Bytes;
use protocol::batch::PREFIX_SIZE;
use protocol::batch::control::ControlRecord;

use super::Node;
use crate::batch::{self, Batch};
use crate::effect::Fault;
use crate::log::Log;
use crate::message::FetchResponse;
use crate::replica::OffsetAndEpoch;

/// What the batches of the log show to be committed.
#[derive(Debug, Default)]
pub(super) struct Committed {
    /// Everything below this offset is committed.
    end: i64,
    /// The end of the first batch of the last epoch, and whether its leader was the only voter.
    begun: Option<(OffsetAndEpoch, bool)>,
    /// The last epoch whose leader has the same log.
    pub(super) compared_in: Option<i32>,
}

impl Committed {
    /// Notes the next batch of the log, with its control records. `is_static` says that the voters cannot change within
    /// an epoch.
    pub(super) fn note(&mut self, batch: &Batch<'_>, control: &[(i64, ControlRecord)], is_static: bool) {
        let end = OffsetAndEpoch { offset: batch.next_offset(), epoch: batch.epoch() };
        if let Some((_, ControlRecord::LeaderChange(change))) = control.first() {
            let is_alone = matches!(&change.voters[..], [only] if only.voter_id == change.leader_id);
            self.begun = Some((end, is_alone));
        }
        match self.begun.filter(|(begun, _)| begun.epoch == end.epoch) {
            Some((_, true)) if is_static => self.end = self.end.max(end.offset),
            Some((begun, _)) if !batch.is_control() => self.end = self.end.max(begun.offset),
            _ => {}
        }
    }
}

impl<L: Log> Node<L> {
    /// The offset below which this node knows that its records are committed.
    fn committed_end(&self) -> i64 {
        self.committed.end.max(self.high_watermark.unwrap_or(0))
    }

    /// Fails if the record at `offset`, which the leader lacks, is committed.
    pub(super) fn check_uncommitted(&self, offset: i64) -> Result<(), Fault> {
        if offset < self.committed_end() { Err(self.other_log(offset)) } else { Ok(()) }
    }

    fn other_log(&self, offset: i64) -> Fault {
        Fault::LeaderLacksRecords { leader_id: self.leader_id().unwrap_or(-1), offset }
    }

    /// The offset of the batch that has to be compared with the leader's log. It is the last committed batch, or the one
    /// after it: a leader answers the offset 0 with its snapshot.
    pub(super) fn offset_to_compare(&self) -> Option<i64> {
        let end = self.committed_end();
        if self.committed.compared_in == Some(self.epoch) || end == 0 {
            return None;
        }
        // A log that cannot be read fails where its records are needed.
        let last = self.log.read((end - 1).max(self.log.log_start_offset()), 1).ok()?;
        let last = first_batch(&last)?;
        let offset = if last.base_offset() == 0 { last.next_offset() } else { last.base_offset() };
        (offset < self.log.log_end_offset()).then_some(offset)
    }

    /// Compares the batch at `offset` with the leader's. If either has deleted it since the request, or its bytes were
    /// damaged on their way, nothing can be compared.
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
        // The checksum does not cover the prefix.
        if own.bytes()[PREFIX_SIZE..] == theirs.bytes()[PREFIX_SIZE..] {
            Ok(())
        } else if own.epoch() == theirs.epoch() {
            Err(self.other_log(offset))
        } else {
            self.check_uncommitted(offset)
        }
    }

    /// Fails if the node that has served a Fetch leads the same epoch as the leader that this node knows.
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

    /// A log with one batch for each word: a digit for the epoch, and a letter for the content. `L` begins an epoch of
    /// three voters, `A` one of a sole voter, and a snapshot ends with `S`.
    fn log(words: &str) -> MemoryLog {
        let mut log = MemoryLog::default();
        for (offset, word) in (0..).zip(words.split(' ')) {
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

    /// Lets a node that has just started follow a leader. Returns the offset in its fault, if it ends.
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
            let answered =
                leader.step(Input::Request { id, listener: "CONTROLLER".into(), request }, 0).pop();
            let Some(Effect::Reply { response, .. }) = answered else { panic!("{answered:?}") };
            effects = node.step(Input::Response { id, result: Ok(response) }, 0);
        }
        assert!(node.log().entries().eq(leader.log().entries()));
        None
    }

    #[test]
    fn records_that_were_not_committed_give_way() {
        assert_eq!(follow("1L 1a 1b", "1L 1a 1b 1c"), None);
        assert_eq!(follow("1L 1a 1b", "1L 2L 2c 2d"), None);
        assert_eq!(follow("1L 1a 2L", "1L 1a 1b 3L"), None);
        assert_eq!(follow("1L", "2L 2a"), None);
    }

    #[test]
    fn a_batch_that_was_deleted_during_the_comparison_is_no_difference() {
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
    fn another_log_is_noticed_whatever_its_epochs_and_length() {
        assert_eq!(follow("1L 1a 1b", "1L 1x 1y 1z"), Some(1), "offsets and epochs fit");
        assert_eq!(follow("1A 1a 1b", "1L 1x 1y 1z"), Some(2));
        assert_eq!(follow("1L 1a 1b", "2L 2x 2y 2z"), Some(0));
        assert_eq!(follow("1A 1a 1b", "2L 2x 2y 2S"), Some(2), "the leader would send its snapshot");
        assert_eq!(follow("1L 1a 3L 3b", "1L 1a 2L 2x"), Some(2));
        assert_eq!(follow("1A 1a 1b", "1A 1a"), Some(2), "an earlier copy of the same log");
    }
}
