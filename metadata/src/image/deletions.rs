//! When topics were deleted, by name. Only the records of the log tell this: a snapshot does not have it.

use imbl::OrdMap;

/// The most names that are kept. Beyond it, the older half is forgotten.
const MOST_NAMES: usize = 10_000;

/// The last deletion of each name, as far as it is known. It is no part of the metadata: all values are equal, so an image
/// from a snapshot equals the one from the records.
#[derive(Clone, Debug, Default)]
pub struct Deletions(OrdMap<String, i64>);

impl Deletions {
    /// When a topic of this name was last deleted, in ms since 1970 on the controller's clock.
    pub fn last_ms(&self, name: &str) -> Option<i64> {
        self.0.get(name).copied()
    }

    pub(crate) fn note(&mut self, name: String, at_ms: i64) {
        self.0.insert(name, at_ms);
        if self.0.len() > MOST_NAMES {
            let mut all: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
            all.sort_unstable_by_key(|(_, at_ms)| *at_ms);
            self.0 = all.into_iter().skip(MOST_NAMES / 2).collect();
        }
    }
}

impl PartialEq for Deletions {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_deletions_are_forgotten() {
        let mut deletions = Deletions::default();
        (0..=MOST_NAMES as i64).for_each(|at| deletions.note(at.to_string(), at));
        assert_eq!(
            ["4999", "5000", "10000"].map(|name| deletions.last_ms(name)),
            [None, Some(5_000), Some(10_000)]
        );
    }
}
