//! Compares the first records of a topic with its seeds.

use std::collections::{BTreeMap, HashSet};

use client::Received;
use registry::SchemaId;

use crate::record::Content;

/// The seeds of each partition.
pub(super) type Records = BTreeMap<i32, Vec<Content>>;

/// What a topic has where its seeds belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// Its seeds, or nothing. Those that are missing can follow.
    Seeds,
    /// This many seeds, and other records in the place of the rest.
    Interrupted(usize),
    /// Other records, or the seeds in other places, as after a change of the number of partitions.
    Others,
}

/// The state of one comparison.
pub(super) struct Comparison<'a> {
    seeds: &'a Records,
    /// The key and the value of each seed.
    contents: HashSet<[Option<&'a [u8]>; 2]>,
    /// Whether the values were encoded with the schema that is the latest now.
    is_encoded: bool,
    seen: usize,
    in_place: usize,
    is_moved: bool,
    is_displaced: bool,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(seeds: &'a Records, is_encoded: bool) -> Self {
        let contents = seeds.values().flatten().map(|seed| [seed.key.as_deref(), seed.value.as_deref()]);
        Self {
            seeds,
            contents: contents.collect(),
            is_encoded,
            seen: 0,
            in_place: 0,
            is_moved: false,
            is_displaced: false,
        }
    }

    /// Adds a record that is in the place of a seed, or right after the last one of its partition.
    pub(super) fn add(&mut self, record: &Received) {
        let seed = self.seeds.get(&record.partition).and_then(|seeds| seeds.get(record.offset as usize));
        self.seen += 1;

        if seed.is_some_and(|seed| self.is_same(seed, record)) {
            self.in_place += 1;
        } else if self.contents.contains(&[record.key.as_deref(), record.value.as_deref()]) {
            self.is_moved = true;
        } else {
            self.is_displaced |= seed.is_some();
        }
    }

    /// A seed that was written with an earlier version of its schema has other bytes by now.
    fn is_same(&self, seed: &Content, record: &Received) -> bool {
        let schema = |value: Option<&[u8]>| Some(SchemaId::split(value?, None)?.0);
        let is_other_version = self.is_encoded
            && schema(seed.value.as_deref())
                .zip(schema(record.value.as_deref()))
                .is_some_and(|(a, b)| a != b);
        seed.key.as_deref() == record.key.as_deref()
            && (is_other_version || seed.value.as_deref() == record.value.as_deref())
    }

    pub(super) fn placement(&self) -> Placement {
        let total: usize = self.seeds.values().map(Vec::len).sum();
        if self.seen == 0 || self.in_place == total {
            Placement::Seeds
        } else if self.in_place == 0 || self.is_moved {
            Placement::Others
        } else if self.is_displaced {
            Placement::Interrupted(self.in_place)
        } else {
            Placement::Seeds
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a record, and each text a partition.
    fn placement(seeds: [&str; 2], stored: [&str; 2]) -> Placement {
        let seed = |value| Content { value: Some(vec![value]), ..Content::default() };
        let seeds = (0..).zip(seeds.map(|values| values.bytes().map(seed).collect())).collect();
        let mut comparison = Comparison::new(&seeds, false);
        for (partition, values) in (0..).zip(stored) {
            for (offset, value) in (0..).zip(values.bytes()) {
                let mut record = Received::new("t", partition, offset);
                record.value = Some(vec![value].into());
                comparison.add(&record);
            }
        }
        comparison.placement()
    }

    #[test]
    fn seeds_are_continued_only_where_nothing_else_has_taken_their_place() {
        for (stored, expected) in [
            (["", ""], Placement::Seeds),
            (["a", ""], Placement::Seeds),
            (["abx", "c"], Placement::Seeds),
            (["aba", "cd"], Placement::Seeds),
            (["ax", "c"], Placement::Interrupted(2)),
            (["x", ""], Placement::Others),
            (["abc", ""], Placement::Others),
        ] {
            assert_eq!(placement(["ab", "cd"], stored), expected, "{stored:?}");
        }
        assert_eq!(placement(["a", ""], ["", "x"]), Placement::Others);
    }
}
