//! Decides which fault each test gets in the next run, and reaches a verdict on each fault.
//!
//! All tests take their steps in the same runs. Each kind of fault is tried once before a failure is
//! confirmed, unless the budget would then not suffice for the confirmations.
//!
//! Invariant: a test that passes has survived its fault only in a run in which no other explored test failed.

mod attempt;
mod judge;
mod rejection;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dev::exchange::{Injection, LONG_RECOVERY, Plan, WHOLE_COMMAND};

use self::attempt::{Attempt, Conclusion, MAX_STEP_ATTEMPTS, Step};
use self::judge::{Judge, Trial};
use crate::accepted::{Accepted, Entry};
use crate::baseline::Baseline;
use crate::compare::{least_progress, running_progress};
use crate::errors::UsualOutput;
use crate::fault::Fault;
use crate::harm::is_only_repeated_work;
use crate::options::Options;
use crate::outcome::Run;
use crate::plan;
use crate::verdict::{Evidence, Verdict};

/// The extra time for an application to recover. A test with a real bug waits for all of it, so only Repeat
/// is generous.
const RECOVERY_TIME: Duration = Duration::from_secs(3);

/// A test that passes without faults.
#[derive(Default)]
pub(crate) struct Test<'a> {
    pub(crate) kit: &'a str,
    pub(crate) baseline: Baseline<'a>,
    /// The current fault is the first.
    pending: VecDeque<Attempt>,
    pub(crate) done: Vec<(Fault, Verdict, Evidence)>,
    /// Whether its exploration ended early.
    pub(crate) is_incomplete: bool,
    /// Its failure message, if it has failed without a fault after the baseline.
    pub(crate) flaky_output: Option<String>,
}

pub(crate) struct Search<'a> {
    pub(crate) tests: BTreeMap<&'a str, Test<'a>>,
    /// The other tests, each with the reason.
    pub(crate) left_out: BTreeMap<&'a str, &'static str>,
    /// Whether the next run only confirms failures.
    is_short_of_time: bool,
    usual_output: UsualOutput,
    /// Whether the command exits with 0 without faults.
    trusts_exit_code: bool,
    options: &'a Options,
    accepted: &'a Accepted,
}

