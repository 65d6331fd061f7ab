//! Compares what a test did under a fault with what it does without one.
//!
//! Contents may be random, so this compares numbers. A topic or group counts only if both runs without faults
//! agree on it.

mod skipped;

use std::collections::{BTreeMap, BTreeSet};

use dev::exchange::{Consumed, Observation, Progress, Written};

use crate::baseline::{Baseline, matches, patterns, shared_prefix};
use crate::harm::Harm;

/// The differences from the baseline, in words.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Effects {
    pub(crate) duplicated: Option<Records>,
    /// Records beyond those of the baseline that equal no other, such as copies with a new id.
    pub(crate) added: Option<Records>,
    pub(crate) missing: Option<Records>,
    /// Records that some topics lack, while others have as many more. They may have taken another route, or
    /// be lost.
    rerouted: Option<Records>,
    /// Whether a topic that stays empty without faults has got records.
    pub(crate) has_dead_letters: bool,
    pub(crate) left_open: Option<String>,
    pub(crate) redelivered: Option<String>,
    /// A consumer has passed over records. It may have processed them all the same, so only a failed test has
    /// this.
    pub(crate) skipped: Option<String>,
    /// A group whose consumers were running has not got back to its commits or members.
    pub(crate) stalled: Option<String>,
    /// The test has stopped a group's consumers before they could commit again.
    pub(crate) unfinished: Option<Unfinished>,
}

/// A difference in the records of some topics.
#[derive(Debug, PartialEq)]
pub(crate) struct Records {
    pub(crate) effect: String,
    patterns: Vec<String>,
}

/// By how much a total exceeds that of the baseline, and where.
struct Excess {
    count: i64,
    topics: String,
    patterns: Vec<String>,
}

impl Excess {
    fn records(self, what: &str, remark: &str) -> Records {
        let Self { count, topics, patterns } = self;
        let noun = if count == 1 { "record is" } else { "records are" };
        Records { effect: format!("{count} {noun} {what} {topics}{remark}"), patterns }
    }
}

#[derive(Debug, PartialEq)]
pub(crate) struct Unfinished {
    pub(crate) effect: String,
    /// The group, if waiting for a lag of 0 would succeed without faults.
    pub(crate) awaitable: Option<String>,
}

/// The topics or groups that one pattern stands for, in the two runs without faults and in the run with a
/// fault.
type Parts<'a, T> = [Vec<(&'a String, &'a T)>; 3];

impl Effects {
    pub(crate) fn new(baseline: Baseline<'_>, run: &[Observation]) -> Self {
        // The cluster was killed, or the test ended early.
        if run.len() < baseline[0].len() {
            return Self::default();
        }

        let topics = by_pattern(baseline, run, |seen| &seen.topics);
        let duplicates = excess(&topics, |topic| topic.duplicates);
        let missing = excess(&topics, lack).or_else(|| excess(&topics, |topic| -topic.records));
        let rerouted =
            excess(topics.iter().filter(|(_, parts)| has_fewer(parts)), lack).filter(|_| missing.is_none());
        let open = excess(&topics, |topic| topic.has_open_transaction.into());

        // A topic that is empty without faults is for errors, such as a dead letter topic.
        let (used, unused): (BTreeMap<_, _>, BTreeMap<_, _>) =
            topics.into_iter().partition(|(_, [first, ..])| sum(first, |topic| topic.records) > 0);
        let added = excess(&used, |topic| topic.records - topic.duplicates)
            .or_else(|| excess(&used, |topic| topic.records).filter(|_| duplicates.is_none()))
            .filter(|_| missing.is_none());

        let has_dead_letters = excess(&unused, |topic| topic.records).is_some();
        let (stalled, unfinished) = lagging(&by_pattern(baseline, run, |seen| &seen.groups), |_| true);
        Self {
            duplicated: duplicates.map(|excess| excess.records("duplicated in", "")),
            added: added
                .map(|excess| excess.records("added to", ", probably duplicated with other contents")),
            missing: missing.map(|excess| excess.records("missing from", "")),
            rerouted: rerouted
                .filter(|_| !has_dead_letters)
                .map(|excess| excess.records("missing from", ", while other topics have more")),
            has_dead_letters,
            left_open: open.map(|excess| format!("a transaction is left open in {}", excess.topics)),
            redelivered: only_with_fault(baseline, run, redelivery),
            skipped: None,
            stalled,
            unfinished,
        }
    }

