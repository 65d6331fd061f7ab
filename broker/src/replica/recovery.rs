//! Leader recovery: before a leader whose log may be incomplete serves clients, it checks whether another
//! replica has more records.
//!
//! A leader is elected from outside the ISR when all replicas crashed together, or when unclean elections are
//! enabled. The controller does not know which records that leader has, but each follower's first fetch shows
//! where the follower's log ends. Once all followers have fetched, the leader either starts
//! serving or hands the leadership over to a replica that has more records.
//!
//! Invariant: the leadership passes only to a replica whose log reaches the leader's log end, or ends in a
//! later leader epoch. The reason is that the leader's newest records may be committed even if they are above
//! the checkpointed high watermark, which is only a lower bound. So if the leader lacks records in the middle
//! of its log, a follower that has them must fetch the leader's newest records before it can take over.
//!
//! The handover uses only Kafka's protocol, so the controller and the followers can be Apache Kafka's. It
//! usually takes a fraction of a second. The wait for the followers is bounded by the timeouts below, and
//! after a timeout, records that only an absent replica has are lost. A leader that has lost its whole log
//! waits without a timeout for the first follower. In KRaft mode below metadata version 3.7, the leader
//! serves at once, because a handover needs it to report its replica as lost, which those versions do not
//! support.
//!
//! The code is pure: the positions of the followers and the waiting time are arguments.
//!
//! Source: KIP-704 defines the "recovering" state, but not what a leader does in it.

use std::ops::Range;

use storage::Log;

use crate::replica::loss::Loss;

/// How long a recovering leader waits for the fetch of a replica whose broker is alive. If the leader knows
/// that its own log is missing records, it waits this long for the replicas on dead brokers too.
pub(crate) const LIVE_REPLICA_TIMEOUT_MS: i64 = 30_000;
/// How long a recovering leader waits for a replica whose broker is not alive, if the leader's own log has no
/// known loss. That broker may be starting up, and it registers only after it has opened its logs.
const STARTING_REPLICA_TIMEOUT_MS: i64 = 2_000;

/// The end of a follower's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd {
    /// The last leader epoch in the log. -1 if it has none.
    pub(crate) epoch: i32,
    pub(crate) offset: i64,
}

/// The leader's own log, which may lack records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnLog<'a> {
    pub(crate) log: &'a Log,
    /// The offset of the first record that is known to be missing.
    pub(crate) lost_from: Option<i64>,
    /// Whether the replica was the last member of the ISR, in which case its log contained all committed
    /// records.
    pub(crate) was_last_in_sync: bool,
}

impl OwnLog<'_> {
    /// Whether the leader's log lacks records that may be committed. The caller has found a follower whose
    /// log ends at `offset` in `epoch`, which is later than the last epoch in the leader's log.
    fn lacks_epoch(&self, epoch: i32, offset: i64) -> bool {
        // If `epoch` was in the leader's epoch checkpoint before the restart, the leader may have lost
        // records of that epoch in the crash.
        let before = self.log.epochs_before_open().entries();
        if before.iter().any(|entry| entry.epoch == epoch) {
            return true;
        }

        // If the leader's epoch checkpoint skipped `epoch` and had a later one, then the leader of that later
        // epoch did not have the follower's records from `epoch`. So those records were never committed.
        if before.iter().any(|entry| entry.epoch > epoch) {
            return false;
        }

        // The follower's extra records may be committed in two cases:
        // - This replica was not the last ISR member, so records may have been committed without it.
        // - It was the last member and had every committed record, but has since lost the end of its log.
        let own_end = self.log.log_end_offset();
        let has_lost_tail = self.lost_from.is_some_and(|from| from >= own_end) && offset > own_end;
        has_lost_tail || !self.was_last_in_sync
    }
}

/// How a follower's log compares to that of a recovering leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    HasNoMore,
    /// The leader's log is missing records in the middle, and the follower has all of them. But the follower
    /// does not have the leader's newest records yet, so it cannot take over.
    CanFillHole,
    /// The follower has records that the leader lacks, and may take over. It either has the leader's newest
    /// records too, or its log ends in a later epoch.
    HasMore,
}

