//! Applies the results of offset lookups, metadata refreshes and fetches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use protocol::ErrorCode;
use protocol::batch::batch_size;
use protocol::messages::fetch_response::PartitionData;

use super::{Effect, State};
use crate::admin::{Committed, FoundOffset, OffsetAt};
use crate::config::{IsolationLevel, OffsetReset};
use crate::consumer::buffer::Buffered;
use crate::consumer::positions::{
    FetchTarget, NO_EPOCH, OffsetAndEpoch, RequestedPartition, Reset, SeekTarget,
};
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::records::{Chunk, Reading};
use crate::target::{Target, is_elsewhere};

impl State {
    /// The value is true if one of the topics does not exist.
    pub(in crate::consumer) fn leaders_found(&mut self, refreshed: Result<bool>) {
        (self.is_refreshing_metadata, self.needs_plan) = (false, true);
        match refreshed {
            Ok(true) => self.recount(),
            Ok(false) => {}
            Err(error) if error.is_retriable() => tracing::debug!("refreshing partition leaders: {error}"),
            Err(error) => self.report(None, error),
        }
    }

    pub(in crate::consumer) fn committed_found(
        &mut self,
        requested: &[RequestedPartition],
        committed: &Result<BTreeMap<TopicPartition, Committed>>,
        now: Instant,
    ) {
        self.needs_plan = true;
        for requested in requested {
            let committed = match committed {
                _ if !self.positions.is_current(requested) => continue,
                Ok(committed) => committed.get(&*requested.partition),
                Err(error) => {
                    self.failed(requested, error.clone(), now);
                    continue;
                }
            };

            let at = committed.map(|committed| OffsetAndEpoch {
                epoch: committed.leader_epoch.unwrap_or(NO_EPOCH),
                ..committed.offset.into()
            });
            at.into_iter().for_each(|at| self.commits.found(&requested.partition, at));
            let rewind = self.uncommitted.found(&requested.partition, at.map(|at| at.offset));

            match rewind.map(OffsetAndEpoch::from).or(at) {
                Some(at) => self.positions.resume(requested, at),
                None => self.reset(requested, Reset::NoOffset, now),
            }
        }
    }

    /// Applies the results of ListOffsets.
    pub(in crate::consumer) fn offsets_found(
        &mut self,
        requested: &[(RequestedPartition, OffsetAt)],
        mut found: BTreeMap<TopicPartition, Result<FoundOffset>>,
        now: Instant,
    ) {
        self.needs_plan = true;
        for (requested, at) in requested {
            match found.remove(&*requested.partition) {
                Some(Ok(FoundOffset { offset: Some(offset), .. })) => {
                    self.offset_found(requested, *at, offset)
                }
                // All records are older than the timestamp, so start at the end.
                Some(Ok(_)) => self.positions.found(requested, SeekTarget::Lookup(OffsetAt::Latest)),
                Some(Err(error)) => self.failed(requested, error, now),
                None => self.positions.failed(requested, now, self.client.config().retry_backoff),
            }
        }
    }

    /// Schedules a retry after a backoff. A non-retriable error is also queued for the application.
    pub(super) fn failed(&mut self, requested: &RequestedPartition, error: Error, now: Instant) {
        let pause = if error.is_retriable() {
            tracing::debug!("{}: {error}", requested.partition);
            self.client.config().retry_backoff
        } else {
            self.report(Some(requested), error);
            self.client.config().retry_backoff_max
        };
        self.checks.retries += 1;
        self.positions.failed(requested, now, pause);
    }

    /// Applies the result of a Fetch request. `parts` has an entry for each of `targets`, which is `None` if
    /// an incremental response has omitted the partition.
    pub(in crate::consumer) fn fetched(
        &mut self,
        node: &Arc<Node>,
        targets: Vec<FetchTarget>,
        parts: Result<&mut [Option<PartitionData>]>,
        now: Instant,
    ) {
        self.positions.on_response(node.id);
        self.needs_plan = true;

        let parts = match parts {
            Ok(parts) => parts,
            Err(error) => {
                for FetchTarget { requested, is_from_follower, .. } in targets {
                    if !self.positions.expects(&requested, node.id) {
                        continue;
                    }

                    if is_from_follower {
                        self.return_to_leader(&requested, &error, now);
                    } else {
                        self.invalidate_topic(&requested.partition);
                        self.failed(&requested, error.clone(), now);
                    }
                }
                return;
            }
        };

        for (target, part) in targets.into_iter().zip(parts) {
            let part = part.take();
            if !self.positions.expects(&target.requested, node.id) {
                continue;
            }

            if target.is_from_follower
                && let Some(fault) = self.fault_of_follower(&target.requested, part.as_ref(), now)
            {
                self.return_to_leader(&target.requested, fault, now);
                continue;
            }
            match part {
                Some(part) => self.fetched_part(node, target, part, now),
                None => self.positions.unchanged(&target.requested, now),
            }
        }
    }

