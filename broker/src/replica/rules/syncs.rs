//! Group commit: appends that `flush.messages` requires to be on disk share one fsync.
//!
//! A log *needs a sync* while it has at least `flush.messages` unsynced records, which by default means any.
//! This condition is computed from the log itself, so it stays correct after a restart, a truncation, or a
//! change of role or settings. The rules only request the sync. [`crate::tasks::group_commit`] runs the sync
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
//! Invariant: a follower does not fetch while its log needs a sync, because the leader treats the fetch offset
//! as an acknowledgement.

use std::mem;
use std::num::NonZeroU32;
use std::time::Duration;

use protocol::batch::batches;

use super::{LogView, Replica, Step};

/// The longest wait for more appends, however slow the disk is.
const MAX_LINGER: Duration = Duration::from_millis(5);

/// The time within which the kernel is assumed to write data to disk without an fsync. Linux takes about 35 s
/// by default.
const WRITEBACK_MS: i64 = 60_000;

/// Producers with acks=0 are slowed down while a log has more unsynced bytes than this. Other producers are
/// limited by the requests that their connections may have waiting.
const MAX_BACKLOG_BYTES: usize = 32 << 20;
/// What a new segment adds to the backlog, because it needs syncs of its own.
const BYTES_PER_ROLL: usize = MAX_BACKLOG_BYTES / 8;

/// The progress of a partition's group commit.
#[derive(Default)]
pub(super) struct SyncState {
    /// Whether the log is queued for a sync or being synced. That goes on until the next sync is
    /// [`NextSync::None`].
    is_scheduled: bool,
    /// Whether the first records of each leader epoch must be synced.
    pub(super) syncs_epochs: bool,
    /// The appends that share the running sync.
    running: Appends,
    /// The appends that have requested a sync since the last sync began.
    waiting: Appends,
    /// Set while the next sync waits for more appends: the number that it waits for.
    expected: Option<NonZeroU32>,
    /// Followers may fetch the records below this offset without waiting for the next sync to begin.
    released_to: i64,
    /// The highest [`expiring_end`] so far.
    expiring_end: i64,
}

#[derive(Clone, Copy, Default)]
struct Appends {
    count: u32,
    backlog_bytes: usize,
}

/// When the next sync of a log begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NextSync {
    /// No sync is needed until one is requested again.
    #[default]
    None,
    Now,
    /// When the expected appends have arrived, or after this time.
    Linger(Duration),
}

/// The end of the last of these fetched batches whose tombstones or transaction markers the cleaner may remove
/// soon. Such batches are common when a follower catches up after a long outage.
pub(crate) fn expiring_end(records: &[u8], now_ms: i64) -> Option<i64> {
    let headers = batches(records).flatten().flat_map(|batch| batch.header());
    let expiring = headers.filter(|it| it.delete_horizon_ms().is_some_and(|at| at < now_ms + WRITEBACK_MS));
    expiring.last().map(|header| header.next_offset())
}

impl SyncState {
    /// If the backlog is too large, the offset up to which it must be synced before more is added.
    pub(super) fn backlog_end(&self, log: &LogView<'_>) -> Option<i64> {
        let is_too_large = self.running.backlog_bytes + self.waiting.backlog_bytes > MAX_BACKLOG_BYTES;
        let of_next_sync = if self.released_to > log.synced { self.released_to } else { log.end };
        (is_too_large && log.synced < log.end).then_some(of_next_sync)
    }

    pub(super) fn expires_before(&mut self, end: Option<i64>) {
        self.expiring_end = end.unwrap_or(self.expiring_end);
    }

    /// Decides when to start the next sync. The previous sync lasted for `took`.
    ///
    /// The producers of its appends have just got their responses, and are likely to send again at once. If
    /// the next sync started now, they would narrowly miss it, and would have to wait for two syncs. So the
    /// next sync waits for as many new appends, but for at most half of `took`. With a single producer,
    /// there is no such delay.
    fn next(&mut self, took: Duration, must_sync: bool) -> NextSync {
        let released = mem::take(&mut self.running).count;
        let expected = released.saturating_add(self.waiting.count);
        if released > 0 && expected > 1 {
            self.expected = NonZeroU32::new(expected);
            NextSync::Linger(MAX_LINGER.min(took / 2))
        } else if must_sync {
            NextSync::Now
        } else {
            (self.is_scheduled, self.waiting, self.released_to) = (false, Appends::default(), 0);
            NextSync::None
        }
    }
}

impl Replica {
    /// Whether records that must be synced are not on the disk yet.
    pub(crate) fn must_sync(&self, log: &LogView<'_>) -> bool {
        let config = &log.settings.log;
        let unsynced = log.end - log.synced;
        if unsynced >= config.flush_messages || self.sync.syncs_epochs && log.epoch_start >= log.synced {
            return true;
        }

        // The only other reason for a sync is a tombstone or a transaction marker that expires soon. The
        // other replicas could remove it before the kernel has written it to this replica's disk.
        if !config.cleanup_compact || unsynced <= 0 || self.replicas.len() < 2 {
            return false;
        }
        config.delete_retention_ms < WRITEBACK_MS || log.synced < self.sync.expiring_end
    }

    /// Whether a follower that has the records below `offset` should wait for the leader's next sync to
    /// begin. That sync wakes the follower's fetch.
    pub(crate) fn holds_back(&self, offset: i64, log: &LogView<'_>) -> bool {
        self.sync.is_scheduled && offset >= self.sync.released_to.max(log.synced) && self.must_sync(log)
    }

    /// Whether the next sync is still waiting for more appends.
    pub(crate) fn is_lingering(&self) -> bool {
        self.sync.expected.is_some()
    }

    /// Requests a sync if the log needs one and none is scheduled.
    pub(super) fn request_sync(&mut self, step: &mut Step<'_>) {
        if !self.sync.is_scheduled && self.must_sync(&step.log) {
            self.sync.is_scheduled = true;
            step.effects.start_sync = true;
        }
    }

    /// Lets the leader's new batch join the next sync. If no sync is needed, the followers get the batch at once.
    pub(super) fn count_append(&mut self, bytes: usize, has_rolled: bool, step: &mut Step<'_>) {
        if !self.must_sync(&step.log) {
            step.effects.wake_followers = self.replicas.len() > 1;
            return;
        }

        let SyncState { waiting, expected, .. } = &mut self.sync;
        waiting.count = waiting.count.saturating_add(1);
        waiting.backlog_bytes += bytes + usize::from(has_rolled) * BYTES_PER_ROLL;
        step.effects.end_linger = expected.take_if(|expected| waiting.count >= expected.get()).is_some();
    }

    /// Releases the waiting appends to the followers, which then sync them at the same time as the leader.
    pub(super) fn begin_sync(&mut self, step: &mut Step<'_>) {
        let must_sync = self.must_sync(&step.log);
        let waiting = mem::take(&mut self.sync.waiting);
        self.sync.running = if must_sync { waiting } else { Appends::default() };
        self.sync.expected = None;

        self.sync.released_to = step.log.end;
        step.effects.wake_followers = true;
    }

    pub(super) fn end_sync(&mut self, took: Duration, step: &mut Step<'_>) {
        step.effects.synced_to = Some(self.durable_end(&step.log));

        // The beginning of the next sync releases the appends that have arrived meanwhile, if there is one.
        let must_sync = self.must_sync(&step.log);
        step.effects.wake_followers = !must_sync && self.sync.waiting.count > 0;
        step.effects.next_sync = self.sync.next(took, must_sync);
    }
}