    /// A failed test may not have sent all its input, so a group is behind only if records are waiting for
    /// it.
    pub(crate) fn allow_for_failure(&mut self, baseline: Baseline<'_>, run: &[Observation]) {
        self.skipped = only_with_fault(baseline, run, skipped::by_reset)
            .or_else(|| only_with_fault(baseline, run, skipped::by_commit));

        if self.stalled.is_some() || self.unfinished.is_some() {
            let groups = by_pattern(baseline, run, |seen| &seen.groups);
            (self.stalled, self.unfinished) = lagging(&groups, |[.., now]| {
                now.is_empty() || now.iter().any(|(_, group)| group.lag != Some(0))
            });
        }
    }

    /// Whether this is a finding even if the test passes. A redelivery alone is normal in Kafka.
    pub(crate) fn is_harmful(&self) -> bool {
        self.records().next().is_some() || self.left_open.is_some() || self.stalled.is_some()
    }

    pub(crate) fn has_repeated_work(&self) -> bool {
        self.duplicated.is_some() || self.added.is_some() || self.redelivered.is_some()
    }

    fn records(&self) -> impl Iterator<Item = &Records> {
        [&self.duplicated, &self.added, &self.missing].into_iter().flatten()
    }

    pub(crate) fn list(&self) -> Vec<String> {
        (self.skipped.iter().chain(&self.redelivered))
            .chain(self.records().chain(&self.rerouted).map(|records| &records.effect))
            .chain(self.left_open.iter().chain(&self.stalled))
            .chain(self.unfinished.iter().map(|group| &group.effect))
            .cloned()
            .collect()
    }

    pub(crate) fn harms(&self) -> BTreeSet<Harm> {
        let Self {
            duplicated,
            added,
            missing,
            rerouted,
            has_dead_letters,
            left_open,
            redelivered,
            skipped,
            stalled,
            unfinished,
        } = self;
        let topics = |records: &Option<Records>| {
            records.as_ref().map(|records| records.patterns.clone()).unwrap_or_default().into_iter()
        };
        let others = [
            (*has_dead_letters, Harm::DeadLetters),
            (left_open.is_some(), Harm::LeftOpen),
            (redelivered.is_some(), Harm::Redelivered),
            (skipped.is_some(), Harm::Skipped),
            (stalled.is_some(), Harm::Stalled),
            (unfinished.is_some(), Harm::Unfinished),
        ];

        (others.into_iter().filter_map(|(is_seen, harm)| is_seen.then_some(harm)))
            .chain(topics(duplicated).map(Harm::Duplicated))
            .chain(topics(added).map(Harm::Added))
            .chain(topics(missing).chain(topics(rerouted)).map(Harm::Missing))
            .collect()
    }
}

fn only_with_fault(
    baseline: Baseline<'_>,
    run: &[Observation],
    find: fn(&Observation) -> Option<String>,
) -> Option<String> {
    run.iter().find_map(find).filter(|_| baseline.into_iter().flatten().find_map(find).is_none())
}

