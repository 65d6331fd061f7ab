//! Plans the faults of a test from the request logs of its two runs without faults.
//!
//! A fault is planned only at a request that both runs made. A replay plans more, because it must still find
//! its fault after a fix has changed the requests.

mod input;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use dev::exchange::{Observation, Request};
use dev::{At, Rule, When};
use uuid::Uuid;

use self::input::Output;
use crate::baseline::{
    Baseline, COMMITS, lacks_idempotence, matches, matches_any, requests, shared_prefix, subject_patterns,
    subjects,
};
use crate::fault::{Fault, Kind, Occurrence};
use crate::options::Options;

const APIS: [&str; 10] = [
    "Produce",
    "OffsetCommit",
    "TxnOffsetCommit",
    "EndTxn",
    "Fetch",
    "ShareFetch",
    "ShareAcknowledge",
    "Heartbeat",
    "ApiVersions",
    "RegistryGetSchema",
];

/// The requests of one API for one topic, group or transactional id.
struct Point<'a> {
    test: &'a str,
    baseline: Baseline<'a>,
    options: &'a Options,
    api: &'static str,
    pattern: String,
}

/// The faults of a test that the options select, in the order in which to try them.
pub(crate) fn faults(test: &str, baseline: Baseline<'_>, options: &Options) -> Vec<Fault> {
    let mut faults = Vec::new();
    for api in APIS {
        for pattern in subject_patterns(baseline, api) {
            let point = Point { test, baseline, options, api, pattern };
            for kind in Kind::value_variants() {
                let occurrences = kind.occurrences(point.former_api().unwrap_or(api)).iter();
                faults.extend(occurrences.filter_map(|occurrence| point.fault(*kind, *occurrence)));
            }
        }
    }
    faults.retain(|fault| options.wants(test, fault));

    // Two faults can have the same rule, such as those for the second and the last of two requests.
    faults.sort_by_key(|fault| (fault.kind, fault.occurrence));
    let mut rules = BTreeSet::new();
    faults.retain(|fault| rules.insert(format!("{:?}", fault.rule)));
    faults.truncate(if options.replay.is_some() { 1 } else { usize::MAX });

    most_revealing_first(faults)
}

/// The kinds take turns, so that a short budget covers each of them even if the test uses many topics.
fn most_revealing_first(faults: Vec<Fault>) -> Vec<Fault> {
    let mut rounds = BTreeMap::new();
    let mut ranked = BTreeMap::new();
    for fault in faults {
        let has_earlier_request = fault.kind != Kind::RejectedAfterCommit;
        let occurrence = if has_earlier_request { fault.occurrence } else { Occurrence::First };
        let stage = (occurrence, !fault.is_promising);
        let round = *rounds.entry((stage, fault.kind)).and_modify(|round| *round += 1).or_insert(0);
        ranked.insert((stage, round, fault.kind), fault);
    }

    let mut kinds = BTreeSet::new();
    let (firsts, others): (Vec<_>, Vec<_>) = ranked.into_values().partition(|fault| kinds.insert(fault.kind));
    [firsts, others].concat()
}

impl<'a> Point<'a> {
    fn has(&self, request: &Request) -> bool {
        request.api == self.api && subjects(request).iter().any(|name| matches(&self.pattern, name))
    }

