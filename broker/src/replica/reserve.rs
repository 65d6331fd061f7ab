//! Keeps the space given by `log.dir.reserved.space` free in a log directory. Only internal topics may use
//! it.
//!
//! A background task measures the free space ([`crate::tasks::free_space`]). Between measurements, each
//! append subtracts its size from the last measured value. This needs no system call, and it stops a fast
//! producer from filling the reserved space before the next measurement.
//!
//! A replica that is short of space keeps its role until it has to reject a record. At that point, the leader
//! proposes removing such a follower from the ISR, and such a leader tries to hand its leadership over
//! ([`super::leader`]).

use std::sync::atomic::{AtomicI64, Ordering};

use storage::dirs::VolumeSpace;

use crate::config::ReservedSpace;
use crate::metadata_cache::is_internal;

/// The `partition_max_bytes` with which a follower signals that it is short of space. The leader then sends a
/// batch only if it is small enough to be a transaction marker.
pub(crate) const FETCH_BYTES_WITHOUT_SPACE: i32 = 1;
/// The size in bytes of a batch with a transaction marker.
pub(crate) const MARKER_BYTES: usize = 78;

/// Copying a replica to a volume must leave this percentage of the volume free, in addition to the reserve.
/// The margin is capped at [`COPY_MARGIN_MAX`] bytes. `minikafka cluster` plans with a larger margin, so its
/// moves do not hit this limit.
const COPY_MARGIN_PERCENT: u64 = 2;
const COPY_MARGIN_MAX: u64 = 256 << 20;

/// Tracks the free space of one log directory against `log.dir.reserved.space`.
pub(crate) struct Reserve {
    setting: ReservedSpace,
    /// The free bytes above the reserve. Negative if a part of the reserve is in use.
    headroom: AtomicI64,
}

impl Reserve {
    pub(crate) fn new(setting: ReservedSpace) -> Self {
        Self { setting, headroom: AtomicI64::new(i64::MAX) }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.setting != ReservedSpace::Off
    }

    /// The size of the reserve on this volume.
    pub(crate) fn bytes(&self, space: VolumeSpace) -> u64 {
        self.bytes_of(space.total)
    }

    /// The size of the reserve on a volume with this capacity.
    pub(crate) fn bytes_of(&self, capacity: u64) -> u64 {
        self.setting.bytes_of(capacity)
    }

    /// Whether a move between log directories may copy `bytes` more bytes to this volume. No client depends
    /// on the copy yet, so the copy must not use space that the other replicas need.
    pub(crate) fn admits_copy(&self, space: VolumeSpace, bytes: usize) -> bool {
        let margin = (space.total / 100 * COPY_MARGIN_PERCENT).min(COPY_MARGIN_MAX);
        space.usable >= self.bytes(space).saturating_add(margin + bytes as u64)
    }

    /// Whether the free space has shrunk to the reserve.
    pub(crate) fn is_reached(&self) -> bool {
        self.headroom.load(Ordering::Relaxed) <= 0
    }

    /// Whether appends to this topic must be rejected now. Internal topics may use the reserve.
    pub(crate) fn blocks(&self, topic: &str) -> bool {
        self.is_reached() && !is_internal(topic)
    }

    /// Subtracts an append from the estimate of the free space.
    pub(crate) fn record_write(&self, bytes: usize) {
        if self.is_enabled() {
            self.headroom.fetch_sub(bytes as i64, Ordering::Relaxed);
        }
    }

    /// Replaces the estimate with a measurement. A volume of unknown size has no reserve.
    pub(crate) fn update(&self, space: Option<VolumeSpace>) {
        // Cap the values so that the subtractions cannot overflow.
        let signed = |bytes: u64| bytes.min(1 << 62).cast_signed();
        let headroom = space.map_or(i64::MAX, |space| signed(space.usable) - signed(self.bytes(space)));
        self.headroom.store(headroom, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_leaves_a_margin_with_or_without_a_reserve() {
        for (setting, needed) in [(ReservedSpace::Off, 25), (ReservedSpace::Bytes(100), 125)] {
            let admits = |usable| Reserve::new(setting).admits_copy(VolumeSpace { total: 1000, usable }, 5);
            assert!(admits(needed) && !admits(needed - 1));
        }
    }

    #[test]
    fn reserved_space_is_enforced_between_free_space_measurements() {
        let reserve = Reserve::new(ReservedSpace::Percent(10.0));
        reserve.update(Some(VolumeSpace { total: 1000, usable: 300 }));
        reserve.record_write(199);
        assert!(!reserve.blocks("orders"));

        reserve.record_write(1);
        assert!(reserve.blocks("orders") && !reserve.blocks("__consumer_offsets"));

        reserve.update(Some(VolumeSpace { total: 1000, usable: 101 }));
        assert!(!reserve.blocks("orders"));
    }
}
