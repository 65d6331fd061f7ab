//! Plans the faults of a test from the request logs of its two runs without faults.
//!
//! A fault is planned only at a request that both runs made. A name that differs between them is random, and becomes a prefix.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use steering::exchange::{Observation, Request};
use steering::{At, Rule, When};
use uuid::Uuid;

use crate::fault::{Fault, Kind, Occurrence, matches};

const APIS: [&str; 7] =
    ["Produce", "OffsetCommit", "TxnOffsetCommit", "EndTxn", "Fetch", "Heartbeat", "ApiVersions"];
const COMMITS: [&str; 2] = ["OffsetCommit", "TxnOffsetCommit"];

/// The observations of each run. A test has several if it resets its cluster or uses more than one.
pub(crate) type Baseline<'a> = [&'a [Observation]; 2];

/// The requests of one API for one topic, group or transactional id.
struct Point<'a> {
    api: &'static str,
    pattern: String,
    ignored_clients: &'a [String],
    input_topics: &'a [String],
}

/// All faults of a test, in the order in which to try them.
pub(crate) fn faults(
    test: &str,
    baseline: Baseline<'_>,
    ignored_clients: &[String],
    input_topics: &[String],
) -> Vec<Fault> {
    let mut faults = Vec::new();
    for api in APIS {
        for pattern in patterns(baseline, api) {
            let point = Point { api, pattern, ignored_clients, input_topics };
            for kind in Kind::value_variants() {
                let occurrences = kind.occurrences(api).iter();
                faults.extend(
                    occurrences.filter_map(|occurrence| point.fault(test, baseline, *kind, *occurrence)),
                );
            }
        }
    }
    faults.sort_by_key(|fault| (fault.input_group.is_none().then_some(fault.occurrence), fault.kind));
    faults
}

/// Removes each fault whose rule an earlier one has too, such as that for the last of only two requests.
pub(crate) fn remove_repeated(faults: &mut Vec<Fault>) {
    let mut seen = BTreeSet::new();
    faults.retain(|fault| seen.insert(format!("{:?}", fault.rule)));
}

/// The names by which a rule selects a request.
fn subjects(request: &Request) -> Vec<&str> {
    match request.api.as_str() {
        "Produce" | "Fetch" => request.topics.keys().map(String::as_str).collect(),
        "EndTxn" => request.transactional_id.as_deref().into_iter().collect(),
        _ => vec![request.group.as_deref().unwrap_or_default()],
    }
}

fn requests(run: &[Observation]) -> impl Iterator<Item = &Request> {
    run.iter().flat_map(|seen| &seen.requests)
}

fn patterns(baseline: Baseline<'_>, api: &str) -> BTreeSet<String> {
    let [first, second]: [BTreeSet<&str>; 2] =
        baseline.map(|run| requests(run).filter(|request| request.api == api).flat_map(subjects).collect());
    let pattern = |name: &&str| match second.contains(name) && !name.contains('*') {
        true => Some((*name).to_owned()),
        false => second.difference(&first).map(|other| shared_prefix(name, other)).max_by_key(String::len),
    };
    first.iter().filter_map(pattern).collect()
}

/// A pattern for both names. It ends with their last common word before any digit, because two timestamps or random
/// strings often begin alike.
fn shared_prefix(one: &str, other: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric();
    let words = one.split_inclusive(is_separator).zip(other.split_inclusive(is_separator));
    let shared = words.take_while(|(a, b)| a == b && !a.contains(|c: char| c.is_ascii_digit() || c == '*'));
    shared.map(|(word, _)| word).chain(["*"]).collect()
}

