//! A map from literal and prefixed resource patterns to values.

use std::collections::BTreeSet;

use protocol::acl::{PatternType, WILDCARD};

use super::shared_map::SharedMap;

/// A map whose keys are literal resource names or resource name prefixes.
#[derive(Clone, Debug)]
pub(super) struct Patterns<T> {
    literal: SharedMap<T>,
    prefixed: SharedMap<T>,
    /// The distinct lengths of the keys in `prefixed`. A lookup tries only prefixes of these lengths.
    lengths: BTreeSet<usize>,
}

impl<T> Default for Patterns<T> {
    fn default() -> Self {
        Self { literal: SharedMap::default(), prefixed: SharedMap::default(), lengths: BTreeSet::new() }
    }
}

impl<T: Clone + Default> Patterns<T> {
    /// The value for a pattern. Inserts the default if there is none.
    pub(super) fn entry(&mut self, pattern: PatternType, name: &str) -> &mut T {
        let name = name.as_bytes();
        match pattern {
            PatternType::Literal => self.literal.entry(name),
            PatternType::Prefixed => {
                self.lengths.insert(name.len());
                self.prefixed.entry(name)
            }
        }
    }
}

impl<T> Patterns<T> {
    /// Calls `found` with the value of each pattern that matches this resource name.
    pub(super) fn each_that_names<'a>(&'a self, name: &str, mut found: impl FnMut(&'a T)) {
        let name = name.as_bytes();
        let wildcard = Some(WILDCARD.as_bytes()).filter(|wildcard| *wildcard != name);
        [Some(name), wildcard]
            .into_iter()
            .flatten()
            .filter_map(|name| self.literal.get(name))
            .for_each(&mut found);
        let prefixes = self.lengths.range(..=name.len()).map(|length| &name[..*length]);
        prefixes.filter_map(|prefix| self.prefixed.get(prefix)).for_each(found);
    }

    /// Calls `found` with each pattern.
    pub(super) fn each<'a>(&'a self, mut found: impl FnMut(PatternType, &'a [u8], &'a T)) {
        self.literal.iter().for_each(|(name, value)| found(PatternType::Literal, name, value));
        self.prefixed.iter().for_each(|(name, value)| found(PatternType::Prefixed, name, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefixed_pattern_that_matches_a_resource_name_is_found() {
        let mut patterns = Patterns::<&str>::default();
        for prefix in ["a", "ab", "abc", "abd", "b", "ac", "aa", "é"] {
            *patterns.entry(PatternType::Prefixed, prefix) = prefix;
        }
        let find = |name| {
            let mut found = Vec::new();
            patterns.each_that_names(name, |prefix| found.push(*prefix));
            found
        };
        assert_eq!(find("abcd"), ["a", "ab", "abc"]);
        assert_eq!(find("abx"), ["a", "ab"]);
        assert_eq!(find("a"), ["a"]);
        assert_eq!(find("è"), [""; 0], "the two letters share a byte");
        assert_eq!(find("c"), [""; 0]);
    }
}
