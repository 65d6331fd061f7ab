//! Group commit: appends that `flush.messages` requires to be on disk share one fsync.
//!
//! A log *needs a sync* while it has at least `flush.messages` unsynced records, which by default means any.
//! This condition is computed from the log itself, so it stays correct after a restart, a truncation, or a
//! change of role or settings. An append only requests the sync. [`crate::tasks::group_commit`] runs the sync
//! without the partition's lock, and one sync covers all records that have been appended by then.
//!
//! Followers get the records when the leader's sync begins, so that all replicas sync the same records at the
//! same time. If a follower started earlier, it would need a second sync for the rest.
//!
//! With a higher `flush.messages`, there are two more reasons for a sync.
//!
//! A replica of a compacted topic also needs a sync if it has unsynced tombstones or transaction markers that
//! expire soon. Once this replica has acknowledged them, the other replicas may remove them. If this replica
//! then lost them in a power failure, it could not fetch them again.
//!
//! In a cluster without eligible leader replicas (KIP-966), a log also needs a sync at the start of each
//! leader epoch. There, the last ISR member stays in the ISR after a crash, and is elected again. If a
//! follower then has records of an epoch that this leader does not know, the leader treats them as
//! uncommitted ([`crate::replica::recovery`]). So a power failure must not erase an epoch from the log.
//! Apache Kafka syncs its leader epoch checkpoint for each new epoch.
//!
//! Invariants while a log needs a sync:
//! - A leader does not advance its high watermark past the synced records. That holds back consumers,
//!   acks=all, transaction markers and coordinators.
//! - A request with acks=1 waits for the sync of its batch.
//! - A follower does not fetch the partition, because the leader treats the fetch offset as an
//!   acknowledgement.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::batch::batches;
use storage::StorageError;

use super::{Partition, PartitionState};
use crate::replica::acks::{AckEntry, PendingAck};

/// The longest wait for more appends, however slow the disk is.
const MAX_LINGER: Duration = Duration::from_millis(5);

/// The time within which the kernel is assumed to write data to disk without an fsync. Linux takes about 35 s
/// by default.
const WRITEBACK_MS: i64 = 60_000;

/// The progress of a partition's group commit.
#[derive(Default)]
pub(super) struct SyncState {
    /// Whether the log is queued for a sync or being synced. That goes on until `end_sync` returns
    /// [`NextSync::None`].
    is_scheduled: bool,
    /// The number of appends that have requested a sync since the last sync began.
    appends: u32,
    /// Set while the next sync waits for more appends: the value of `appends` that it waits for.
    expected_appends: Option<NonZeroU32>,
    /// Followers may fetch the records below this offset without waiting for the next sync to begin.
    released_to: i64,
}

/// When the next sync of a log begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextSync {
    /// No sync is needed until one is requested again.
    None,
    Now,
    /// After [`Partition::linger`] with this timeout, so that more appends can share the sync.
    Linger(Duration),
}

impl SyncState {
    /// Counts an append. Returns whether it is the last one that the next sync has been waiting for.
    fn appended(&mut self) -> bool {
        self.appends = self.appends.saturating_add(1);
        self.expected_appends.take_if(|expected| self.appends >= expected.get()).is_some()
    }

    /// Decides when to start the next sync. The previous sync covered `released` appends, and lasted for
    /// `took`.
    ///
    /// The producers of those appends have just got their responses, and are likely to send again at once. If
    /// the next sync started now, they would narrowly miss it, and would have to wait for two syncs. So the
    /// next sync waits for `released` new appends, but for at most half of `took`. With a single producer,
    /// there is no such delay.
    fn next(&mut self, released: u32, took: Duration, needs_sync: bool) -> NextSync {
        let expected = released.saturating_add(self.appends);
        if released > 0 && expected > 1 {
            self.expected_appends = NonZeroU32::new(expected);
            NextSync::Linger(MAX_LINGER.min(took / 2))
        } else if needs_sync {
            NextSync::Now
        } else {
            *self = Self::default();
            NextSync::None
        }
    }
}

impl PartitionState {
    /// Whether records that must be synced are not on the disk yet.
    pub(crate) fn needs_sync(&self) -> bool {
        let config = &self.settings.log;
        let unsynced = self.log.log_end_offset() - self.log.synced_offset();
        if unsynced >= config.flush_messages || self.syncs_epochs && self.has_unsynced_epoch() {
            return true;
        }

        // The only other reason for a sync is a tombstone or a transaction marker that expires soon. The
        // other replicas could remove it before the kernel has written it to this replica's disk.
        if !config.cleanup_compact || unsynced <= 0 || self.replicas.len() < 2 {
            return false;
        }
        config.delete_retention_ms < WRITEBACK_MS || self.log.synced_offset() < self.expiring_end
    }

