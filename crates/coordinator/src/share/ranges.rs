//! Ranges of offsets, each with a value.
//!
//! Invariants: ranges do not overlap, and adjacent ranges with equal values are merged.

use std::collections::BTreeMap;

/// Ranges by their first offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ranges<T>(BTreeMap<i64, Range<T>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Range<T> {
    last: i64,
    value: T,
}

impl<T> Default for Ranges<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Clone + PartialEq> Ranges<T> {
    /// The ranges in ascending order: the first offset, the last one, and the value.
    pub fn iter(&self) -> impl Iterator<Item = (i64, i64, &T)> {
        self.0.iter().map(|(first, range)| (*first, range.last, &range.value))
    }

    /// The last offset that has a value.
    pub fn last(&self) -> Option<i64> {
        self.0.values().next_back().map(|range| range.last)
    }

    /// Whether every offset from `first` to `last` has a value that satisfies `predicate`.
    pub fn all(&self, first: i64, last: i64, predicate: impl Fn(&T) -> bool) -> bool {
        let mut next = first;

        // The range that contains `first` may start before it.
        let before = self.0.range(..first).next_back();
        for (begin, range) in before.into_iter().chain(self.0.range(first..)) {
            if next > last || *begin > next {
                break;
            }
            if range.last >= next {
                if !predicate(&range.value) {
                    return false;
                }
                next = range.last.saturating_add(1);
            }
        }
        next > last
    }

    /// Updates the values of the offsets from `first` to `last`. `change` is called in ascending order for
    /// each existing range in that span, and for each gap between ranges. It returns the new value, or `None`
    /// to leave those offsets without a value.
    pub fn update(
        &mut self,
        first: i64,
        last: i64,
        mut change: impl FnMut((i64, i64), Option<&T>) -> Option<T>,
    ) {
        // Keep `last + 1` from overflowing. No log has a record at `i64::MAX`.
        let last = last.min(i64::MAX - 1);
        if first > last {
            return;
        }

        // Split the ranges at both ends, so that every range is entirely inside or entirely outside
        // `first..=last`.
        self.split(first);
        self.split(last + 1);

        let inside: Vec<i64> = self.0.range(first..=last).map(|(first, _)| *first).collect();
        let mut next = first;
        for begin in inside {
            let Some(range) = self.0.remove(&begin) else { continue };
            if next < begin {
                let value = change((next, begin - 1), None);
                self.put(next, begin - 1, value);
            }
            let value = change((begin, range.last), Some(&range.value));
            self.put(begin, range.last, value);
            next = range.last + 1;
        }
        if next <= last {
            let value = change((next, last), None);
            self.put(next, last, value);
        }

        // Reinsert the range after `last`, so that it merges with the preceding range if they have the same
        // value.
        if let Some(after) = self.0.remove(&(last + 1)) {
            self.put(last + 1, after.last, Some(after.value));
        }
    }

    /// Removes everything before `offset`.
    pub fn remove_below(&mut self, offset: i64) {
        self.split(offset);
        self.0 = self.0.split_off(&offset);
    }

    /// Splits the range that contains `offset`, so that a range starts there.
    fn split(&mut self, offset: i64) {
        let Some((_, range)) = self.0.range_mut(..offset).next_back() else { return };
        if range.last >= offset {
            let after = Range { last: range.last, value: range.value.clone() };
            range.last = offset - 1;
            self.0.insert(offset, after);
        }
    }

    /// Inserts a range, merging it into the preceding one if they are adjacent and have the same value.
    fn put(&mut self, first: i64, last: i64, value: Option<T>) {
        let Some(value) = value else { return };
        match self.0.range_mut(..first).next_back() {
            Some((_, before)) if before.last == first - 1 && before.value == value => before.last = last,
            _ => drop(self.0.insert(first, Range { last, value })),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_behave_like_one_value_per_offset(
            steps in prop::collection::vec((0_i64..30, 0_i64..10, prop::option::of(0_u8..3), any::<bool>()), 0..40),
        ) {
            let mut ranges = Ranges::default();
            let mut plain: Vec<Option<u8>> = vec![None; 40];
            for (first, length, value, keeps) in steps {
                let last = first + length;
                let choose = |old: Option<&u8>| if keeps && old.is_some() { old.copied() } else { value };
                let mut seen = first;
                ranges.update(first, last, |(begin, end), old| {
                    assert!(begin == seen && end <= last);
                    seen = end + 1;
                    choose(old)
                });
                prop_assert_eq!(seen, last + 1);
                for value in &mut plain[first as usize..=last as usize] {
                    *value = choose(value.as_ref());
                }
                let mut expanded = vec![None; 40];
                let mut before: Option<(i64, u8)> = None;
                for (first, last, value) in ranges.iter() {
                    prop_assert!(first <= last && before.is_none_or(|(end, old)| end < first && (end + 1 < first || old != *value)));
                    before = Some((last, *value));
                    expanded[first as usize..=last as usize].fill(Some(*value));
                }
                prop_assert_eq!(&expanded, &plain);
                let is_one = plain[first as usize..=last as usize].iter().all(|value| *value == Some(1));
                prop_assert_eq!(ranges.all(first, last, |value| *value == 1), is_one);
            }
            ranges.remove_below(15);
            prop_assert!(ranges.iter().all(|(first, _, _)| first >= 15));
            let covered: i64 = ranges.iter().map(|(first, last, _)| last - first + 1).sum();
            prop_assert_eq!(covered as usize, plain[15..].iter().flatten().count());
        }
    }
}
