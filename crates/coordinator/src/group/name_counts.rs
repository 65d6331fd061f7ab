//! Reference counts for the topics, patterns or protocols that a group's members use.
//!
//! Invariant: no count is 0.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

/// The number of members for each name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NameCounts(BTreeMap<Arc<str>, usize>);

impl Deref for NameCounts {
    type Target = BTreeMap<Arc<str>, usize>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl NameCounts {
    /// Counts the names of one more member.
    pub(super) fn add<'a>(&mut self, names: impl IntoIterator<Item = &'a Arc<str>>) {
        for name in names {
            *self.0.entry(name.clone()).or_default() += 1;
        }
    }

    /// Reverses [`NameCounts::add`].
    pub(super) fn remove<'a>(&mut self, names: impl IntoIterator<Item = &'a Arc<str>>) {
        for name in names {
            match self.0.get_mut(name) {
                Some(members) if *members > 1 => *members -= 1,
                _ => drop(self.0.remove(name)),
            }
        }
    }

    /// Whether several members use the name, so that it remains when one of them leaves.
    pub(super) fn is_shared(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|members| *members > 1)
    }
}
