//! The file of accepted findings.
//!
//! An entry leaves out what unrelated edits or timing change: the position of the request, client ids,
//! numbers of records and the random part of names.
//!
//! Invariant: an entry covers a finding only if it lists every harm of that finding.

use std::collections::BTreeSet;

use dev::When;
use serde::{Deserialize, Serialize};

use crate::fault::{Fault, Kind};
use crate::harm::Harm;
use crate::verdict::{Evidence, Verdict};

/// A finding in the form in which the file has it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    pub(crate) test: String,
    pub(crate) fault: Kind,
    /// The API, and its topic, group or transactional id.
    pub(crate) request: String,
    pub(crate) verdict: Verdict,
    effects: BTreeSet<String>,
    /// For the user to fill in.
    #[serde(default)]
    reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Accepted {
    #[serde(rename = "accepted")]
    pub(crate) entries: BTreeSet<Entry>,
    /// The tests that `--strict` allows to stay unexplored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unexplored: BTreeSet<UnexploredTest>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct UnexploredTest {
    test: String,
    #[serde(default)]
    reason: String,
}

impl Entry {
    pub(crate) fn new(test: &str, fault: &Fault, verdict: Verdict, evidence: &Evidence) -> Self {
        let When { api, topic, group, transactional_id, .. } = &fault.rule.when;
        let parts = [api, topic, group, transactional_id].into_iter().flatten().map(String::as_str);
        Self {
            test: test.to_owned(),
            fault: fault.kind,
            request: Vec::from_iter(parts).join(" "),
            verdict,
            effects: evidence.harms.iter().map(Harm::to_string).collect(),
            reason: String::new(),
        }
    }

    pub(crate) fn has_same_fault(&self, other: &Self) -> bool {
        (&self.test, self.fault) == (&other.test, other.fault) && stands_for(&self.request, &other.request)
    }

    pub(crate) fn covers(&self, found: &Self) -> bool {
        // A redelivery is normal in Kafka, and whether the cluster sees it depends on timing.
        let redelivered = Harm::Redelivered.to_string();
        let is_listed = |effect: &String| self.effects.iter().any(|listed| stands_for(listed, effect));
        let has_new_effect = found.effects.iter().any(|effect| !is_listed(effect) && *effect != redelivered);

        // A test that fails without any of the accepted effects fails for another reason.
        let has_other_cause = found.verdict == Verdict::Failed
            && !self.effects.is_empty()
            && !found.effects.iter().any(is_listed);

        self.has_same_fault(found)
            && found.verdict.needs_acceptance()
            && [found.verdict, Verdict::Failed].contains(&self.verdict)
            && !has_new_effect
            && !has_other_cause
    }
}

/// A user can replace the end of a name with `**`, if it has a part such as a job's id. A single `*` stands
/// only for itself, because it marks the random part of one topic's name.
fn stands_for(listed: &str, found: &str) -> bool {
    listed.strip_suffix("**").map_or(listed == found, |start| found.starts_with(start))
}

impl Accepted {
    pub(crate) fn parse(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    pub(crate) fn covers(&self, found: &Entry) -> bool {
        self.entries.iter().any(|entry| entry.covers(found))
    }

    pub(crate) fn allows_unexplored(&self, test: &str) -> bool {
        self.unexplored.iter().any(|listed| stands_for(&listed.test, test))
    }

    /// The entries that stand for none of these unexplored tests.
    pub(crate) fn unneeded_unexplored(&self, tests: &[&String]) -> Vec<String> {
        let listed = self.unexplored.iter().map(|listed| &listed.test);
        listed.filter(|listed| !tests.iter().any(|test| stands_for(listed, test))).cloned().collect()
    }

    pub(crate) fn add_unexplored(&mut self, test: &str, reason: &str) {
        if !self.allows_unexplored(test) {
            self.unexplored.insert(UnexploredTest { test: test.to_owned(), reason: reason.to_owned() });
        }
    }

    /// Nothing is removed, because a finding that depends on timing does not occur in every exploration.
    pub(crate) fn add(&mut self, found: Entry) {
        if found.verdict.needs_acceptance() && !self.covers(&found) {
            self.entries.insert(found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(verdict: Verdict, harms: &[Harm]) -> Entry {
        Entry {
            test: "a".to_owned(),
            fault: Kind::MemberRemoved,
            request: "OffsetCommit billing".to_owned(),
            verdict,
            effects: harms.iter().map(Harm::to_string).collect(),
            reason: String::new(),
        }
    }

    #[test]
    fn an_entry_covers_no_other_or_worse_effect() {
        let duplicated = |topic: &str| Harm::Duplicated(topic.to_owned());
        let accepted = entry(Verdict::Failed, &[duplicated("out")]);
        for (harms, is_covered) in [
            (vec![duplicated("out")], true),
            (vec![duplicated("out"), Harm::Redelivered], true),
            (vec![duplicated("payments")], false),
            (vec![duplicated("out"), Harm::Stalled], false),
            (vec![], false),
        ] {
            assert_eq!(accepted.covers(&entry(Verdict::Failed, &harms)), is_covered, "{harms:?}");
        }
        assert!(!accepted.covers(&Entry { fault: Kind::Rebalance, ..accepted.clone() }));
        assert!(!accepted.covers(&Entry { test: "b".to_owned(), ..accepted.clone() }));
    }

    #[test]
    fn an_accepted_early_end_does_not_cover_a_failure() {
        let [early, failed] =
            [Verdict::EndedEarly, Verdict::Failed].map(|verdict| entry(verdict, &[Harm::Unfinished]));
        assert!(early.covers(&early) && failed.covers(&early) && !early.covers(&failed));
    }

    #[test]
    fn only_two_asterisks_match_other_names() {
        assert!(
            stands_for("Produce orders-**", "Produce orders-7")
                && !stands_for("Produce *", "Produce payments")
        );
    }
}
