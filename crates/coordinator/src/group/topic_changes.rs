//! The recently changed topics, which let a group skip metadata changes that do not affect it.
//!
//! Invariant: a group checks all its topics if it is new, or has missed more changes than are kept.

use std::sync::Arc;

/// The number of changes that are kept at least.
const MIN_CHANGES_KEPT: usize = 4_096;

/// The last changes of topics.
pub(super) struct TopicChanges {
    /// The names of the topics, the newest last.
    recent: Vec<Arc<str>>,
    /// The number of changes since the start.
    count: usize,
    /// The offset of the metadata with the last change.
    offset: i64,
}

/// How far one group has followed the changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Followed {
    count: Option<usize>,
    /// The offset of metadata that has all changes of the group's topics.
    offset: i64,
}

impl TopicChanges {
    pub(super) fn new() -> Self {
        Self { recent: Vec::new(), count: 0, offset: -1 }
    }

    /// The metadata with this offset has changed or deleted these topics.
    pub(super) fn note<'a>(&mut self, topics: impl Iterator<Item = &'a str>, offset: i64) {
        for topic in topics {
            if self.recent.len() == 2 * MIN_CHANGES_KEPT {
                self.recent.drain(..MIN_CHANGES_KEPT);
            }
            self.recent.push(topic.into());
            (self.count, self.offset) = (self.count.wrapping_add(1), offset);
        }
    }

    /// The offset of metadata that has all changes of a group's topics. `matters` gets the topics that have changed since the
    /// last call for this group.
    pub(super) fn follow(&self, followed: &mut Followed, matters: impl FnOnce(&[Arc<str>]) -> bool) -> i64 {
        let missed = followed.count.replace(self.count).map(|count| self.count.wrapping_sub(count));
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

    #[test]
    fn a_group_sees_each_change_once_and_looks_again_in_doubt() {
        let (mut changes, mut followed) = (TopicChanges::new(), Followed::default());
        let mut seen = 0;
        let mut follow = |changes: &TopicChanges| {
            changes.follow(&mut followed, |topics| {
                seen += topics.len();
                topics.contains(&"mine".into())
            })
        };
        changes.note(["other"].into_iter(), 1);
        assert_eq!(follow(&changes), 1, "the group is new");
        changes.note(["other", "another"].into_iter(), 2);
        assert_eq!([follow(&changes), follow(&changes)], [1, 1]);
        changes.note(["mine", "other"].into_iter(), 3);
        assert_eq!([follow(&changes), follow(&changes)], [3, 3]);
        changes.note(std::iter::repeat_n("other", 3 * MIN_CHANGES_KEPT), 4);
        assert_eq!(follow(&changes), 4, "the group has missed too much");
        assert!(seen == 4 && changes.recent.len() <= 2 * MIN_CHANGES_KEPT);
    }
}
