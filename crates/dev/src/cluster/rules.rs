//! Rules inject faults into matching requests. This module keeps the list of up to 1,000 rules, and
//! [`effect`] applies them.
//!
//! Invariants: a request is matched once, on arrival, and only the first rule that fires applies. Deleting a
//! rule unblocks all of its requests.

mod amend;
mod cause;
mod effect;
mod matching;
mod registry;
mod rule;
mod shorten;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use broker::injection::subject_kinds;
use broker::selector::Selector;
use hyper::Method;
use parking_lot::{Mutex, RwLock};
use protocol::versions::ApiKey;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};

pub use self::cause::Cause;
pub(super) use self::effect::Requester;
pub(super) use self::registry::RegistryApi;
use self::rule::{ActiveRule, Effect};
pub use self::rule::{At, Rule, RuleView, Then};
use super::Cluster;
use super::request_log::{error_code, narrow_apis, rule_id};
use super::route::{NoParameters, Route};
use crate::problem::Problem;

/// The maximum number of rules at the same time.
const RULES_MAX: usize = 1000;
/// How long adding a rule waits for already parked fetches to complete. A fetch may be stuck behind a slow client or disk.
const HURRY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an assertion waits for a rule of `minikafka explore` that is about to fire.
const FIRING_TIMEOUT: Duration = Duration::from_secs(1);
/// Requests of these APIs may name topics that do not exist yet, so a rule for them may too.
const CREATING: [i16; 2] = [ApiKey::CREATE_TOPICS, ApiKey::METADATA];

/// The rules, in the order in which they are tried.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RuleList {
    /// The rules. A rule that has reached its `times` limit stays listed until it is deleted.
    pub rules: Vec<RuleView>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct RulePath {
    /// The id of the rule, such as `r1`.
    rule: String,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new((Method::GET, "/v1/rules"), "List rules", |cluster, _: NoParameters| async move {
            Ok(cluster.rules())
        }),
        Route::with_body(
            (Method::POST, "/v1/rules"),
            "Add a rule that injects a fault into matching requests (up to 1,000 rules)",
            |cluster, _: NoParameters, rule: Rule| async move { cluster.add_rule(rule).await },
        ),
        Route::new(
            (Method::DELETE, "/v1/rules"),
            "Delete all rules",
            |cluster, _: NoParameters| async move { Ok(cluster.delete_rules()) },
        ),
        Route::new((Method::GET, "/v1/rules/{rule}"), "Get a rule", |cluster, path: RulePath| async move {
            cluster.rule(&path.rule)
        }),
        Route::new(
            (Method::DELETE, "/v1/rules/{rule}"),
            "Delete a rule, and release the requests that it holds",
            |cluster, path: RulePath| async move { cluster.delete_rule(&path.rule) },
        ),
    ]
}

#[derive(Default)]
pub(super) struct Rules {
    /// Lets requests skip the lock while there are no rules.
    has_any: AtomicBool,
    list: Mutex<List>,
    /// A client's fetch holds a read lock from when it is matched against the rules until it is completed or parked.
    /// After adding a rule, `hurry_fetches` uses the write lock to wait for the fetches that missed the rule.
    arriving_fetches: RwLock<()>,
    /// The rule that caused the latest outage of the Schema Registry, and when that outage ends.
    registry_outage: Mutex<Option<(Arc<ActiveRule>, Instant)>>,
}

#[derive(Default)]
struct List {
    /// A request clones this `Arc` and releases the list's mutex before it is matched, because matching may have to
    /// decode the request.
    rules: Arc<Vec<Arc<ActiveRule>>>,
    /// The number of the newest rule. A reset does not clear it, so an old id never refers to a new rule.
    last_number: u64,
}

impl Rules {
    fn all(&self) -> Arc<Vec<Arc<ActiveRule>>> {
        self.list.lock().rules.clone()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Vec<Arc<ActiveRule>>, &mut u64) -> T) -> T {
        let list = &mut *self.list.lock();
        let changed = change(Arc::make_mut(&mut list.rules), &mut list.last_number);
        self.has_any.store(!list.rules.is_empty(), Ordering::SeqCst);
        changed
    }

    /// The id that the next rule will get.
    pub(super) fn next_id(&self) -> String {
        rule_id(self.list.lock().last_number + 1)
    }

    /// Whether a rule with this number has ever existed. The request log still refers to a rule after its deletion.
    pub(super) fn has_had(&self, number: u64) -> bool {
        (1..=self.list.lock().last_number).contains(&number)
    }
}