impl Point<'_> {
    fn has(&self, request: &Request) -> bool {
        request.api == self.api && subjects(request).iter().any(|name| matches(&self.pattern, name))
    }

    fn is_ignored(&self, request: &Request) -> bool {
        self.ignored_clients.iter().any(|pattern| matches(pattern, &request.client))
    }

    /// Whether a request of `seen` ends a transaction that has written only to input topics.
    fn ends_seeding(&self, seen: &Observation, end: &Request) -> bool {
        if end.api != "EndTxn" || self.input_topics.is_empty() {
            return false;
        }
        let earlier = seen.requests.iter().rev().skip_while(|request| !std::ptr::eq(*request, end)).skip(1);
        let own = earlier.filter(|request| request.transactional_id == end.transactional_id);
        let writes =
            own.take_while(|request| request.api != "EndTxn").filter(|request| request.api == "Produce");
        let mut topics = writes.flat_map(subjects).peekable();
        topics.peek().is_some()
            && topics.all(|topic| self.input_topics.iter().any(|input| matches(input, topic)))
    }

    fn fault(&self, test: &str, baseline: Baseline<'_>, kind: Kind, occurrence: Occurrence) -> Option<Fault> {
        let seen = baseline[0].iter().find(|seen| seen.requests.iter().any(|request| self.has(request)))?;
        let mut when =
            When { api: Some(self.api.to_owned()), client: self.client(baseline), ..When::default() };
        let mut is_replicated = seen.nodes.len() > 1;
        match self.api {
            "Produce" | "Fetch" => {
                is_replicated &= seen
                    .topics
                    .iter()
                    .all(|(name, topic)| topic.is_replicated || !matches(&self.pattern, name));
                when.topic = Some(self.pattern.clone());
            }
            "EndTxn" => when.transactional_id = Some(self.pattern.clone()),
            "ApiVersions" => when.node = seen.nodes.first().copied(),
            _ => when.group = Some(self.pattern.clone()),
        }
        let mut rule = kind.rule(when, is_replicated)?;
        let [first, second] = baseline
            .map(|run| run.iter().filter_map(|seen| self.position(seen, &rule, kind, occurrence)).max());
        rule.after = first?.min(second?);
        // A rule without a limit cannot skip the requests of ignored clients by counting.
        if rule.times.is_none() && self.selected(seen, &rule).any(|request| self.is_ignored(request)) {
            return None;
        }
        let input_group = match kind {
            Kind::RejectedAfterCommit => Some(self.early_group(baseline)?),
            Kind::TransactionAborted => Some(self.transactional_group(baseline)?),
            // A consumer that never commits usually belongs to the test, and would start over.
            Kind::Rebalance if !COMMITS.iter().any(|api| patterns(baseline, api).contains(&self.pattern)) => {
                return None;
            }
            _ => None,
        };
        let identity = format!("{test}\n{kind:?}\n{}\n{}\n{occurrence:?}", self.api, self.pattern);
        let id = format!("{:08x}", Uuid::new_v5(&Uuid::nil(), identity.as_bytes()).as_fields().0);
        Some(Fault { id, kind, occurrence, rule, input_group })
    }

    /// A pattern for the application's clients, if ignored ones make the same requests.
    fn client(&self, baseline: Baseline<'_>) -> Option<String> {
        let all = baseline.into_iter().flat_map(requests).filter(|request| self.has(request));
        let (ignored, wanted): (Vec<_>, Vec<_>) = all.partition(|request| self.is_ignored(request));
        let first = wanted.first().filter(|_| !ignored.is_empty())?;
        wanted.iter().map(|request| shared_prefix(&first.client, &request.client)).min_by_key(String::len)
    }

    /// The requests that the rule counts.
    fn selected<'a>(&self, seen: &'a Observation, rule: &Rule) -> impl Iterator<Item = &'a Request> {
        seen.requests.iter().filter(move |request| {
            self.has(request)
                && rule.when.client.as_ref().is_none_or(|client| matches(client, &request.client))
                && !(rule.at == At::Answer && request.has_failed)
        })
    }

    /// How many requests the rule must let through.
    fn position(&self, seen: &Observation, rule: &Rule, kind: Kind, occurrence: Occurrence) -> Option<u64> {
        let mut wanted = (0..).zip(self.selected(seen, rule)).filter(|(_, request)| {
            kind.can_hit(request) && !self.ends_seeding(seen, request) && !self.is_ignored(request)
        });
        let (position, _) = match occurrence {
            Occurrence::First => wanted.next(),
            Occurrence::Second => wanted.nth(1),
            Occurrence::Last => wanted.last(),
        }?;
        Some(position)
    }

    /// The group whose offsets are committed by the transactions that write to this topic.
    fn transactional_group(&self, baseline: Baseline<'_>) -> Option<String> {
        let id = requests(baseline[0]).find(|request| self.has(request))?.transactional_id.as_ref()?;
        let mut commits = requests(baseline[0]).filter(|request| request.api == "TxnOffsetCommit");
        let group = commits.find(|request| request.transactional_id.as_ref() == Some(id))?.group.as_ref()?;
        patterns(baseline, "TxnOffsetCommit").into_iter().find(|pattern| matches(pattern, group))
    }

    /// A group that, in both runs, has committed all its input before the last record of this topic is produced.
    fn early_group(&self, baseline: Baseline<'_>) -> Option<String> {
        let is_early = |group: &String| {
            baseline.iter().all(|run| run.iter().any(|seen| self.follows_commit(seen, group)))
        };
        patterns(baseline, "OffsetCommit").into_iter().find(is_early)
    }

    fn follows_commit(&self, seen: &Observation, group: &str) -> bool {
        let (mut committed, mut follows) = (BTreeMap::new(), false);
        for request in &seen.requests {
            if self.has(request) {
                follows = !committed.is_empty();
            } else if request.api == "OffsetCommit"
                && request.group.as_ref().is_some_and(|id| matches(group, id))
            {
                for (topic, offsets) in &request.topics {
                    for (partition, offset) in offsets.iter().filter(|(_, offset)| **offset > 0) {
                        follows &= committed.insert((topic, partition), offset) == Some(offset);
                    }
                }
            }
        }
        follows && !committed.keys().any(|(topic, _)| matches(&self.pattern, topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{commit, observation, produce, request};

    fn planned(kind: Kind, first: &[Request], second: &[Request]) -> Vec<Fault> {
        let mut all = faults(
            "t",
            [&[observation(first)], &[observation(second)]],
            &["seed*".to_owned()],
            &["input".to_owned()],
        );
        remove_repeated(&mut all);
        all.into_iter().filter(|fault| fault.kind == kind).collect()
    }

    /// Only requests that occur in both runs without faults are counted.
    #[test]
    fn faults_target_the_first_second_and_last_request() {
        for (first, second, expected) in [(9, 7, &[0, 1, 6][..]), (2, 2, &[0, 1]), (1, 3, &[0]), (1, 0, &[])]
        {
            let faults = planned(Kind::LostResponse, &vec![produce("a"); first], &vec![produce("a"); second]);
            assert_eq!(faults.iter().map(|fault| fault.rule.after).collect::<Vec<_>>(), expected);
        }
        let idle = [observation(&[request("Heartbeat", "a", 0)])];
        assert!(faults("t", [&idle, &idle], &[], &[]).is_empty());
    }

    /// The id of the fault does not depend on the suffix.
    #[test]
    fn topic_with_a_random_suffix_is_matched_by_prefix() {
        let plan = |one, other| planned(Kind::LostResponse, &[produce(one)], &[produce(other)]).remove(0);
        let fault = plan("my.orders-1700-ab", "my.orders-1700-ac");
        assert_eq!(fault.rule.when.topic.unwrap(), "my.orders-*");
        assert_eq!(fault.id, plan("my.orders-xa", "my.orders-xb").id);
        assert_eq!(plan("orders-1", "orders-1").rule.when.topic.unwrap(), "orders-1");
    }

    #[test]
    fn no_faults_are_planned_for_ignored_clients() {
        let seed = |topic| Request { client: "seeder".to_owned(), ..produce(topic) };
        let log = [seed("input"), seed("a"), produce("a")];
        let [fault] = &planned(Kind::LostResponse, &log, &log)[..] else { panic!("expected one fault") };
        assert_eq!((fault.rule.when.client.as_deref(), fault.rule.after), (Some("app*"), 0));
    }

    /// The Produce request must follow the last commit that advances the offset, and must write to another topic.
    #[test]
    fn rejected_after_commit_fault_targets_output_written_after_the_offset_commit() {
        let is_planned = |log: &[Request]| !planned(Kind::RejectedAfterCommit, log, log).is_empty();
        assert!(is_planned(&[commit("in", 1), produce("out"), commit("in", 1)]));
        assert!(!is_planned(&[produce("out"), commit("in", 1), produce("out"), commit("in", 2)]));
        assert!(!is_planned(&[commit("in", 1), produce("in")]));
        assert!(!is_planned(&[produce("out")]));
    }

    #[test]
    fn transaction_abort_is_planned_only_for_a_transaction_that_commits_offsets() {
        let offsets = Request { api: "TxnOffsetCommit".to_owned(), ..commit("in", 1) };
        let log = [produce("out"), offsets]
            .map(|request| Request { transactional_id: Some("tx".to_owned()), ..request });
        assert_eq!(planned(Kind::TransactionAborted, &log, &log)[0].input_group.as_deref(), Some("billing"));
        assert!(planned(Kind::TransactionAborted, &log[..1], &log[..1]).is_empty());
    }

    #[test]
    fn no_faults_are_planned_for_a_transaction_that_writes_to_an_input_topic() {
        let log = [produce("input"), request("EndTxn", "", 0), produce("out"), request("EndTxn", "", 0)]
            .map(|request| Request { transactional_id: Some("tx".to_owned()), ..request });
        assert_eq!(planned(Kind::ProducerFenced, &log, &log)[0].rule.after, 1);
    }

    #[test]
    fn only_faults_that_can_fire_are_planned_for_a_single_broker() {
        let run =
            [Observation { nodes: vec![0], ..observation(&[request("ApiVersions", "", 0), produce("a")]) }];
        let all = faults("t", [&run, &run], &[], &[]);
        assert!(all.iter().all(|fault| !fault.kind.is_default() || fault.rule.then.cause.is_none()));
        assert!(all.iter().any(|fault| fault.kind == Kind::LeaderMove));
    }
}
