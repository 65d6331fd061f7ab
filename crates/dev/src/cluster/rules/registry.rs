//! Applies rules to the requests of the Schema Registry. Such a rule names a registry API instead of a Kafka
//! API.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use broker::selector::{NamePattern, Selector};
use registry::{Request, Response};
use tokio::time::{Instant, sleep};

use super::cause::Cause;
use super::rule::{ActiveRule, At, Effect, Rule};
use crate::cluster::Cluster;
use crate::cluster::request_log::When;
use crate::problem::{Problem, unknown};

/// The prefix of all registry API names.
const PREFIX: &str = "Registry";
/// The length of an outage. It outlasts the usual retries of Confluent's clients, so that the application
/// sees the error.
const OUTAGE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum RegistryApi {
    GetSchema,
    Register,
    Other,
}

impl RegistryApi {
    const ALL: [Self; 3] = [Self::GetSchema, Self::Register, Self::Other];

    pub(in crate::cluster) fn of(request: &Request) -> Self {
        match (request.reads_schema(), request.registers()) {
            (true, _) => Self::GetSchema,
            (_, true) => Self::Register,
            _ => Self::Other,
        }
    }

    pub(in crate::cluster) fn name(self) -> &'static str {
        match self {
            Self::GetSchema => "RegistryGetSchema",
            Self::Register => "RegistryRegister",
            Self::Other => "RegistryOther",
        }
    }

    fn matches(self, pattern: &str) -> bool {
        pattern.starts_with(PREFIX) && NamePattern(pattern.to_owned()).matches(self.name())
    }
}

fn patterns(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.when.api.iter().flat_map(|names| names.split(','))
}

/// Whether a rule is for the registry.
pub(super) fn selects(rule: &Rule) -> bool {
    patterns(rule).any(|pattern| pattern.starts_with(PREFIX))
}

/// Validates a rule for the registry. Returns a selector that matches no Kafka request, and the effect.
pub(super) fn validate(rule: &Rule) -> Result<(Selector, Effect), Problem> {
    if let Some(unknown_api) =
        patterns(rule).find(|pattern| !RegistryApi::ALL.iter().any(|api| api.matches(pattern)))
    {
        let detail = unknown(
            unknown_api,
            "not an API of the Schema Registry",
            RegistryApi::ALL.map(RegistryApi::name),
        );
        return Err(Problem::invalid("when.api", detail));
    }
    if rule.when != (When { api: rule.when.api.clone(), ..When::default() }) || rule.between {
        return Err(Problem::invalid("when", "a rule for the Schema Registry can only select by api"));
    }

    let effect = rule.effect(|text| match text.parse() {
        Ok(status @ 400..600) => Ok(Effect::HttpStatus(status)),
        _ => Err("an error of the Schema Registry is an HTTP status from 400 to 599, such as 503".to_owned()),
    })?;
    match effect {
        Effect::HttpStatus(_) | Effect::Wait(_) | Effect::Close | Effect::Cause(Cause::RegistryOutage) => {
            Ok((Selector { apis: Some(Vec::new()), ..Selector::default() }, effect))
        }
        _ => Err(Problem::invalid(
            "then",
            "the Schema Registry supports error, delay, hold, close and registryOutage",
        )),
    }
}

impl Cluster {
    /// Runs `respond` unless a rule prevents it. `None` means that the connection must be closed.
    pub(in crate::cluster) async fn with_registry_rules(
        &self,
        api: RegistryApi,
        respond: impl Future<Output = Response>,
    ) -> Option<Response> {
        // During an outage, every request fails, and does not count toward any rule.
        let outage = self.rules.registry_outage.lock().clone();
        if let Some((rule, _)) =
            outage.filter(|(rule, end)| Instant::now() < *end && !rule.deleted.is_cancelled())
        {
            return Some(injected(&rule, 503));
        }

        let all = self.rules.all();
        let mut matching = all.iter().filter(|rule| patterns(&rule.rule).any(|pattern| api.matches(pattern)));
        let Some(rule) = matching.find(|rule| !rule.is_used_up() && !rule.lets_pass() && rule.take()) else {
            return Some(respond.await);
        };
        self.record_registry_hit(rule, api);

        match rule.rule.at {
            At::Arrival => match self.inject(rule).await {
                Some(outcome) => outcome,
                None => Some(respond.await),
            },
            At::Answer => {
                let response = respond.await;
                self.inject(rule).await.unwrap_or(Some(response))
            }
        }
    }

    fn record_registry_hit(&self, rule: &ActiveRule, api: RegistryApi) {
        self.record_hit(&rule.id, "");
        self.change_with_event(|| {
            (rule.hit() == 1).then(|| format!("Rule {} fired: {}", rule.id, api.name()))
        });
    }

    /// Applies a rule's effect. Returns `None` if the rule only delays the request, `Some(None)` if it closes
    /// the connection, and otherwise the response to send instead.
    async fn inject(&self, rule: &Arc<ActiveRule>) -> Option<Option<Response>> {
        match rule.effect {
            Effect::Wait(time) => {
                let wait = async {
                    match time {
                        Some(time) => sleep(time).await,
                        None => pending().await,
                    }
                };
                rule.deleted.run_until_cancelled(wait).await;
                None
            }
            Effect::HttpStatus(status) => Some(Some(injected(rule, status))),
            Effect::Cause(Cause::RegistryOutage) => {
                *self.rules.registry_outage.lock() = Some((rule.clone(), Instant::now() + OUTAGE));
                Some(Some(injected(rule, 503)))
            }
            _ => Some(None),
        }
    }
}

fn injected(rule: &ActiveRule, status: u16) -> Response {
    Response::error(status, &format!("This error was injected by rule {}", rule.id))
}
