//! Finds the offset below which every assigned replica has all records. The code is pure: the time is an
//! argument.
//!
//! Compaction removes tombstones and transaction markers only below this offset. A replica that missed a
//! tombstone would keep the deleted value. A replica that missed a marker would end the transaction with the
//! producer's next marker instead.
//!
//! While all replicas are in sync, the offset is the high watermark. Otherwise it is 0. The offset that an
//! out-of-sync replica had reached cannot be used, because that replica may since have lost the end of its
//! log.
//!
//! A follower needs the offset too, because it may become the leader. It learns the high watermark from the
//! leader, but it learns the ISR from the controller, possibly later. So it trusts a high watermark only
//! after a delay, during which the controller was reachable and the partition epoch did not change.

use std::time::{Duration, Instant};

/// The longest time that an ISR change is assumed to take to arrive in a follower's metadata, provided that
/// the follower is in contact with the controller.
const METADATA_DELAY: Duration = Duration::from_secs(2);
/// The replicated offset when no record is known to be in every replica.
const NOTHING: i64 = 0;

/// A replica's view of the partition's replication state at one point in time.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub(super) is_leader: bool,
    /// Whether the ISR has every assigned replica.
    pub(super) is_all_in_sync: bool,
    pub(super) partition_epoch: i32,
    pub(super) high_watermark: i64,
    /// The number of this broker's heartbeats that the controller has accepted.
    pub(super) heartbeats: u64,
    pub(super) at: Instant,
}

/// Tracks, on one replica, the offset below which all replicas of the partition have every record.
#[derive(Debug, Default)]
pub(super) struct Replicated {
    offset: i64,
    /// An earlier view, whose high watermark a follower does not trust yet. The follower can adopt that high
    /// watermark as `offset` once `METADATA_DELAY` has passed.
    unconfirmed: Option<View>,
}

impl Replicated {
    /// Updates the offset from the current view, and returns it.
    pub(super) fn update(&mut self, now: View) -> i64 {
        let before = self.unconfirmed.filter(|before| before.partition_epoch == now.partition_epoch);
        (self.offset, self.unconfirmed) = match before {
            _ if !now.is_all_in_sync => (NOTHING, None),
            _ if now.is_leader => (now.high_watermark, Some(now)),
            None => (NOTHING, Some(now)),
            // Trust the earlier high watermark only if the controller has been reachable since that view was
            // taken. This takes two more accepted heartbeats, because the controller may have sent its
            // response to the first one before the view was taken.
            Some(before)
                if now.at >= before.at + METADATA_DELAY && now.heartbeats >= before.heartbeats + 2 =>
            {
                (before.high_watermark, Some(now))
            }
            Some(before) => (self.offset, Some(before)),
        };
        self.offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower with one heartbeat and ten records each second.
    fn follower(start: Instant, second: u8) -> View {
        View {
            is_leader: false,
            is_all_in_sync: true,
            partition_epoch: 1,
            high_watermark: 100 + 10 * i64::from(second),
            heartbeats: second.into(),
            at: start + Duration::from_secs(second.into()),
        }
    }

    /// The offset advances to the leader's high watermark.
    #[test]
    fn leader_advances_the_fully_replicated_offset_if_all_replicas_are_in_sync() {
        let mut replicated = Replicated::default();
        let leader = View { is_leader: true, ..follower(Instant::now(), 0) };
        assert_eq!(replicated.update(leader), 100);
        assert_eq!(replicated.update(View { is_all_in_sync: false, ..leader }), NOTHING);
    }

    #[test]
    fn follower_advances_the_fully_replicated_offset_while_the_isr_stays_complete() {
        let (mut replicated, start) = (Replicated::default(), Instant::now());
        let offsets = [0, 1, 2, 3, 4].map(|second| replicated.update(follower(start, second)));
        assert_eq!(offsets, [NOTHING, NOTHING, 100, 100, 120]);
        let changed = |second| View { partition_epoch: 3, ..follower(start, second) };
        assert_eq!([6, 8].map(|second| replicated.update(changed(second))), [NOTHING, 160]);
        assert_eq!(replicated.update(View { is_all_in_sync: false, ..changed(10) }), NOTHING);
    }

    #[test]
    fn follower_compaction_limit_stalls_while_controller_heartbeats_stop() {
        let (mut replicated, start) = (Replicated::default(), Instant::now());
        assert_eq!([0, 2].map(|second| replicated.update(follower(start, second))), [NOTHING, 100]);
        assert_eq!(replicated.update(View { heartbeats: 3, ..follower(start, 200) }), 100);
    }
}
