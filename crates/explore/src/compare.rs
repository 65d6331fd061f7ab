//! Compares what a test did under a fault with what it does without one.
//!
//! Names and contents may be random, so this compares totals, and uses names only to describe a difference.

use std::collections::BTreeMap;

use steering::exchange::{Observation, Progress, Written};

use crate::fault::matches;
use crate::plan::Baseline;

/// The differences from the baseline, in words.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Effects {
    pub(crate) duplicated: Option<String>,
    pub(crate) missing: Option<String>,
    pub(crate) left_open: Option<String>,
    pub(crate) redelivered: Option<String>,
}

impl Effects {
    pub(crate) fn new(baseline: Baseline<'_>, run: &[Observation]) -> Self {
        // The cluster was killed, or the test ended early.
        if run.len() < baseline[0].len() {
            return Self::default();
        }
        let duplicates = excess(baseline, run, |topic| topic.duplicates);
        let missing = excess(baseline, run, |topic| topic.duplicates - topic.records);
        let open = excess(baseline, run, |topic| topic.has_open_transaction.into());
        let records =
            |count| if count == 1 { "1 record is".to_owned() } else { format!("{count} records are") };
        Self {
            duplicated: duplicates
                .map(|(count, topics)| format!("{} duplicated in {topics}", records(count))),
            missing: missing.map(|(count, topics)| format!("{} missing from {topics}", records(count))),
            left_open: open.map(|(_, topics)| format!("a transaction is left open in {topics}")),
            redelivered: redelivery(run).filter(|_| baseline.iter().all(|run| redelivery(run).is_none())),
        }
    }

    /// Whether a passing test deserves a warning. A redelivery alone is normal in Kafka.
    pub(crate) fn is_harmful(&self) -> bool {
        self.duplicated.is_some() || self.missing.is_some() || self.left_open.is_some()
    }

    pub(crate) fn has_repeated_work(&self) -> bool {
        self.duplicated.is_some() || self.redelivered.is_some()
    }

    pub(crate) fn into_list(self) -> Vec<String> {
        [self.redelivered, self.duplicated, self.missing, self.left_open].into_iter().flatten().collect()
    }
}

/// By how much a total exceeds that of the baseline, and in which topics. `None` if it varies even without faults.
fn excess(
    baseline: Baseline<'_>,
    run: &[Observation],
    measure: fn(&Written) -> i64,
) -> Option<(i64, String)> {
    let [first, second, now] = [baseline[0], baseline[1], run].map(|run| {
        let mut sums = BTreeMap::<&str, i64>::new();
        for (name, topic) in run.iter().flat_map(|seen| &seen.topics) {
            *sums.entry(name).or_default() += measure(topic);
        }
        sums
    });
    let [usual, again, total] = [&first, &second, &now].map(|sums| sums.values().sum::<i64>());
    let changed = now.iter().filter(|(name, sum)| *sum > first.get(*name).unwrap_or(&0));
    let names: Vec<String> = changed.map(|(name, _)| format!("\"{name}\"")).collect();
    let names = if names.is_empty() { "the test's topics".to_owned() } else { names.join(", ") };
    (usual == again && total > usual).then_some((total - usual, names))
}

/// Finds a fetch below an offset that its client had already reached.
fn redelivery(run: &[Observation]) -> Option<String> {
    run.iter().find_map(|seen| {
        let mut reached = BTreeMap::new();
        for request in
            seen.requests.iter().filter(|request| matches!(&*request.api, "Fetch" | "OffsetCommit"))
        {
            for (topic, offsets) in &request.topics {
                for (partition, offset) in offsets {
                    let end = reached.entry((&request.client, topic, partition)).or_insert(*offset);
                    if request.api == "Fetch" && *offset < *end {
                        return Some(format!("{topic}-{partition} was delivered again from offset {offset}"));
                    }
                    *end = (*end).max(*offset);
                }
            }
        }
        None
    })
}

/// Whether a group has committed as much as it does without faults.
pub(crate) fn has_committed_all(baseline: Baseline<'_>, run: &[Observation], group: &str) -> bool {
    let sum = |run: &[Observation]| -> i64 {
        run.iter()
            .flat_map(|seen| &seen.committed)
            .filter(|(id, _)| matches(group, id))
            .map(|(_, sum)| sum)
            .sum()
    };
    baseline.iter().all(|usual| sum(run) >= sum(usual))
}

/// The least work that any cluster saw of the test without faults.
pub(crate) fn least_progress(baseline: Baseline<'_>) -> Progress {
    let least = |a: Progress, b: Progress| Progress {
        records: a.records.min(b.records),
        committed: a.committed.min(b.committed),
    };
    baseline.into_iter().flatten().map(Observation::progress).reduce(least).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{commit, observation, orders, request};

    fn effects(usual: &Observation, now: Observation) -> Vec<String> {
        Effects::new([std::slice::from_ref(usual); 2], &[now]).into_list()
    }

    #[test]
    fn only_differences_from_the_run_without_faults_are_reported() {
        let usual = orders(3, 1);
        assert!(effects(&usual, orders(3, 1)).is_empty());
        assert_eq!(effects(&usual, orders(5, 3)), ["2 records are duplicated in \"orders\""]);
        assert_eq!(effects(&usual, orders(2, 1)), ["1 record is missing from \"orders\""]);
        let mut open = usual.clone();
        open.topics.get_mut("orders").unwrap().has_open_transaction = true;
        assert_eq!(effects(&usual, open), ["a transaction is left open in \"orders\""]);
    }

    /// A count is unreliable if it is unknown, or if it differs between the two runs without faults.
    #[test]
    fn unreliable_record_counts_are_not_reported() {
        assert_eq!(Effects::new([&[orders(8, 0)], &[orders(9, 0)]], &[orders(7, 0)]), Effects::default());
        assert_eq!(Effects::new([&[orders(8, 0)], &[orders(8, 0)]], &[]), Effects::default());
    }

    #[test]
    fn fetch_below_the_committed_offset_is_reported_as_a_redelivery() {
        let log = [request("Fetch", "in", 0), commit("in", 2), request("Fetch", "in", 0)];
        assert_eq!(
            effects(&observation(&log[..2]), observation(&log)),
            ["in-0 was delivered again from offset 0"]
        );
        assert!(effects(&observation(&log), observation(&log)).is_empty());
    }
}