impl<'a> Search<'a> {
    /// `repeated` is a further run without faults, which has failed.
    pub(crate) fn new(
        runs: [&'a Run; 2],
        repeated: Option<&Run>,
        options: &'a Options,
        accepted: &'a Accepted,
    ) -> Self {
        let (mut tests, mut left_out) = (BTreeMap::new(), BTreeMap::new());
        for name in runs.iter().flat_map(|run| run.tests.keys()).map(String::as_str).collect::<BTreeSet<_>>()
        {
            let [Some(first), Some(second)] = runs.map(|run| run.tests.get(name)) else {
                left_out.insert(name, UNSTABLE_NAME);
                continue;
            };

            // Without its only test, nothing would be left of a command. The confirmations still guard its
            // findings.
            let has_failed_once = runs[0].tests.len() > 1
                && repeated.and_then(|run| run.tests.get(name)).is_some_and(|test| !test.has_passed());
            let failure = match (first.has_passed(), second.has_passed()) {
                (true, true) if !has_failed_once => None,
                (false, false) if first.unfinished > 0 => Some("it does not finish without faults"),
                (false, false) => Some("it does not pass without faults"),
                _ => Some(FLAKY),
            };
            if let Some(reason) = first.obstacle.or(second.obstacle).or(failure) {
                left_out.insert(name, reason);
                continue;
            }

            let baseline = [&first.observations[..], &second.observations[..]];
            // A test of a shared cluster has no handle that would check a kept fault.
            let kit = first.kit.as_deref().filter(|_| !first.is_shared).unwrap_or_default();
            let mut kinds = BTreeSet::new();
            let attempts = plan::faults(name, baseline, options).into_iter().map(|fault| {
                let is_new_kind = kinds.insert(fault.kind);
                Attempt::new(fault, is_new_kind)
            });
            tests.insert(name, Test { kit, baseline, pending: attempts.collect(), ..Test::default() });
        }

        let trusts_exit_code = runs.iter().all(|run| run.failure.is_none());
        let usual_output = UsualOutput::new(runs.map(|run| run.output.as_str()));
        Self { tests, left_out, is_short_of_time: false, usual_output, trusts_exit_code, options, accepted }
    }

    /// The faults without a verdict, and the runs that they need if no test fails.
    pub(crate) fn remaining(&self) -> (usize, usize) {
        let counts = self.tests.values().map(|test| test.pending.len());
        (counts.clone().sum(), counts.max().unwrap_or(0))
    }

    /// The faults with a verdict, in the form of the file of accepted findings.
    pub(crate) fn results(&self) -> impl Iterator<Item = Entry> {
        self.tests.iter().flat_map(|(name, test)| {
            test.done.iter().map(|(fault, verdict, evidence)| Entry::new(name, fault, *verdict, evidence))
        })
    }

    pub(crate) fn findings(&self) -> usize {
        self.results()
            .filter(|found| found.verdict == Verdict::Failed && !self.accepted.covers(found))
            .count()
    }

    /// Takes in how many more runs the budget allows. If trying another fault would leave too few to confirm
    /// the failures so far, those come first.
    pub(crate) fn allow_runs(&mut self, runs: usize) {
        let attempts =
            |test: &Test<'_>, runs: fn(&Attempt) -> usize| test.pending.iter().map(runs).sum::<usize>();
        let alone: usize = self.tests.values().map(|test| attempts(test, Attempt::runs_alone)).sum();
        let shared = |test| attempts(test, Attempt::runs_to_confirm) - attempts(test, Attempt::runs_alone);
        let needed = alone + self.tests.values().map(shared).max().unwrap_or(0);

        self.is_short_of_time = needed > 0 && runs <= needed;
        if self.is_short_of_time {
            for test in self.tests.values_mut() {
                test.pending.make_contiguous().sort_by_key(|attempt| attempt.runs_to_confirm() == 0);
            }
        }
    }

    /// The tests that take a step in the next run.
    fn active(&self) -> Vec<&'a str> {
        let busy = self.tests.iter().filter_map(|(name, test)| Some((*name, test.pending.front()?)));
        let busy = busy.filter(|(_, attempt)| !self.is_short_of_time || attempt.runs_to_confirm() > 0);
        let (alone, together): (Vec<_>, Vec<_>) = busy.partition(|(_, attempt)| attempt.is_alone);
        match alone.first() {
            Some((name, _)) if !together.iter().any(|(_, attempt)| attempt.is_new_kind) => vec![name],
            _ => together.into_iter().map(|(name, _)| name).collect(),
        }
    }

    /// The faults of the next run, or `None` at the end.
    pub(crate) fn next_plan(&self) -> Option<Plan> {
        let active = self.active();
        let plan = active.iter().filter_map(|name| Some(((*name).to_owned(), self.tests[name].injection()?)));
        (!active.is_empty()).then(|| plan.collect())
    }

    /// Returns the trial of each active test, and the tests that the run shows to be flaky.
    fn judge(&self, plan: &Plan, run: &Run) -> (Vec<(&'a str, Trial)>, Vec<String>) {
        let judge = Judge::new(
            plan,
            run,
            self.usual_output.subtract_from(&run.output, run.tests.keys().map(String::as_str)),
            |name| self.tests.get(name).is_some_and(|test| test.flaky_output.is_none()),
            self.trusts_exit_code,
            self.options,
        );
        let trial = |name: &'a str| {
            (name, judge.trial(name, &self.tests[name].pending[0].fault, self.tests[name].baseline))
        };
        (self.active().into_iter().map(trial).collect(), judge.flaky().into_iter().cloned().collect())
    }