/// The values of [`Effects::stalled`] and [`Effects::unfinished`].
fn lagging(
    groups: &BTreeMap<String, Parts<'_, Consumed>>,
    has_work: fn(&Parts<'_, Consumed>) -> bool,
) -> (Option<String>, Option<Unfinished>) {
    let (running, stopped): (Vec<_>, Vec<_>) = groups.values().partition(|parts| is_running(parts));
    let stalled = |parts| uncommitted(parts).filter(|_| has_work(parts)).or_else(|| absent_members(parts));
    (
        running.into_iter().find_map(stalled),
        stopped.into_iter().filter(|parts| has_work(parts)).find_map(unfinished),
    )
}

fn by_pattern<'a, T>(
    baseline: Baseline<'a>,
    run: &'a [Observation],
    named: fn(&Observation) -> &BTreeMap<String, T>,
) -> BTreeMap<String, Parts<'a, T>> {
    let known: BTreeSet<String> =
        patterns(baseline.map(|run| run.iter().flat_map(named).map(|(name, _)| name.as_str()).collect()));

    let mut parts = BTreeMap::<String, Parts<'a, T>>::new();
    for (index, run) in [baseline[0], baseline[1], run].into_iter().enumerate() {
        for (name, value) in run.iter().flat_map(named) {
            let nearest = known.get(name).or_else(|| {
                known.iter().filter(|pattern| matches(pattern, name)).max_by_key(|pattern| pattern.len())
            });
            parts.entry(nearest.unwrap_or(name).clone()).or_default()[index].push((name, value));
        }
    }
    parts
}

fn sum<T>(part: &[(&String, &T)], measure: fn(&T) -> i64) -> i64 {
    part.iter().map(|(_, value)| measure(value)).sum()
}

/// Rises as a topic gets fewer distinct records.
fn lack(topic: &Written) -> i64 {
    topic.duplicates - topic.records
}

fn has_fewer([usual, _, now]: &Parts<'_, Written>) -> bool {
    sum(now, lack) > sum(usual, lack)
}

/// A record that goes to another topic cancels out.
fn excess<'a>(
    topics: impl IntoIterator<Item = (&'a String, &'a Parts<'a, Written>)>,
    measure: fn(&Written) -> i64,
) -> Option<Excess> {
    let (mut count, mut names, mut patterns) = (0, BTreeSet::new(), Vec::new());
    for (pattern, parts) in topics {
        let [usual, again, now] = parts.each_ref().map(|part| sum(part, measure));
        if usual != again {
            continue;
        }

        count += now - usual;
        if now > usual {
            let raised = raised(parts, measure);
            names.extend(raised.iter().map(|name| format!("\"{name}\"")));
            patterns.extend(raised.iter().map(|name| without_random_part(name, pattern, parts)));
            patterns.extend(raised.is_empty().then(|| pattern.clone()));
        }
    }

    let topics =
        if names.is_empty() { "the test's topics".to_owned() } else { Vec::from_iter(names).join(", ") };
    (count > 0).then_some(Excess { count, topics, patterns })
}

/// The pattern of a topic, followed by the words after its random part, such as `test-*-orders`.
fn without_random_part(name: &str, pattern: &str, [first, second, _]: &Parts<'_, Written>) -> String {
    let Some(rest) = pattern.strip_suffix('*').and_then(|prefix| name.strip_prefix(prefix)) else {
        return pattern.to_owned();
    };
    let is_stable = |end: &&str| {
        [first, second].iter().all(|part| part.iter().any(|(other, _)| other.ends_with(end)))
            && !end.contains(|c: char| c.is_ascii_digit())
    };
    let end = rest.match_indices(['-', '_', '.']).map(|(at, _)| &rest[at..]).find(is_stable);
    format!("{pattern}{}", end.unwrap_or_default())
}

/// Topics with random names cannot be paired with those of the baseline. This finds the ones with a number
/// that occurs more often than there.
fn raised<'a>([usual, again, now]: &Parts<'a, Written>, measure: fn(&Written) -> i64) -> Vec<&'a String> {
    let [first, second] =
        [usual, again].map(|part| BTreeSet::from_iter(part.iter().map(|(_, topic)| measure(topic))));
    if first != second {
        return Vec::new();
    }

    let least = usual.iter().map(|(_, topic)| measure(topic)).min().unwrap_or(0);
    let is_raised = |number: i64| {
        let [before, after] =
            [usual, now].map(|part| part.iter().filter(|(_, topic)| measure(topic) == number).count());
        number > least && after > before
    };
    now.iter().filter(|(_, topic)| is_raised(measure(topic))).map(|(name, _)| *name).collect()
}

