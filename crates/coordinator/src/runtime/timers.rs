//! Keyed timers, optimized for deadlines that are often postponed and rarely expire.
//!
//! A map holds the deadline of each key, and a heap orders the timers.
//!
//! Invariant: for every active key, the heap has an entry at or before the key's deadline. Postponing a
//! deadline only updates the map, and the heap entry is requeued when it comes due. A heartbeat therefore
//! costs one hash lookup, and [`Timers::next_ms`] may be early but never late.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::Hash;

/// A set of timers. Times are in milliseconds on any one clock.
#[derive(Debug)]
pub struct Timers<K> {
    armed: HashMap<K, Armed>,
    /// The time and the number of each entry, earliest first.
    heap: BinaryHeap<Reverse<(i64, u64)>>,
    /// The key of each valid heap entry, by entry number. A heap entry whose number is missing here was
    /// cancelled or replaced, and is skipped.
    keys: HashMap<u64, K>,
    next_entry: u64,
}

#[derive(Clone, Copy, Debug)]
struct Armed {
    deadline_ms: i64,
    /// The number of the timer's heap entry.
    entry: u64,
    /// The time of the timer's heap entry, which is at or before the deadline.
    entry_ms: i64,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self { armed: HashMap::new(), heap: BinaryHeap::new(), keys: HashMap::new(), next_entry: 0 }
    }
}

impl<K: Clone + Eq + Hash> Timers<K> {
    /// Starts the timer of `key`. Replaces its earlier deadline.
    pub fn set(&mut self, key: K, deadline_ms: i64) {
        if let Some(armed) = self.armed.get_mut(&key) {
            armed.deadline_ms = deadline_ms;
            if armed.entry_ms <= deadline_ms {
                return;
            }

            // The new deadline is earlier than the timer's heap entry. Invalidate that entry, and push a new
            // one.
            let stale = armed.entry;
            self.keys.remove(&stale);
        }
        self.push(key, deadline_ms);
    }

    /// Stops the timer of `key`.
    pub fn cancel(&mut self, key: &K) {
        if let Some(armed) = self.armed.remove(key) {
            self.keys.remove(&armed.entry);

            // Remove the heap entries of cancelled timers once they make up most of the heap. Otherwise the
            // heap would grow without limit when a group keeps rebalancing and no timer expires.
            if self.heap.len() > 64 && self.heap.len() > 4 * self.keys.len() {
                let keys = &self.keys;
                self.heap.retain(|Reverse((_, entry))| keys.contains_key(entry));
            }
        }
    }

    /// Releases unused capacity once most timers have ended.
    pub fn shrink(&mut self) {
        super::shrink(&mut self.armed);
        super::shrink(&mut self.keys);
        if self.heap.capacity() > 32.max(4 * self.heap.len()) {
            self.heap.shrink_to(2 * self.heap.len());
        }
    }

    /// Whether the timer of `key` is running.
    pub fn is_set(&self, key: &K) -> bool {
        self.armed.contains_key(key)
    }

    /// The running timers with their deadlines, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, i64)> {
        self.armed.iter().map(|(key, armed)| (key, armed.deadline_ms))
    }

    /// No timer is due before this time. `None` if no timer is running.
    pub fn next_ms(&mut self) -> Option<i64> {
        while let Some(Reverse((at, entry))) = self.heap.peek() {
            if self.keys.contains_key(entry) {
                return Some(*at);
            }
            self.heap.pop();
        }
        None
    }

    /// Returns one key whose deadline is at or before `now_ms`, and stops its timer.
    pub fn pop_due(&mut self, now_ms: i64) -> Option<K> {
        while self.next_ms().is_some_and(|at| at <= now_ms) {
            let Reverse((_, entry)) = self.heap.pop()?;
            let key = self.keys.remove(&entry)?;
            let deadline_ms = self.armed.get(&key)?.deadline_ms;
            if deadline_ms <= now_ms {
                self.armed.remove(&key);
                return Some(key);
            }

            // The deadline was postponed after this entry was queued, so queue the timer again.
            self.push(key, deadline_ms);
        }
        None
    }

    fn push(&mut self, key: K, deadline_ms: i64) {
        let entry = self.next_entry;
        self.next_entry += 1;
        self.heap.push(Reverse((deadline_ms, entry)));
        self.keys.insert(entry, key.clone());
        self.armed.insert(key, Armed { deadline_ms, entry, entry_ms: deadline_ms });
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn postponing_a_timer_adds_no_heap_entry() {
        let mut timers = Timers::default();
        for at in 10..1_000 {
            timers.set("a", at);
        }
        assert_eq!(timers.heap.len(), 1);
        assert_eq!(timers.next_ms(), Some(10));
        assert_eq!(timers.pop_due(998), None);
        assert_eq!(timers.next_ms(), Some(999));
        assert_eq!(timers.pop_due(999), Some("a"));
        assert_eq!(timers.next_ms(), None);
    }

    proptest! {
        #[test]
        fn timers_behave_like_a_map_of_deadlines(steps in prop::collection::vec((0u8..4, 0u8..6, 0i64..50), 0..300)) {
            let mut timers = Timers::default();
            let mut plain: BTreeMap<u8, i64> = BTreeMap::new();
            let mut now = 0;
            for (action, key, delay) in steps {
                match action {
                    0 | 1 => {
                        timers.set(key, now + delay);
                        plain.insert(key, now + delay);
                    }
                    2 => {
                        timers.cancel(&key);
                        plain.remove(&key);
                    }
                    _ => now += delay,
                }
                if let Some(next) = timers.next_ms() {
                    prop_assert!(plain.values().min().is_some_and(|at| next <= *at));
                } else {
                    prop_assert!(plain.is_empty());
                }
                let mut due = Vec::new();
                while let Some(key) = timers.pop_due(now) {
                    due.push(key);
                }
                due.sort_unstable();
                let expected: Vec<u8> = plain.iter().filter(|(_, at)| **at <= now).map(|(key, _)| *key).collect();
                plain.retain(|_, at| *at > now);
                prop_assert_eq!(due, expected);
            }
        }
    }
}
