//! How the controller's loop handles one event. It computes a decision from the latest image (the "tip",
//! which includes uncommitted records). It then appends the decision's records, replays them on that image,
//! and queues the response.

use std::time::Instant;

use metadata::change_log::Author;
use protocol::ErrorCode;
use protocol::records::Record;
use tokio::sync::oneshot;

use super::changes::Changes;
use super::dead_brokers::log_expiry;
use super::{Caller, Controller, Pending, rejection, send};
use crate::api_error::ApiError;
use crate::decide::{View, decide, last_changed};
use crate::error_response::reject;
use crate::event::{DecidedResponse, Decision, Event};
use crate::liveness::LivenessUpdate;
use crate::store::{AppendError, MAX_RECORDS_PER_BATCH, MetadataStore, UpgradeError};

impl<S: MetadataStore> Controller<S> {
    /// Handles an event of the controller itself.
    pub(super) fn decide(&mut self, event: &Event) -> Result<(), String> {
        self.decide_for(event, Caller::default())
    }

    /// Computes the decision for `event`, appends its records to the store, and replays them on the latest
    /// image. The caller gets its response once the records are committed.
    pub(super) fn decide_for(&mut self, event: &Event, caller: Caller) -> Result<(), String> {
        loop {
            // Compute the decision from the latest metadata image. First advance that image past any control
            // records, so that it ends at the log end offset.
            self.skip_control_records();
            let now_ms = net::monotonic_ms();
            let Some(active) = &self.active else { return Ok(()) };
            let image = active.tip.image();
            let view = View {
                image,
                liveness: &active.liveness,
                rules: &self.setup.rules,
                now_ms,
                resume_at: active.resume_at,
            };
            let mut decision = decide(view, &mut self.setup.entropy, event);

            // The Raft layer stores `kraft.version`, so it is upgraded separately, before the records are
            // appended.
            if let Some((level, validate_only)) = decision.kraft_version
                && let Err(error) = self.upgrade_kraft_version(level, validate_only, caller.author.as_ref())
            {
                if let (Some(reply), Event::Request { version, request }) = (caller.reply, event) {
                    send(reply, reject(*version, request, &error), -1);
                }
                return Ok(());
            }

            let batches = split(std::mem::take(&mut decision.records), decision.atomic);
            match self.append(&batches) {
                Ok(()) => return self.apply_decision(event, decision, &batches, caller),
                // The store has written control records since the decision was computed, so the decision's
                // records would get different offsets. Compute the decision again, because a record may
                // contain its own offset, as a broker registration does.
                Err(AppendError::Overtaken) if decision.kraft_version.is_none() => {}
                Err(error) => {
                    reject_unwritten(event, error, caller.reply);
                    return Ok(());
                }
            }
        }
    }

    fn append(&mut self, batches: &[Vec<Record>]) -> Result<(), AppendError> {
        let Some(active) = &self.active else { return Err(AppendError::Fenced) };
        let image = active.tip.image();
        match batches.iter().map(Vec::len).max() {
            None => Ok(()),
            Some(longest) if longest > self.setup.rules.atomic_records => Err(AppendError::TooLarge),
            Some(_) => {
                let metadata_version = image.features.metadata_version().0;
                self.store.append(image.next_offset(), batches, metadata_version)
            }
        }
    }

    fn upgrade_kraft_version(
        &mut self,
        level: i16,
        validate_only: bool,
        author: Option<&Author>,
    ) -> Result<(), ApiError> {
        // Flush first, so that the quorum's control records follow all earlier decisions.
        self.store.flush();

        let old_level = self.quorum().0;
        let unsupported = UpgradeError::Unsupported { level };
        let quorum = self.store.kraft_mut();
        let upgraded =
            quorum.map_or(Err(unsupported), |quorum| quorum.upgrade_kraft_version(level, validate_only));
        upgraded.map_err(|error| {
            let code = match error {
                UpgradeError::Fenced => ErrorCode::NOT_CONTROLLER,
                UpgradeError::NotReady => ErrorCode::REQUEST_TIMED_OUT,
                UpgradeError::Unsupported { .. } | UpgradeError::UnknownVoter { .. } => {
                    ErrorCode::INVALID_UPDATE_VERSION
                }
            };
            ApiError::new(code, format!("Invalid update version {level} for feature kraft.version. {error}"))
        })?;

        if let Some(author) = author.filter(|_| !validate_only && level != old_level) {
            author.log([format!("Changed feature \"kraft.version\" from {old_level} to {level}")]);
        }
        self.skip_control_records();
        Ok(())
    }

