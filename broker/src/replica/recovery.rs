//! The first task of a leader whose log may lack records: to find out whether other replicas have them.
//!
//! A leader may be elected from outside the ISR. This happens when all replicas died together, or when
//! unclean elections are allowed. The controller does not know which records its log has. But its followers
//! fetch from it, and each fetch shows where the follower's log ends. The leader serves no client until all
//! followers have sent a fetch. Then it leads, or it gives the leadership to the replica that has more records.
//!
//! The handover uses only Kafka's protocol, so the controller and the followers can be Apache Kafka's. The cost is time: usually
//! a fraction of a second, and at most the timeouts below. After them, records that only an absent replica has are lost. In
//! KRaft mode below metadata version 3.7, a replica cannot be reported as lost, so the leader serves at once.
//!
//! The code is pure: the positions of the followers and the waiting time are arguments.
//!
//! Source: the state "recovering" is from KIP-704, which does not define what such a leader does.

use crate::replica::log::ReplicaLog;

/// How long a leader waits for a live broker. If records are
/// missing in its own log, it waits this long for every broker.
const LIVE_REPLICA_TIMEOUT_MS: i64 = 30_000;
/// How long it waits for a broker that is not live. That broker may
/// be starting: it registers only after it has opened its logs.
const STARTING_MS: i64 = 2_000;

/// The end of a follower's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd {
    /// The last leader epoch in the log. -1 if it has none.
    pub(crate) epoch: i32,
    pub(crate) offset: i64,
}

/// The leader's own log, which may lack records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Own<'a, L> {
    pub(crate) log: &'a L,
    /// The offset of the first record that is known to be missing.
    pub(crate) lost_from: Option<i64>,
    /// At least the records below this offset were committed.
    pub(crate) high_watermark: i64,
    /// Whether the replica was the last member of the ISR. Then its log had everything that was committed.
    pub(crate) was_last_in_sync: bool,
}

impl<L: ReplicaLog> Own<'_, L> {
    pub(crate) fn lack(&self) -> Lack {
        match self.lost_from {
            None => Lack::Nothing,
            Some(_) if self.log.log_end_offset() > self.log.log_start_offset() => Lack::Some,
            Some(_) => Lack::Everything,
        }
    }

    /// Whether another log has more records than this one, if it ends at `offset` with records of a later `epoch`.
    ///
    /// Those records may never have been committed: later leaders did not have them, and wrote nothing since. Then this
    /// log still has everything.
    fn lacks_epoch(&self, epoch: i32, offset: i64) -> bool {
        let before = self.log.epochs_before_open().entries();
        if before.iter().any(|entry| entry.epoch == epoch) {
            return true;
        }
        let was_passed = before.iter().any(|entry| entry.epoch > epoch);
        let own_end = self.log.log_end_offset();
        let has_lost_end = self.lost_from.is_some_and(|from| from >= own_end) && offset > own_end;
        !was_passed && (has_lost_end || !self.was_last_in_sync)
    }
}

impl LogEnd {
    /// Whether a log with this end has more records than `own`. This is so if it continues in
    /// an epoch that `own` lacks, or to a higher offset. It is also so if it has the records
    /// that are missing in `own`, and everything that is known to be committed.
    pub(crate) fn has_more<L: ReplicaLog>(self, own: &Own<'_, L>) -> bool {
        let own_end = own.log.log_end_offset();
        let latest = own.log.latest_epoch();
        if latest.is_some_and(|latest| self.epoch > latest) {
            return own.lacks_epoch(self.epoch, self.offset);
        }
        if latest.is_none() && own_end == 0 && self.epoch >= 0 && own.lost_from.is_some() {
            // The other log may lack its first records, and then reports offset 0.
            return true;
        }
        let is_older = latest.is_some_and(|latest| self.epoch < latest);
        // Up to this offset, both logs may be the same.
        let shared = match own.log.end_offset_for_epoch(self.epoch) {
            _ if !is_older => own_end,
            Some((epoch, end)) if epoch == self.epoch => end,
            // Its last records are in no log of a later leader. Nobody knows where the two logs part.
            _ => 0,
        };
        let in_both = self.offset.min(shared);
        let has_lost_part = own.lost_from.is_some_and(|from| in_both > from && in_both >= own.high_watermark);
        // Later leaders did not have the additional records of an older log.
        has_lost_part || (!is_older && self.offset > own_end)
    }
}

