//! Decides which rule fires for a request.
//!
//! A rule *counts* a matching request toward its `after` limit. Once that limit is reached, it *takes* the
//! request: it uses up one of the hits that `times` allows, and fires.
//!
//! A rule at `arrival` does this immediately. A rule at `answer` is only a *candidate* until the response is
//! known, because some rules ignore requests that fail. A candidate that expects to fire *reserves* the
//! request, so that a rule at `arrival` that comes later in the list cannot take it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use broker::BrokerService;
use broker::injection::{Observer, Subject};
use broker::selector::RequestInfo;
use net::RequestOutcome;
use parking_lot::Mutex;
use protocol::request::HeaderView;
use protocol::response_parts::Part;
use protocol::versions::ApiKey;

use super::rule::{ActiveRule, Effect};

/// The APIs that write records, or commit offsets or transactions.
const WRITES: [i16; 4] = [ApiKey::PRODUCE, ApiKey::OFFSET_COMMIT, ApiKey::TXN_OFFSET_COMMIT, ApiKey::END_TXN];

/// A request that has just arrived.
pub(super) struct Arrival<'a> {
    pub(super) broker: &'a BrokerService,
    pub(super) header: &'a HeaderView,
    pub(super) frame: &'a [u8],
    pub(super) request: RequestInfo<'a>,
}

/// How a [`Match`] holds one of the hits that its rule's `times` allows: tentatively until the response is
/// known (`Reserved`), or because the rule is about to fire (`Taken`).
#[derive(Clone, Copy, PartialEq)]
enum Claim {
    Reserved,
    Taken,
}

/// A rule whose conditions a request meets.
pub(super) struct Match {
    pub(super) rule: Arc<ActiveRule>,
    /// The group and the member id of the sender, if the rule removes it.
    pub(super) member: Option<(String, String)>,
    /// If the rule has a key: the partitions to which the request writes a record with that key.
    with_key: Option<HashMap<String, HashSet<i32>>>,
    /// Whether the rule ignores a request that has failed. This applies only at `answer`.
    needs_success: bool,
    has_failed: AtomicBool,
    /// Whether the request has succeeded for any selected partition or other part. If so, `has_failed` is
    /// ignored.
    has_succeeded: AtomicBool,
    claim: Mutex<Option<Claim>>,
}

impl Match {
    /// Returns `None` if the rule removes a group member, but the request does not name one.
    fn new(rule: &Arc<ActiveRule>, request: &Arrival<'_>) -> Option<Self> {
        let member = match rule.effect {
            Effect::RemoveMember => Some(sender(rule, request.request)?),
            _ => None,
        };
        let needs_success = match rule.effect {
            Effect::Error(_) | Effect::Close | Effect::RemoveMember => true,
            // Hold only the response to a successful write, because tests treat a held response as proof that
            // the write has happened.
            Effect::Wait(None) => WRITES.contains(&request.request.api),
            Effect::Wait(Some(_)) | Effect::Throttle(_) | Effect::Cause(_) | Effect::HttpStatus(_) => false,
        };
        Some(Self {
            rule: rule.clone(),
            member,
            with_key: rule.key.as_ref().map(|_| HashMap::new()),
            needs_success,
            has_failed: false.into(),
            has_succeeded: false.into(),
            claim: None.into(),
        })
    }

    fn record_key(&mut self, topic: &str, index: i32, key: &[u8]) {
        if self.rule.key.as_ref().is_some_and(|pattern| pattern.matches_bytes(key))
            && self.rule.selector.has_partition(topic, index)
            && !self.has_partition(topic, index)
        {
            self.with_key.get_or_insert_default().entry(topic.to_owned()).or_default().insert(index);
        }
    }

    /// Whether the rule selects some partitions rather than the whole request.
    pub(super) fn names_partitions(&self) -> bool {
        self.with_key.is_some() || self.rule.selector.names_partitions()
    }

    pub(super) fn has_partition(&self, topic: &str, index: i32) -> bool {
        match &self.with_key {
            Some(topics) => topics.get(topic).is_some_and(|indexes| indexes.contains(&index)),
            None => self.rule.selector.has_partition(topic, index),
        }
    }

    fn acts_at_arrival(&self, api: i16) -> bool {
        // These requests have no side effects, so an error at `answer` can be injected at `arrival` instead,
        // with the same result. That also keeps a fetch session from seeing the request twice.
        let only_reads = match api {
            ApiKey::FETCH | ApiKey::LIST_OFFSETS => true,
            ApiKey::METADATA => self.names_partitions(),
            _ => false,
        };
        !self.rule.is_at_response() || (only_reads && matches!(self.rule.effect, Effect::Error(_)))
    }

