//! The classic groups of a shard.
//!
//! Invariant: `counts` has the number of groups in each state, which is why all changes to a group go through
//! this module.

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::Arc;

use crate::runtime::shrink;

use super::super::classic::{ClassicGroup, State};

/// All classic groups, by their ids.
#[derive(Default)]
pub(super) struct ClassicGroups {
    groups: HashMap<Arc<str>, ClassicGroup>,
    /// The number of groups in each state, indexed by `State as usize`.
    counts: [u64; 4],
}

impl Deref for ClassicGroups {
    type Target = HashMap<Arc<str>, ClassicGroup>;

    fn deref(&self) -> &Self::Target {
        &self.groups
    }
}

impl ClassicGroups {
    /// Adds a group, or replaces the one with its id.
    pub(super) fn insert(&mut self, id: Arc<str>, group: ClassicGroup) {
        self.counts[group.state() as usize] += 1;
        if let Some(before) = self.groups.insert(id, group) {
            self.counts[before.state() as usize] -= 1;
        }
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<ClassicGroup> {
        self.groups.remove(id).inspect(|group| self.counts[group.state() as usize] -= 1)
    }

    /// Runs `change` on a group, and keeps the counts up to date. `None` if the group does not exist.
    pub(super) fn change<R>(&mut self, id: &str, change: impl FnOnce(&mut ClassicGroup) -> R) -> Option<R> {
        let group = self.groups.get_mut(id)?;
        self.counts[group.state() as usize] -= 1;
        let result = change(group);
        self.counts[group.state() as usize] += 1;
        Some(result)
    }

    /// The number of groups in each state.
    pub(super) fn counts(&self) -> [(&'static str, u64); 4] {
        let states = [State::Empty, State::PreparingRebalance, State::CompletingRebalance, State::Stable];
        states.map(|state| (state.name(), self.counts[state as usize]))
    }

    /// Shrinks the map if most groups have been removed.
    pub(super) fn shrink(&mut self) {
        shrink(&mut self.groups);
    }

    pub(super) fn into_groups(self) -> impl Iterator<Item = ClassicGroup> {
        self.groups.into_values()
    }
}
