//! Gives a partition a new position if it has none, or if its own is not in the log.
//!
//! A position that passes over records is committed before any record is delivered. So `latest` applies only
//! once for a partition, and a gap is reported only once.

use std::ops::Range;
use std::time::Instant;

use protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Effect, Job, State};
use crate::admin::OffsetAt;
use crate::config::OffsetReset;
use crate::consumer::offsets::is_outdated;
use crate::consumer::positions::{RequestedPartition, Reset, SeekTarget};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

const GROUP_HAS_MEMBERS: &str = "a consumer with a manual assignment cannot commit its start while its group has \
    members. Use another group.id, or set enable.auto.commit=false";

/// The deleted offsets that the application has not been told about.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    unseen: Vec<(TopicPartition, Range<i64>)>,
    /// Whether a position has passed one. Before that, an application that exits would meet it again.
    is_passed: bool,
}

impl Gaps {
    pub(super) fn is_due(&self) -> bool {
        self.is_passed && !self.unseen.is_empty()
    }
}

impl State {
    /// Starts the lookup of a new position.
    pub(super) fn reset(&mut self, requested: &RequestedPartition, reset: Reset, now: Instant) {
        // The application first reads the records that were fetched before.
        let config = self.client.config();
        if !self.positions.is_reached(requested) {
            return self.positions.failed(requested, now, config.retry_backoff);
        }

        let partition = &requested.partition;
        self.invalidate_topic(partition);
        let (at, name) = match config.auto_offset_reset {
            OffsetReset::Latest if reset == Reset::NoOffset || config.is_like_java => {
                (OffsetAt::Latest, "latest")
            }
            OffsetReset::Latest | OffsetReset::Earliest => (OffsetAt::Earliest, "earliest"),
            OffsetReset::None => {
                self.positions.failed(requested, now, config.retry_backoff_max);
                let what = format!("{partition}: {reset}, and auto.offset.reset is none");
                return self.report(Some(requested), Error::missing(ErrorCode::OFFSET_OUT_OF_RANGE, what));
            }
        };

        let message = format!("{partition}: resetting the position to the {name} offset, because {reset}");
        match reset {
            Reset::NoOffset => tracing::info!("{message}"),
            _ => tracing::warn!("{message}"),
        }

        // The records that the application has are from another log, so their offsets mean nothing in this one.
        if matches!(reset, Reset::Recreated | Reset::Truncated { .. }) {
            self.processing.moved(partition, &mut self.effects);
            self.uncommitted.releasing(partition, true);
        }
        self.positions.reset(requested, at, reset);

        // The broker may reject the new position too.
        if matches!(reset, Reset::OutOfRange(_) | Reset::Truncated { .. }) {
            self.positions.back_off(requested, now + self.client.config().retry_backoff);
        }
        self.uncommitted.moved(partition, None);
    }

    /// Applies the offset that a lookup of `at` has found.
    pub(super) fn offset_found(&mut self, requested: &RequestedPartition, at: OffsetAt, offset: i64) {
        let cause = self.positions.cause(requested).filter(|_| !self.client.config().is_like_java);
        let passes_records = match cause {
            Some(Reset::NoOffset) => at == OffsetAt::Latest,
            Some(Reset::OutOfRange(from)) if from < offset => {
                let gap = ((*requested.partition).clone(), from..offset);
                tracing::warn!("{}", Error::Gap(vec![gap.clone()]));
                self.gaps.unseen.push(gap);
                true
            }
            _ => false,
        };

        if passes_records && (self.subscription.is_some() || self.commits.is_automatic()) {
            self.positions.await_commit(requested, offset);
        } else {
            self.start_at(requested, offset);
        }
    }

    /// Sends the commit that new positions wait for.
    pub(super) fn commit_starts(&mut self, starts: Vec<(RequestedPartition, i64)>) {
        let offsets =
            starts.iter().map(|(requested, offset)| ((*requested.partition).clone(), (*offset).into()));
        let (reply, result) = oneshot::channel();
        self.commit(offsets.collect(), self.tenure(), Some(reply));
        self.effects.push(Effect::Run(Job::AwaitStarts(starts, result)));
    }

    pub(in crate::consumer) fn starts_committed(
        &mut self,
        starts: &[(RequestedPartition, i64)],
        result: &Result<()>,
        now: Instant,
    ) {
        self.needs_plan = true;
        for (requested, offset) in starts {
            match result {
                Ok(()) => self.start_at(requested, *offset),
                Err(error) if self.subscription.is_some() && is_from_rebalance(error) => {
                    self.positions.failed(requested, now, self.client.config().retry_backoff);
                }
                Err(Error::Refused { api, node, code: code @ ErrorCode::UNKNOWN_MEMBER_ID, .. }) => {
                    let message = Some(GROUP_HAS_MEMBERS.to_owned());
                    self.failed(
                        requested,
                        Error::Refused { api, node: node.clone(), code: *code, message },
                        now,
                    );
                }
                Err(error) => self.failed(requested, error.clone(), now),
            }
        }
    }

    fn start_at(&mut self, requested: &RequestedPartition, offset: i64) {
        self.positions.found(requested, SeekTarget::Offset(offset));
        if self.gaps.unseen.iter().any(|(partition, _)| *partition == *requested.partition) {
            self.gaps.is_passed = true;
            self.wake();
        }
    }

    /// Fails with all gaps that the application has not seen, if there are any.
    pub(in crate::consumer) fn take_gaps(&mut self) -> Result<()> {
        let Gaps { unseen, .. } = std::mem::take(&mut self.gaps);
        if unseen.is_empty() { Ok(()) } else { Err(Error::Gap(unseen)) }
    }
}

/// Whether a commit has failed for a reason that the membership resolves by itself.
fn is_from_rebalance(error: &Error) -> bool {
    let is_expelled =
        matches!(error.code(), Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH));
    is_expelled || is_outdated(error) || matches!(error, Error::NotAssigned(_))
}