impl LogEnd {
    /// Compares a follower's log, which ends at `self`, with the leader's log (`own`).
    pub(crate) fn compare(self, own: &OwnLog<'_>) -> Comparison {
        let own_end = own.log.log_end_offset();
        let latest = own.log.latest_epoch();

        // If the follower has records from a later epoch than the leader's last one, comparing offsets is
        // meaningless. Decide by the epochs instead.
        if latest.is_some_and(|latest| self.epoch > latest) {
            let has_more = own.lacks_epoch(self.epoch, self.offset);
            return if has_more { Comparison::HasMore } else { Comparison::HasNoMore };
        }

        // If the leader has lost its whole log, any follower that reports a leader epoch has more records.
        // Ignore the follower's offset: a follower that is missing its first records reports offset 0,
        // although it has later ones.
        if latest.is_none() && own_end == 0 && self.epoch >= 0 && own.lost_from.is_some() {
            return Comparison::HasMore;
        }

        // If the follower's log ends in an older epoch than the leader's, count its records only up to where
        // that epoch ends in the leader's log. Its further records were never committed, because later
        // leaders did not have them.
        let mut valid_end = self.offset;
        if Some(self.epoch) < latest {
            let epoch_end = own.log.end_offset_for_epoch(self.epoch).map_or(0, |(_, end)| end);
            valid_end = valid_end.min(epoch_end);
        }

        if valid_end <= own.lost_from.unwrap_or(own_end) {
            Comparison::HasNoMore
        } else if valid_end >= own_end {
            Comparison::HasMore
        } else if own.log.lacks_only_below(valid_end) {
            Comparison::CanFillHole
        } else {
            // The leader's log is missing a range of records, and the follower's log ends inside that range.
            // So neither replica has the rest of the range. The follower would have a gap there even after
            // fetching the leader's newest records, so it is not a better leader.
            Comparison::HasNoMore
        }
    }
}

/// The leader's view of another replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) id: i32,
    /// Whether the replica's broker is alive and eligible to take over the leadership.
    pub(crate) is_alive: bool,
    /// Where the replica's log ends, and how that log compares to the leader's. `None` until the replica's
    /// first fetch.
    pub(crate) reported: Option<(LogEnd, Comparison)>,
}

/// Which records the leader knows to be missing from its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingRecords {
    Nothing,
    Some,
    Everything,
}

impl MissingRecords {
    /// For a log with these offsets.
    pub(crate) fn of(loss: Loss, log: Range<i64>) -> Self {
        match (loss.is_known(), log.is_empty()) {
            (false, _) => Self::Nothing,
            (true, false) => Self::Some,
            (true, true) => Self::Everything,
        }
    }
}

/// The next step of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryAction {
    Wait,
    Lead,
    HandOver(i32),
}