impl Cluster {
    /// Returns all rules.
    pub fn rules(&self) -> RuleList {
        RuleList { rules: self.rules.all().iter().map(|rule| rule.view()).collect() }
    }

    /// Returns the rule with this id.
    pub fn rule(&self, id: &str) -> Result<RuleView, Problem> {
        let rules = self.rules.all();
        Ok(rules[index_of(&rules, id)?].view())
    }

    /// Returns how often the rule with this id has fired.
    pub fn rule_hits(&self, id: &str) -> Result<u64, Problem> {
        Ok(self.rule(id)?.hits)
    }

    /// Adds a rule at the end of the list.
    pub async fn add_rule(&self, rule: Rule) -> Result<RuleView, Problem> {
        self.insert_rule(rule, None).await
    }

    /// Adds a rule for `minikafka explore`. The rule's topic need not exist yet. Once the rule has fired, assertions
    /// wait longer by `recovery`.
    pub(super) async fn add_explored_rule(
        &self,
        rule: Rule,
        recovery: Duration,
    ) -> Result<RuleView, Problem> {
        self.insert_rule(rule, Some(recovery)).await
    }

    /// Returns the extra time that an assertion waits if a rule of `minikafka explore` has fired, or else `None`.
    pub(super) fn recovery_time(&self) -> Option<Duration> {
        self.rules.all().iter().filter(|rule| rule.view().hits > 0).filter_map(|rule| rule.recovery).max()
    }

    /// Waits for the rules of `minikafka explore` that are about to fire.
    ///
    /// A rule with `"at":"answer"` fires just after its request has taken effect. Without this wait, a test that
    /// has seen that effect could end before the rule fires.
    pub(super) async fn let_explored_rules_fire(&self) {
        let is_firing = |rule: &Arc<ActiveRule>| rule.recovery.is_some() && rule.is_about_to_fire();
        self.wait_until(FIRING_TIMEOUT, || !self.rules.all().iter().any(is_firing)).await;
    }

    /// Validates a rule for Kafka requests. If the rule is from `minikafka explore`, its topic need not exist yet.
    fn validate(&self, rule: &Rule, is_explored: bool) -> Result<(Selector, Effect), Problem> {
        let in_when = |problem: Problem| Problem {
            field: problem.field.map(|field| format!("when.{field}")),
            ..problem
        };
        let mut selector = rule.when.selector().map_err(in_when)?;
        let effect = rule.effect(|name| error_code(name).map(Effect::Error))?;

        // Restrict the rule to the APIs that its effect can apply to.
        if rule.then.remove_member && !narrow_apis(&mut selector, |api| subject_kinds(api).members) {
            return Err(Problem::invalid(
                "then.removeMember",
                "the selected requests identify no group member; match an API such as OffsetCommit or Heartbeat",
            ));
        }
        if rule.then.cause.is_some_and(|cause| !narrow_apis(&mut selector, |api| cause.applies_to(api))) {
            return Err(Problem::invalid("then.cause", "this cause does not apply to the selected API"));
        }
        if !is_explored {
            self.check_selector(rule, &selector).map_err(in_when)?;
        }
        Ok((selector, effect))
    }

    async fn insert_rule(&self, rule: Rule, recovery: Option<Duration>) -> Result<RuleView, Problem> {
        let (selector, effect) = match registry::selects(&rule) {
            true => registry::validate(&rule)?,
            false => self.validate(&rule, recovery.is_some())?,
        };

        let added = self.rules.change(|rules, last_number| {
            if rules.len() >= RULES_MAX {
                return Err(Problem::conflict(format!(
                    "the limit of {RULES_MAX} rules is reached; delete some"
                )));
            }
            *last_number += 1;
            let added = Arc::new(ActiveRule::new(*last_number, rule, selector, effect, recovery));
            let text = rule_in_words(&added.rule);
            self.note_event(format!("Rule {} was added: {text}", added.id));
            rules.push(added.clone());
            Ok(added)
        })?;

        // A rule for inter-broker requests is a fault that may be meant to cause a failover, so the cluster
        // stops waiting for slow nodes. For a rule on client requests, complete the parked fetches, which
        // would bypass it.
        let view = added.view();
        if added.rule.between {
            self.links.network.record_fault();
        } else {
            self.hurry_fetches(&added.selector).await;
        }
        Ok(view)
    }