    /// Whether none of the records of the log's newest leader epoch are on disk yet. Epochs without records
    /// are ignored. So is epoch 0, because it cannot be mistaken for an earlier epoch.
    fn has_unsynced_epoch(&self) -> bool {
        let later_epochs = self.log.leader_epochs().iter().filter(|entry| entry.epoch > 0);
        let latest = later_epochs.rev().find(|epoch| epoch.start_offset < self.log.log_end_offset());
        latest.is_some_and(|epoch| epoch.start_offset >= self.log.synced_offset())
    }

    /// Makes sure that the log gets synced past any fetched batch whose tombstones or transaction markers the
    /// cleaner may remove soon, according to the batch's delete horizon. Such batches are common when a
    /// follower catches up after a long outage.
    pub(super) fn record_expiring(&mut self, records: &[u8], now_ms: i64) {
        if !self.settings.log.cleanup_compact {
            return;
        }

        for header in batches(records).flatten().flat_map(|batch| batch.header()) {
            if header.delete_horizon_ms().is_some_and(|horizon| horizon < now_ms + WRITEBACK_MS) {
                self.expiring_end = header.next_offset();
            }
        }
    }

    /// The highest offset to which the high watermark may advance: the synced offset if the log needs a
    /// sync, and otherwise unlimited.
    pub(super) fn sync_limit(&self) -> i64 {
        if self.needs_sync() { self.log.synced_offset() } else { i64::MAX }
    }

    /// Whether a follower that has the records below `offset` should wait for the leader's next sync to
    /// begin. That sync wakes the follower's fetch.
    pub(crate) fn holds_back_from(&self, offset: i64) -> bool {
        self.sync.is_scheduled
            && offset >= self.sync.released_to.max(self.log.synced_offset())
            && self.needs_sync()
    }

    /// Whether an append must wake the followers' fetches, because no sync will.
    pub(crate) fn must_wake_followers(&self) -> bool {
        self.replicas.len() > 1 && !self.holds_back_from(self.log.log_end_offset() - 1)
    }
}

impl Partition {
    /// After crash recovery, syncs the log right away if it needs a sync. The high watermark cannot pass
    /// records that are waiting for a sync. So without this call, a partition's only replica would start to
    /// lead with some of its records still unreadable.
    pub(crate) fn sync_recovered(&mut self) -> Result<(), StorageError> {
        let state = self.state.get_mut();
        if !state.needs_sync() {
            return Ok(());
        }

        let _work = self.shared.stall_detector.work(*self.log_dir.get_mut());
        state.log.flush(i64::MAX)
    }

    /// Requests a sync for the batch that the leader has just appended, if it needs one.
    pub(super) fn sync_appended(&self, state: &mut PartitionState) {
        if state.needs_sync() {
            if state.sync.appended() {
                self.enough_appends.notify_one();
            }
            self.request_sync(state);
        }
    }

    /// Starts a background sync if the log needs one and none is running.
    pub(crate) fn request_sync(&self, state: &mut PartitionState) {
        if state.needs_sync()
            && !state.sync.is_scheduled
            && let Some(membership) = self.membership.get()
        {
            state.sync.is_scheduled = true;
            membership.start_syncs();
        }
    }

    /// Makes `ack` wait until the records below `offset` are synced. Returns `None` if they need no sync.
    pub(crate) fn await_sync(
        &self,
        state: &PartitionState,
        offset: i64,
        ack: &mut Option<Arc<PendingAck>>,
    ) -> Option<AckEntry> {
        (state.sync_limit() < offset).then(|| self.enqueue(&self.sync_acks, offset, ack))
    }

    /// Called just before a sync. Returns the number of appends that share it, or `None` if the log needs no
    /// sync.
    pub(crate) fn begin_sync(&self) -> Option<u32> {
        let mut state = self.lock_unless_offline().ok()?;
        state.sync.expected_appends = None;
        let appends = std::mem::take(&mut state.sync.appends);

        // Wake the followers' fetches now, once for all these appends. The followers then sync the records at
        // the same time as the leader.
        state.sync.released_to = state.log.log_end_offset();
        self.waiters.appended();
        state.needs_sync().then_some(appends)
    }

    /// Blocks until the appends that the next sync expects have arrived, or until the timeout.
    pub(crate) fn linger(&self, timeout: Duration) {
        let Some(mut state) = self.state.try_lock_for(timeout) else { return };
        self.enough_appends.wait_while_for(
            &mut state,
            |state| state.sync.expected_appends.is_some(),
            timeout,
        );
    }

