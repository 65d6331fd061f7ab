//! Decides what one run says about one test and its fault.

use dev::exchange::{Plan, WHOLE_COMMAND};

use super::rejection::{Rejected, Rejection};
use crate::baseline::{Baseline, matches, requests};
use crate::compare::Effects;
use crate::errors::NewOutput;
use crate::fault::Fault;
use crate::harm::{Harm, is_only_repeated_work};
use crate::options::Options;
use crate::outcome::{Outcome, Run};
use crate::verdict::{Evidence, Verdict};

pub(super) enum Trial {
    /// The test did not run, or another test's fault kept it from passing. Or it passed, but the failure of
    /// another test may hide what its fault has done.
    Void,
    /// It failed without its own fault, while other faults fired. Either it is flaky, or one of those did it.
    Disturbed,
    /// It failed although no fault could have affected it, with this output.
    Flaky(String),
    PassedWithoutFault,
    /// The fault has fired, and is no finding.
    Passed(Verdict, Evidence),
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
    output: NewOutput<'a>,
    /// The tests that passed in the baseline, but not in this run.
    broken: Vec<(&'a String, &'a Outcome)>,
    /// The command failed although no test did, for example in a teardown.
    has_unexplained_exit: bool,
    options: &'a Options,
}

impl<'a> Judge<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        run: &'a Run,
        output: NewOutput<'a>,
        is_explored: impl Fn(&str) -> bool,
        trusts_exit_code: bool,
        options: &'a Options,
    ) -> Self {
        let broken =
            run.tests.iter().filter(|(name, test)| is_explored(name) && !test.has_passed()).collect();
        let has_unexplained_exit =
            trusts_exit_code && run.failure.is_some() && run.tests.values().all(Outcome::has_passed);
        Self { plan, run, output, broken, has_unexplained_exit, options }
    }

    fn has_fired(&self) -> bool {
        self.run.tests.values().any(|test| test.fired.is_some())
    }

    /// The explored tests that have failed although no fault has fired in the whole run.
    pub(super) fn flaky(&self) -> Vec<&'a String> {
        let failed = self.broken.iter().filter(|(_, test)| test.failure.is_some() && !self.has_fired());
        failed.map(|(name, _)| *name).collect()
    }

    fn has_other_faults(&self, name: &str) -> bool {
        self.plan.keys().any(|other| other != name)
    }

    pub(super) fn trial(&self, name: &str, fault: &Fault, baseline: Baseline<'_>) -> Trial {
        let Some(test) = self.run.tests.get(name) else { return Trial::Void };
        if test.fired.is_none() {
            return self.trial_without_fault(name, test);
        }

        let mut effects = Effects::new(baseline, &test.observations);
        let is_alone = !self.has_other_faults(name);
        let rejected = Rejected { name, test, fault, baseline, effects: &effects, is_alone };
        let rejection = fault.kind.rejects_record().then(|| rejected.judge(&self.output));

        let (is_harmful, has_repeated_work) = (effects.is_harmful(), effects.has_repeated_work());
        if !test.has_passed() {
            effects.allow_for_failure(baseline, &test.observations);
            if let Some(missing) = &mut effects.missing
                && fault.rule.when.api.as_deref() != Some("Produce")
            {
                missing.effect += " at the end of the test";
            }
        }
        let mut evidence = self.evidence(name, test, fault, &effects);

        match rejection {
            // A test may fail at a rejected record, but one that never ends has shown nothing.
            Some(Rejection::Handled) if self.run.has_hung() && !test.has_passed() => {
                return self.unnoticed(test, "the test did not end after the record was rejected", evidence);
            }
            Some(Rejection::Handled) => return Trial::Passed(Verdict::Survived, evidence),
            Some(Rejection::Doubtful(remark)) => return self.unnoticed(test, remark, evidence),
            Some(Rejection::CarriedOn) | None => {}
        }

        let exit = self.run.failure.as_deref().unwrap_or("exited before the test ended");
        let victim = self.broken.iter().find(|(_, other)| other.fired.is_none());
        let (remark, is_own) = if test.failure.is_some() && name != WHOLE_COMMAND {
            (None, test.follows.is_none() || has_repeated_work)
        } else if !test.has_passed() || self.has_unexplained_exit {
            (Some(format!("the command {exit}")), false)
        } else if let Some((victim, _)) = victim {
            evidence.is_unnoticed = true;
            evidence.harms.insert(Harm::LaterTestFailed);
            (Some(format!("the test passed, but {victim} failed without a fault of its own")), false)
        } else if !self.broken.is_empty() {
            return Trial::Void;
        } else {
            return self.trial_of_passing_test(test, &effects, evidence);
        };

        (evidence.note, evidence.output) = (remark, self.run.excerpt(name));
        evidence.is_isolated = is_alone;
        if test.has_caught_up && !has_repeated_work && !is_harmful && effects.skipped.is_none() {
            return Trial::Slow(evidence);
        }

        // A failure can be excused only if it is known that none of the test's threads has crashed.
        let is_suspect = self.options.excuses_failures() && self.output.has_crash(|owner| owner.is_none());
        Trial::Failed { is_ambiguous: !is_alone && (!is_own || is_suspect), evidence }
    }

    fn trial_without_fault(&self, name: &str, test: &Outcome) -> Trial {
        // A test that a fault has broken may have skipped its cleanup.
        let is_disturbed = test.unfinished > 0
            || test.follows.is_some()
            || self.broken.iter().any(|(_, other)| other.fired.is_some());
        match test.has_passed() {
            true if self.has_unexplained_exit && self.plan.is_empty() => Trial::Flaky(self.run.excerpt(name)),
            true => Trial::PassedWithoutFault,
            false if self.has_other_faults(name) && is_disturbed => Trial::Void,
            false if self.has_fired() => Trial::Disturbed,
            false => Trial::Flaky(self.run.excerpt(name)),
        }
    }

    fn trial_of_passing_test(&self, test: &Outcome, effects: &Effects, evidence: Evidence) -> Trial {
        if evidence.harms.contains(&Harm::ThreadEnded) || effects.is_harmful() {
            return self.unnoticed(test, "the test passed without noticing this", evidence);
        }

        // Only a run without other faults tells whose thread has crashed.
        if self.output.has_crash(|owner| owner.is_none()) {
            return Trial::Failed { is_ambiguous: true, evidence };
        }

        match &effects.unfinished {
            Some(group) => Trial::Passed(
                Verdict::EndedEarly,
                Evidence { awaitable: group.awaitable.clone(), ..evidence },
            ),
            None => Trial::Passed(Verdict::Survived, evidence),
        }
    }

    /// A finding that the test itself does not show.
    fn unnoticed(&self, test: &Outcome, remark: &str, mut evidence: Evidence) -> Trial {
        // On a shared cluster, an earlier test's fault may have stopped a consumer.
        let may_be_inherited = test.follows.is_some() && !is_only_repeated_work(&evidence.harms);
        let is_ambiguous = !evidence.is_isolated && (may_be_inherited || self.run.has_hung());

        evidence.is_unnoticed = true;
        evidence.note = Some(remark.to_owned());
        Trial::Failed { is_ambiguous, evidence }
    }

    fn evidence(&self, name: &str, test: &Outcome, fault: &Fault, effects: &Effects) -> Evidence {
        let excerpt = if test.has_passed() { String::new() } else { self.run.excerpt(name) };
        let is_alone = !self.has_other_faults(name);
        let first_error = self.output.first_error(name, &excerpt, is_alone);

        let (mut list, mut harms) = (effects.list(), effects.harms());
        if self.output.has_crash(|owner| is_alone || owner == Some(name)) {
            list.push("an exception has ended a thread".to_owned());
            harms.insert(Harm::ThreadEnded);
        }
        if !test.has_passed() && fault.kind.needs_rejoin() && has_stayed_away(test) {
            list.push("the consumer did not rejoin its group".to_owned());
            harms.insert(Harm::NotRejoined);
        }
        if test.unfinished > 0 || is_alone && self.run.has_hung() {
            harms.insert(Harm::TestDidNotEnd);
        }

        let has_own_duplicates = test.has_passed() && test.follows.is_none() && is_only_repeated_work(&harms);
        Evidence {
            is_isolated: is_alone || has_own_duplicates,
            client: test.fired.clone(),
            acks: weak_acks(test, fault),
            effects: list,
            harms,
            first_error: first_error.map(|(text, _)| format!("{text:.300}")),
            is_error_uncertain: first_error.is_some_and(|(_, is_own)| !is_own),
            is_conclusive: effects.duplicated.is_some(),
            ..Evidence::default()
        }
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

/// Whether nobody has joined the group after the fault.
fn has_stayed_away(test: &Outcome) -> bool {
    let mut later = requests(&test.observations).skip_while(|request| !request.is_hit);
    let Some(hit) = later.next() else { return false };
    !later.any(|request| {
        let is_join = request.api == "SyncGroup" || request.api.ends_with("GroupHeartbeat");
        is_join && request.group == hit.group && !request.has_failed
    })
}
