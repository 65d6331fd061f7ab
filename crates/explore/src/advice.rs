//! Finds the risky and wasteful uses of Kafka that show in the request log without any fault.
//!
//! Advice is given only if both runs without faults show its cause. It never changes the exit code.

use std::collections::{BTreeMap, BTreeSet};

use dev::exchange::{Observation, Request};
use serde::Serialize;

use crate::baseline::{Baseline, COMMITS, lacks_idempotence, matches, shared_prefix};
use crate::options::Options;

/// So many short-lived clients for one topic or group are a habit rather than a test of a restart.
const MANY_CLIENTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Habit {
    #[serde(rename = "acks-0")]
    Acks0,
    #[serde(rename = "acks-1")]
    Acks1,
    NoIdempotence,
    CommitOneShort,
    CommitBeyondEnd,
    ReadUncommitted,
    ProducerPerRequest,
    ConsumerPerRead,
}

/// One habit of one client, in all tests.
#[derive(Debug, Serialize)]
pub(crate) struct Advice {
    kind: Habit,
    pub(crate) client: String,
    /// The topics or groups.
    pub(crate) names: BTreeSet<String>,
    pub(crate) problem: &'static str,
    pub(crate) fix: &'static str,
}

/// A habit, the id of its client, and its topic or group.
type Sighting<'a> = (Habit, &'a str, &'a str);

impl Habit {
    fn problem_and_fix(self) -> (&'static str, &'static str) {
        match self {
            Self::Acks0 => ("produces with acks=0, so it never learns of a lost record", "set acks=all"),
            Self::Acks1 => (
                "produces with acks=1, so an acknowledged record is lost if its leader fails",
                "set acks=all",
            ),
            Self::NoIdempotence => (
                "produces without idempotence, so a retry can duplicate or reorder records",
                "set enable.idempotence=true",
            ),
            Self::CommitOneShort => (
                "commits an offset that leaves out the last record that it has fetched, so it gets that record again after a restart",
                "if it has processed that record, commit the record's offset plus 1",
            ),
            Self::CommitBeyondEnd => (
                "commits an offset beyond the end of the partition, so it skips records or resets its position after a restart",
                "commit the offset of the last processed record plus 1, for that record's partition",
            ),
            Self::ReadUncommitted => (
                "reads transactional records with isolation.level=read_uncommitted, so it also gets aborted ones",
                "set isolation.level=read_committed",
            ),
            Self::ProducerPerRequest => (
                "opens a new connection for each Produce request, which is slow and fills the brokers with connections and producer ids",
                "create one producer and reuse it",
            ),
            Self::ConsumerPerRead => (
                "joins and leaves its group again and again, and causes a rebalance each time",
                "create one consumer and keep polling it",
            ),
        }
    }
}

pub(crate) fn advice<'a>(baselines: impl Iterator<Item = Baseline<'a>>, options: &Options) -> Vec<Advice> {
    let mut all = BTreeMap::new();
    for baseline in baselines {
        let [first, second] =
            baseline.map(|run| run.iter().flat_map(|seen| sightings(seen, options)).collect::<BTreeSet<_>>());
        for (kind, client, name) in first {
            // Clients of one kind often have numbered or random ids.
            let prefix = shared_prefix(client, client);
            if second.iter().any(|(other, id, _)| *other == kind && matches(&prefix, id)) {
                let (problem, fix) = kind.problem_and_fix();
                let new = Advice { kind, client: client.to_owned(), names: BTreeSet::new(), problem, fix };
                all.entry((kind, prefix)).or_insert(new).names.insert(name.to_owned());
            }
        }
    }
    all.into_values().collect()
}

fn sightings<'a>(seen: &'a Observation, options: &Options) -> Vec<Sighting<'a>> {
    let requests: Vec<_> = seen.requests.iter().filter(|request| !options.ignores(request)).collect();

    let mut found = Vec::new();
    for request in &requests {
        for topic in request.topics.keys() {
            let has_transactions = seen.topics.get(topic).is_some_and(|written| written.has_transactions);
            let habit = match request.weak_acks {
                Some(0) => Habit::Acks0,
                Some(_) => Habit::Acks1,
                None if lacks_idempotence(seen, request) => Habit::NoIdempotence,
                None if request.reads_uncommitted && has_transactions => Habit::ReadUncommitted,
                None if commits_beyond_end(seen, request, topic) => Habit::CommitBeyondEnd,
                None => continue,
            };
            found.push((habit, request.client.as_str(), topic.as_str()));
        }
    }

    found.extend(short_commits(seen, &requests));
    found.extend(short_lived_producers(&requests));
    found.extend(short_lived_consumers(&requests));
    found
}

fn commits_beyond_end(seen: &Observation, request: &Request, topic: &str) -> bool {
    let group = request.group.as_ref().and_then(|id| seen.groups.get(id));
    COMMITS.contains(&request.api.as_str()) && group.is_some_and(|group| group.beyond_end.contains(topic))
}

