//! A leader's view of its followers, from which it derives the high watermark and changes to the ISR.
//!
//! The code is pure: the caller passes in the time, the leader's offsets, and whether a broker may join the
//! ISR. The replica holds the committed ISR. This module holds a proposed ISR until the controller
//! responds.
//!
//! The high watermark is computed from the union of the committed and the proposed ISR, which Kafka calls the
//! "maximal ISR". So a new member counts as soon as it is proposed, and a member that is being removed counts
//! until the controller has committed its removal.
//!
//! Source: Kafka's `Partition` and `Replica`; KIP-497, KIP-841, KIP-903, KIP-966.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// The offset of a follower that has not sent a fetch yet.
const UNKNOWN_OFFSET: i64 = -1;
/// The minimum time between two attempts of a leader that is short of disk space to hand its leadership over.
const HANDOVER_RETRY_MS: i64 = 1_000;

/// The leader's view of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Follower {
    /// The offset of the follower's last fetch, which acknowledges all earlier records. -1 until its first
    /// fetch.
    pub(crate) log_end_offset: i64,
    /// The follower's log start offset. -1 until its first fetch.
    pub(crate) log_start_offset: i64,
    /// When the follower was last caught up with the leader's log end, on the monotonic clock.
    pub(crate) last_caught_up_ms: i64,
    /// The leader's log end offset at the time of the follower's last fetch.
    leader_end_at_fetch: i64,
    /// The time of the follower's last fetch.
    fetched_at_ms: i64,
    /// The epoch of the follower's broker registration. -1 if it is unknown.
    pub(crate) broker_epoch: i64,
    /// False if the follower's log directory is down to its [reserved space](crate::replica::reserve). The follower
    /// then appends only transaction markers.
    has_space: bool,
}

impl Follower {
    fn new(in_sync: bool, now_ms: i64) -> Self {
        Self {
            log_end_offset: UNKNOWN_OFFSET,
            log_start_offset: UNKNOWN_OFFSET,
            last_caught_up_ms: if in_sync { now_ms } else { 0 },
            leader_end_at_fetch: UNKNOWN_OFFSET,
            fetched_at_ms: 0,
            broker_epoch: -1,
            has_space: true,
        }
    }

    /// Whether the follower lags by at most `lag_max_ms` (`replica.lag.time.max.ms`).
    fn is_caught_up(&self, leader_end: i64, now_ms: i64, lag_max_ms: i64) -> bool {
        self.log_end_offset == leader_end || now_ms - self.last_caught_up_ms <= lag_max_ms
    }

    /// Whether the follower cannot catch up for lack of disk space: it is short of space, and its log ends
    /// before `data_end`, the end of the leader's last batch that is not a transaction marker.
    fn is_out_of_space(&self, data_end: i64) -> bool {
        !self.has_space && self.log_end_offset < data_end
    }
}

/// The follower's state, as reported in its Fetch request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerFetch {
    /// The id of the replica.
    pub(crate) id: i32,
    /// The fetch offset, which is the follower's log end offset.
    pub(crate) offset: i64,
    /// The follower's log start offset.
    pub(crate) log_start_offset: i64,
    /// The epoch of the follower's broker registration. -1 if the request does not have it.
    pub(crate) broker_epoch: i64,
    pub(crate) has_space: bool,
}

/// The leader's state for one partition during one leader epoch.
#[derive(Debug)]
pub(crate) struct Leadership {
    /// The first offset of this leader's epoch.
    pub(crate) epoch_start_offset: i64,
    /// When this epoch began, on the monotonic clock.
    pub(crate) began_ms: i64,
    /// The offset after the last batch that is not a transaction marker. It equals `epoch_start_offset` until
    /// such a batch is appended.
    data_end_offset: i64,
    /// The offset after the last write that does not wait for its commit. Earlier epochs may have had such writes.
    pub(super) answered_end: i64,
    me: i32,
    followers: BTreeMap<i32, Follower>,
    /// The ISR that was proposed to the controller, until the controller responds.
    pending_isr: Option<Vec<i32>>,
    /// When the latest proposal was made, on the monotonic clock.
    pub(super) proposed_ms: i64,
    /// The caught-up followers whose fetch sessions skip this partition because it is idle. Each entry is a
    /// broker id and the time in milliseconds of that session's latest fetch. The time is needed because
    /// `fetched` is not called for these followers.
    idle: Vec<(i32, Arc<AtomicI64>)>,
    /// The earliest time for the next request to hand the leadership over.
    next_handover_ms: i64,
}