/// Whether the consumers are still running when the test ends without faults.
fn is_running([first, second, _]: &Parts<'_, Consumed>) -> bool {
    let mut active = first.iter().chain(second).filter(|(_, group)| group.committed > 0 || group.members > 0);
    active.all(|(_, group)| group.is_running)
}

/// The name of a group, its number in this run, and the lower one of the baseline, if this run has less.
/// Groups with random names cannot be paired with those of the baseline, so they get a pattern and a sum.
fn shortfall(parts: &Parts<'_, Consumed>, measure: fn(&Consumed) -> i64) -> Option<(String, i64, i64)> {
    let [first, second, now] = parts.each_ref().map(|part| sum(part, measure));
    let groups = if parts[2].is_empty() { &parts[0] } else { &parts[2] };
    let name = groups
        .iter()
        .map(|(name, _)| (*name).clone())
        .reduce(|one, other| if one == other { one } else { shared_prefix(&one, &other) })?;
    (now < first.min(second)).then_some((name, now, first.min(second)))
}

fn uncommitted(parts: &Parts<'_, Consumed>) -> Option<String> {
    let (group, now, usual) = shortfall(parts, |group| group.committed)?;
    Some(format!("the committed offsets of group \"{group}\" have advanced by {now} instead of {usual}"))
}

fn absent_members(parts: &Parts<'_, Consumed>) -> Option<String> {
    let (group, now, usual) = shortfall(parts, |group| group.members)?;
    Some(format!("the number of members of group \"{group}\" is {now} instead of {usual}"))
}

fn unfinished(parts: &Parts<'_, Consumed>) -> Option<Unfinished> {
    let (group, ..) = shortfall(parts, |group| group.committed)?;
    let catches_up = parts[0].iter().all(|(_, group)| group.lag == Some(0));
    let is_stable = parts[0].iter().any(|(name, _)| **name == group);
    let name = if is_stable { &group } else { "<the group's id>" };
    Some(Unfinished { effect: uncommitted(parts)?, awaitable: catches_up.then(|| name.to_owned()) })
}

/// Finds a fetch below an offset that its client had already reached.
fn redelivery(seen: &Observation) -> Option<String> {
    let mut reached = BTreeMap::new();
    for request in seen.requests.iter().filter(|request| matches!(&*request.api, "Fetch" | "OffsetCommit")) {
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
}

/// Whether a group has committed as much as it does without faults, or all that the test got to send.
pub(crate) fn has_committed_all(baseline: Baseline<'_>, run: &[Observation], group: &str) -> bool {
    fn states<'a>(run: &'a [Observation], group: &str) -> impl Iterator<Item = &'a Consumed> {
        run.iter()
            .flat_map(|seen| &seen.groups)
            .filter(move |(id, _)| matches(group, id))
            .map(|(_, state)| state)
    }

    let sum = |run| states(run, group).map(|state| state.committed).sum::<i64>();
    let has_no_lag = states(run, group).all(|state| state.lag == Some(0));
    sum(run) > 0 && (has_no_lag || baseline.into_iter().all(|usual| sum(run) >= sum(usual)))
}

/// The least records and commits that any cluster saw of the test without faults.
pub(crate) fn least_progress(baseline: Baseline<'_>) -> Progress {
    least(baseline, |seen| Progress { members: 0, ..seen.progress() })
}

/// The least commits and members without faults, if consumers are still running when the test ends.
pub(crate) fn running_progress(baseline: Baseline<'_>) -> Progress {
    least(baseline, |seen| {
        match seen.groups.values().filter(|group| group.is_running).map(|group| group.members).sum() {
            0 => Progress::default(),
            members => Progress { records: 0, members, ..seen.progress() },
        }
    })
}

