//! The steps that lead to the verdict on one fault.
//!
//! ```text
//!   Try ──fails──▶ Repeat ──fails──▶ Control (no fault) ──passes──▶ Confirm ──fails──▶ finding
//!    └─▶ survived    └─▶ not repeatable   └─▶ the test is flaky        └─▶ not repeatable
//! ```
//!
//! Confirm is skipped if the cluster saw an effect that explains the failure.
//!
//! Invariant: a test is blamed only for what was [seen with its fault alone](Evidence::is_isolated). If no
//! earlier step has shown that, the last one runs with no other faults.

use crate::fault::Fault;
use crate::verdict::{Evidence, Verdict};

/// How often a step is attempted if its fault does not fire.
pub(super) const MAX_STEP_ATTEMPTS: u32 = 2;

pub(super) type Conclusion = (Verdict, Evidence);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Step {
    Try,
    Repeat,
    Control,
    Confirm,
}

/// A fault without a verdict. The methods take in the result of a run, and return the verdict once there is
/// one.
pub(super) struct Attempt {
    pub(super) fault: Fault,
    pub(super) step: Step,
    /// Whether it needs runs in which no other test has a fault.
    pub(super) is_alone: bool,
    /// Whether its next run is the test's first with this kind of fault.
    pub(super) is_new_kind: bool,
    pub(super) misses: u32,
    /// What the fault has done so far. `None` until it has failed the test or done harm.
    evidence: Option<Evidence>,
    /// Whether the test has failed with this fault alone.
    has_failed_alone: bool,
}

impl Attempt {
    pub(super) fn new(fault: Fault, is_new_kind: bool) -> Self {
        Self {
            fault,
            step: Step::Try,
            is_alone: false,
            is_new_kind,
            misses: 0,
            evidence: None,
            has_failed_alone: false,
        }
    }

    /// The runs that it still needs to confirm what the fault has done, or 0 if it has done nothing.
    pub(super) fn runs_to_confirm(&self) -> usize {
        match self.step {
            Step::Try => self.evidence.is_some().into(),
            Step::Repeat => 3,
            Step::Control => 2,
            Step::Confirm => 1,
        }
    }

    /// How many of [`Self::runs_to_confirm`] it cannot share with other tests.
    pub(super) fn runs_alone(&self) -> usize {
        if self.is_alone {
            self.runs_to_confirm()
        } else {
            self.runs_to_confirm().min((!self.has_failed_alone).into())
        }
    }

    pub(super) fn pass_without_fault(&mut self) -> Option<Conclusion> {
        if self.step != Step::Control {
            return self.miss();
        }

        let conclusive =
            self.evidence.clone().filter(|evidence| evidence.is_conclusive && self.has_failed_alone);
        (self.step, self.is_alone) = (Step::Confirm, self.is_alone || !self.has_failed_alone);
        conclusive.map(|evidence| (Verdict::Failed, evidence))
    }

    pub(super) fn pass(&mut self, verdict: Verdict, evidence: Evidence) -> Option<Conclusion> {
        let has_not_failed = self.step == Step::Try || self.step == Step::Repeat && self.is_alone;
        match verdict {
            Verdict::EndedEarly if has_not_failed => self.blame(verdict, evidence),
            _ if has_not_failed => Some((verdict, evidence)),
            // It has failed only while other tests had faults too.
            _ if self.is_alone && !self.has_failed_alone => Some((verdict, evidence)),
            _ => Some(self.not_repeatable("the test failed, but then passed with the same fault")),
        }
    }

    /// Returns the verdict if no other fault can be its cause. Otherwise the step is repeated alone.
    pub(super) fn blame(&mut self, verdict: Verdict, evidence: Evidence) -> Option<Conclusion> {
        if evidence.is_isolated {
            return Some((verdict, evidence));
        }
        (self.is_alone, self.evidence) = (true, Some(evidence));
        None
    }

    pub(super) fn fail(&mut self, is_ambiguous: bool, evidence: Evidence) -> Option<Conclusion> {
        self.is_alone |= is_ambiguous;
        self.has_failed_alone |= evidence.is_isolated;
        self.step = match self.step {
            Step::Try => Step::Repeat,
            step if is_ambiguous => step,
            Step::Repeat | Step::Control => Step::Control,
            Step::Confirm => return Some((Verdict::Failed, evidence)),
        };
        self.evidence = Some(evidence);
        None
    }

    /// Forgets the failures so far, because the test may be flaky, and starts again with no other faults.
    pub(super) fn start_again_alone(&mut self) {
        (self.step, self.is_alone, self.has_failed_alone) = (Step::Try, true, false);
    }

    /// Notes what the fault has done in a run that was cut short.
    pub(super) fn suspect(&mut self, evidence: Evidence) {
        self.evidence.get_or_insert(evidence);
    }

    pub(super) fn give_up(self, why: &str) -> (Fault, Verdict, Evidence) {
        let Some(evidence) = self.evidence else {
            return (self.fault, Verdict::NotTried, Evidence::note(why));
        };
        let what = if evidence.has_failed_test() { "the test failed" } else { "the fault seemed to do harm" };
        let note = format!("{what}, but that is not confirmed, because {why}");
        (self.fault, Verdict::Unconfirmed, Evidence { note: Some(note), ..evidence })
    }

    fn miss(&mut self) -> Option<Conclusion> {
        self.misses += 1;
        (self.misses >= MAX_STEP_ATTEMPTS).then(|| match self.step {
            Step::Try if self.evidence.is_some() => {
                (Verdict::NotTried, Evidence::note("the fault never fired on its own"))
            }
            Step::Try => (Verdict::NotTried, Evidence::note("the fault never fired")),
            _ => self.not_repeatable("the test failed, but the fault did not fire again"),
        })
    }

    fn not_repeatable(&self, why: &str) -> Conclusion {
        (
            Verdict::NotRepeatable,
            Evidence { note: Some(why.to_owned()), ..self.evidence.clone().unwrap_or_default() },
        )
    }
}
