//! The leader's side of Fetch. It validates the request and compares the logs, then responds with records, a
//! diverging epoch or a snapshot id, or delays the response.

use bytes::Bytes;

use super::Node;
use super::Role;
use crate::effect::{Effect, Fault};
use crate::log::Log;
use crate::message::{FetchRequest, FetchResponse, Response};
use crate::replica::OffsetAndEpoch;
use crate::snapshot::BOOTSTRAP_ID;
use protocol::ErrorCode;

/// A delayed Fetch, which waits for new records or a higher high watermark.
#[derive(Debug)]
pub(super) struct WaitingFetch {
    id: u64,
    listener: String,
    request: FetchRequest,
    pub(super) deadline: i64,
}

/// How a replica's log relates to the leader's.
enum Position {
    /// The replica's log is a prefix of the leader's log.
    Valid,
    /// The replica has records that the leader does not have, and must truncate its log.
    Diverging(OffsetAndEpoch),
    /// The replica must fetch this snapshot before it can continue with the log.
    NeedsSnapshot(OffsetAndEpoch),
}

/// Whether `response` has a higher high watermark than the replica knows. Always false if its Fetch version
/// does not report one.
fn has_new_high_watermark(request: &FetchRequest, response: &FetchResponse) -> bool {
    request.high_watermark != i64::MAX && response.high_watermark > request.high_watermark
}

impl<L: Log> Node<L> {
    pub(super) fn handle_fetch(
        &mut self,
        id: u64,
        listener: String,
        request: FetchRequest,
    ) -> Result<(), Fault> {
        let wait_expired = request.max_wait_ms <= 0;
        match self.try_fetch(&listener, &request, wait_expired)? {
            Some(response) => self.effects.push(Effect::Reply { id, response: Response::Fetch(response) }),
            None => {
                let deadline = self.now_ms + i64::from(request.max_wait_ms);
                if let Role::Leader(leader) = &mut self.role {
                    leader.waiting.push(WaitingFetch { id, listener, request, deadline });
                }
            }
        }
        Ok(())
    }

    /// Returns the response, or `None` if there is nothing to send yet and the request may wait.
    fn try_fetch(
        &mut self,
        listener: &str,
        request: &FetchRequest,
        wait_expired: bool,
    ) -> Result<Option<FetchResponse>, Fault> {
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            let mut response = self.empty_fetch_response(listener, ErrorCode::NONE);
            response.top_level_error = ErrorCode::INCONSISTENT_CLUSTER_ID;
            return Ok(Some(response));
        }

        let epoch = request.current_leader_epoch;
        let malformed = request.fetch_offset < 0
            || request.last_fetched_epoch < 0
            || epoch < 0
            || request.last_fetched_epoch > epoch;
        let validation = if malformed { Err(ErrorCode::INVALID_REQUEST) } else { self.leader_only(epoch) };
        if let Err(error) = validation {
            return Ok(Some(self.empty_fetch_response(listener, error)));
        }

        // If the logs do not match, the fetch shows that the replica is alive, but acknowledges nothing.
        match self.position(request.fetch_offset, request.last_fetched_epoch) {
            Position::Valid => {}
            Position::Diverging(at) => {
                self.record_fetch(request.replica, None)?;
                let mut response = self.empty_fetch_response(listener, ErrorCode::NONE);
                response.diverging_epoch = Some(at);
                return Ok(Some(response));
            }
            Position::NeedsSnapshot(id) => {
                self.record_fetch(request.replica, None)?;
                let mut response = self.empty_fetch_response(listener, ErrorCode::NONE);
                response.snapshot_id = Some(id);
                return Ok(Some(response));
            }
        }

        // Recording the replica's progress may commit this leader's removal from the voters, so check the
        // leadership again.
        self.record_fetch(request.replica, Some(request))?;
        if let Err(error) = self.leader_only(epoch) {
            return Ok(Some(self.empty_fetch_response(listener, error)));
        }

        let max_bytes = (request.max_bytes.max(0) as usize).min(self.config.fetch_max_bytes);
        let records = self.log.read(request.fetch_offset, max_bytes)?;
        let mut response = self.empty_fetch_response(listener, ErrorCode::NONE);