/// A consumer that is still running may not have committed its last record yet, so it must have left its
/// group, or have committed an offset that skips no record at all. A transaction marker also makes a correct
/// commit look short.
fn short_commits<'a>(seen: &Observation, requests: &[&'a Request]) -> Vec<Sighting<'a>> {
    let (mut fetched, mut committed) = (BTreeMap::new(), BTreeMap::new());
    for request in requests {
        for (topic, offsets) in &request.topics {
            for (partition, offset) in offsets {
                if request.api == "Fetch" {
                    fetched.insert((&request.client, topic, partition), *offset);
                } else if COMMITS.contains(&request.api.as_str()) {
                    committed.insert((&request.group, topic, partition), (*offset, *request));
                }
            }
        }
    }

    let short = committed.into_iter().filter(|((group, topic, partition), (offset, commit))| {
        let has_left = requests.iter().any(|request| request.api == "LeaveGroup" && request.group == **group);
        (has_left || *offset == 0)
            && fetched.get(&(&commit.client, *topic, *partition)) == Some(&offset.saturating_add(1))
            && seen.topics.get(*topic).is_some_and(|written| !written.has_transactions)
    });
    short
        .map(|((_, topic, _), (_, commit))| (Habit::CommitOneShort, commit.client.as_str(), topic.as_str()))
        .collect()
}

/// A producer has one connection to each node.
fn short_lived_producers<'a>(requests: &[&'a Request]) -> Vec<Sighting<'a>> {
    let mut writes = BTreeMap::<_, Vec<&Request>>::new();
    for request in requests.iter().filter(|request| request.api == "Produce") {
        for topic in request.topics.keys() {
            writes
                .entry((topic, request.node, shared_prefix(&request.client, &request.client)))
                .or_default()
                .push(request);
        }
    }

    let wasteful = writes.into_iter().filter(|(_, writes)| {
        let connections: BTreeSet<_> = writes.iter().map(|request| request.connection).collect();
        writes.len() >= MANY_CLIENTS && connections.len() == writes.len()
    });
    wasteful
        .map(|((topic, ..), writes)| (Habit::ProducerPerRequest, writes[0].client.as_str(), topic.as_str()))
        .collect()
}

/// Members that run side by side leave together, so this counts the joins that follow a leave.
fn short_lived_consumers<'a>(requests: &[&'a Request]) -> Vec<Sighting<'a>> {
    let (mut has_left, mut returns, mut found) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
    for request in requests {
        let Some(group) = request.group.as_deref() else { continue };
        if request.api == "LeaveGroup" {
            has_left.insert(group);
        } else if request.api == "JoinGroup" && has_left.remove(group) {
            let count = returns.entry(group).or_insert(1);
            *count += 1;
            found.extend((*count == MANY_CLIENTS).then_some((
                Habit::ConsumerPerRead,
                request.client.as_str(),
                group,
            )));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use dev::exchange::Written;

    use super::*;
    use crate::fixtures::{commit, observation, options, produce, request};

    fn habits(flags: &[&str], topic: &Written, log: &[Request]) -> Vec<Habit> {
        let run = [Observation { topics: [("a".to_owned(), topic.clone())].into(), ..observation(log) }];
        advice([[&run[..], &run[..]]].into_iter(), &options(flags)).iter().map(|advice| advice.kind).collect()
    }

    #[test]
    fn each_habit_is_told_from_its_correct_form() {
        let usual = Written::default();
        let plain = Written { without_idempotence: [(0, 0)].into(), ..Written::default() };
        let transactional = Written { has_transactions: true, ..Written::default() };
        let acks = |acks| vec![Request { weak_acks: Some(acks), ..produce("a") }];
        let member = |api: &str| Request { api: api.to_owned(), ..commit("", 0) };
        let [join, leave] = ["JoinGroup", "LeaveGroup"].map(member);
        let reads = vec![Request { reads_uncommitted: true, ..request("Fetch", "a", 0) }];
        let commits = |offset| vec![request("Fetch", "a", 3), commit("a", offset), leave.clone()];
        let on = |connections: [usize; 3]| {
            connections.map(|connection| Request { connection, ..produce("a") }).to_vec()
        };
        let cycles = [&join, &leave, &join, &leave, &join, &leave].map(Clone::clone).to_vec();
        let together = [&join, &join, &join, &leave, &leave, &leave].map(Clone::clone).to_vec();

        for (topic, log, expected) in [
            (&plain, acks(0), Some(Habit::Acks0)),
            (&plain, acks(1), Some(Habit::Acks1)),
            (&plain, vec![produce("a")], Some(Habit::NoIdempotence)),
            (&usual, vec![produce("a")], None),
            (&transactional, reads.clone(), Some(Habit::ReadUncommitted)),
            (&usual, reads, None),
            (&usual, commits(2), Some(Habit::CommitOneShort)),
            (&usual, commits(3), None),
            (&transactional, commits(2), None),
            (&usual, on([1, 2, 3]), Some(Habit::ProducerPerRequest)),
            (&usual, on([1, 1, 2]), None),
            (&usual, cycles, Some(Habit::ConsumerPerRead)),
            (&usual, together, None),
        ] {
            assert_eq!(habits(&[], topic, &log), Vec::from_iter(expected), "{log:?}");
        }
    }

    #[test]
    fn the_clients_of_the_tests_get_no_advice() {
        let log = [Request { weak_acks: Some(1), ..produce("a") }];
        for flag in ["--ignore-client=app", "--input-topic=a"] {
            assert_eq!(habits(&[flag], &Written::default(), &log), []);
        }
    }

    #[test]
    fn a_commit_beyond_the_end_of_the_log_gets_advice() {
        let mut seen = crate::fixtures::billing(1, 0);
        assert_eq!(sightings(&seen, &options(&[])), []);
        seen.groups.get_mut("billing").unwrap().beyond_end.insert("in".to_owned());
        assert_eq!(sightings(&seen, &options(&[])), [(Habit::CommitBeyondEnd, "app", "in")]);
    }
}