impl Leadership {
    /// Starts a leader epoch. ISR members are considered caught up as of now, and other replicas must catch
    /// up first.
    pub(crate) fn new(me: i32, epoch_start_offset: i64, replicas: &[i32], isr: &[i32], now_ms: i64) -> Self {
        let others = replicas.iter().filter(|id| **id != me);
        let followers = others.map(|id| (*id, Follower::new(isr.contains(id), now_ms))).collect();
        Self {
            epoch_start_offset,
            began_ms: now_ms,
            data_end_offset: epoch_start_offset,
            answered_end: epoch_start_offset,
            me,
            followers,
            pending_isr: None,
            proposed_ms: now_ms,
            idle: Vec::new(),
            next_handover_ms: now_ms,
        }
    }

    /// Applies a new partition epoch within the same leader epoch, which may add or remove replicas.
    pub(crate) fn reassigned(&mut self, replicas: &[i32], isr: &[i32], now_ms: i64) {
        // Drop the pending ISR, because it was proposed for the previous partition epoch.
        self.pending_isr = None;

        self.followers.retain(|id, _| replicas.contains(id));
        for id in replicas.iter().filter(|id| **id != self.me) {
            self.followers.entry(*id).or_insert_with(|| Follower::new(isr.contains(id), now_ms));
        }
    }

    /// Records a follower's fetch. Returns false if the replica is not assigned or its broker epoch is stale.
    pub(crate) fn fetched(&mut self, fetch: FollowerFetch, leader_end: i64, now_ms: i64) -> bool {
        let Some(follower) = self.followers.get_mut(&fetch.id) else { return false };
        if fetch.broker_epoch >= 0 && fetch.broker_epoch < follower.broker_epoch {
            return false;
        }

        // The follower is fetching this partition explicitly again, so its session has stopped skipping it.
        self.idle.retain(|(id, _)| *id != fetch.id);

        // A follower that fetches records again has lost them, so the high watermark must not wait for it.
        let earlier_ms = if fetch.offset < follower.log_end_offset { 0 } else { follower.last_caught_up_ms };

        // Under constant load a follower may never reach the current log end. If it has reached the log end
        // as of its previous fetch, it was caught up at that time.
        let caught_up_ms = if fetch.offset >= leader_end {
            now_ms
        } else if fetch.offset >= follower.leader_end_at_fetch {
            follower.fetched_at_ms
        } else {
            earlier_ms
        };

        *follower = Follower {
            log_end_offset: fetch.offset,
            log_start_offset: fetch.log_start_offset,
            last_caught_up_ms: earlier_ms.max(caught_up_ms),
            leader_end_at_fetch: leader_end,
            fetched_at_ms: now_ms,
            broker_epoch: fetch.broker_epoch,
            has_space: fetch.has_space,
        };
        true
    }

    /// Records that a follower's fetch session skips this partition from now on, because the partition is
    /// idle. `log` is the range from the log start offset to the log end offset. Every later fetch in that
    /// session implicitly confirms that the follower's log still has this range.
    ///
    /// Returns false if the follower's last recorded fetch reported different offsets. That can happen
    /// because fetches are not recorded while the log directory is stalled.
    pub(crate) fn set_idle(&mut self, id: i32, log: Range<i64>, last_fetch_ms: &Arc<AtomicI64>) -> bool {
        let Some(follower) = self.followers.get(&id) else { return false };
        if (follower.log_start_offset..follower.log_end_offset) != log {
            return false;
        }

        self.idle.retain(|(other, _)| *other != id);
        self.idle.push((id, last_fetch_ms.clone()));
        true
    }