    /// Its requests in both runs.
    fn requests(&self) -> impl Iterator<Item = &'a Request> {
        self.baseline.into_iter().flat_map(requests).filter(|request| self.has(request))
    }

    fn is_replay(&self) -> bool {
        self.options.replay.is_some()
    }

    /// A usual fix moves offset commits into a transaction.
    fn former_api(&self) -> Option<&'static str> {
        (self.is_replay() && self.api == "TxnOffsetCommit").then_some("OffsetCommit")
    }

    fn is_ignored(&self, request: &Request) -> bool {
        matches_any(&self.options.ignore_client, &request.client)
    }

    /// Whether a request of `seen` ends a transaction that has written only to input topics.
    fn ends_seeding(&self, seen: &Observation, end: &Request) -> bool {
        if end.api != "EndTxn" || self.options.input_topic.is_empty() {
            return false;
        }
        let earlier = seen.requests.iter().rev().skip_while(|request| !std::ptr::eq(*request, end)).skip(1);
        let own = earlier.filter(|request| request.transactional_id == end.transactional_id);
        let writes =
            own.take_while(|request| request.api != "EndTxn").filter(|request| request.api == "Produce");
        let mut topics = writes.flat_map(subjects).peekable();
        topics.peek().is_some() && topics.all(|topic| matches_any(&self.options.input_topic, topic))
    }

    fn fault(&self, kind: Kind, occurrence: Occurrence) -> Option<Fault> {
        let seen =
            self.baseline[0].iter().find(|seen| seen.requests.iter().any(|request| self.has(request)))?;
        let mut rule = self.rule(kind, seen)?;
        let [first, second] = (self.baseline)
            .map(|run| run.iter().filter_map(|seen| self.position(seen, &rule, kind, occurrence)).max());
        rule.after = first?.min(second?);

        // A rule without a limit cannot skip the requests of ignored clients by counting.
        if rule.times.is_none() && self.selected(seen, &rule).any(|request| self.is_ignored(request)) {
            return None;
        }

        let output = Output { baseline: self.baseline, topic: &self.pattern };
        let input_group = kind.rejects_record().then(|| output.input_group(kind)).flatten();
        if !self.is_replay() && !self.is_worth_trying(kind, &output) {
            return None;
        }

        let id = |api: &str| {
            let identity = format!("{}\n{kind:?}\n{api}\n{}\n{occurrence:?}", self.test, self.pattern);
            format!("{:08x}", Uuid::new_v5(&Uuid::nil(), identity.as_bytes()).as_fields().0)
        };
        let target = self.selected(seen, &rule).nth(usize::try_from(rule.after).ok()?);
        Some(Fault {
            id: id(self.api),
            former_id: self.former_api().map(id),
            kind,
            occurrence,
            input_group,
            exclusion: self.exclusion(target.map_or("", |request| &request.client)),
            is_promising: target.is_some_and(|request| is_promising(kind, seen, request)),
            rule,
        })
    }

    fn rule(&self, kind: Kind, seen: &Observation) -> Option<Rule> {
        let mut when = When { api: Some(self.api.to_owned()), client: self.client(), ..When::default() };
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
            "ApiVersions" => {}
            "RegistryGetSchema" => when.client = None,
            _ => when.group = Some(self.pattern.clone()),
        }
        kind.rule(when, is_replicated)
    }

    /// Whether a fault can reveal anything here, and is likely to hit the application rather than the test.
    fn is_worth_trying(&self, kind: Kind, output: &Output<'_>) -> bool {
        let is_consumed_by_application = || {
            matches_any(&self.options.input_topic, &self.pattern)
                || !output.is_produced()
                || output.is_committed() && output.input_group(Kind::RecordRejected).is_none()
        };
        match kind {
            Kind::RejectedAfterCommit => output.early_group().is_some(),
            Kind::TransactionAborted => output.transactional_group().is_some(),
            // A consumer that never commits usually belongs to the test, and would start over.
            Kind::Rebalance => {
                COMMITS.iter().any(|api| subject_patterns(self.baseline, api).contains(&self.pattern))
            }
            Kind::ShortFetch => is_consumed_by_application() && output.has_several_records(),
            Kind::SlowFetch => is_consumed_by_application(),
            _ => true,
        }
    }

    /// A pattern for the application's clients, if ignored ones make the same requests.
    fn client(&self) -> Option<String> {
        let (ignored, relevant): (Vec<_>, Vec<_>) =
            self.requests().partition(|request| self.is_ignored(request));
        let first = relevant.first().filter(|_| !ignored.is_empty())?;
        relevant.iter().map(|request| shared_prefix(&first.client, &request.client)).min_by_key(String::len)
    }

    /// The test and the application often share a default client id, so this names the client only if it must.
    fn exclusion(&self, client: &str) -> (&'static str, String) {
        let prefix = shared_prefix(client, client);
        let has_other_clients = self.requests().any(|request| !matches(&prefix, &request.client));
        let option = match self.api {
            _ if has_other_clients => None,
            "Produce" => Some("--input-topic"),
            "Fetch" => Some("--output-topic"),
            "EndTxn" | "ApiVersions" | "RegistryGetSchema" => None,
            _ => Some("--ignore-group"),
        };

        let is_stable = requests(self.baseline[1]).any(|request| request.client == client);
        match option {
            Some(option) => (option, self.pattern.clone()),
            None => ("--ignore-client", if is_stable { client.to_owned() } else { prefix }),
        }
    }

    /// The requests that the rule counts.
    fn selected<'s>(&self, seen: &'s Observation, rule: &Rule) -> impl Iterator<Item = &'s Request> {
        seen.requests.iter().filter(move |request| {
            self.has(request)
                && rule.when.client.as_ref().is_none_or(|client| matches(client, &request.client))
                && !(rule.at == At::Answer && request.has_failed)
        })
    }

    /// How many requests the rule must let through.
    fn position(&self, seen: &Observation, rule: &Rule, kind: Kind, occurrence: Occurrence) -> Option<u64> {
        let mut candidates = (0..).zip(self.selected(seen, rule)).filter(|(_, request)| {
            (kind.can_hit(request) || self.is_replay() && kind == Kind::RecordRejected)
                && !self.ends_seeding(seen, request)
                && !self.is_ignored(request)
        });
        let (position, _) = match occurrence {
            Occurrence::First => candidates.next(),
            Occurrence::Second if self.is_replay() => candidates.take(2).last(),
            Occurrence::Second => candidates.nth(1),
            Occurrence::Last => candidates.last(),
        }?;
        Some(position)
    }
}

/// An idempotent producer with `acks=all` rarely shows the application a retry, and clients follow a move by themselves.
fn is_promising(kind: Kind, seen: &Observation, request: &Request) -> bool {
    match kind {
        Kind::LostResponse | Kind::NotEnoughReplicas => lacks_idempotence(seen, request),
        Kind::LeaderLoss => request.weak_acks.is_some(),
        Kind::LeaderMove | Kind::CoordinatorMove => false,
        _ => true,
    }
}
