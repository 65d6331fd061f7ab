//! The two runs of a test without faults, and the names that they have in common.
//!
//! A name that differs between the runs is random, and becomes a prefix.

use std::collections::BTreeSet;

use dev::exchange::{Observation, Request};

/// The APIs that commit offsets.
pub(crate) const COMMITS: [&str; 2] = ["OffsetCommit", "TxnOffsetCommit"];

/// The observations of each run. A test has several if it resets its cluster or uses more than one.
pub(crate) type Baseline<'a> = [&'a [Observation]; 2];

pub(crate) fn requests(run: &[Observation]) -> impl Iterator<Item = &Request> + Clone {
    run.iter().flat_map(|seen| &seen.requests)
}

/// The names by which a rule selects a request.
pub(crate) fn subjects(request: &Request) -> Vec<&str> {
    match request.api.as_str() {
        "Produce" | "Fetch" => request.topics.keys().map(String::as_str).collect(),
        "EndTxn" => request.transactional_id.as_deref().into_iter().collect(),
        _ => vec![request.group.as_deref().unwrap_or_default()],
    }
}

/// Patterns for the subjects of an API's requests.
pub(crate) fn subject_patterns(baseline: Baseline<'_>, api: &str) -> BTreeSet<String> {
    patterns(
        baseline.map(|run| requests(run).filter(|request| request.api == api).flat_map(subjects).collect()),
    )
}

/// Patterns that stand for the same things in every run.
pub(crate) fn patterns([first, second]: [BTreeSet<&str>; 2]) -> BTreeSet<String> {
    let pattern = |name: &&str| match second.contains(name) && !name.contains('*') {
        true => Some((*name).to_owned()),
        false => second.difference(&first).map(|other| shared_prefix(name, other)).max_by_key(String::len),
    };
    first.iter().filter_map(pattern).collect()
}

/// A pattern for both names. It ends with their last common word before any digit, because two timestamps or
/// random strings often begin alike.
pub(crate) fn shared_prefix(one: &str, other: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric();
    let words = one.split_inclusive(is_separator).zip(other.split_inclusive(is_separator));
    let shared = words.take_while(|(a, b)| a == b && !a.contains(|c: char| c.is_ascii_digit() || c == '*'));
    shared.map(|(word, _)| word).chain(["*"]).collect()
}

/// Whether a name matches a pattern, as in a rule.
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

pub(crate) fn matches_any(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, name))
}

/// Whether a Produce request of `seen` has written a batch without a producer id.
pub(crate) fn lacks_idempotence(seen: &Observation, request: &Request) -> bool {
    let has_plain_batch = |topic: &String, batch| {
        seen.topics.get(topic).is_some_and(|written| written.without_idempotence.contains(&batch))
    };
    request.api == "Produce"
        && request.topics.iter().any(|(topic, offsets)| {
            offsets.iter().any(|(partition, offset)| has_plain_batch(topic, (*partition, *offset)))
        })
}