    /// Applies a decision whose records have been appended. Updates the latest image and the broker sessions,
    /// and queues the response.
    fn apply_decision(
        &mut self,
        event: &Event,
        decision: Decision,
        batches: &[Vec<Record>],
        Caller { author, reply }: Caller,
    ) -> Result<(), String> {
        let now_ms = net::monotonic_ms();
        let Some(active) = &mut self.active else { return Ok(()) };
        let first_offset = active.tip.image().next_offset();
        let Decision { liveness, response, rest, .. } = decision;

        for batch in batches {
            let replayed =
                active.tip.replay_batch(active.tip.image().next_offset(), active.epoch, now_ms, batch);
            replayed.map_err(|error| format!("replay of the controller's own records: {error}"))?;
        }
        let last_offset = active.tip.image().next_offset() - 1;

        for update in liveness {
            if let LivenessUpdate::Expire(broker) = update {
                log_expiry(&active.liveness, broker, self.setup.rules.session_timeout_ms, now_ms);
                self.setup.metrics.session_expired();
            }
            active.liveness.update(update, now_ms, last_offset);
        }

        let wrote = last_offset >= first_offset;
        if wrote {
            active.liveness.retain(active.tip.image());
            active.idle_at = self.setup.periods.idle_ms.map(|period| now_ms + period);
            if rest.is_some() {
                // The change affects too many partitions to be written at once. Remember the last partition
                // that was changed, so that the next step resumes after it.
                active.resume_at = last_changed(batches);
            }
            log_decision(event, batches.iter().flatten(), first_offset);
        }

        // If the change has more partitions to process, queue its follow-up event. Queue the response channel
        // along with that event, unless the response has already been produced.
        let outgoing = match (rest, response) {
            (None, response) => reply.zip(response),
            (Some(rest), Some(response)) => {
                active.unfinished.push_front((rest, Caller { author: author.clone(), reply: None }));
                reply.map(|reply| (reply, response))
            }
            (Some(rest), None) => {
                active.unfinished.push_front((rest, Caller { author: author.clone(), reply }));
                None
            }
        };

        // Queue the records and the response until they are committed. Even a response without records of its
        // own must wait, because it may be based on earlier records that are not committed yet.
        if wrote || outgoing.is_some() {
            debug_assert!(
                active.pending.back().is_none_or(|previous| previous.last_offset <= last_offset),
                "decisions must be committed in the order in which they were made"
            );
            let deltas = active.tip.publish();
            active.pending.push_back(Pending {
                last_offset,
                changes: Changes::log(author.as_ref(), Some(event), &deltas),
                deltas,
                response: outgoing,
                appended_at: wrote.then(Instant::now),
            });
        }

        // Send the response right away if all records are already committed.
        let committed = self.committed.image().next_offset();
        self.on_committed(committed);
        Ok(())
    }
}

/// Sends the error response for a decision whose records could not be appended.
fn reject_unwritten(event: &Event, error: AppendError, reply: Option<oneshot::Sender<DecidedResponse>>) {
    tracing::warn!(%error, "A metadata change could not be written");
    let (Some(reply), Event::Request { version, request }) = (reply, event) else { return };
    match append_error(error) {
        // Respond with NOT_CONTROLLER. The caller may have stopped waiting.
        None => drop(reply.send(rejection(*version, request))),
        Some(error) => send(reply, reject(*version, request, &error), -1),
    }
}

/// Splits the records of a decision into batches. An atomic decision is never split.
fn split(mut records: Vec<Record>, atomic: bool) -> Vec<Vec<Record>> {
    let mut batches = Vec::new();
    while !atomic && records.len() > MAX_RECORDS_PER_BATCH {
        let rest = records.split_off(MAX_RECORDS_PER_BATCH);
        batches.push(std::mem::replace(&mut records, rest));
    }
    if !records.is_empty() {
        batches.push(records);
    }
    batches
}

fn log_decision<'a>(event: &Event, records: impl Iterator<Item = &'a Record>, first_offset: i64) {
    let event = match event {
        Event::Request { request, .. } => request.name(),
        Event::Activated { .. } => "Activated",
        Event::SessionsDue => "SessionsDue",
        Event::SessionExpired { .. } => "SessionExpired",
        Event::ProcessEnded { .. } => "ProcessEnded",
        Event::ReplicasReported { .. } => "ReplicasReported",
        Event::RolesRejected { .. } => "RolesRefused",
        Event::ReassignmentPlanned(_) => "ReassignmentPlanned",
        Event::RestartedUnnoticed { .. } => "RestartedUnnoticed",
        Event::RebalanceDue => "RebalanceDue",
        Event::UncleanElectionDue => "UncleanElectionDue",
        Event::ElectionDue => "ElectionDue",
        Event::TokensDue { .. } => "TokensDue",
        Event::Idle => return,
    };
    tracing::debug!(event, records = records.count(), first_offset, "Decided");
}

/// The error for the client; `None` if the client should ask another controller.
fn append_error(error: AppendError) -> Option<ApiError> {
    match error {
        AppendError::Fenced | AppendError::Overtaken => None,
        AppendError::TooLarge => {
            let message = "Unable to perform excessively large batch operation.";
            Some(ApiError::new(ErrorCode::POLICY_VIOLATION, message))
        }
        AppendError::Denied => Some(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string())),
        AppendError::Unrepresentable => Some(ApiError::of(ErrorCode::UNSUPPORTED_VERSION)),
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::NoOpRecord;

    use super::*;

    /// An atomic write is never split.
    #[test]
    fn large_non_atomic_write_is_split_into_batches() {
        let records = vec![Record::NoOp(NoOpRecord::default()); MAX_RECORDS_PER_BATCH + 5];
        let sizes = |atomic| split(records.clone(), atomic).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes(false), [MAX_RECORDS_PER_BATCH, 5]);
        assert_eq!(sizes(true), [MAX_RECORDS_PER_BATCH + 5]);
        assert!(split(Vec::new(), false).is_empty());
    }
}