/// The leader's view of another replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) id: i32,
    /// Whether it could lead now.
    pub(crate) is_alive: bool,
    /// The end of its log, and whether it has more records than the leader. `None` until its first fetch.
    pub(crate) told: Option<(LogEnd, bool)>,
}

/// What the leader's own log lacks, as far as it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    Nothing,
    Some,
    Everything,
}

/// The next step of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Course {
    Wait,
    Lead,
    HandOver(i32),
}

/// Decides the next step of the leader.
pub(crate) fn course(peers: &[Peer], lack: Lack, waited_ms: i64) -> Course {
    let has_more = |peer: &Peer| peer.told.is_some_and(|(_, has_more)| has_more);
    let is_awaited = |peer: &Peer| {
        let is_settled = peer.told.is_some() && (peer.is_alive || !has_more(peer));
        let patience_ms =
            if lack != Lack::Nothing || peer.is_alive { LIVE_REPLICA_TIMEOUT_MS } else { STARTING_MS };
        !is_settled && waited_ms < patience_ms
    };
    // A leader without any record would make the others remove theirs.
    let is_alone = !peers.is_empty() && peers.iter().all(|peer| peer.told.is_none());
    if peers.iter().any(is_awaited) || lack == Lack::Everything && is_alone {
        return Course::Wait;
    }
    let able = peers.iter().filter(|peer| peer.is_alive && has_more(peer));
    let best = able.max_by_key(|peer| peer.told.map(|(end, _)| end));
    best.map_or(Course::Lead, |peer| Course::HandOver(peer.id))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use protocol::batch::{BatchBuilder, patch_base_offset, patch_leader_epoch};
    use storage::{Log, LogConfig, OpenArgs};

    use super::*;

    fn peer(id: i32, is_alive: bool, offset: i64, has_more: bool) -> Peer {
        Peer { id, is_alive, told: Some((LogEnd { epoch: 1, offset }, has_more)) }
    }

    #[test]
    fn the_longest_log_leads() {
        let (same, more, most) = (peer(2, true, 30, false), peer(3, true, 31, true), peer(4, true, 32, true));
        assert_eq!(course(&[], Lack::Everything, 0), Course::Lead);
        assert_eq!(course(&[same], Lack::Some, 0), Course::Lead);
        assert_eq!(course(&[most, more, same], Lack::Nothing, 0), Course::HandOver(4));
    }

    #[test]
    fn an_empty_log_leads_only_if_another_one_has_nothing_either() {
        let silent = Peer { id: 3, is_alive: false, told: None };
        assert_eq!(course(&[silent, silent], Lack::Some, LIVE_REPLICA_TIMEOUT_MS), Course::Lead);
        assert_eq!(course(&[silent, silent], Lack::Everything, i64::MAX), Course::Wait);
        assert_eq!(
            course(&[silent, peer(2, true, 0, false)], Lack::Everything, LIVE_REPLICA_TIMEOUT_MS),
            Course::Lead
        );
    }

    #[test]
    fn who_does_not_come_is_not_waited_for_for_ever() {
        let silent = |is_alive| Peer { id: 3, is_alive, told: None };
        for (peer, lack, timeout) in [
            (silent(true), Lack::Nothing, LIVE_REPLICA_TIMEOUT_MS),
            (silent(false), Lack::Nothing, STARTING_MS),
            (silent(false), Lack::Some, LIVE_REPLICA_TIMEOUT_MS),
            (peer(3, false, 31, true), Lack::Nothing, STARTING_MS),
        ] {
            assert_eq!(course(&[peer], lack, timeout - 1), Course::Wait, "{peer:?}");
            assert_eq!(course(&[peer], lack, timeout), Course::Lead, "{peer:?}");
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

    /// Another replica led in epoch 4 and wrote records that were never committed. After that, this replica followed
    /// another leader, which wrote nothing.
    #[test]
    fn the_last_in_sync_replica_lacks_no_later_epoch() {
        let dir = tempfile::tempdir().unwrap();
        let log = log(&dir.path().join("t-0"));
        let has_more = |was_last_in_sync, lost_from| {
            let own = Own { log: &log, lost_from, high_watermark: 15, was_last_in_sync };
            LogEnd { epoch: 4, offset: 25 }.has_more(&own)
        };
        assert!(has_more(false, None));
        assert!(!has_more(true, None));
        assert!(has_more(true, Some(20)), "the end of this log is missing");
        assert!(!has_more(true, Some(5)), "nobody knows whether the two logs agree on the missing record");
    }

    /// The replica led in epoch 5 when its node died, and had written nothing yet.
    #[test]
    fn an_epoch_without_a_record_shows_who_had_everything() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("t-0");
        log(&dir).assign_leader_epoch(5, 20).unwrap();
        let args = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(0) };
        let (log, _) = Log::open(&dir, LogConfig::default(), args).unwrap();
        assert_eq!(log.latest_epoch(), Some(3));
        let own = Own { log: &log, lost_from: None, high_watermark: 15, was_last_in_sync: false };
        let has_more = |epoch| LogEnd { epoch, offset: 25 }.has_more(&own);
        assert!(!has_more(4), "the leader of epoch 5 did not have these records");
        assert!(has_more(5), "this replica wrote these records itself, and has lost them");
        assert!(has_more(6));
    }

    /// All records were deleted, and then the node died.
    #[test]
    fn a_log_without_records_knows_its_last_epoch() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("t-0");
        let mut emptied = log(&dir);
        emptied.truncate_fully_and_start_at(20).unwrap().remove().unwrap();
        emptied.assign_leader_epoch(3, 20).unwrap();
        drop(emptied);
        let args = OpenArgs { clean_shutdown: false, log_start_offset: 20, ..OpenArgs::new_log(0) };
        let (log, _) = Log::open(&dir, LogConfig::default(), args).unwrap();
        assert_eq!((log.latest_epoch(), log.log_end_offset()), (Some(3), 20));
        let own = Own { log: &log, lost_from: None, high_watermark: 20, was_last_in_sync: true };
        let has_more = |epoch, offset| LogEnd { epoch, offset }.has_more(&own);
        assert!(!has_more(1, 30), "the leader of epoch 3 did not have these records");
        assert!(!has_more(3, 20));
        assert!(has_more(3, 21));
    }

    #[test]
    fn a_log_has_more_if_it_is_longer_or_has_what_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let log = log(&dir.path().join("t-0"));
        let has_more = |epoch, offset, lost_from, high_watermark| {
            let own = Own { log: &log, lost_from, high_watermark, was_last_in_sync: false };
            LogEnd { epoch, offset }.has_more(&own)
        };
        assert!(!has_more(3, 20, None, 0));
        assert!(has_more(3, 21, None, 0));
        assert!(has_more(4, 5, None, 0), "it has records of a later leader");
        assert!(!has_more(1, 30, None, 0), "its additional records of epoch 1 were never committed");
        assert!(has_more(3, 18, Some(5), 15), "the later records of this log may never have been committed");
        assert!(!has_more(3, 14, Some(5), 15), "it lacks committed records");
        assert!(!has_more(3, 18, Some(18), 15), "it does not have the missing record either");
        assert!(!has_more(1, 30, Some(5), 15));
        assert!(
            !has_more(2, 18, Some(5), 15),
            "its last records were never committed, and where they begin is unknown"
        );
        assert!(has_more(1, 30, Some(5), 10));
    }
}
