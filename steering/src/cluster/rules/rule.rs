//! One rule: what it says, which requests it takes, and how it counts them.

use std::time::Duration;

use broker::selector::{Asked, Selector};
use parking_lot::Mutex;
use protocol::ErrorCode;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

use crate::cluster::journal::{When, error_code, rule_id};
use crate::duration::Span;
use crate::problem::Problem;

/// A fault for the requests that match.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Rule {
    /// Without it, every request matches.
    #[serde(default)]
    pub when: When,
    /// The fault.
    pub then: Then,
    /// The moment of the fault.
    #[serde(default)]
    pub at: At,
    /// This many requests that match pass first.
    #[serde(default)]
    pub after: u64,
    /// The rule fires at most this often.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub times: Option<u64>,
    /// The rule is for requests of other brokers, in place of those of clients.
    #[serde(default)]
    pub between: bool,
    /// With `delay` or `hold` at `arrival`: the request is served even if its client has left, as after a slow network.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serve_abandoned: bool,
}

/// A fault. It has exactly one field.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Then {
    /// The response has this error, such as `NOT_ENOUGH_REPLICAS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The request, and those behind it on its connection, wait this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// The connection is closed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub close: bool,
    /// The request, and those behind it on its connection, wait until the rule is deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold: bool,
    /// As with a quota: the response has this throttle time, and the connection is not served for so long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttle: Option<Span>,
}

/// The moment of a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum At {
    /// Nothing was done for the request.
    #[default]
    Arrival,
    /// All was done, and the client has not heard of it.
    Answer,
}

/// A rule of the cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleView {
    /// Such as `r1`.
    pub id: String,
    /// As it was added.
    pub when: When,
    /// As it was added.
    pub then: Then,
    /// As it was added.
    pub at: At,
    /// As it was added.
    pub after: u64,
    /// As it was added.
    pub times: Option<u64>,
    /// As it was added.
    pub between: bool,
    /// As it was added.
    pub serve_abandoned: bool,
    /// How often it has fired. With `"at":"answer"`, a request counts when its work is done.
    pub hits: u64,
}

/// A [`Then`] that is valid.
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    Error(ErrorCode),
    /// `None` for a hold.
    Wait(Option<Duration>),
    Close,
    Throttle(Duration),
}

impl Rule {
    pub(super) fn effect(&self) -> Result<Effect, Problem> {
        let Then { error, delay, close, hold, throttle } = &self.then;
        if self.times == Some(0) {
            return Err(Problem::invalid(
                "times",
                "a rule fires at least once; without times, it has no limit",
            ));
        }
        if throttle.is_some_and(|time| i32::try_from(time.0.as_millis()).is_err()) {
            return Err(Problem::invalid("then.throttle", "a throttle time is at most 24 days"));
        }
        if self.serve_abandoned && !(self.at == At::Arrival && (*hold || delay.is_some())) {
            return Err(Problem::invalid("serveAbandoned", "it is for a delay or a hold at arrival"));
        }
        let error = error.as_deref().map(error_code).transpose();
        let effects = [
            error.map_err(|why| Problem::invalid("then.error", why))?.map(Effect::Error),
            delay.map(|time| Effect::Wait(Some(time.0))),
            close.then_some(Effect::Close),
            hold.then_some(Effect::Wait(None)),
            throttle.map(|time| Effect::Throttle(time.0)),
        ];
        match effects.into_iter().flatten().collect::<Vec<_>>()[..] {
            [effect] => Ok(effect),
            _ => Err(Problem::invalid(
                "then",
                "a rule has exactly one of error, delay, close, hold and throttle",
            )),
        }
    }
}

#[derive(Default)]
struct Counts {
    /// Requests that have matched, and passed because of `after`.
    passed: u64,
    /// The hits, and the requests that will be hit at their answer. `times` limits this number.
    taken: u64,
    hits: u64,
}

/// A rule in the list of a cluster.
pub(super) struct ActiveRule {
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) rule: Rule,
    pub(super) selector: Selector,
    pub(super) effect: Effect,
    pub(super) deleted: CancellationToken,
    counts: Mutex<Counts>,
}

impl ActiveRule {
    pub(super) fn new(number: u64, rule: Rule, selector: Selector, effect: Effect) -> Self {
        let (id, deleted, counts) = (rule_id(number), CancellationToken::new(), Mutex::default());
        Self { number, id, rule, selector, effect, deleted, counts }
    }

    /// Counts a request if it matches. After `true`, the caller must call [`Self::hit`] or [`Self::give_back`].
    pub(super) fn takes(&self, asked: Asked<'_>, is_between: bool) -> bool {
        let is_used_up = |counts: &Counts| Some(counts.taken) == self.rule.times;
        let may_match = self.rule.between == is_between && !is_used_up(&self.counts.lock());
        if !may_match || !self.selector.matches(asked) {
            return false;
        }
        let mut counts = self.counts.lock();
        let is_taken = counts.passed == self.rule.after && !is_used_up(&counts);
        counts.taken += u64::from(is_taken);
        counts.passed += u64::from(counts.passed < self.rule.after);
        is_taken
    }

    /// The rule has fired. Returns how often it has.
    pub(super) fn hit(&self) -> u64 {
        let mut counts = self.counts.lock();
        counts.hits += 1;
        counts.hits
    }

    /// A request has ended before its answer, so another one is hit in its place.
    pub(super) fn give_back(&self) {
        self.counts.lock().taken -= 1;
    }

    pub(super) fn view(&self) -> RuleView {
        let Rule { when, then, at, after, times, between, serve_abandoned } = self.rule.clone();
        let hits = self.counts.lock().hits;
        RuleView { id: self.id.clone(), when, then, at, after, times, between, serve_abandoned, hits }
    }
}