    fn try_claim(&self, claim: Claim) -> bool {
        let is_granted = match claim {
            Claim::Reserved => self.rule.reserve(),
            Claim::Taken => self.rule.take(),
        };
        self.release();
        *self.claim.lock() = is_granted.then_some(claim);
        is_granted
    }

    /// Counts the hit of a rule that has taken the request. Returns how often it has fired.
    pub(super) fn hit(&self) -> u64 {
        *self.claim.lock() = None;
        self.rule.hit()
    }

    /// Makes this candidate ignore the request, as if the request had failed.
    pub(super) fn skip(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Gives up the claim, so that the rule can fire for another request.
    pub(super) fn release(&self) {
        match self.claim.lock().take() {
            Some(Claim::Reserved) => self.rule.release(),
            Some(Claim::Taken) => self.rule.give_back(),
            None => {}
        }
    }
}

impl Drop for Match {
    fn drop(&mut self) {
        self.release();
    }
}

fn sender(rule: &ActiveRule, request: RequestInfo<'_>) -> Option<(String, String)> {
    let (mut group, mut sender) = (String::new(), None);
    (request.subjects)(&mut |subject| match subject {
        Subject::Group(id) => id.clone_into(&mut group),
        Subject::Member(id) if rule.selector.group.as_ref().is_none_or(|pattern| pattern.matches(&group)) => {
            sender.get_or_insert_with(|| (group.clone(), id.to_owned()));
        }
        _ => {}
    });
    sender
}

/// The rules that may fire for one request.
#[derive(Default)]
pub(super) struct Matches {
    /// The rule that has taken the request at its arrival.
    pub(super) at_arrival: Option<Arc<Match>>,
    /// The rules that wait for the response, in the order of the rule list.
    pub(super) candidates: Vec<Arc<Match>>,
    pub(super) reserved_by: Option<u64>,
}

impl Matches {
    /// Finds the rules that match the request and may fire. Returns `Err` if the record keys cannot be
    /// decompressed yet. The caller must then wait and match again.
    pub(super) fn new(rules: &[&Arc<ActiveRule>], request: &Arrival<'_>) -> Result<Self, RequestOutcome> {
        let mut all: Vec<_> = rules.iter().filter_map(|rule| Match::new(rule, request)).collect();

        // Read the record keys only if a rule needs them, and then drop the rules whose key does not occur.
        if all.iter().any(|found| found.with_key.is_some()) {
            request.broker.produced_keys(request.header, request.frame, &mut |topic, index, key| {
                all.iter_mut().for_each(|found| found.record_key(topic, index, key));
            })?;
            all.retain(|found| found.with_key.as_ref().is_none_or(|topics| !topics.is_empty()));
        }

        // Go through the rules in order. The first rule at `arrival` that takes the request ends the search,
        // but it cannot take a request that an earlier candidate has reserved.
        let mut matches = Self::default();
        for found in all {
            if !found.acts_at_arrival(request.request.api) {
                if matches.reserved_by.is_none() && found.try_claim(Claim::Reserved) {
                    matches.reserved_by = Some(found.rule.number);
                }
                matches.candidates.push(found.into());
            } else if matches.reserved_by.is_none()
                && !found.rule.lets_pass()
                && found.try_claim(Claim::Taken)
            {
                matches.at_arrival = Some(found.into());
                break;
            }
        }
        Ok(matches)
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = &ActiveRule> {
        self.candidates.iter().chain(&self.at_arrival).map(|found| &*found.rule)
    }

    /// Lets each candidate count the request now that its response is known. Returns the candidate that
    /// fires, if any.
    pub(super) fn at_response(&self) -> Option<&Arc<Match>> {
        let mut taken = None;
        for found in &self.candidates {
            let counts = taken.is_none()
                && (found.has_succeeded.load(Ordering::Relaxed) || !found.has_failed.load(Ordering::Relaxed))
                && !found.rule.deleted.is_cancelled();
            if counts && !found.rule.lets_pass() && self.at_arrival.is_none() && found.try_claim(Claim::Taken)
            {
                taken = Some(found);
            } else {
                found.release();
            }
        }
        taken
    }
}

impl Observer for Matches {
    fn observe(&self, Part { scope, error, .. }: &Part<'_>) {
        for found in self.candidates.iter().filter(|found| found.needs_success) {
            let is_selected = found.rule.selector.overlaps(scope)
                && scope
                    .topic
                    .zip(scope.partition)
                    .is_none_or(|(topic, index)| found.has_partition(topic, index));
            let outcome = if error.is_error() { &found.has_failed } else { &found.has_succeeded };
            outcome.fetch_or(is_selected, Ordering::Relaxed);
        }
    }
}
