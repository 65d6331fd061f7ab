//! Decides what one run says about one test and its fault.

use serde::Serialize;
use steering::exchange::{Plan, WHOLE_COMMAND};

use crate::compare::{Effects, has_committed_all};
use crate::fault::{Fault, matches};
use crate::outcome::{Outcome, Run};
use crate::plan::Baseline;

/// What the report says about a fault, besides the verdict.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Evidence {
    /// The id of the client that the fault hit.
    pub(crate) client: Option<String>,
    /// Its `acks`, if the fault hit a Produce request without `acks=all`.
    pub(crate) acks: Option<i16>,
    pub(crate) effects: Vec<String>,
    pub(crate) note: Option<String>,
    /// An excerpt of the test's failure message, or of the command's output.
    pub(crate) output: String,
    /// Whether the cluster saw harm that a flaky test cannot cause by ending early.
    #[serde(skip)]
    pub(crate) is_conclusive: bool,
}

impl Evidence {
    pub(crate) fn note(text: impl Into<String>) -> Self {
        Self { note: Some(text.into()), ..Self::default() }
    }
}

pub(super) enum Trial {
    /// The test did not run, or another test's fault kept it from passing.
    Void,
    /// It failed although no fault could have affected it, with this output.
    Flaky(String),
    PassedWithoutFault,
    Passed {
        is_harmful: bool,
        evidence: Evidence,
    },
    Slow(Evidence),
    /// If it is ambiguous, another test's fault may be the cause.
    Failed {
        is_ambiguous: bool,
        evidence: Evidence,
    },
}

pub(super) struct Judge<'a> {
    plan: &'a Plan,
    run: &'a Run,
    /// The tests that passed in the baseline, but not in this run.
    broken: Vec<(&'a String, &'a Outcome)>,
    /// The command failed although no test did, for example in a teardown.
    has_unexplained_exit: bool,
    is_strict: bool,
}

impl<'a> Judge<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        run: &'a Run,
        is_explored: impl Fn(&str) -> bool,
        trusts_exit_code: bool,
        is_strict: bool,
    ) -> Self {
        let broken =
            run.tests.iter().filter(|(name, test)| is_explored(name) && !test.has_passed()).collect();
        let has_unexplained_exit =
            trusts_exit_code && run.failure.is_some() && run.tests.values().all(Outcome::has_passed);
        Self { plan, run, broken, has_unexplained_exit, is_strict }
    }

    pub(super) fn trial(&self, name: &str, fault: &Fault, baseline: Baseline<'_>) -> Trial {
        let Some(test) = self.run.tests.get(name) else { return Trial::Void };
        let has_other_faults = self.plan.keys().any(|other| other != name);
        if test.fired.is_none() {
            // A test that a fault has broken may have skipped its cleanup.
            let is_disturbed = test.unfinished > 0
                || test.follows.is_some()
                || self.broken.iter().any(|(_, other)| other.fired.is_some());
            return match test.has_passed() {
                true if self.has_unexplained_exit && self.plan.is_empty() => {
                    Trial::Flaky(self.run.excerpt(name))
                }
                true => Trial::PassedWithoutFault,
                false if has_other_faults && is_disturbed => Trial::Void,
                false => Trial::Flaky(self.run.excerpt(name)),
            };
        }
        let mut effects = Effects::new(baseline, &test.observations);
        let (is_harmful, has_repeated_work) = (effects.is_harmful(), effects.has_repeated_work());
        // Any application may fail when a record is rejected. It is a bug only if the input is never read again.
        let is_excused = fault.input_group.as_ref().is_some_and(|group| {
            effects.missing.is_none() || !has_committed_all(baseline, &test.observations, group)
        });
        // Otherwise, a failed test has probably just stopped before it wrote its records.
        effects.missing.take_if(|_| !test.has_passed() && fault.rule.when.api.as_deref() != Some("Produce"));
        let is_conclusive = effects.duplicated.is_some();
        let mut evidence = Evidence {
            client: test.fired.clone(),
            acks: weak_acks(test, fault),
            effects: effects.into_list(),
            is_conclusive,
            ..Evidence::default()
        };
        if is_excused {
            return Trial::Passed { is_harmful: false, evidence };
        }
        let exit = self.run.failure.as_deref().unwrap_or("exited before the test ended");
        let victim = self
            .broken
            .iter()
            .find(|(_, other)| other.fired.is_none() && other.follows.as_deref() == Some(name));
        let (note, is_own) = if test.failure.is_some() && name != WHOLE_COMMAND {
            (None, test.follows.is_none() || has_repeated_work)
        } else if !test.has_passed() || self.has_unexplained_exit {
            (Some(format!("the command {exit}")), false)
        } else if let Some((victim, _)) = victim {
            (Some(format!("the test passed, but {victim} then failed on the same cluster")), false)
        } else if is_harmful && self.is_strict {
            evidence.note = Some("the test passed, but --strict is set".to_owned());
            return Trial::Failed { is_ambiguous: false, evidence };
        } else {
            return Trial::Passed { is_harmful, evidence };
        };
        (evidence.note, evidence.output) = (note, self.run.excerpt(name));
        if test.has_caught_up && !has_repeated_work && !is_harmful && !self.is_strict {
            return Trial::Slow(evidence);
        }
        Trial::Failed { is_ambiguous: has_other_faults && !is_own, evidence }
    }
}

/// The `acks` of the producer that a fault has hit, if all its requests for the topic agree.
fn weak_acks(test: &Outcome, fault: &Fault) -> Option<i16> {
    let (api, topic) = (fault.rule.when.api.as_ref()?, fault.rule.when.topic.as_ref()?);
    let mut requests = test.observations.iter().flat_map(|seen| &seen.requests).filter(|request| {
        request.api == *api
            && test.fired.as_ref() == Some(&request.client)
            && request.topics.keys().any(|name| matches(topic, name))
    });
    requests.next()?.weak_acks.filter(|acks| requests.all(|other| other.weak_acks == Some(*acks)))
}