    /// Takes in the result of the run with [`Self::next_plan`].
    pub(crate) fn record(&mut self, plan: &Plan, run: &Run) {
        let (trials, flaky) = self.judge(plan, run);

        // Otherwise a test that has stopped working would be taken for the victim of each further fault.
        for name in flaky.iter().filter(|name| trials.iter().all(|(active, _)| active != name)) {
            if let Some(test) = self.tests.get_mut(name.as_str()) {
                test.fail_without_fault(run.excerpt(name));
            }
        }

        // A test that did not get its turn waits for the others, but the search must end.
        let is_stuck = trials.iter().all(|(_, trial)| matches!(trial, Trial::Void));
        for (name, trial) in trials.into_iter().filter(|(_, trial)| is_stuck || !matches!(trial, Trial::Void))
        {
            let excused = self.excuse(name, &trial);
            let Some(test) = self.tests.get_mut(name) else { continue };
            match excused {
                Some(conclusion) => test.conclude(conclusion, false),
                // The file must also get the effects at later requests, which the next exploration will
                // reach.
                None => test.take_step(trial, self.options.write_accepted.is_none()),
            }
        }
    }

    /// Takes in the run that the end of the exploration has cut short. Only the failures in it count.
    pub(crate) fn record_last(&mut self, plan: &Plan, run: &Run) {
        for (name, trial) in self.judge(plan, run).0 {
            let has_failed =
                run.tests.get(name).is_some_and(|test| test.failure.is_some()) && name != WHOLE_COMMAND;
            let attempt = self.tests.get_mut(name).and_then(|test| test.pending.front_mut());
            if let (Trial::Failed { evidence, .. }, Some(attempt), true) = (trial, attempt, has_failed) {
                attempt.suspect(evidence);
            }
        }
    }

    /// Takes in a run that was ended because it used too much of the budget. That is too early to call it
    /// hung, so it leads to no verdict. The fault that has stalled it is not tried again.
    pub(crate) fn record_cut_short(&mut self, run: &Run, why: &str) {
        let active = self.active();
        let is_running = |name: &&str| run.tests.get(*name).is_some_and(|test| test.unfinished > 0);
        let running = Vec::from_iter(active.iter().copied().filter(is_running));

        // If none of these tests was running, the command stalled elsewhere, and any fault may be the cause.
        let suspects = if running.is_empty() { active } else { running };
        if suspects.len() > 1 {
            for name in suspects {
                let attempt = self.tests.get_mut(name).and_then(|test| test.pending.front_mut());
                attempt.into_iter().for_each(|attempt| attempt.is_alone = true);
            }
            return;
        }

        for name in suspects {
            let Some(test) = self.tests.get_mut(name) else { continue };
            let Some(mut attempt) = test.pending.pop_front() else { continue };
            if let Some(client) = run.tests.get(name).and_then(|outcome| outcome.fired.clone()) {
                let effects = vec!["the command did not end".to_owned()];
                attempt.suspect(Evidence { client: Some(client), effects, ..Evidence::default() });
            }
            test.done.push(attempt.give_up(why));
            test.is_incomplete = true;
        }
    }

    /// The verdict on a result that the user allows. It needs no confirmation.
    fn excuse(&self, name: &str, trial: &Trial) -> Option<Conclusion> {
        let attempt = self.tests[name].pending.front()?;
        let (verdict, evidence) = match trial {
            Trial::Failed { is_ambiguous: false, evidence } => (Verdict::Failed, evidence),
            Trial::Slow(evidence) => (Verdict::SlowToRecover, evidence),
            Trial::Passed(Verdict::EndedEarly, evidence) => (Verdict::EndedEarly, evidence),
            _ => return None,
        };

        if self.options.at_least_once
            && verdict != Verdict::EndedEarly
            && is_only_repeated_work(&evidence.harms)
        {
            return Some((Verdict::Note, evidence.clone()));
        }

        let found = Entry::new(name, &attempt.fault, verdict, evidence);
        let will_be_accepted =
            self.options.write_accepted.is_some() && self.results().any(|earlier| earlier.covers(&found));
        (will_be_accepted || self.accepted.covers(&found)).then(|| (verdict, evidence.clone()))
    }

    /// Marks the remaining faults as not tried.
    pub(crate) fn give_up(&mut self, why: &str) {
        self.tests.values_mut().for_each(|test| test.give_up(why));
    }
}

pub(crate) const UNSTABLE_NAME: &str = "it ran in only one of the two runs without faults";
pub(crate) const FLAKY: &str = "it is flaky: it sometimes fails without a fault";