    /// Deletes a rule, and returns it. The requests that it holds or delays are released.
    pub fn delete_rule(&self, id: &str) -> Result<RuleView, Problem> {
        let rule = self.rules.change(|rules, _| Ok::<_, Problem>(rules.remove(index_of(rules, id)?)))?;
        Ok(self.end_rule(&rule))
    }

    /// Deletes all rules, and returns them.
    pub fn delete_rules(&self) -> RuleList {
        let rules = self.rules.change(|rules, _| std::mem::take(rules));
        RuleList { rules: rules.iter().map(|rule| self.end_rule(rule)).collect() }
    }

    fn end_rule(&self, rule: &ActiveRule) -> RuleView {
        rule.deleted.cancel();
        let view = rule.view();
        self.note_event(format!("Rule {} was deleted (hits: {})", view.id, view.hits));
        view
    }

    /// Rejects conditions that no request can meet, because the test would pass without its fault ever being injected.
    fn check_selector(&self, rule: &Rule, selector: &Selector) -> Result<(), Problem> {
        self.check_visible(selector)?;
        let apis = selector.apis.as_deref().filter(|_| rule.when.api.is_some());
        match &selector.topic {
            Some(topic) if !apis.is_some_and(|apis| apis.iter().any(|api| CREATING.contains(api))) => {
                self.check_topic_pattern(&topic.0, selector.partition)
            }
            _ => Ok(()),
        }
    }

    /// Completes the parked fetches that a new rule would have matched. Otherwise they would return the next records without passing through the rule.
    async fn hurry_fetches(&self, selector: &Selector) {
        let running: Vec<i32> = self.brokers().map(|(slot, _)| slot.id()).collect();

        // Leave a fetch parked if an earlier rule has reserved it in order to act on its response. The
        // earlier rule takes precedence over the new one.
        let rules = self.rules.all();
        let spared: Vec<u64> =
            rules.iter().filter(|rule| rule.is_at_response()).map(|rule| rule.number).collect();
        let completed = async {
            // A fetch that was matched just before the rule was added may not be parked yet, so wait for that
            // first.
            self.wait_until(HURRY_TIMEOUT, || self.rules.arriving_fetches.try_write().is_some()).await;
            let hurried = self.request_log.complete_parked_fetches(selector, &running, &spared);
            self.wait_until(HURRY_TIMEOUT, || !self.request_log.has_waiting(&hurried)).await;
        };
        let _ = tokio::time::timeout(HURRY_TIMEOUT, completed).await;
    }
}

fn index_of(rules: &[Arc<ActiveRule>], id: &str) -> Result<usize, Problem> {
    rules.iter().position(|rule| rule.id == id).ok_or_else(|| {
        let newest: Vec<&str> = rules.iter().rev().take(10).map(|rule| rule.id.as_str()).collect();
        let id = &id[..id.floor_char_boundary(32)];
        Problem::not_found("rule", format!("there is no rule {id}; the newest rules are {newest:?}"))
    })
}

/// Describes a rule, as in `when (api Produce), then (error NOT_ENOUGH_REPLICAS), times 1`.
fn rule_in_words(rule: &Rule) -> String {
    let mut fields = Vec::from_iter(serde_json::json!(rule).as_object().cloned().unwrap_or_default());
    fields.retain(|(name, _)| name != "after" || rule.after > 0);
    fields.sort_by_key(|(name, _)| (name != "when", name != "then"));

    let phrases = fields.into_iter().map(|(name, value)| in_words(&serde_json::json!({name: value})));
    Vec::from_iter(phrases.filter(|phrase| !phrase.is_empty())).join(", ")
}

/// Lists the fields of a value that are set.
fn in_words(value: &serde_json::Value) -> String {
    use serde_json::Value;

    let field = |(name, value): (&String, &Value)| match value {
        Value::Null | Value::Bool(false) => None,
        Value::Bool(true) => Some(name.clone()),
        Value::Object(fields) if fields.is_empty() => None,
        Value::Object(_) => Some(format!("{name} ({})", in_words(value))),
        _ => Some(format!("{name} {}", in_words(value))),
    };
    match value {
        Value::Object(fields) => Vec::from_iter(fields.iter().filter_map(field)).join(", "),
        Value::Array(items) => Vec::from_iter(items.iter().map(in_words)).join(" and "),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
