//! Finds out from the request logs where the records of a topic come from, and who consumes them.

use std::collections::BTreeMap;

use dev::exchange::{Observation, Request};

use crate::baseline::{Baseline, COMMITS, matches, requests, subject_patterns};
use crate::fault::Kind;

/// A topic of a test, which may be the output of a consumer.
pub(super) struct Output<'a> {
    pub(super) baseline: Baseline<'a>,
    pub(super) topic: &'a str,
}

impl Output<'_> {
    fn has(&self, request: &Request, api: &str) -> bool {
        request.api == api && request.topics.keys().any(|name| matches(self.topic, name))
    }

    /// Whether a Kafka client writes to it.
    pub(super) fn is_produced(&self) -> bool {
        requests(self.baseline[0]).any(|request| self.has(request, "Produce"))
    }

    pub(super) fn is_committed(&self) -> bool {
        requests(self.baseline[0]).any(|request| COMMITS.iter().any(|api| self.has(request, api)))
    }

    /// Records that were seeded before the test began show only in the offsets of its fetches.
    pub(super) fn has_several_records(&self) -> bool {
        let written = self.baseline[0].iter().flat_map(|seen| &seen.topics);
        let written: i64 =
            written.filter(|(name, _)| matches(self.topic, name)).map(|(_, topic)| topic.records).sum();

        let mut ranges = BTreeMap::new();
        let fetches = requests(self.baseline[0]).filter(|request| request.api == "Fetch");
        for (name, offsets) in
            fetches.flat_map(|request| &request.topics).filter(|(name, _)| matches(self.topic, name))
        {
            for (partition, offset) in offsets {
                ranges.entry((name, partition)).or_insert((*offset, *offset)).1 = *offset;
            }
        }
        let fetched =
            ranges.values().fold(0, |sum: i64, (from, to)| sum.saturating_add(to.saturating_sub(*from)));
        written.max(fetched) > 1
    }

    /// The pattern of the group that must not skip its input if a fault of this kind rejects a record.
    pub(super) fn input_group(&self, kind: Kind) -> Option<String> {
        let early = || self.early_group().filter(|_| kind == Kind::RejectedAfterCommit);
        early().or_else(|| self.transactional_group()).or_else(|| self.feeding_group())
    }

    /// The group whose offsets are committed by the transactions that write to this topic.
    pub(super) fn transactional_group(&self) -> Option<String> {
        let mut all = requests(self.baseline[0]);
        let id = all.clone().find(|request| self.has(request, "Produce"))?.transactional_id.as_ref()?;
        let commit = all.find(|request| {
            request.api == "TxnOffsetCommit" && request.transactional_id.as_ref() == Some(id)
        });
        let group = commit?.group.as_ref()?;
        subject_patterns(self.baseline, "TxnOffsetCommit").into_iter().find(|pattern| matches(pattern, group))
    }

    /// A group that, in both runs, has committed all its input before the last record of this topic is
    /// produced.
    pub(super) fn early_group(&self) -> Option<String> {
        self.group_that(Self::follows_commit)
    }

    /// A group that, in both runs, commits another topic, which was fetched before the first record of this
    /// one is produced.
    fn feeding_group(&self) -> Option<String> {
        self.group_that(Self::follows_fetch)
    }

    fn group_that(&self, holds: fn(&Self, &Observation, &str) -> bool) -> Option<String> {
        let holds =
            |group: &String| self.baseline.iter().all(|run| run.iter().any(|seen| holds(self, seen, group)));
        subject_patterns(self.baseline, "OffsetCommit").into_iter().find(holds)
    }

    fn follows_commit(&self, seen: &Observation, group: &str) -> bool {
        let (mut committed, mut follows) = (BTreeMap::new(), false);
        for request in &seen.requests {
            if self.has(request, "Produce") {
                follows = !committed.is_empty();
            } else if is_commit(request, group) {
                for (topic, offsets) in &request.topics {
                    for (partition, offset) in offsets.iter().filter(|(_, offset)| **offset > 0) {
                        follows &= committed.insert((topic, partition), offset) == Some(offset);
                    }
                }
            }
        }
        follows && !committed.keys().any(|(topic, _)| matches(self.topic, topic))
    }

    fn follows_fetch(&self, seen: &Observation, group: &str) -> bool {
        let commits = seen.requests.iter().filter(|request| is_commit(request, group));
        let inputs: Vec<_> = commits
            .flat_map(|request| request.topics.keys())
            .filter(|name| !matches(self.topic, name))
            .collect();
        let mut earlier = seen.requests.iter().take_while(|request| !self.has(request, "Produce"));
        earlier
            .any(|request| request.api == "Fetch" && request.topics.keys().any(|name| inputs.contains(&name)))
    }
}

fn is_commit(request: &Request, group: &str) -> bool {
    request.api == "OffsetCommit" && request.group.as_ref().is_some_and(|id| matches(group, id))
}
