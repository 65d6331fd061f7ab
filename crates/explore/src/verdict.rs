//! What an exploration concludes about one fault of one test.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::harm::Harm;

/// What the report says about a fault, besides the verdict.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Evidence {
    /// The id of the client that the fault hit.
    pub(crate) client: Option<String>,
    /// Its `acks`, if the fault hit a Produce request without `acks=all`.
    pub(crate) acks: Option<i16>,
    pub(crate) effects: Vec<String>,
    #[serde(skip)]
    pub(crate) harms: BTreeSet<Harm>,
    pub(crate) note: Option<String>,
    /// An excerpt of the test's failure message, or of the command's output.
    pub(crate) output: String,
    /// The first error in the command's output that is neither in `output` nor in the runs without faults.
    pub(crate) first_error: Option<String>,
    /// Whether `first_error` may belong to another test of the same run.
    #[serde(skip)]
    pub(crate) is_error_uncertain: bool,
    /// The group whose lag the test should wait for.
    #[serde(skip)]
    pub(crate) awaitable: Option<String>,
    /// Whether only the cluster or a later test has noticed the harm, so that the fault alone would not fail
    /// the test.
    #[serde(skip)]
    pub(crate) is_unnoticed: bool,
    /// Whether the cluster saw harm that a flaky test cannot cause by ending early.
    #[serde(skip)]
    pub(crate) is_conclusive: bool,
    /// Whether no other test's fault can be the cause. Either the run had no other fault, or the only effect
    /// is repeated work on a cluster that had no other.
    #[serde(skip)]
    pub(crate) is_isolated: bool,
}

impl Evidence {
    /// Whether the test itself has failed. Otherwise only the cluster has seen something.
    pub(crate) fn has_failed_test(&self) -> bool {
        !self.is_unnoticed && !self.output.is_empty()
    }

    pub(crate) fn note(text: impl Into<String>) -> Self {
        Self { note: Some(text.into()), ..Self::default() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Verdict {
    /// The fault fails the test, or does harm that the test does not notice.
    Failed,
    /// The test passed, but stopped the application before it could show whether it recovers.
    EndedEarly,
    SlowToRecover,
    NotRepeatable,
    /// The fault has failed the test or done harm, but the runs that would confirm that did not take place.
    Unconfirmed,
    /// The only effect is one that `--at-least-once` allows.
    Note,
    Survived,
    NotTried,
}

impl Verdict {
    /// Whether it changes the exit code unless it is accepted.
    pub(crate) fn needs_acceptance(self) -> bool {
        matches!(self, Self::Failed | Self::EndedEarly | Self::SlowToRecover)
    }
}
