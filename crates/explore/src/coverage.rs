//! Lists what an exploration has not covered, and how to cover it.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use dev::exchange::WHOLE_COMMAND;
use serde::Serialize;

use crate::baseline::{Baseline, matches, requests, subject_patterns};
use crate::fault::Kind;
use crate::options::Options;
use crate::search::Search;
use crate::verdict::Verdict;

/// How many topics a gap names.
const MAX_NAMED: usize = 3;

#[derive(Debug, Serialize)]
pub(crate) struct Gap {
    /// The names of faults, or a description.
    pub(crate) what: String,
    pub(crate) remedy: String,
}

pub(crate) fn gaps(search: &Search<'_>, options: &Options) -> Vec<Gap> {
    let gap = |what: &str, remedy: &str| Gap { what: what.to_owned(), remedy: remedy.to_owned() };
    if options.replay.is_some() {
        return vec![gap("all other faults", "run without --replay")];
    }

    let unreplicated = unreplicated_topics(search, options).filter(|_| options.selects(Kind::LeaderLoss));
    let mut by_remedy = BTreeMap::<_, Vec<_>>::new();
    for kind in
        Kind::value_variants().iter().filter(|kind| **kind != Kind::LeaderLoss || unreplicated.is_none())
    {
        if let Some(remedy) = remedy(*kind, search, options) {
            by_remedy.entry(remedy).or_default().push(kind.name());
        }
    }

    let mut gaps = Vec::from_iter(unreplicated.map(|topics| {
        gap(
            &format!("leader-loss for {topics}"),
            "use a cluster of several brokers, and give each topic at least two replicas",
        )
    }));
    gaps.extend(by_remedy.into_iter().map(|(remedy, kinds)| gap(&kinds.join(", "), &remedy)));

    let merged = BTreeSet::from_iter(search.tests.values().flat_map(|test| merged_topics(test.baseline)));
    if !merged.is_empty() {
        gaps.push(gap(
            &format!("each of the topics that count as {}", name_list(merged.iter())),
            "put a different fixed word before the random part of each name",
        ));
    }

    let excluded = options.exclusions().join(" ");
    if !excluded.is_empty() {
        gaps.push(gap("the excluded clients, topics and groups", &format!("run without {excluded}")));
    }
    gaps.push(gap(
        "malformed records, crashes of the application, failures of its other services, and long outages",
        "write tests for them",
    ));
    gaps
}

/// What to do if no test has had a fault of this kind.
fn remedy(kind: Kind, search: &Search<'_>, options: &Options) -> Option<String> {
    let faults = search.tests.values().flat_map(|test| &test.done).filter(|(fault, ..)| fault.kind == kind);
    let verdicts: Vec<_> = faults.map(|(_, verdict, _)| *verdict).collect();
    let has_one_broker =
        search.tests.values().flat_map(|test| test.baseline[0]).all(|seen| seen.nodes.len() < 2);
    let is_whole_command = search.tests.keys().all(|name| *name == WHOLE_COMMAND);

    Some(match kind {
        _ if verdicts.iter().any(|verdict| *verdict != Verdict::NotTried) => return None,
        _ if !verdicts.is_empty() => "see \"Not tried\" above".to_owned(),
        _ if !options.selects(kind) => "name them in --faults".to_owned(),
        Kind::RejectedAfterCommit if is_whole_command && options.faults.is_empty() => {
            "name them in --faults".to_owned()
        }
        Kind::BootstrapDown if has_one_broker => "use a cluster of several brokers".to_owned(),
        _ if options.exclusions().is_empty() => format!("add a test that {}", kind.needed_test()),
        _ => format!("exclude less, or add a test that {}", kind.needed_test()),
    })
}

/// The topics that the application writes to, and whose leader cannot be lost without losing the partition.
fn unreplicated_topics(search: &Search<'_>, options: &Options) -> Option<String> {
    let mut topics = BTreeSet::new();
    for seen in search.tests.values().flat_map(|test| test.baseline[0]) {
        let writes = requests(std::slice::from_ref(seen))
            .filter(|request| request.api == "Produce" && !options.ignores(request));
        let is_replicated = |name: &String| {
            seen.nodes.len() > 1 && seen.topics.get(name).is_none_or(|topic| topic.is_replicated)
        };
        topics.extend(writes.flat_map(|request| request.topics.keys()).filter(|name| !is_replicated(name)));
    }
    (!topics.is_empty()).then(|| name_list(topics.into_iter()))
}

/// The patterns that stand for several written topics. A fault hits only one of them, which may be the test's input.
fn merged_topics(baseline: Baseline<'_>) -> BTreeSet<String> {
    let writes = requests(baseline[0]).filter(|request| request.api == "Produce");
    let topics = BTreeSet::from_iter(writes.flat_map(|request| request.topics.keys()));

    let mut patterns = subject_patterns(baseline, "Produce");
    let random = Vec::from_iter(topics.into_iter().filter(|name| !patterns.contains(*name)));
    patterns.retain(|pattern| random.iter().filter(|name| matches(pattern, name)).count() > 1);
    patterns
}

/// The first names in quotes, and the number of the others.
pub(crate) fn name_list<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let others = names.len().saturating_sub(MAX_NAMED);
    let first = names.take(MAX_NAMED).map(|name| format!("\"{name}\"")).collect::<Vec<_>>().join(", ");
    if others == 0 { first } else { format!("{first} and {others} more") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{observation, produce};

    #[test]
    fn random_topics_with_one_prefix_are_a_gap() {
        let run = |names: [&str; 3]| [observation(&names.map(produce))];
        let merged = merged_topics([&run(["a-1", "a-2", "b-3"]), &run(["a-4", "a-5", "b-6"])]);
        assert_eq!(merged, ["a-*".to_owned()].into());
    }
}
