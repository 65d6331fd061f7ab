//! A rule's definition, validation and counters.

use std::time::Duration;

use broker::selector::{NamePattern, Selector};
use parking_lot::Mutex;
use protocol::ErrorCode;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

use super::cause::Cause;
use crate::cluster::request_log::{When, rule_id};
use crate::duration::Span;
use crate::problem::Problem;

/// How long the connection is muted after a shortened fetch. This exceeds the usual poll timeouts, so that the
/// consumer sees an empty poll.
const SHORT_FETCH_PAUSE: Duration = Duration::from_secs(2);

/// A rule that injects a fault into matching requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Rule {
    /// The requests to match. By default, every request matches.
    #[serde(default)]
    pub when: When,
    /// The fault to inject.
    pub then: Then,
    /// When to inject the fault. Defaults to `arrival`.
    #[serde(default)]
    pub at: At,
    /// The number of matching requests to let through before the rule starts firing.
    #[serde(default)]
    pub after: u64,
    /// The maximum number of times the rule fires. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub times: Option<u64>,
    /// Matches inter-broker requests instead of client requests.
    #[serde(default)]
    pub between: bool,
    /// Processes the request even if its client has disconnected, as on a slow network. Requires `delay` or `hold` at
    /// `arrival`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serve_abandoned: bool,
}

/// The fault to inject. Set exactly one field.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Then {
    /// Responds with a Kafka error, such as `NOT_ENOUGH_REPLICAS`, or with an HTTP status such as `503` if the rule is for the Schema Registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Delays the request by this duration. Later requests on the same connection wait too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// Closes the connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub close: bool,
    /// Blocks the request, and later requests on the same connection, until the rule is deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold: bool,
    /// Simulates a quota violation: the response carries this throttle time, and the connection is muted for that long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttle: Option<Span>,
    /// Removes the sender from its group, as if its session had timed out. Matches only requests of group members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remove_member: bool,
    /// Causes an incident in the cluster, such as a leader change, just before the request is processed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
}

/// When to inject a fault: before the request is processed (`arrival`), or just before the response (`answer`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum At {
    /// Before the request is processed.
    #[default]
    Arrival,
    /// After the request is processed and replicated, but before the response is sent.
    Answer,
}

/// A rule with its id and hit count.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleView {
    /// The rule id, such as `r1`.
    pub id: String,
    /// The requests to match. By default, every request matches.
    pub when: When,
    /// The fault to inject.
    pub then: Then,
    /// When to inject the fault. Defaults to `arrival`.
    pub at: At,
    /// The number of matching requests to let through before the rule starts firing.
    pub after: u64,
    /// The maximum number of times the rule fires. Unlimited by default.
    pub times: Option<u64>,
    /// Matches inter-broker requests instead of client requests.
    pub between: bool,
    /// Processes a delayed or held request even if its client has disconnected.
    pub serve_abandoned: bool,
    /// The number of times the rule has fired. With `"at":"answer"`, a request is counted once it has been processed.
    pub hits: u64,
}

/// A validated [`Then`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    Error(ErrorCode),
    /// An error of the Schema Registry.
    HttpStatus(u16),
    /// A delay, or with `None` a hold until the rule is deleted.
    Wait(Option<Duration>),
    Close,
    Throttle(Duration),
    RemoveMember,
    Cause(Cause),
}

impl Effect {
    /// Returns how long the connection is muted after a hit, if at all.
    pub(super) fn muted_for(self) -> Option<Duration> {
        match self {
            Self::Throttle(time) => Some(time),
            Self::Cause(Cause::ShortFetch) => Some(SHORT_FETCH_PAUSE),
            _ => None,
        }
    }
}

impl Rule {
    /// Validates the rule, and returns its effect. `parse_error` interprets `then.error`, which is a Kafka error name or an HTTP status.
    pub(super) fn effect(&self, parse_error: fn(&str) -> Result<Effect, String>) -> Result<Effect, Problem> {
        let Then { error, delay, close, hold, throttle, remove_member, cause } = &self.then;
        if self.times == Some(0) {
            return Err(Problem::invalid("times", "times must be at least 1; omit it for no limit"));
        }
        if throttle.is_some_and(|time| i32::try_from(time.0.as_millis()).is_err()) {
            return Err(Problem::invalid("then.throttle", "the throttle time must not exceed 24 days"));
        }
        if self.serve_abandoned && !(self.at == At::Arrival && (*hold || delay.is_some())) {
            return Err(Problem::invalid(
                "serveAbandoned",
                "serveAbandoned requires delay or hold at arrival",
            ));
        }
        if cause.is_some_and(|cause| cause != Cause::ShortFetch) && self.at == At::Answer {
            return Err(Problem::invalid("at", "this cause acts only at arrival"));
        }

        let error = error.as_deref().map(parse_error).transpose();
        let effects = [
            error.map_err(|why| Problem::invalid("then.error", why))?,
            delay.map(|time| Effect::Wait(Some(time.0))),
            close.then_some(Effect::Close),
            hold.then_some(Effect::Wait(None)),
            throttle.map(|time| Effect::Throttle(time.0)),
            remove_member.then_some(Effect::RemoveMember),
            cause.map(Effect::Cause),
        ];
        match effects.into_iter().flatten().collect::<Vec<_>>()[..] {
            [effect] => Ok(effect),
            _ => Err(Problem::invalid(
                "then",
                "a rule must have exactly one of error, delay, close, hold, throttle, removeMember and cause",
            )),
        }
    }
}