    /// Called after an append. `data_end` is the new log end offset, or `None` after a transaction marker.
    ///
    /// A follower whose fetch session was skipping this partition as idle was caught up until this append. So
    /// the time of that session's last fetch is recorded as the time when the follower was last caught up.
    pub(crate) fn appended(&mut self, data_end: Option<i64>) {
        self.data_end_offset = data_end.unwrap_or(self.data_end_offset);

        while let Some((id, last_fetch_ms)) = self.idle.pop() {
            if let Some(follower) = self.followers.get_mut(&id) {
                let at_ms = follower.last_caught_up_ms.max(last_fetch_ms.load(Ordering::Relaxed));
                follower.last_caught_up_ms = at_ms;
                follower.fetched_at_ms = at_ms;
            }
        }
    }

    /// The time since which every follower in the maximal ISR has fetched, but not before this epoch began.
    /// `None` if there is no such follower.
    pub(crate) fn all_heard_ms(&self, isr: &[i32]) -> Option<i64> {
        let heard_ms = |(id, follower): (&i32, &Follower)| {
            let idle = self.idle.iter().filter(|(idle, _)| idle == id);
            let idle_fetches = idle.map(|(_, last_fetch_ms)| last_fetch_ms.load(Ordering::Relaxed));
            idle_fetches.fold(self.began_ms.max(follower.fetched_at_ms), i64::max)
        };
        self.followers.iter().filter(|(id, _)| self.is_in_maximal_isr(isr, **id)).map(heard_ms).min()
    }

    /// The followers in the maximal ISR that lack records below `end`.
    pub(crate) fn members_behind(&self, isr: &[i32], end: i64) -> Vec<i32> {
        let behind = self.followers.iter().filter(|(_, follower)| follower.log_end_offset < end);
        behind.map(|(id, _)| *id).filter(|id| self.is_in_maximal_isr(isr, *id)).collect()
    }

    /// Whether all these replicas have fetched in this epoch.
    pub(crate) fn have_all_fetched(&self, replicas: &[i32]) -> bool {
        self.followers.iter().all(|(id, f)| f.log_end_offset != UNKNOWN_OFFSET || !replicas.contains(id))
    }

    /// Returns the lowest log end offset among the leader, the maximal ISR, and followers that are about to
    /// join it.
    pub(crate) fn replicated_end(
        &self,
        isr: &[i32],
        leader_end: i64,
        now_ms: i64,
        lag_max_ms: i64,
        may_join: impl Fn(i32, i64) -> bool,
    ) -> i64 {
        let mut high_watermark = leader_end;
        for (&id, follower) in &self.followers {
            if follower.log_end_offset >= leader_end {
                continue;
            }

            // Wait for the members of the maximal ISR, and also for a follower outside it that is caught up
            // and eligible. A follower must reach the high watermark to join the ISR. Under constant load it
            // might never do so if the high watermark did not wait for it.
            let must_wait = self.is_in_maximal_isr(isr, id)
                || (follower.is_caught_up(leader_end, now_ms, lag_max_ms)
                    && !follower.is_out_of_space(self.data_end_offset)
                    && may_join(id, follower.broker_epoch));
            if must_wait {
                high_watermark = high_watermark.min(follower.log_end_offset);
            }
        }
        high_watermark
    }

    /// Whether the replica is in the committed ISR or in the pending one.
    fn is_in_maximal_isr(&self, isr: &[i32], id: i32) -> bool {
        isr.contains(&id) || self.pending_isr.as_ref().is_some_and(|pending| pending.contains(&id))
    }

