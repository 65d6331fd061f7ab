//! Gives a partition a new position if it has none, or if its own is not in the log.
//!
//! A position that passes over records is committed before any record is delivered. So `latest` applies only
//! once for a group, and a gap is reported only once.

use std::time::Instant;

use protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Effect, Job, State};
use crate::admin::OffsetAt;
use crate::config::OffsetReset;
use crate::consumer::offsets::is_outdated;
use crate::consumer::positions::{RequestedPartition, Reset, SeekTarget};
use crate::error::{Error, Result};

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

        tracing::info!("{partition}: resetting the position to the {name} offset, because {reset}");
        self.positions.reset(requested, at, reset);
        self.uncommitted.moved(partition, None);
    }

    /// Applies the offset that a lookup of `at` has found.
    pub(super) fn offset_found(&mut self, requested: &RequestedPartition, at: OffsetAt, offset: i64) {
        let config = self.client.config();
        let passes_records = match self.positions.cause(requested) {
            Some(Reset::NoOffset) => at == OffsetAt::Latest,
            Some(Reset::OutOfRange(from)) => from < offset,
            _ => false,
        };
        let may_commit = self.subscription.is_some() || self.commits.is_automatic();

        if passes_records && may_commit && !config.is_like_java {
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
                Err(error) => self.failed(requested, error.clone(), now),
            }
        }
    }

    /// Sets the position, and reports the records that were deleted before this consumer could read them.
    fn start_at(&mut self, requested: &RequestedPartition, offset: i64) {
        if let Some(Reset::OutOfRange(from)) = self.positions.cause(requested)
            && from < offset
            && !self.client.config().is_like_java
        {
            let gap = Error::Gap { partition: (*requested.partition).clone(), offsets: from..offset };
            tracing::warn!("{gap}");
            self.report(None, gap);
        }
        self.positions.found(requested, SeekTarget::Offset(offset));
    }
}

/// Whether a commit has failed for a reason that the membership resolves by itself.
fn is_from_rebalance(error: &Error) -> bool {
    let is_expelled =
        matches!(error.code(), Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH));
    is_expelled || is_outdated(error) || matches!(error, Error::NotAssigned(_))
}
