//! The partitions of one topic, in a map that uses little memory for small topics and is cheap to clone for
//! large ones.
//!
//! Invariant: entries are sorted by partition id and stored in non-empty chunks. Two ids are in the same
//! chunk exactly when [`chunk_of`] returns the same value for both.

use std::ops::RangeFrom;
use std::slice;
use std::sync::Arc;

use crate::partition::PartitionRegistration;

type Entry = (i32, Arc<PartitionRegistration>);

/// A map from partition id to state, stored in copy-on-write chunks that clones of the map share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions {
    chunks: Vec<Arc<Vec<Entry>>>,
    len: usize,
}

/// Partitions in the order of their ids.
#[derive(Clone, Debug)]
pub struct PartitionsIter<'a> {
    entries: slice::Iter<'a, Entry>,
    chunks: slice::Iter<'a, Arc<Vec<Entry>>>,
}

const CHUNK: i32 = 256;

fn chunk_of(id: i32) -> i32 {
    id.div_euclid(CHUNK)
}

/// Like `binary_search`, but first tries the index `guess`, which is correct if the ids have no gaps.
fn find<T>(list: &[T], guess: i32, target: i32, key: impl Fn(&T) -> i32) -> Result<usize, usize> {
    match usize::try_from(guess) {
        Ok(at) if list.get(at).is_some_and(|item| key(item) == target) => Ok(at),
        _ if list.last().is_none_or(|last| key(last) < target) => Err(list.len()),
        _ => list.binary_search_by_key(&target, key),
    }
}

fn find_entry(chunk: &[Entry], id: i32) -> Result<usize, usize> {
    find(chunk, id % CHUNK, id, |entry| entry.0)
}

impl Partitions {
    fn find_chunk(&self, id: i32) -> Result<usize, usize> {
        find(&self.chunks, chunk_of(id), chunk_of(id), |chunk| chunk_of(chunk[0].0))
    }

    /// Number of partitions.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no partition.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The state of a partition.
    pub fn get(&self, id: &i32) -> Option<&Arc<PartitionRegistration>> {
        let chunk = &self.chunks[self.find_chunk(*id).ok()?];
        Some(&chunk[find_entry(chunk, *id).ok()?].1)
    }

    /// Whether there is such a partition.
    pub fn contains_key(&self, id: &i32) -> bool {
        self.get(id).is_some()
    }

    /// Sets the state of a partition, and returns the previous state.
    pub fn insert(
        &mut self,
        id: i32,
        state: Arc<PartitionRegistration>,
    ) -> Option<Arc<PartitionRegistration>> {
        match self.find_chunk(id) {
            Ok(at) => {
                let chunk = Arc::make_mut(&mut self.chunks[at]);
                match find_entry(chunk, id) {
                    Ok(at) => return Some(std::mem::replace(&mut chunk[at].1, state)),
                    Err(at) => chunk.insert(at, (id, state)),
                }
            }
            Err(at) => self.chunks.insert(at, Arc::new(vec![(id, state)])),
        }
        self.len += 1;
        None
    }

    /// All partitions.
    pub fn iter(&self) -> PartitionsIter<'_> {
        PartitionsIter { entries: [].iter(), chunks: self.chunks.iter() }
    }

    /// Iterates over the partitions whose id is at least `ids.start`.
    pub fn range(&self, ids: RangeFrom<i32>) -> PartitionsIter<'_> {
        match self.find_chunk(ids.start) {
            Ok(at) => {
                let (Ok(first) | Err(first)) = find_entry(&self.chunks[at], ids.start);
                PartitionsIter {
                    entries: self.chunks[at][first..].iter(),
                    chunks: self.chunks[at + 1..].iter(),
                }
            }
            Err(at) => PartitionsIter { entries: [].iter(), chunks: self.chunks[at..].iter() },
        }
    }

    /// All ids.
    pub fn keys(&self) -> impl Iterator<Item = &i32> + Clone {
        self.iter().map(|(id, _)| id)
    }

    /// All states.
    pub fn values(&self) -> impl Iterator<Item = &Arc<PartitionRegistration>> + Clone {
        self.iter().map(|(_, state)| state)
    }
}

impl<'a> Iterator for PartitionsIter<'a> {
    type Item = (&'a i32, &'a Arc<PartitionRegistration>);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((id, state)) = self.entries.next() {
                return Some((id, state));
            }
            self.entries = self.chunks.next()?.iter();
        }
    }
}

impl<'a> IntoIterator for &'a Partitions {
    type Item = (&'a i32, &'a Arc<PartitionRegistration>);
    type IntoIter = PartitionsIter<'a>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl FromIterator<Entry> for Partitions {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut partitions = Self::default();
        for (id, state) in entries {
            partitions.insert(id, state);
        }
        partitions
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn partitions_behave_like_a_btree_map(ids in prop::collection::vec(prop_oneof![-600..1_200, 0..9, any::<i32>()], 0..200), from in -700..1_300) {
            let (mut partitions, mut model) = (Partitions::default(), BTreeMap::new());
            for (id, leader) in ids.into_iter().zip(0..) {
                let state = Arc::new(PartitionRegistration { leader, ..Default::default() });
                let before = partitions.clone();
                let old = model.insert(id, state.clone());
                prop_assert_eq!(&partitions.insert(id, state), &old);
                prop_assert_eq!(before.get(&id), old.as_ref());
            }
            prop_assert_eq!(partitions.len(), model.len());
            prop_assert!(partitions.iter().eq(&model) && partitions.range(from..).eq(model.range(from..)));
            prop_assert_eq!(partitions, model.into_iter().collect());
        }
    }
}
