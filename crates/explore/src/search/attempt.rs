//! The steps that lead to the verdict on one fault.
//!
//! ```text
//!   Try ──fails──▶ Repeat ──fails──▶ Control (no fault) ──passes──▶ Confirm ──fails──▶ finding
//!    └─▶ survived    └─▶ not repeatable   └─▶ the test is flaky        └─▶ not repeatable
//! ```
//!
//! Confirm is skipped if the cluster saw an effect that explains the failure.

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
    evidence: Evidence,
}

impl Attempt {
    pub(super) fn new(fault: Fault, is_new_kind: bool) -> Self {
        Self {
            fault,
            step: Step::Try,
            is_alone: false,
            is_new_kind,
            misses: 0,
            evidence: Evidence::default(),
        }
    }

    pub(super) fn pass_without_fault(&mut self) -> Option<Conclusion> {
        match self.step {
            Step::Control if self.evidence.is_conclusive => Some((Verdict::Failed, self.evidence.clone())),
            Step::Control => {
                self.step = Step::Confirm;
                None
            }
            _ => self.miss(),
        }
    }

    pub(super) fn pass(&self, verdict: Verdict, evidence: Evidence) -> Conclusion {
        let has_not_failed = self.step == Step::Try || self.step == Step::Repeat && self.is_alone;
        if verdict == Verdict::Warning || has_not_failed {
            (verdict, evidence)
        } else {
            self.not_repeatable("the test failed, but then passed with the same fault")
        }
    }

    pub(super) fn fail(&mut self, is_ambiguous: bool, evidence: Evidence) -> Option<Conclusion> {
        self.is_alone |= is_ambiguous;
        self.step = match self.step {
            Step::Try => Step::Repeat,
            step if is_ambiguous => step,
            Step::Repeat | Step::Control => Step::Control,
            Step::Confirm => return Some((Verdict::Failed, evidence)),
        };
        self.evidence = evidence;
        None
    }

    pub(super) fn give_up(self, why: &str) -> (Fault, Verdict, Evidence) {
        let note = match self.step {
            Step::Try => why.to_owned(),
            _ => format!("the test failed, but {why} before that was confirmed"),
        };
        (self.fault, Verdict::NotTried, Evidence { note: Some(note), ..self.evidence })
    }

    fn miss(&mut self) -> Option<Conclusion> {
        self.misses += 1;
        (self.misses >= MAX_STEP_ATTEMPTS).then(|| match self.step {
            Step::Try => (Verdict::NotTried, Evidence::note("the fault never fired")),
            _ => self.not_repeatable("the test failed, but the fault did not fire again"),
        })
    }

    fn not_repeatable(&self, why: &str) -> Conclusion {
        (Verdict::NotRepeatable, Evidence { note: Some(why.to_owned()), ..self.evidence.clone() })
    }
}