        // Delay the response if it would tell the replica nothing new.
        if records.is_empty() && !has_new_high_watermark(request, &response) && !wait_expired {
            return Ok(None);
        }
        response.records = records;
        Ok(Some(response))
    }

    /// Compares a replica's fetch offset and last fetched epoch with this log (KIP-595, KIP-630).
    fn position(&self, offset: i64, epoch: i32) -> Position {
        let log_start = self.log.log_start_offset();
        let snapshots = self.log.snapshots();
        let latest = snapshots.last().map(|snapshot| snapshot.id).filter(|id| *id != BOOTSTRAP_ID);

        // An empty replica starts from the latest snapshot, if there is one.
        if let Some(latest) = latest
            && offset == 0
        {
            return Position::NeedsSnapshot(latest);
        }
        if log_start == 0 && offset == 0 {
            return Position::Valid;
        }

        // The replica also needs a snapshot if its log ends before the start of the leader's log, judged by
        // offset or by epoch.
        let earliest = snapshots.first().map(|snapshot| snapshot.id);
        if let (Some(earliest), Some(latest)) = (earliest, latest)
            && (offset < log_start
                || (offset == log_start && epoch != earliest.epoch)
                || epoch < earliest.epoch)
        {
            return Position::NeedsSnapshot(latest);
        }

        // The logs match if this one has the replica's last epoch, and that epoch reaches the fetch offset.
        let end = self
            .log
            .end_offset_for_epoch(epoch)
            .or(earliest)
            .unwrap_or(OffsetAndEpoch { offset: log_start, epoch: 0 });
        if end.epoch != epoch || end.offset < offset { Position::Diverging(end) } else { Position::Valid }
    }

    /// A response without records. Error responses do not include the high watermark.
    fn empty_fetch_response(&self, listener: &str, error: ErrorCode) -> FetchResponse {
        let high_watermark = match &self.role {
            Role::Leader(leader) if error == ErrorCode::NONE => leader.high_watermark.unwrap_or(-1),
            _ => -1,
        };
        FetchResponse {
            top_level_error: ErrorCode::NONE,
            error,
            leader: self.current_leader(listener),
            high_watermark,
            log_start_offset: self.log.log_start_offset(),
            diverging_epoch: None,
            snapshot_id: None,
            records: Bytes::new(),
        }
    }

    /// Responds to the delayed fetches that have something new to receive, or whose wait time has expired.
    pub(super) fn complete_delayed_fetches(&mut self) -> Result<(), Fault> {
        let waiting = match &mut self.role {
            Role::Leader(leader) => std::mem::take(&mut leader.waiting),
            _ => return Ok(()),
        };

        for fetch in waiting {
            let wait_expired = fetch.deadline <= self.now_ms;
            match self.try_waiting(&fetch, wait_expired)? {
                Some(response) => {
                    self.effects.push(Effect::Reply { id: fetch.id, response: Response::Fetch(response) });
                }
                None => {
                    if let Role::Leader(leader) = &mut self.role {
                        leader.waiting.push(fetch);
                    }
                }
            }
        }
        Ok(())
    }

    /// Like `try_fetch` for a delayed request, which has already been validated and counted as progress.
    fn try_waiting(
        &mut self,
        fetch: &WaitingFetch,
        wait_expired: bool,
    ) -> Result<Option<FetchResponse>, Fault> {
        let request = &fetch.request;
        if let Err(error) = self.leader_only(request.current_leader_epoch) {
            return Ok(Some(self.empty_fetch_response(&fetch.listener, error)));
        }

        let mut response = self.empty_fetch_response(&fetch.listener, ErrorCode::NONE);
        let has_new_records = request.fetch_offset < self.log.log_end_offset();
        if !has_new_records && !has_new_high_watermark(request, &response) && !wait_expired {
            return Ok(None);
        }

        // The log start offset may have advanced while the request was waiting.
        if request.fetch_offset < self.log.log_start_offset() {
            response.snapshot_id = self.latest_snapshot();
            return Ok(Some(response));
        }

        let max_bytes = (request.max_bytes.max(0) as usize).min(self.config.fetch_max_bytes);
        response.records = self.log.read(request.fetch_offset, max_bytes)?;
        Ok(Some(response))
    }

    /// Fails all delayed fetches and any pending voter change, because this node's leadership is ending.
    pub(super) fn fail_delayed_requests(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let waiting = std::mem::take(&mut leader.waiting);
        let change = leader.change.take();

        for fetch in waiting {
            let response = self.empty_fetch_response(&fetch.listener, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            self.effects.push(Effect::Reply { id: fetch.id, response: Response::Fetch(response) });
        }
        if let Some(change) = change {
            self.fail_change(change, ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        }
    }
}