    fn fetched_part(&mut self, node: &Arc<Node>, target: FetchTarget, part: PartitionData, now: Instant) {
        let requested = &target.requested;
        let preferred = part.preferred_read_replica.0;
        let is_redirect = preferred >= 0 && preferred != node.id;
        match ErrorCode(part.error_code) {
            // Two brokers that each claim to be the leader could pass the consumer back and forth.
            ErrorCode::NONE if is_redirect && target.is_from_follower => {
                self.return_to_leader(requested, "it names another replica", now);
            }
            ErrorCode::NONE if is_redirect => self.redirected(requested, &part, now),
            ErrorCode::NONE if part.diverging_epoch.end_offset >= 0 => {
                self.diverged(&target, part.diverging_epoch.end_offset, part.diverging_epoch.epoch, now);
            }
            ErrorCode::NONE => {
                let is_blocked = self.client.config().isolation_level == IsolationLevel::ReadCommitted
                    && (0..part.high_watermark).contains(&part.last_stable_offset);
                if let Some(end) = self.positions.end_mut(&requested.partition) {
                    end.found(part.high_watermark, now);
                    end.set_blocked(is_blocked.then_some(part.last_stable_offset), now);
                }

                let records = part.records.unwrap_or_default();
                if records.is_empty() {
                    self.positions.fetched(requested, None);
                    return;
                }
                // A broker never truncates the first batch, so an incomplete one means corruption.
                if batch_size(&records).is_ok_and(|size| size.is_none_or(|size| size > records.len())) {
                    return self.corrupt(node, &target, now);
                }

                let aborted = part.aborted_transactions.unwrap_or_default();
                let aborted = aborted.iter().map(|aborted| (aborted.first_offset, aborted.producer_id.0));
                let reading = Reading { check_crcs: self.client.config().check_crcs };
                let topic: Arc<str> = requested.partition.topic.as_str().into();
                let size = records.len();
                let chunk = Chunk::new(
                    requested.partition.clone(),
                    topic,
                    target.offset,
                    records,
                    aborted.collect(),
                    reading,
                );
                if self.positions.fetched(requested, Some((chunk.end(), size))) {
                    self.processing.push(
                        Buffered::new(target.requested, chunk),
                        &self.positions,
                        &mut self.effects,
                    );
                }
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                self.reset(requested, Reset::OutOfRange(target.offset), now);
            }
            ErrorCode::CORRUPT_MESSAGE => self.corrupt(node, &target, now),
            code => {
                if is_elsewhere(code)
                    || matches!(code, ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::INCONSISTENT_TOPIC_ID)
                {
                    self.client.invalidate(Target::Leader(
                        &requested.partition.topic,
                        requested.partition.partition,
                    ));
                }
                self.failed(
                    requested,
                    Error::Refused { api: "Fetch", node: node.clone(), code, message: None },
                    now,
                );
            }
        }
    }

    /// Handles a corrupt batch. The error is reported only after the application has read the earlier
    /// records.
    fn corrupt(&mut self, node: &Arc<Node>, target: &FetchTarget, now: Instant) {
        let requested = &target.requested;
        // The leader's copy may be intact.
        if target.is_from_follower {
            return self.return_to_leader(requested, "its log is corrupt", now);
        }

        let mut pause = self.client.config().retry_backoff;
        if self.positions.is_reached(requested) {
            let (partition, offset) = (&requested.partition, target.offset);
            let message = Some(format!("the log of {partition} is corrupt at offset {offset}"));
            let code = ErrorCode::CORRUPT_MESSAGE;
            self.report(Some(requested), Error::Refused { api: "Fetch", node: node.clone(), code, message });
            pause = self.client.config().retry_backoff_max;
        }
        self.positions.failed(requested, now, pause);
    }

    /// Handles log divergence: from `offset` on, the broker's log differs from the records already fetched,
    /// for example after an unclean leader election.
    fn diverged(&mut self, target: &FetchTarget, offset: i64, epoch: i32, now: Instant) {
        let requested = &target.requested;
        let why = Reset::Truncated { at: offset, position: target.offset };
        // Without a leader election, the log can diverge only if the topic was recreated.
        let had_election = target.leader_epoch > target.last_epoch;
        if !had_election || self.client.config().auto_offset_reset == OffsetReset::None {
            return self.reset(requested, why, now);
        }

        tracing::warn!("{}: {why}", requested.partition);
        self.positions.back_off(requested, now + self.client.config().retry_backoff);
        self.truncations.push((requested.clone(), offset, epoch));
        self.effects.push(Effect::Wake);
    }
}
