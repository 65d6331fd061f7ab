//! Decides what became of a record that a fault has rejected.
//!
//! Any application may fail when a record is rejected. It is a bug only if the application carries on without
//! the record.

use std::collections::BTreeSet;

use dev::exchange::{Observation, WHOLE_COMMAND};

use crate::baseline::{Baseline, COMMITS, matches, requests, shared_prefix};
use crate::compare::{Effects, has_committed_all};
use crate::errors::{NewOutput, mentions_rejection};
use crate::fault::{Fault, Kind};
use crate::outcome::Outcome;

/// A consumer that still fetches this long after the fault has not stopped because of it. A test that waits
/// for the record takes longer.
const STAYING_MS: i64 = 2500;

pub(super) enum Rejection {
    /// The application told its caller, or put the record aside, or will read its input again.
    Handled,
    /// The application carried on, with or without the record, so the test's result counts as at any other
    /// fault.
    CarriedOn,
    /// The record is lost, but there is this doubt that the application is to blame.
    Doubtful(&'static str),
}

/// A test in a run in which its fault has rejected a record.
pub(super) struct Rejected<'a> {
    pub(super) name: &'a str,
    pub(super) test: &'a Outcome,
    pub(super) fault: &'a Fault,
    pub(super) baseline: Baseline<'a>,
    pub(super) effects: &'a Effects,
    pub(super) is_alone: bool,
}

impl Rejected<'_> {
    pub(super) fn judge(&self, output: &NewOutput<'_>) -> Rejection {
        // The other faults are tried only where the input is known, and raising the error does not bring a
        // skipped input back.
        let is_any_record = matches!(self.fault.kind, Kind::RecordRejected | Kind::ProducerFenced);
        let has_raised = self.test.failure.as_deref().is_some_and(mentions_rejection);
        if self.effects.has_dead_letters || is_any_record && has_raised {
            return Rejection::Handled;
        }

        let has_gone_on = self.test.has_passed() || self.name != WHOLE_COMMAND && self.test.has_checked;
        if self.effects.missing.is_none() {
            let is_resent = self.test.has_passed() || has_gone_on && self.is_topic_complete();
            return if is_resent { Rejection::CarriedOn } else { Rejection::Handled };
        }

        // In a whole suite, a commit and a record may belong to different tests.
        if let Some(group) =
            self.fault.input_group.as_ref().filter(|_| !is_any_record || self.name != WHOLE_COMMAND)
        {
            return self.judge_input(group, output);
        }

        if has_gone_on { Rejection::CarriedOn } else { Rejection::Handled }
    }

    fn is_own(&self, owner: Option<&str>) -> bool {
        self.is_alone || owner == Some(self.name)
    }

    fn judge_input(&self, group: &str, output: &NewOutput<'_>) -> Rejection {
        if has_committed_all(self.baseline, &self.test.observations, group) {
            return Rejection::CarriedOn;
        }

        let commits = requests(self.baseline[0]).filter(|request| {
            COMMITS.contains(&request.api.as_str())
                && request.group.as_ref().is_some_and(|id| matches(group, id))
        });
        let inputs: BTreeSet<_> =
            commits.flat_map(|request| request.topics.keys()).map(|name| shared_prefix(name, name)).collect();
        let has_stayed = self.still_fetches(|name| inputs.iter().any(|input| matches(input, name)));

        // The client of a crashed thread may go on fetching.
        let has_crashed = output.has_crash(|owner| owner.is_none() || self.is_own(owner));
        if has_stayed && self.effects.redelivered.is_none() && !has_crashed && self.name != WHOLE_COMMAND {
            return Rejection::Doubtful(
                "the consumer kept running without reading the input again, so its next commit will skip it",
            );
        }
        Rejection::Handled
    }

    fn still_fetches(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        let mut later = requests(&self.test.observations).skip_while(|request| !request.is_hit);
        let Some(hit) = later.next() else { return false };
        later.any(|request| {
            request.api == "Fetch"
                && request.time - hit.time >= STAYING_MS
                && request.topics.keys().any(|name| is_meant(name))
        })
    }

    fn has_topic(&self, name: &str) -> bool {
        self.fault.rule.when.topic.as_ref().is_none_or(|topic| matches(topic, name))
    }

    fn is_topic_complete(&self) -> bool {
        let records = |run: &[Observation]| -> i64 {
            let topics = run.iter().flat_map(|seen| &seen.topics);
            topics.filter(|(name, _)| self.has_topic(name)).map(|(_, topic)| topic.records).sum()
        };
        self.baseline.iter().all(|usual| records(&self.test.observations) >= records(usual))
    }
}