    /// Proposes adding `id` to the ISR. Returns `None` if it does not qualify, or if another proposal is
    /// pending.
    ///
    /// `committed` is the range from the log start offset to the high watermark.
    pub(crate) fn expand(
        &mut self,
        isr: &[i32],
        id: i32,
        committed: &Range<i64>,
        may_join: impl Fn(i32, i64) -> bool,
    ) -> Option<Vec<i32>> {
        let follower = self.followers.get(&id)?;

        // The follower must have reached both the high watermark and the start of this leader epoch. The
        // previous leader may have committed records up to the epoch's start, even if this leader's high
        // watermark is still lower.
        let has_committed_records = follower.log_end_offset >= committed.end.max(self.epoch_start_offset);
        // The follower's log start offset must also have reached the leader's. Any records that the follower
        // has below that offset cannot be compared with the leader's, and may never have been committed.
        let has_log_start = follower.log_start_offset >= committed.start;
        // A follower without disk space for the uncommitted records would be removed from the ISR again at
        // once.
        let is_stuck = follower.is_out_of_space(self.data_end_offset);
        let is_in_sync = has_committed_records && has_log_start && !is_stuck;
        if isr.contains(&id) || !is_in_sync || !may_join(id, follower.broker_epoch) {
            return None;
        }

        self.propose([isr, &[id]].concat())
    }

    /// Proposes removing the replicas that have lagged for longer than `lag_max_ms`, or that have no disk
    /// space to catch up. Returns `None` if there are none, or if another proposal is pending.
    pub(crate) fn shrink(
        &mut self,
        isr: &[i32],
        leader_end: i64,
        now_ms: i64,
        lag_max_ms: i64,
    ) -> Option<Vec<i32>> {
        let in_sync = |id: &i32| {
            let follower = self.followers.get(id).filter(|f| !f.is_out_of_space(self.data_end_offset));
            *id == self.me || follower.is_some_and(|f| f.is_caught_up(leader_end, now_ms, lag_max_ms))
        };
        let remaining: Vec<i32> = isr.iter().copied().filter(in_sync).collect();
        if remaining.len() == isr.len() {
            return None;
        }

        self.propose(remaining)
    }

    /// Whether any ISR member has fallen behind because it is short of disk space.
    pub(crate) fn has_member_out_of_space(&self, isr: &[i32]) -> bool {
        self.followers.iter().any(|(id, f)| f.is_out_of_space(self.data_end_offset) && isr.contains(id))
    }

    /// The followers in the ISR that have disk space for more records.
    pub(crate) fn followers_with_space(&self, isr: &[i32]) -> impl Iterator<Item = i32> {
        self.followers.iter().filter(|(id, f)| f.has_space && isr.contains(id)).map(|(id, _)| *id)
    }

    /// Returns the followers that could take over from a leader that is short of disk space. Returns `None`
    /// if there are fewer than `min_isr` of them, or if the last attempt to hand over was less than
    /// [`HANDOVER_RETRY_MS`] ago.
    pub(crate) fn successors(
        &mut self,
        isr: &[i32],
        leader_end: i64,
        min_isr: usize,
        now_ms: i64,
    ) -> Option<Vec<i32>> {
        // A successor must have every record, so that the handover loses no record that was acknowledged with
        // `acks=1`.
        let can_take_over =
            |id: &i32| self.followers.get(id).is_some_and(|f| f.has_space && f.log_end_offset == leader_end);
        let successors: Vec<i32> = isr.iter().copied().filter(can_take_over).collect();
        if successors.len() < min_isr || now_ms < self.next_handover_ms {
            return None;
        }

        self.next_handover_ms = now_ms + HANDOVER_RETRY_MS;
        Some(successors)
    }

    /// Selects the preferred read replica for a consumer in `rack` that wants to read `offset` (KIP-392).
    /// Returns `None` if the consumer should read from the leader.
    pub(crate) fn preferred(
        &self,
        isr: &[i32],
        offset: i64,
        rack: &str,
        is_in_rack: impl Fn(i32, &str) -> bool,
    ) -> Option<i32> {
        if is_in_rack(self.me, rack) {
            return None;
        }

        // Among the in-sync followers in that rack that have the offset, choose the one with the longest log.
        let candidates = self.followers.iter().filter(|(id, follower)| {
            let has_offset = follower.log_start_offset <= offset && offset <= follower.log_end_offset;
            isr.contains(id) && has_offset && is_in_rack(**id, rack)
        });
        candidates.max_by_key(|(id, f)| (f.log_end_offset, f.last_caught_up_ms, **id)).map(|(id, _)| *id)
    }

