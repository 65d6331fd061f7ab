//! Caches the positions of a segment's last batches, so that reads near the end need no index lookup.

/// Number of batches that are remembered.
const MAX_BATCHES: usize = 32;

/// A ring buffer of the last batches. The newest one is at `next - 1`.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// Base offset, last offset and position of each batch.
    ring: Vec<(i64, i64, u64)>,
    next: usize,
}

impl Tail {
    pub(super) fn push(&mut self, base_offset: i64, last_offset: i64, position: u64) {
        let entry = (base_offset, last_offset, position);
        if self.ring.len() < MAX_BATCHES {
            // Allocate room for just one entry at first, since many logs only get an occasional batch.
            self.ring.reserve_exact(usize::from(self.ring.is_empty()));
            self.ring.push(entry);
            self.next = self.ring.len() % MAX_BATCHES;
        } else {
            self.ring[self.next] = entry;
            self.next = (self.next + 1) % MAX_BATCHES;
        }
    }

    pub(super) fn clear(&mut self) {
        self.ring.clear();
        self.next = 0;
    }

    /// Whether `offset` is at or above the oldest batch in the ring.
    pub(super) fn reaches_back_to(&self, offset: i64) -> bool {
        let oldest = if self.ring.len() < MAX_BATCHES { 0 } else { self.next };
        self.ring.get(oldest).is_some_and(|(base_offset, ..)| *base_offset <= offset)
    }

    /// Finds the first batch whose last offset is at least `offset`.
    ///
    /// Returns the batch's start position, base offset and end position. The end position is `None` for the
    /// newest batch, which extends to the end of the segment.
    ///
    /// Returns `None` if there is no such batch, or if it may be older than the batches in the ring.
    pub(super) fn find(&self, offset: i64) -> Option<(u64, i64, Option<u64>)> {
        let mut found = None;
        let mut end = None;

        // Search backwards from the newest batch.
        for back in 1..=self.ring.len() {
            let at = (self.next + self.ring.len() - back) % self.ring.len();
            let (base_offset, last_offset, position) = self.ring[at];
            if last_offset < offset {
                return found;
            }
            found = Some((position, base_offset, end));
            if base_offset <= offset {
                return found;
            }
            end = Some(position);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_finds_only_offsets_of_the_most_recent_batches() {
        let mut tail = Tail::default();
        assert_eq!(tail.find(0), None);
        for i in 0..100_i64 {
            // Each batch has two offsets, and there is a gap of one offset after it.
            tail.push(i * 3, i * 3 + 1, i as u64 * 70);
        }
        assert_eq!(tail.find(299), None, "above the last batch");
        assert_eq!(tail.find(298), Some((99 * 70, 297, None)));
        assert_eq!(tail.find(296), Some((99 * 70, 297, None)), "in a gap");
        assert_eq!(tail.find(68 * 3), Some((68 * 70, 204, Some(69 * 70))), "the oldest");
        assert_eq!(tail.find(68 * 3 - 1), None, "below the oldest");
        assert!(tail.reaches_back_to(68 * 3) && !tail.reaches_back_to(68 * 3 - 1));
        tail.clear();
        assert_eq!(tail.find(298), None);
        assert!(!tail.reaches_back_to(298));
    }
}
