//! Both sides of FetchSnapshot (KIP-630), and the deletion of old snapshots and log segments.

use bytes::Bytes;

use super::Node;
use super::Role;
use crate::config::Config;
use crate::effect::Fault;
use crate::log::Log;
use crate::message::{FetchSnapshotRequest, FetchSnapshotResponse};
use crate::replica::OffsetAndEpoch;
use crate::snapshot::{self, BOOTSTRAP_ID};
use protocol::ErrorCode;

impl<L: Log> Node<L> {
    pub(super) fn handle_fetch_snapshot(
        &mut self,
        listener: &str,
        request: &FetchSnapshotRequest,
    ) -> Result<FetchSnapshotResponse, Fault> {
        let id = request.snapshot_id;
        let empty_response = |node: &Self, top_level_error, error| FetchSnapshotResponse {
            top_level_error,
            error,
            leader: node.current_leader(listener),
            snapshot_id: id,
            size: 0,
            position: request.position,
            bytes: Bytes::new(),
        };

        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return Ok(empty_response(self, ErrorCode::INCONSISTENT_CLUSTER_ID, ErrorCode::NONE));
        }
        if let Err(error) = self.leader_only(request.current_leader_epoch) {
            return Ok(empty_response(self, ErrorCode::NONE, error));
        }

        // Read the requested chunk. The bootstrap snapshot is never replicated.
        let max_bytes = (request.max_bytes.max(0) as usize).min(self.config.fetch_max_bytes);
        let Ok(position) = u64::try_from(request.position) else {
            return Ok(empty_response(self, ErrorCode::NONE, ErrorCode::POSITION_OUT_OF_RANGE));
        };
        let chunk = match id {
            BOOTSTRAP_ID => None,
            id => self.log.read_snapshot(id, position, max_bytes)?,
        };
        let Some(chunk) = chunk else {
            return Ok(empty_response(self, ErrorCode::NONE, ErrorCode::SNAPSHOT_NOT_FOUND));
        };
        if position >= chunk.total_size {
            return Ok(empty_response(self, ErrorCode::NONE, ErrorCode::POSITION_OUT_OF_RANGE));
        }

        // A replica that is downloading a snapshot still counts for check quorum.
        self.record_fetch(request.replica, None)?;
        let mut response = empty_response(self, ErrorCode::NONE, ErrorCode::NONE);
        response.size = chunk.total_size as i64;
        response.bytes = chunk.bytes;
        Ok(response)
    }

    pub(super) fn handle_fetch_snapshot_response(
        &mut self,
        id: OffsetAndEpoch,
        position: u64,
        response: &FetchSnapshotResponse,
    ) -> Result<bool, Fault> {
        if response.top_level_error != ErrorCode::NONE {
            return Ok(false);
        }
        if let Some(done) = self.handle_common(response.error, &response.leader) {
            return Ok(done);
        }

        let deadline = self.now_ms + self.config.fetch_timeout_ms;
        let Role::Follower(follower) = &mut self.role else { return Ok(false) };
        let Some(download) = follower.download.as_mut().filter(|download| download.id == id) else {
            return Ok(true);
        };
        if response.error != ErrorCode::NONE {
            // The leader has deleted this snapshot, or rejects the position. The next Fetch will say which
            // snapshot to download.
            follower.download = None;
            return Ok(false);
        }

        // Abandon the download if this is not the requested chunk, or if it was corrupted in transit or on
        // the leader's disk.
        let is_expected = response.snapshot_id == id
            && u64::try_from(response.position) == Ok(position)
            && download.position == position
            && !response.bytes.is_empty();
        let complete = u64::try_from(response.size)
            .is_ok_and(|size| position.saturating_add(response.bytes.len() as u64) >= size);
        let is_valid =
            is_expected && download.check.take(&response.bytes) && (!complete || download.check.is_whole());
        if !is_valid {
            follower.download = None;
            return Ok(false);
        }

        download.position += response.bytes.len() as u64;
        if complete {
            follower.download = None;
        }
        follower.fetch_deadline = deadline;
        self.log.append_snapshot(id, position, &response.bytes)?;

        // A complete snapshot replaces the log, the voter history and the state machine's state.
        if complete {
            self.log.install_snapshot(id)?;
            self.history.clear();
            self.read_snapshot_membership(id)?;
            self.load_snapshot(id);
        }
        Ok(true)
    }

    /// Deletes the oldest snapshot, and the log up to the next one, for as long as the retention limits are
    /// exceeded.
    pub(super) fn clean_log(&mut self) -> Result<(), Fault> {
        loop {
            let snapshots = self.log.snapshots();
            let Config { retention_bytes, retention_ms, .. } = self.config;
            match snapshot::next_start(
                &snapshots,
                self.log.size(),
                retention_bytes,
                retention_ms,
                self.now_ms,
            ) {
                Some(id) if id.offset <= self.high_watermark.unwrap_or(0) => {
                    self.log.delete_before(id)?;
                    self.history.trim_before(id.offset - 1);

                    // Stop if no snapshot was deleted, to avoid an endless loop.
                    if self.log.snapshots().len() >= snapshots.len() {
                        return Ok(());
                    }
                }
                _ => return Ok(()),
            }
        }
    }
}