fn least(baseline: Baseline<'_>, progress: fn(&Observation) -> Progress) -> Progress {
    let lower = |a: Progress, b: Progress| Progress {
        records: a.records.min(b.records),
        committed: a.committed.min(b.committed),
        members: a.members.min(b.members),
    };
    baseline.into_iter().flatten().map(progress).reduce(lower).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{billing, commit, observation, orders, request};

    fn effects(usual: &Observation, now: Observation) -> Vec<String> {
        Effects::new([std::slice::from_ref(usual); 2], &[now]).list()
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

    #[test]
    fn more_records_than_without_faults_are_reported_even_beside_a_topic_that_varies() {
        let run = |records, ticks| {
            let mut seen = orders(records, 0);
            seen.topics.insert("ticks".to_owned(), Written { records: ticks, ..Written::default() });
            [seen]
        };
        let effects = Effects::new([&run(1, 5), &run(1, 6)], &run(2, 3));
        assert_eq!(
            effects.list(),
            ["1 record is added to \"orders\", probably duplicated with other contents"]
        );
    }

    #[test]
    fn a_record_that_goes_to_a_dead_letter_topic_is_neither_missing_nor_added() {
        for records in [1, 2] {
            let mut seen = orders(records, 0);
            seen.topics.insert("dead".to_owned(), Written { records: 1, ..Written::default() });
            assert!(effects(&orders(2, 0), seen).is_empty());
        }
    }

    #[test]
    fn a_group_that_falls_behind_has_stalled_only_if_the_test_leaves_it_running() {
        let compared = |usual: Observation, now| Effects::new([std::slice::from_ref(&usual); 2], &[now]);
        assert!(compared(billing(1, 1), billing(0, 1)).stalled.unwrap().ends_with("by 0 instead of 1"));
        assert!(compared(billing(1, 1), billing(1, 0)).stalled.unwrap().contains("members"));

        let stopped = compared(billing(1, 0), billing(0, 0));
        assert!(!stopped.is_harmful());
        assert_eq!(stopped.unfinished.unwrap().awaitable.as_deref(), Some("billing"));
    }

    #[test]
    fn of_several_topics_with_random_names_only_the_one_with_the_duplicate_is_named() {
        let run = |id: u32, duplicates| {
            let topic = |name, duplicates| {
                (
                    format!("run-{id}-{name}"),
                    Written { records: 1 + duplicates, duplicates, ..Written::default() },
                )
            };
            [Observation { topics: [topic("a", 0), topic("b", duplicates)].into(), ..Observation::default() }]
        };
        let effects = Effects::new([&run(1, 0), &run(2, 0)], &run(3, 1));
        assert_eq!(effects.list(), ["1 record is duplicated in \"run-3-b\""]);
        assert_eq!(effects.harms(), [Harm::Duplicated("run-*-b".to_owned())].into());
    }

    #[test]
    fn the_group_of_a_failed_test_has_stalled_only_if_records_wait_for_it() {
        for (committed, has_stalled) in [(0, true), (1, false)] {
            let (usual, now) = ([billing(2, 1)], [billing(committed, 1)]);
            let mut effects = Effects::new([&usual; 2].map(|run| &run[..]), &now);
            effects.allow_for_failure([&usual, &usual], &now);
            assert_eq!(effects.stalled.is_some(), has_stalled);
        }
    }

    #[test]
    fn a_further_record_in_one_topic_does_not_hide_a_loss_in_another() {
        let run = |records, audits| {
            let mut seen = orders(records, 0);
            seen.topics.insert("audit".to_owned(), Written { records: audits, ..Written::default() });
            [seen]
        };
        let effects = Effects::new([&run(1, 1), &run(1, 1)], &run(0, 2));
        assert_eq!(effects.harms(), [Harm::Missing("orders".to_owned())].into());
    }
}
