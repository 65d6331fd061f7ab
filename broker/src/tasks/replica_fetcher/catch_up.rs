//! Decides how much a follower asks for if it is behind, and `replica.fetch.max.bytes` is not set.
//!
//! A follower has one fetch in flight, so the default of 1 MiB for each round trip leaves a long link mostly empty.
//! The partitions that are behind therefore share an allowance. It doubles while a larger response takes hardly
//! longer, and halves otherwise. So a near leader or a thin link keeps the default, and other partitions, whose
//! records wait for the next fetch, are not delayed.

/// Over a shorter round trip, the default already keeps the follower busy.
const MIN_ROUND_TRIP_MS: i64 = 5;

/// The allowance of one fetcher.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// The allowance is the default, doubled this many times.
    doublings: u32,
    /// The shortest time that a fetch with a partition that is behind has taken.
    fastest_ms: Option<i64>,
    /// The number of partitions that were behind in the last response.
    partitions: i32,
}

impl CatchUp {
    /// Whether a partition that got `bytes` in a response probably has more waiting.
    pub(super) fn is_behind(bytes: usize, default_bytes: i32) -> bool {
        bytes >= usize::try_from(default_bytes / 2).unwrap_or(0).max(1)
    }

    /// Notes a response in which this many partitions were behind.
    pub(super) fn on_response(&mut self, partitions: i32, took_ms: i64) {
        /// Beyond this, the limit for the response applies anyway.
        const MAX_DOUBLINGS: u32 = 6;

        self.partitions = partitions;
        if partitions == 0 {
            return;
        }

        let fastest_ms = *self.fastest_ms.insert(self.fastest_ms.map_or(took_ms, |ms| ms.min(took_ms)));
        self.doublings = match fastest_ms >= MIN_ROUND_TRIP_MS && took_ms <= fastest_ms + fastest_ms / 4 {
            true => (self.doublings + 1).min(MAX_DOUBLINGS),
            false => self.doublings.saturating_sub(1),
        };
    }

    /// The bytes to request of a partition that is behind. A quarter of the response stays for the others.
    pub(super) fn partition_bytes(&self, default_bytes: i32, response_bytes: i32) -> i32 {
        let allowance = default_bytes.saturating_mul(1 << self.doublings).min(response_bytes / 4 * 3);
        (allowance / self.partitions.max(1)).max(default_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: i32 = 1 << 20;

    /// The MiB that each partition requests in ten fetches.
    fn requested(partitions: i32, round_trip_ms: i64, ms_per_mib: i64) -> Vec<i32> {
        let mut catch_up = CatchUp::default();
        let fetch = |_| {
            let mib = catch_up.partition_bytes(MIB, 10 * MIB) / MIB;
            catch_up.on_response(partitions, round_trip_ms + i64::from(mib * partitions) * ms_per_mib);
            mib
        };
        (0..10).map(fetch).collect()
    }

    #[test]
    fn partitions_that_are_behind_share_most_of_the_response_on_a_long_link() {
        assert_eq!(requested(1, 100, 1), [1, 2, 4, 7, 7, 7, 7, 7, 7, 7]);
        assert_eq!(requested(3, 100, 1), [1, 1, 1, 2, 2, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn near_leader_and_thin_link_stay_near_the_default() {
        assert_eq!(requested(1, 0, 1), [1; 10]);
        assert_eq!(requested(1, 100, 800), [1, 2, 1, 2, 1, 2, 1, 2, 1, 2]);
    }
}