#[derive(Default)]
struct Counts {
    /// The matching requests that were let through because of `after`.
    passed: u64,
    /// The number of requests for which the rule has fired or is about to fire. `times` limits this number.
    taken: u64,
    /// The number of requests in progress for which the rule expects to fire once their response is ready.
    reserved: u64,
    hits: u64,
}

/// A rule that has been added to a cluster.
pub(super) struct ActiveRule {
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) rule: Rule,
    pub(super) selector: Selector,
    pub(super) key: Option<NamePattern>,
    pub(super) effect: Effect,
    /// Set for a rule of `minikafka explore`: how much longer assertions wait once it has fired.
    pub(super) recovery: Option<Duration>,
    pub(super) deleted: CancellationToken,
    counts: Mutex<Counts>,
}

impl ActiveRule {
    pub(super) fn new(
        number: u64,
        rule: Rule,
        selector: Selector,
        effect: Effect,
        recovery: Option<Duration>,
    ) -> Self {
        let (id, deleted, counts) = (rule_id(number), CancellationToken::new(), Mutex::default());
        let key = rule.when.key.clone().map(NamePattern);
        Self { number, id, rule, selector, key, effect, recovery, deleted, counts }
    }

    pub(super) fn is_at_response(&self) -> bool {
        self.rule.at == At::Answer || self.shortens_fetches()
    }

    pub(super) fn shortens_fetches(&self) -> bool {
        matches!(self.effect, Effect::Cause(Cause::ShortFetch))
    }

    /// Whether the rule is expected to fire for a request in progress. `ShortFetch` is excluded, because an idle consumer always has a fetch in progress.
    pub(super) fn is_about_to_fire(&self) -> bool {
        let counts = self.counts.lock();
        (counts.reserved > 0 || counts.taken > counts.hits) && !self.shortens_fetches()
    }

    pub(super) fn is_used_up(&self) -> bool {
        Some(self.counts.lock().hits) == self.rule.times
    }

    /// Returns whether a request is let through because of `after`, and counts it if so.
    pub(super) fn lets_pass(&self) -> bool {
        let mut counts = self.counts.lock();
        let passes = counts.passed < self.rule.after;
        counts.passed += u64::from(passes);
        passes
    }

    /// Claims one of the hits that `times` allows, and returns `false` if none is left. After `true`, the caller must
    /// call [`Self::hit`] or [`Self::give_back`].
    pub(super) fn take(&self) -> bool {
        let mut counts = self.counts.lock();
        let is_taken = Some(counts.taken) != self.rule.times;
        counts.taken += u64::from(is_taken);
        is_taken
    }

    /// Reserves a hit for a request in progress, if the rule is due to fire. After `true`, the caller must call [`Self::release`].
    pub(super) fn reserve(&self) -> bool {
        let mut counts = self.counts.lock();
        let is_due = counts.passed == self.rule.after
            && self.rule.times.is_none_or(|times| counts.taken + counts.reserved < times);
        counts.reserved += u64::from(is_due);
        is_due
    }

    pub(super) fn release(&self) {
        self.counts.lock().reserved -= 1;
    }

    /// Counts a hit, and returns the total number of hits.
    pub(super) fn hit(&self) -> u64 {
        let mut counts = self.counts.lock();
        counts.hits += 1;
        counts.hits
    }

    /// Undoes [`Self::take`] if the rule could not fire, so that it can fire for another request instead.
    pub(super) fn give_back(&self) {
        self.counts.lock().taken -= 1;
    }

    pub(super) fn view(&self) -> RuleView {
        let Rule { when, then, at, after, times, between, serve_abandoned } = self.rule.clone();
        let hits = self.counts.lock().hits;
        RuleView { id: self.id.clone(), when, then, at, after, times, between, serve_abandoned, hits }
    }
}
