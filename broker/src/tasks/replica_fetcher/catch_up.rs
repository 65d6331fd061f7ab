//! Decides how much a follower asks for if it is behind, and `replica.fetch.max.bytes` is not set.
//!
//! A follower has one fetch in flight, so the default of 1 MiB for each round trip leaves a long link mostly empty.
//! The partitions that are behind therefore share an allowance, which doubles while its responses are quick enough,
//! and halves otherwise. The records of other partitions wait for the next fetch. So while those have traffic, a
//! larger response may take hardly longer than the quickest one.

/// Over a shorter round trip, the default already keeps the follower busy.
const MIN_ROUND_TRIP_MS: i64 = 5;
/// The longest that a response may take at the expense of idle partitions, unless the link is slower anyway.
const MAX_DELAY_MS: i64 = 500;
/// For this many responses, another partition counts as busy, and an allowance that was too large is not tried again.
const MEMORY: u32 = 32;

/// What one response held.
#[derive(Debug, Default)]
pub(super) struct Received {
    /// What a partition that is behind was allowed to get.
    share: i32,
    /// The number of partitions that are behind, and their bytes.
    behind: i32,
    behind_bytes: usize,
    /// Whether a partition got records, but has no use for a larger response.
    has_others: bool,
}

impl Received {
    /// Adds a partition that got `bytes`. Returns whether it probably has more waiting.
    pub(super) fn add(&mut self, bytes: usize, default_bytes: i32) -> bool {
        let is_behind = is_most_of(bytes, default_bytes);
        if is_behind {
            self.behind += 1;
            self.behind_bytes += bytes;
        }
        self.has_others |= bytes > 0 && !is_most_of(bytes, self.share);
        is_behind
    }
}

fn is_most_of(bytes: usize, limit: i32) -> bool {
    bytes > usize::try_from(limit / 2).unwrap_or(0)
}

/// The allowance of one fetcher.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    allowance: i32,
    /// The shortest time that a fetch with a partition that is behind has taken.
    fastest_ms: Option<i64>,
    /// The number of partitions that were behind in the last response.
    partitions: i32,
    /// The responses for which other partitions still count as busy.
    busy_for: u32,
    /// The responses until the allowance may grow again.
    held_for: u32,
}

impl CatchUp {
    /// Begins the account of a response.
    pub(super) fn receive(&self, default_bytes: i32) -> Received {
        Received { share: self.share(default_bytes), ..Received::default() }
    }

    /// Notes a response, and how long it took.
    pub(super) fn on_response(&mut self, received: &Received, took_ms: i64, default_bytes: i32) {
        self.partitions = received.behind;
        self.busy_for = if received.has_others { MEMORY } else { self.busy_for.saturating_sub(1) };
        self.held_for = self.held_for.saturating_sub(1);

        // A response that left most of the allowance unused says nothing about it.
        if !is_most_of(received.behind_bytes, self.allowance) {
            return;
        }

        // The leader's send buffer can split a large response into two round trips, which still carry more.
        let fastest_ms = *self.fastest_ms.insert(self.fastest_ms.map_or(took_ms, |ms| ms.min(took_ms)));
        let unnoticed_ms = fastest_ms + fastest_ms / 4;
        let allowed_ms = if self.busy_for > 0 {
            unnoticed_ms
        } else {
            (3 * fastest_ms).min(MAX_DELAY_MS).max(unnoticed_ms)
        };

        if took_ms > allowed_ms && self.allowance > default_bytes {
            self.allowance /= 2;
            self.held_for = MEMORY;
        } else if took_ms <= allowed_ms && fastest_ms >= MIN_ROUND_TRIP_MS && self.held_for == 0 {
            self.allowance = self.allowance.saturating_mul(2);
        }
    }

    /// The bytes to request of a partition that is behind. A quarter of the response stays for the others.
    pub(super) fn partition_bytes(&mut self, default_bytes: i32, response_bytes: i32) -> i32 {
        self.allowance = self.allowance.min(response_bytes / 4 * 3).max(default_bytes);
        self.share(default_bytes)
    }

    fn share(&self, default_bytes: i32) -> i32 {
        (self.allowance / self.partitions.max(1)).max(default_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: i32 = 1 << 20;

    /// The MiB that each partition requests in ten fetches. Another partition gets `other_bytes` each time.
    fn requested(partitions: i32, other_bytes: usize, took_ms: impl Fn(i64) -> i64) -> Vec<i32> {
        let mut catch_up = CatchUp::default();
        let fetch = |_| {
            let bytes = catch_up.partition_bytes(MIB, 10 * MIB);
            let mut received = catch_up.receive(MIB);
            (0..partitions).for_each(|_| assert!(received.add(bytes as usize, MIB)));
            received.add(other_bytes, MIB);

            catch_up.on_response(&received, took_ms((bytes / MIB * partitions).into()), MIB);
            bytes / MIB
        };
        (0..10).map(fetch).collect()
    }

    /// A link of 100 ms that carries 3 MiB in each round trip.
    fn with_send_buffer(mib: i64) -> i64 {
        100 * ((mib + 2) / 3)
    }

    #[test]
    fn partitions_that_are_behind_share_most_of_the_response_on_a_long_link() {
        assert_eq!(requested(1, 100, |mib| 100 + mib), [1, 2, 4, 7, 7, 7, 7, 7, 7, 7]);
        assert_eq!(requested(3, 100, |mib| 100 + mib), [1, 1, 1, 2, 2, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn response_takes_several_round_trips_only_while_the_other_partitions_are_idle() {
        assert_eq!(requested(1, 0, with_send_buffer), [1, 2, 4, 7, 7, 7, 7, 7, 7, 7]);
        assert_eq!(requested(1, 100, with_send_buffer), [1, 2, 4, 2, 2, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn partition_with_large_batches_counts_as_busy_too() {
        let with_600_kb = |mib| with_send_buffer(mib + 1);
        assert_eq!(requested(1, 600_000, with_600_kb), [1, 1, 2, 3, 1, 1, 1, 1, 1, 1]);
    }

    #[test]
    fn near_leader_and_thin_link_keep_the_default() {
        assert_eq!(requested(1, 0, |mib| mib), [1; 10]);
        assert_eq!(requested(1, 0, |mib| 100 + 800 * mib), [1, 2, 1, 1, 1, 1, 1, 1, 1, 1]);
    }
}