    /// The first offset of a follower's log at its last fetch. -1 until its first fetch.
    pub(crate) fn log_start_offset(&self, id: i32) -> i64 {
        self.followers.get(&id).map_or(UNKNOWN_OFFSET, |follower| follower.log_start_offset)
    }

    /// The lowest log start offset among the leader (`own`) and its live followers (KIP-107).
    pub(crate) fn low_watermark(&self, own: i64, is_alive: impl Fn(i32) -> bool) -> i64 {
        let alive = self.followers.iter().filter(|(id, _)| is_alive(**id));
        alive.map(|(_, follower)| follower.log_start_offset).fold(own, i64::min)
    }

    /// Makes `isr` the pending ISR, unless one is pending already.
    pub(crate) fn propose(&mut self, isr: Vec<i32>) -> Option<Vec<i32>> {
        if self.pending_isr.is_some() {
            return None;
        }

        self.pending_isr = Some(isr.clone());
        Some(isr)
    }

    pub(crate) fn has_pending_isr(&self) -> bool {
        self.pending_isr.is_some()
    }

    /// Forgets the pending ISR, once the controller has committed or rejected it.
    pub(crate) fn clear_pending_isr(&mut self) {
        self.pending_isr = None;
    }

    /// A follower's broker epoch, for an ISR proposal (KIP-903). -1 if it is unknown, and for the leader
    /// itself.
    pub(crate) fn broker_epoch(&self, id: i32) -> i64 {
        self.followers.get(&id).map_or(-1, |follower| follower.broker_epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG: i64 = 30_000;
    const NOW: i64 = 1_000_000;
    const LATER: i64 = NOW + LAG + 1000;

    fn fetch(id: i32, offset: i64) -> FollowerFetch {
        FollowerFetch { id, offset, log_start_offset: 0, broker_epoch: 7, has_space: true }
    }

    fn leadership() -> Leadership {
        Leadership::new(1, 10, &[1, 2, 3], &[1, 2], NOW)
    }

    fn high_watermark(leadership: &Leadership, isr: &[i32], leader_end: i64, now_ms: i64) -> i64 {
        leadership.replicated_end(isr, leader_end, now_ms, LAG, |_, _| true)
    }

    #[test]
    fn high_watermark_uses_the_maximal_isr() {
        let mut l = leadership();
        l.fetched(fetch(2, 20), 20, NOW);
        l.fetched(fetch(3, 20), 20, NOW);
        assert_eq!(l.expand(&[1, 2], 3, &(0..20), |_, _| true), Some(vec![1, 2, 3]));
        l.fetched(fetch(2, 22), 22, NOW + 1);
        assert_eq!(l.replicated_end(&[1, 2], 22, NOW + 1, 0, |_, _| false), 20, "3 is proposed and has 20");
        assert_eq!(l.shrink(&[1, 2], 22, LATER, LAG), None, "one proposal at a time");
        l.clear_pending_isr();
        assert_eq!(l.shrink(&[1, 2, 3], 22, LATER, LAG), Some(vec![1, 2]));
        assert_eq!(high_watermark(&l, &[1, 2, 3], 22, LATER), 20, "the shrunk ISR is not committed yet");
    }

    /// It must reach both the high watermark and the start offset of the leader epoch.
    #[test]
    fn follower_must_catch_up_before_it_joins_the_isr() {
        let mut l = leadership();
        l.fetched(fetch(3, 9), 20, NOW);
        assert_eq!(l.expand(&[1, 2], 3, &(0..5), |_, _| true), None, "below the start of the epoch");
        l.fetched(fetch(3, 12), 20, NOW);
        assert_eq!(l.expand(&[1, 2], 3, &(0..13), |_, _| true), None, "below the high watermark");
        assert_eq!(l.expand(&[1, 2], 3, &(0..12), |_, _| false), None, "not eligible");
        assert_eq!(l.expand(&[1, 2], 3, &(1..12), |_, _| true), None, "it does not know the log start yet");
        assert_eq!(l.expand(&[1, 2], 3, &(0..12), |id, epoch| id == 3 && epoch == 7), Some(vec![1, 2, 3]));
    }

    #[test]
    fn follower_of_an_idle_partition_stays_in_sync_while_its_fetch_session_is_used() {
        let mut l = Leadership::new(1, 0, &[1, 2, 3], &[1, 2, 3], NOW);
        let sessions = [2, 3].map(|id| {
            let last_fetch_ms = Arc::new(AtomicI64::new(NOW));
            assert!(l.fetched(fetch(id, 20), 20, NOW));
            assert!(!l.set_idle(id, 2..20, &last_fetch_ms), "its new log start is not noted yet");
            assert!(l.set_idle(id, 0..20, &last_fetch_ms));
            last_fetch_ms
        });
        sessions[0].store(LATER, Ordering::Relaxed);
        l.appended(None);
        assert_eq!(l.shrink(&[1, 2, 3], 21, LATER + 1, LAG), Some(vec![1, 2]));
        l.clear_pending_isr();
        // Later fetches that do not ask for the new record do not keep the follower in sync.
        sessions[0].store(LATER + LAG, Ordering::Relaxed);
        l.appended(None);
        assert_eq!(l.shrink(&[1, 2], 22, LATER + LAG + 1, LAG), Some(vec![1]));
    }

    #[test]
    fn preferred_read_replica_is_an_in_sync_follower_in_the_consumers_rack() {
        let mut l = Leadership::new(1, 0, &[1, 2, 3, 4], &[1, 2, 3, 4], NOW);
        // 1 and 4 are in rack a. 2 and 3 are in rack b.
        let racks = |id: i32, rack: &str| rack == if [1, 4].contains(&id) { "a" } else { "b" };
        assert_eq!(l.preferred(&[1, 2, 3, 4], 5, "b", racks), None, "no follower has fetched");
        l.fetched(fetch(2, 20), 20, NOW);
        l.fetched(fetch(3, 10), 20, NOW);
        assert_eq!(l.preferred(&[1, 2, 3, 4], 5, "b", racks), Some(2), "the longest log");
        assert_eq!(l.preferred(&[1, 3, 4], 5, "b", racks), Some(3), "2 is not in sync");
        assert_eq!(l.preferred(&[1, 3, 4], 15, "b", racks), None, "3 does not have the offset");
        assert_eq!(l.preferred(&[1, 2, 3, 4], 5, "a", racks), None, "the leader is in the same rack");
        assert_eq!(l.preferred(&[1, 2, 3, 4], 5, "c", racks), None, "no replica is in that rack");
        l.fetched(fetch(3, 20), 20, NOW);
        assert_eq!(
            l.preferred(&[1, 2, 3, 4], 20, "b", racks),
            Some(3),
            "if the logs are equal, the highest id"
        );
        l.fetched(FollowerFetch { log_start_offset: 8, ..fetch(3, 30) }, 30, NOW);
        assert_eq!(l.preferred(&[1, 2, 3, 4], 7, "b", racks), Some(2), "3 has removed the offset");
    }

    #[test]
    fn reassignment_adds_and_removes_followers() {
        let mut l = leadership();
        l.fetched(fetch(2, 20), 20, NOW);
        l.reassigned(&[1, 2, 4], &[1, 2], NOW + 1000);
        assert_eq!(l.followers.keys().copied().collect::<Vec<_>>(), [2, 4]);
        assert_eq!(l.followers[&2].log_end_offset, 20);
    }

    #[test]
    fn have_all_fetched_considers_only_the_given_replicas() {
        let mut l = leadership();
        assert!(l.have_all_fetched(&[1]), "the leader does not fetch");
        assert!(!l.have_all_fetched(&[1, 2]));

        l.fetched(fetch(2, 0), 20, NOW);
        assert!(l.have_all_fetched(&[1, 2]), "a fetch from offset 0 counts");
        assert!(!l.have_all_fetched(&[1, 2, 3]));
    }

    /// DeleteRecords completes once the low watermark has reached the requested offset (KIP-107).
    #[test]
    fn low_watermark_is_the_lowest_log_start_offset_of_the_live_replicas() {
        let mut l = leadership();
        l.fetched(FollowerFetch { log_start_offset: 8, ..fetch(2, 20) }, 20, NOW);
        assert_eq!((l.log_start_offset(2), l.log_start_offset(3)), (8, -1));
        assert_eq!(l.low_watermark(10, |_| true), -1, "the log start offset of 3 is unknown");

        l.fetched(FollowerFetch { log_start_offset: 5, ..fetch(3, 20) }, 20, NOW);
        assert_eq!(l.low_watermark(10, |_| true), 5, "3 counts although it is not in the ISR");
        assert_eq!(l.low_watermark(10, |id| id != 3), 8, "3 is down");
        assert_eq!(l.low_watermark(10, |_| false), 10, "only the leader is alive");
    }

    /// The controller uses these epochs to reject a replica that has restarted since its last fetch
    /// (KIP-903).
    #[test]
    fn proposed_member_has_the_broker_epoch_of_its_last_fetch() {
        let mut l = leadership();
        assert_eq!(l.broker_epoch(2), -1, "2 has not fetched yet");
        assert_eq!(l.broker_epoch(9), -1, "9 is not assigned");

        l.fetched(fetch(2, 20), 20, NOW);
        assert_eq!(l.broker_epoch(2), 7);

        l.fetched(FollowerFetch { broker_epoch: 8, ..fetch(2, 20) }, 20, NOW);
        assert_eq!(l.broker_epoch(2), 8);
    }

    fn fetch_without_space(id: i32, offset: i64) -> FollowerFetch {
        FollowerFetch { has_space: false, ..fetch(id, offset) }
    }

    #[test]
    fn follower_without_space_leaves_the_isr_as_soon_as_it_lacks_a_record() {
        let mut l = leadership();
        l.fetched(fetch_without_space(2, 20), 20, NOW);
        assert_eq!(l.shrink(&[1, 2], 20, LATER, LAG), None);

        l.appended(Some(21));
        assert!(l.has_member_out_of_space(&[1, 2]) && !l.has_member_out_of_space(&[1]));
        assert_eq!(l.shrink(&[1, 2], 21, NOW, LAG), Some(vec![1]));
        l.clear_pending_isr();
        assert_eq!(high_watermark(&l, &[1], 21, NOW), 21);
        assert_eq!(l.expand(&[1], 2, &(0..20), |_, _| true), None);

        l.fetched(fetch(2, 20), 21, LATER);
        assert_eq!(l.expand(&[1], 2, &(0..20), |_, _| true), Some(vec![1, 2]));
    }

    #[test]
    fn leadership_is_offered_only_if_enough_followers_have_space_and_every_record() {
        let mut l = leadership();
        l.fetched(fetch(2, 20), 20, NOW);
        for unfit in [fetch(3, 19), fetch_without_space(3, 20)] {
            l.fetched(unfit, 20, NOW);
            assert_eq!(l.successors(&[1, 2, 3], 20, 2, NOW), None);
        }

        l.fetched(fetch(3, 20), 20, NOW);
        assert_eq!(l.successors(&[1, 2], 20, 2, NOW), None);
        let offers = [0, 999, 1000].map(|later| l.successors(&[1, 2, 3], 20, 2, NOW + later));
        assert_eq!(offers, [Some(vec![2, 3]), None, Some(vec![2, 3])]);
    }

    #[test]
    fn follower_without_space_is_in_sync_while_it_lacks_only_a_transaction_marker() {
        let mut l = leadership();
        l.appended(Some(20));
        l.fetched(fetch_without_space(2, 20), 20, NOW);
        l.appended(None);

        assert_eq!(l.shrink(&[1, 2], 21, NOW, LAG), None);
        assert_eq!(l.expand(&[1], 2, &(0..20), |_, _| true), Some(vec![1, 2]));
    }
}
