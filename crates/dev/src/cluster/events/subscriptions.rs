//! Remembers the subscribed topics of members that have left a group, because the coordinator forgets them.
//!
//! Without these topics, a group whose consumer crashes before its first commit would show no lag.

use std::collections::{BTreeMap, BTreeSet};

use broker::group::GroupChange;

/// The maximum number of groups to remember. Beyond that, the least recently changed groups are forgotten.
const MAX_GROUPS: usize = 10_000;

#[derive(Clone, Default)]
pub(in crate::cluster) struct Subscriptions {
    groups: BTreeMap<String, Topics>,
    changes: u64,
}

#[derive(Clone, Default)]
struct Topics {
    current: Vec<String>,
    former: BTreeSet<String>,
    last_change: u64,
}

impl Subscriptions {
    /// Records a change of a group's members. `current` lists the topics that the group subscribes to after
    /// the change. A join clears the topics remembered from departed members, because tests often reuse a
    /// group id for other topics.
    pub(super) fn record(&mut self, group: &str, changes: &[GroupChange<'_>], current: Vec<String>) {
        self.changes += 1;
        let topics = self.groups.entry(group.to_owned()).or_default();
        topics.last_change = self.changes;

        let before = std::mem::replace(&mut topics.current, current);
        if changes.iter().any(|change| matches!(change, GroupChange::Joined { .. })) {
            topics.former.clear();
        } else if changes.iter().any(|change| matches!(change, GroupChange::Left { .. })) {
            // Remember every topic that the group subscribed to before the leave, not only those that are now
            // missing from `current`. This matters for a static member: its topics stay in `current` until
            // its session expires, and this method is not called at that time. So this is the only chance to
            // remember them.
            topics.former.extend(before);
        }

        if self.groups.len() > MAX_GROUPS {
            let oldest_retained = self.changes - MAX_GROUPS as u64 / 2;
            self.groups.retain(|_, topics| topics.last_change >= oldest_retained);
        }
    }

    pub(super) fn former(&self, group: &str) -> BTreeSet<String> {
        self.groups.get(group).map(|topics| topics.former.clone()).unwrap_or_default()
    }

    pub(super) fn forget_former(&mut self, group: &str, topic: &str) {
        if let Some(topics) = self.groups.get_mut(group) {
            topics.former.remove(topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOINED: [GroupChange<'_>; 1] = [GroupChange::Joined { member: "m", client: "c" }];
    const LEFT: [GroupChange<'_>; 1] = [GroupChange::Left { member: "m", client: "c" }];

    #[test]
    fn topics_are_remembered_from_a_leave_until_the_next_join() {
        let mut subscriptions = Subscriptions::default();
        for (changes, current, former) in [
            (JOINED, &["a"][..], &[][..]),
            ([GroupChange::Rebalance], &["b"], &[]),
            (JOINED, &["b", "c"], &[]),
            (LEFT, &["c"], &["b", "c"]),
            (LEFT, &[], &["b", "c"]),
            (JOINED, &["d"], &[]),
        ] {
            subscriptions.record("g", &changes, current.iter().map(|topic| (*topic).to_owned()).collect());
            assert_eq!(Vec::from_iter(subscriptions.former("g")), former);
        }
    }
}
