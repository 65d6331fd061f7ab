//! The recently changed topics, which let a group skip metadata changes that do not affect it.
//!
//! Invariant: no change is missed. A group checks all its topics if it is new, or if changes that it has not
//! seen were already dropped from the list.

use std::sync::Arc;

/// The minimum number of recent changes that are kept.
const MIN_RETAINED_CHANGES: usize = 4_096;

/// The most recent topic changes.
pub(super) struct TopicChanges {
    /// The names of the topics, the newest last.
    recent: Vec<Arc<str>>,
    /// The total number of changes, including those that were dropped from `recent`.
    count: usize,
    /// The metadata offset of the last change.
    offset: i64,
}

/// The position of one group in the list of changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Followed {
    count: Option<usize>,
    /// A metadata offset at or after the last change to any of the group's topics.
    offset: i64,
}

impl TopicChanges {
    pub(super) fn new() -> Self {
        Self { recent: Vec::new(), count: 0, offset: -1 }
    }

    /// Records that these topics were changed or deleted at this metadata offset.
    pub(super) fn record<'a>(&mut self, topics: impl Iterator<Item = &'a str>, offset: i64) {
        for topic in topics {
            if self.recent.len() == 2 * MIN_RETAINED_CHANGES {
                self.recent.drain(..MIN_RETAINED_CHANGES);
            }
            self.recent.push(topic.into());
            self.count = self.count.wrapping_add(1);
            self.offset = offset;
        }
    }

    /// Brings one group up to date with the list of changes. Returns a metadata offset at or after the last
    /// change to any of its topics.
    ///
    /// `matters` is called with the topics that have changed since the group's previous call, and returns
    /// whether the group depends on any of them.
    pub(super) fn follow(&self, followed: &mut Followed, matters: impl FnOnce(&[Arc<str>]) -> bool) -> i64 {
        let missed = followed.count.replace(self.count).map(|count| self.count.wrapping_sub(count));

        // `first` is the index of the first change that the group has not seen. It is `None` if the group is
        // new, or if that change was already dropped. The group must then assume that its topics have
        // changed.
        let first = missed.and_then(|missed| self.recent.len().checked_sub(missed));
        if missed != Some(0) && first.is_none_or(|first| matters(&self.recent[first..])) {
            followed.offset = self.offset;
        }
        followed.offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It rechecks its topics if one of them changed, or if it is so far behind that it may have missed a
    /// change.
    #[test]
    fn group_ignores_changes_to_unrelated_topics() {
        let (mut changes, mut followed) = (TopicChanges::new(), Followed::default());
        let mut seen = 0;
        let mut follow = |changes: &TopicChanges| {
            changes.follow(&mut followed, |topics| {
                seen += topics.len();
                topics.contains(&"mine".into())
            })
        };
        changes.record(["other"].into_iter(), 1);
        assert_eq!(follow(&changes), 1, "the group is new");
        changes.record(["other", "another"].into_iter(), 2);
        assert_eq!([follow(&changes), follow(&changes)], [1, 1]);
        changes.record(["mine", "other"].into_iter(), 3);
        assert_eq!([follow(&changes), follow(&changes)], [3, 3]);
        changes.record(std::iter::repeat_n("other", 3 * MIN_RETAINED_CHANGES), 4);
        assert_eq!(follow(&changes), 4, "the group has missed too much");
        assert!(seen == 4 && changes.recent.len() <= 2 * MIN_RETAINED_CHANGES);
    }
}
