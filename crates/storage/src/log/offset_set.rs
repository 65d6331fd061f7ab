//! A small sorted set of offsets, which tracks the producer snapshots and transaction indexes that a log has.
//! Most logs have only one file of each kind, and a `BTreeSet` would take 100 bytes even for that.

/// A set of offsets, in ascending order.
#[derive(Debug)]
pub(super) struct OffsetSet(Vec<i64>);

impl OffsetSet {
    pub(super) fn new(mut offsets: Vec<i64>) -> Self {
        offsets.sort_unstable();
        offsets.dedup();
        offsets.shrink_to_fit();
        Self(offsets)
    }

    pub(super) fn all(&self) -> &[i64] {
        &self.0
    }

    /// The members that are at least `offset`.
    pub(super) fn at_least(&self, offset: i64) -> &[i64] {
        &self.0[self.0.partition_point(|member| *member < offset)..]
    }

    /// The members that are at most `offset`.
    pub(super) fn at_most(&self, offset: i64) -> &[i64] {
        &self.0[..self.0.partition_point(|member| *member <= offset)]
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        self.0.binary_search(&offset).is_ok()
    }

    pub(super) fn insert(&mut self, offset: i64) {
        if let Err(at) = self.0.binary_search(&offset) {
            // Allocate room for just one element at first, instead of the default four.
            self.0.reserve_exact(usize::from(self.0.is_empty()));
            self.0.insert(at, offset);
        }
    }

    pub(super) fn remove(&mut self, offset: i64) {
        if let Ok(at) = self.0.binary_search(&offset) {
            self.0.remove(at);
        }
    }

    /// Removes the members that are at least `offset`, and returns them.
    pub(super) fn split_off(&mut self, offset: i64) -> Vec<i64> {
        self.0.split_off(self.0.partition_point(|member| *member < offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_stay_sorted_and_range_queries_are_inclusive() {
        let mut set = OffsetSet::new(vec![30, 10, 30]);
        [20, 10, 40].into_iter().for_each(|offset| set.insert(offset));
        [40, 15].into_iter().for_each(|offset| set.remove(offset));
        assert_eq!((set.at_most(20), set.at_least(20)), (&[10, 20][..], &[20, 30][..]));
        assert_eq!(set.split_off(20), [20, 30]);
        assert!(set.contains(10) && !set.contains(20));
    }
}