    /// Releases the waiters after a successful sync. `appends` is the result of [`Partition::begin_sync`].
    pub(crate) fn end_sync(&self, appends: u32, took: Duration) -> NextSync {
        let Ok(mut state) = self.lock_unless_offline() else { return NextSync::None };

        // Acknowledge nothing if the directory went offline during the sync. Another replica may be the
        // leader by now and lack these records.
        if self.is_offline() {
            return NextSync::None;
        }

        // The synced offset has advanced, which may complete both acks=all and acks=1 batches.
        self.try_commit(&mut state);
        self.sync_acks.committed(state.sync_limit());

        let needs_sync = state.needs_sync();
        if !needs_sync && state.sync.appends > 0 {
            // Wake the followers for the appends that arrived during this sync. `begin_sync` would normally
            // do that, but no further sync is needed.
            self.waiters.appended();
        }

        state.sync.next(appends, took, needs_sync)
    }

    /// Fails all requests that wait for a commit or a sync.
    pub(crate) fn fail_acks(&self, error: ErrorCode) {
        self.acks.fail(error);
        self.sync_acks.fail(error);
    }
}

#[cfg(test)]
mod tests {
    use super::super::LeaderOffsets;
    use super::super::tests::{append, partition};
    use super::*;

    const SLOW: Duration = Duration::from_millis(6);

    /// Other replicas could remove such a tombstone before the kernel has written it to this replica's disk.
    #[test]
    fn follower_fsyncs_a_tombstone_that_expires_soon() {
        const DAY: i64 = 86_400_000;
        for (retention_ms, horizon, expected) in
            [(DAY, None, false), (DAY, Some(DAY), false), (DAY, Some(1), true), (20, None, true)]
        {
            let dir = tempfile::tempdir().unwrap();
            let partition = partition(&dir.path().join("t-0"), i64::MAX);
            let mut state = partition.lock();
            state.replicas.push(2);
            let config = Arc::make_mut(&mut Arc::make_mut(&mut state.settings).log);
            config.cleanup_compact = true;
            config.delete_retention_ms = retention_ms;

            let mut batch = protocol::batch::BatchBuilder::new(0);
            if let Some(horizon) = horizon {
                batch = batch.delete_horizon(horizon);
            }
            batch.push_pair(0, Some(b"key"), None);
            let leader = LeaderOffsets { high_watermark: 1, log_start: 0 };
            partition.append_as_follower(&mut state, &batch.build(), leader, 0).unwrap();
            assert_eq!(state.needs_sync(), expected, "{retention_ms} {horizon:?}");

            state.log.flush(1).unwrap();
            assert!(!state.needs_sync());
        }
    }

    #[test]
    fn first_records_of_a_later_epoch_are_synced_without_eligible_leader_replicas() {
        for (syncs_epochs, first) in [(false, 0), (true, 0), (true, 1)] {
            let dir = tempfile::tempdir().unwrap();
            let partition = partition(&dir.path().join("t-0"), i64::MAX);
            let mut state = partition.lock();
            state.syncs_epochs = syncs_epochs;

            for (offset, epoch, is_first) in
                [(0, first, first > 0), (1, first, false), (2, 3, true), (3, 3, false)]
            {
                let mut batch = protocol::batch::BatchBuilder::new(offset).leader_epoch(epoch);
                batch.push_pair(0, None, Some(b"value"));
                let leader = LeaderOffsets { high_watermark: offset, log_start: 0 };
                partition.append_as_follower(&mut state, &batch.build(), leader, 0).unwrap();
                assert_eq!(state.needs_sync(), syncs_epochs && is_first, "offset {offset}");
                if is_first {
                    state.log.flush(i64::MAX).unwrap();
                }
            }
        }
    }

    #[test]
    fn next_fsync_waits_for_the_acknowledged_producers_to_append_again() {
        let mut sync = SyncState::default();
        sync.appended();
        assert_eq!(sync.next(2, SLOW, true), NextSync::Linger(SLOW / 2));
        assert_eq!([sync.appended(), sync.appended(), sync.appended()], [false, true, false]);
    }

    #[test]
    fn fsync_is_not_delayed_for_a_single_producer_or_on_a_follower() {
        let mut sync = SyncState::default();
        assert_eq!(sync.next(1, SLOW, false), NextSync::None);
        assert_eq!(sync.next(0, SLOW, true), NextSync::Now);
    }

    #[test]
    fn follower_gets_records_when_the_leaders_sync_begins() {
        let dir = tempfile::tempdir().unwrap();
        let partition = Arc::new(partition(&dir.path().join("t-0"), 1));
        partition.track_activity(&Arc::default(), &tokio::sync::mpsc::unbounded_channel().0);
        let held_back = || [0, 1].map(|offset| partition.lock().holds_back_from(offset));

        append(&partition, &mut partition.lock()).unwrap();
        assert_eq!(held_back(), [true, true]);
        partition.begin_sync();
        append(&partition, &mut partition.lock()).unwrap();
        assert_eq!(held_back(), [false, true]);
        partition.begin_sync();
        assert_eq!(held_back(), [false, false]);
    }
}
