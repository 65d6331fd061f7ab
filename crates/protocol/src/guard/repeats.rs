//! Limits how often one request may name the same thing, if each time costs a whole response.

use std::collections::HashSet;
use std::hash::Hash;

/// Number of repeats that are answered like any other name, as in Kafka.
pub const MAX_REPEATS: usize = 100;

/// The names in a request so far.
#[derive(Debug)]
pub struct Repeats<K> {
    seen: HashSet<K>,
    left: usize,
}

impl<K: Hash + Eq> Default for Repeats<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Hash + Eq> Repeats<K> {
    /// Begins a request without names.
    pub fn new() -> Self {
        Self { seen: HashSet::new(), left: MAX_REPEATS }
    }

    /// Whether `key` should be answered: it is new, or the request has few repeats so far.
    pub fn allow(&mut self, key: K) -> bool {
        if self.seen.insert(key) {
            return true;
        }
        let allowed = self.left > 0;
        self.left = self.left.saturating_sub(1);
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name that has not occurred yet is still allowed after the limit is reached.
    #[test]
    fn request_may_repeat_a_name_only_a_limited_number_of_times() {
        let mut repeats = Repeats::new();
        assert!(repeats.allow(0));
        assert_eq!((0..1000).filter(|_| repeats.allow(0)).count(), MAX_REPEATS);
        assert!(repeats.allow(1));
    }
}