impl Test<'_> {
    fn injection(&self) -> Option<Injection> {
        let attempt = self.pending.front()?;
        let recovery = match attempt.step {
            Step::Try | Step::Confirm => RECOVERY_TIME,
            Step::Repeat => LONG_RECOVERY,
            Step::Control => return None,
        };

        let (rule, mut baseline) = (attempt.fault.rule.clone(), least_progress(self.baseline));
        // A producer has recovered once its records are there. A later commit does not excuse a failed test.
        if rule.when.api.as_deref() == Some("Produce") {
            baseline.committed = 0;
        }
        Some(Injection { rule, recovery, baseline, running: running_progress(self.baseline) })
    }

    fn take_step(&mut self, trial: Trial, may_skip_alike: bool) {
        let Some(attempt) = self.pending.front_mut() else { return };
        let conclusion = match trial {
            Trial::Void => {
                attempt.misses += 1;
                if attempt.misses >= MAX_STEP_ATTEMPTS {
                    self.give_up("the command stopped running the test");
                }
                return;
            }
            Trial::Disturbed => return attempt.start_again_alone(),
            Trial::Flaky(output) => return self.fail_without_fault(output),
            Trial::PassedWithoutFault => attempt.pass_without_fault(),
            Trial::Passed(verdict, evidence) => attempt.pass(verdict, evidence),
            Trial::Slow(evidence) if attempt.step == Step::Try => attempt.fail(false, evidence),
            Trial::Slow(evidence) => attempt.blame(Verdict::SlowToRecover, evidence),
            Trial::Failed { is_ambiguous, evidence } => attempt.fail(is_ambiguous, evidence),
        };

        match conclusion {
            Some(conclusion) => self.conclude(conclusion, may_skip_alike),
            None => self.let_new_kinds_go_first(),
        }
    }

    /// Failures are then confirmed in the order in which they occurred, and before the faults that did not
    /// fire get another run.
    fn let_new_kinds_go_first(&mut self) {
        let Some(attempt) = self.pending.pop_front() else { return };
        let goes_first =
            |other: &&Attempt| attempt.is_new_kind && (other.is_new_kind || other.runs_to_confirm() > 0);
        let index = self.pending.iter().take_while(goes_first).count();
        self.pending.insert(index, attempt);
        self.pending[index].is_new_kind = false;
    }

    fn give_up(&mut self, why: &str) {
        self.is_incomplete |= !self.pending.is_empty();
        self.done.extend(self.pending.drain(..).map(|attempt| attempt.give_up(why)));
    }

    /// Ends the exploration of a flaky test. Its findings stand only if the cluster has seen their harm.
    fn fail_without_fault(&mut self, output: String) {
        let why = "the test also failed without a fault";
        for (_, verdict, evidence) in &mut self.done {
            if *verdict == Verdict::Failed && !evidence.is_conclusive {
                (*verdict, evidence.note) = (Verdict::NotRepeatable, Some(why.to_owned()));
                self.is_incomplete = true;
            }
        }

        // A fault that has failed the test may have left state behind that fails it now.
        self.is_incomplete |= self.pending.iter().any(|attempt| attempt.step != Step::Try);
        self.flaky_output = Some(output);
        self.done.extend(self.pending.drain(..).map(|attempt| attempt.give_up(why)));
    }

    fn conclude(&mut self, (verdict, evidence): Conclusion, may_skip_alike: bool) {
        let Some(Attempt { fault, .. }) = self.pending.pop_front() else { return };
        let skips_alike = may_skip_alike && matches!(verdict, Verdict::Failed | Verdict::SlowToRecover);
        let (alike, others): (VecDeque<_>, _) =
            self.pending.drain(..).partition(|other| skips_alike && other.fault.is_like(&fault));
        self.pending = others;

        self.done.push((fault, verdict, evidence));
        let why = "the same fault at an earlier request is already reported";
        self.done
            .extend(alike.into_iter().map(|attempt| (attempt.fault, Verdict::NotTried, Evidence::note(why))));
    }
}