/// Decides the next step of the leader.
pub(crate) fn next_action(peers: &[Peer], missing: MissingRecords, waited_ms: i64) -> RecoveryAction {
    // The best successor is the live replica with the latest epoch and then the longest log.
    let comparison = |peer: &Peer| peer.reported.map(|(_, comparison)| comparison);
    let candidates =
        peers.iter().filter(|peer| peer.is_alive && comparison(peer) == Some(Comparison::HasMore));
    let best = candidates.max_by_key(|peer| peer.reported.map(|(end, _)| end));

    // Wait, for a limited time, for each replica that may still turn out to be a better successor.
    for peer in peers {
        let is_awaited = match comparison(peer) {
            None => true,
            Some(Comparison::HasNoMore) => false,
            Some(Comparison::CanFillHole) => best.is_none(),
            Some(Comparison::HasMore) => !peer.is_alive,
        };
        let timeout_ms = if missing != MissingRecords::Nothing || peer.is_alive {
            LIVE_REPLICA_TIMEOUT_MS
        } else {
            STARTING_REPLICA_TIMEOUT_MS
        };
        if is_awaited && waited_ms < timeout_ms {
            return RecoveryAction::Wait;
        }
    }

    // If the leader has lost all its records, wait without a timeout until at least one follower has fetched.
    // Leading with an empty log would make the followers truncate theirs.
    let is_alone = !peers.is_empty() && peers.iter().all(|peer| peer.reported.is_none());
    if missing == MissingRecords::Everything && is_alone {
        return RecoveryAction::Wait;
    }

    best.map_or(RecoveryAction::Lead, |peer| RecoveryAction::HandOver(peer.id))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use protocol::batch::{BatchBuilder, patch_base_offset, patch_leader_epoch};
    use storage::{LogConfig, OpenArgs};

    use super::Comparison::{CanFillHole, HasMore, HasNoMore};
    use super::*;

    fn peer(id: i32, is_alive: bool, offset: i64, has_more: bool) -> Peer {
        let comparison = if has_more { HasMore } else { HasNoMore };
        Peer { id, is_alive, reported: Some((LogEnd { epoch: 1, offset }, comparison)) }
    }

    #[test]
    fn recovering_leader_hands_over_to_the_replica_with_the_longest_log() {
        let (same, more, most) = (peer(2, true, 30, false), peer(3, true, 31, true), peer(4, true, 32, true));
        assert_eq!(next_action(&[], MissingRecords::Everything, 0), RecoveryAction::Lead);
        assert_eq!(next_action(&[same], MissingRecords::Some, 0), RecoveryAction::Lead);
        assert_eq!(next_action(&[most, more, same], MissingRecords::Nothing, 0), RecoveryAction::HandOver(4));
    }

    #[test]
    fn leader_that_lost_everything_waits_until_a_follower_has_fetched() {
        let silent = Peer { id: 3, is_alive: false, reported: None };
        assert_eq!(
            next_action(&[silent, silent], MissingRecords::Some, LIVE_REPLICA_TIMEOUT_MS),
            RecoveryAction::Lead
        );
        assert_eq!(
            next_action(&[silent, silent], MissingRecords::Everything, i64::MAX),
            RecoveryAction::Wait
        );
        assert_eq!(
            next_action(
                &[silent, peer(2, true, 0, false)],
                MissingRecords::Everything,
                LIVE_REPLICA_TIMEOUT_MS
            ),
            RecoveryAction::Lead
        );
    }

    #[test]
    fn recovering_leader_stops_waiting_for_an_absent_replica_after_a_timeout() {
        let silent = |is_alive| Peer { id: 3, is_alive, reported: None };
        for (peer, missing, timeout) in [
            (silent(true), MissingRecords::Nothing, LIVE_REPLICA_TIMEOUT_MS),
            (silent(false), MissingRecords::Nothing, STARTING_REPLICA_TIMEOUT_MS),
            (silent(false), MissingRecords::Some, LIVE_REPLICA_TIMEOUT_MS),
            (peer(3, false, 31, true), MissingRecords::Nothing, STARTING_REPLICA_TIMEOUT_MS),
        ] {
            assert_eq!(next_action(&[peer], missing, timeout - 1), RecoveryAction::Wait, "{peer:?}");
            assert_eq!(next_action(&[peer], missing, timeout), RecoveryAction::Lead, "{peer:?}");
        }
    }

    /// A log with ten records of epoch 1 and ten of epoch 3.
    fn log(dir: &Path) -> Log {
        let (mut log, _) = Log::open(dir, LogConfig::default(), OpenArgs::new_log(0)).unwrap();
        for offset in 0..20 {
            let mut builder = BatchBuilder::new(0);
            builder.push_pair(0, None, Some(b"v"));
            let mut batch = builder.build();
            patch_base_offset(&mut batch, offset);
            patch_leader_epoch(&mut batch, if offset < 10 { 1 } else { 3 });
            log.append_as_follower(&batch, 0).unwrap();
        }
        log
    }

    /// The same log after the records 5 and 6 were corrupted.
    fn log_with_hole(dir: &Path) -> Log {
        drop(log(dir));
        let segment = dir.join(storage::names::FileKind::Log.name(0));
        let mut bytes = std::fs::read(&segment).unwrap();
        let batch_size = bytes.len() / 20;
        for offset in [5, 6] {
            bytes[(offset + 1) * batch_size - 2] ^= 1;
        }
        std::fs::write(segment, bytes).unwrap();
        let args = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(0) };
        Log::open(dir, LogConfig::default(), args).unwrap().0
    }

    /// The follower has uncommitted records from epoch 4, which this replica never fetched. This replica was
    /// the last ISR member, so it ignores them, unless it has lost records at the end of its own log.
    #[test]
    fn last_isr_member_keeps_leadership_unless_it_lost_its_log_tail() {
        let dir = tempfile::tempdir().unwrap();
        let log = log(&dir.path().join("t-0"));
        let has_more = |was_last_in_sync, lost_from| {
            let own = OwnLog { log: &log, lost_from, was_last_in_sync };
            LogEnd { epoch: 4, offset: 25 }.compare(&own) == HasMore
        };
        assert!(has_more(false, None));
        assert!(!has_more(true, None));
        assert!(has_more(true, Some(20)), "the end of this log is missing");
        assert!(!has_more(true, Some(5)), "nobody knows whether the two logs agree on the missing record");
    }

    /// This replica became the leader in epoch 5, and its node died before it wrote a record. Its log has no
    /// epoch 4.
    #[test]
    fn recovering_leader_ignores_records_of_an_epoch_that_it_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("t-0");
        log(&dir).assign_leader_epoch(5, 20).unwrap();
        let args = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(0) };
        let (log, _) = Log::open(&dir, LogConfig::default(), args).unwrap();
        assert_eq!(log.latest_epoch(), Some(3));
        let own = OwnLog { log: &log, lost_from: None, was_last_in_sync: false };
        let has_more = |epoch| LogEnd { epoch, offset: 25 }.compare(&own) == HasMore;
        assert!(!has_more(4), "the leader of epoch 5 did not have these records");
        assert!(has_more(5), "this replica wrote these records itself, and has lost them");
        assert!(has_more(6));
    }

    /// All records were deleted, and then the node died.
    #[test]
    fn emptied_log_is_compared_by_its_last_leader_epoch() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("t-0");
        let mut emptied = log(&dir);
        emptied.truncate_fully_and_start_at(20).unwrap().remove().unwrap();
        emptied.assign_leader_epoch(3, 20).unwrap();
        drop(emptied);
        let args = OpenArgs { clean_shutdown: false, log_start_offset: 20, ..OpenArgs::new_log(0) };
        let (log, _) = Log::open(&dir, LogConfig::default(), args).unwrap();
        assert_eq!((log.latest_epoch(), log.log_end_offset()), (Some(3), 20));
        let own = OwnLog { log: &log, lost_from: None, was_last_in_sync: true };
        let has_more = |epoch, offset| LogEnd { epoch, offset }.compare(&own) == HasMore;
        assert!(!has_more(1, 30), "the leader of epoch 3 did not have these records");
        assert!(!has_more(3, 20));
        assert!(has_more(3, 21));
    }

    #[test]
    fn follower_from_a_later_epoch_must_reach_into_the_lost_tail_to_replace_the_last_isr_member() {
        let dir = tempfile::tempdir().unwrap();
        let log = log(&dir.path().join("t-0"));
        let own = OwnLog { log: &log, lost_from: Some(20), was_last_in_sync: true };
        assert_eq!(LogEnd { epoch: 4, offset: 20 }.compare(&own), HasNoMore);
        assert_eq!(LogEnd { epoch: 4, offset: 21 }.compare(&own), HasMore);
    }

    #[test]
    fn leader_has_lost_everything_only_if_its_log_is_empty_after_a_loss() {
        assert_eq!(MissingRecords::of(Loss::Tail, 0..20), MissingRecords::Some);
        assert_eq!(MissingRecords::of(Loss::Tail, 20..20), MissingRecords::Everything);
        assert_eq!(MissingRecords::of(Loss::Possible, 20..20), MissingRecords::Nothing);
    }

    /// A follower that is missing its first records reports offset 0, although it has later ones.
    #[test]
    fn leader_that_lost_its_whole_log_hands_over_to_any_follower_with_a_leader_epoch() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) =
            Log::open(&dir.path().join("t-0"), LogConfig::default(), OpenArgs::new_log(0)).unwrap();
        let own = OwnLog { log: &log, lost_from: Some(0), was_last_in_sync: true };
        assert_eq!(LogEnd { epoch: 0, offset: 0 }.compare(&own), HasMore);
        assert_eq!(LogEnd { epoch: -1, offset: 0 }.compare(&own), HasNoMore, "its log is empty too");
    }

    /// A follower that only has the records missing from the middle of the leader's log must catch up first.
    #[test]
    fn follower_that_can_fill_a_hole_may_lead_only_if_it_also_has_the_newest_records() {
        let dir = tempfile::tempdir().unwrap();
        let log = log_with_hole(&dir.path().join("t-0"));
        let compare = |epoch, offset, lost_from| {
            LogEnd { epoch, offset }.compare(&OwnLog { log: &log, lost_from, was_last_in_sync: false })
        };
        assert_eq!(compare(3, 20, None), HasNoMore);
        assert_eq!(compare(3, 20, Some(20)), HasNoMore);
        assert_eq!(compare(3, 21, None), HasMore);
        assert_eq!(compare(4, 5, None), HasMore, "it has records of a later leader");
        assert_eq!(compare(1, 30, None), HasNoMore, "its additional records of epoch 1 were never committed");

        assert_eq!(compare(3, 20, Some(5)), HasMore);
        assert_eq!(compare(3, 19, Some(5)), CanFillHole, "the last record may be committed");
        assert_eq!(compare(1, 30, Some(5)), CanFillHole);
        assert_eq!(compare(1, 7, Some(5)), CanFillHole);
        assert_eq!(compare(1, 6, Some(5)), HasNoMore, "it ends inside the hole");
        assert_eq!(compare(1, 5, Some(5)), HasNoMore);
    }

    /// The follower has the records that the leader has lost, so the leader waits for it until the timeout.
    #[test]
    fn recovering_leader_does_not_hand_over_to_a_lagging_follower() {
        let reported = Some((LogEnd { epoch: 1, offset: 19 }, CanFillHole));
        let behind = Peer { id: 2, is_alive: true, reported };
        assert_eq!(next_action(&[behind], MissingRecords::Some, 0), RecoveryAction::Wait);
        assert_eq!(
            next_action(&[behind], MissingRecords::Some, LIVE_REPLICA_TIMEOUT_MS),
            RecoveryAction::Lead
        );
        assert_eq!(
            next_action(&[behind, peer(3, true, 20, true)], MissingRecords::Some, 0),
            RecoveryAction::HandOver(3)
        );
    }
}
