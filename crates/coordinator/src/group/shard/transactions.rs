//! Transactional offsets (KIP-98). They are written like other offsets ([`Shard::commit`]), and become
//! visible when the transaction's marker is committed.

use protocol::ErrorCode;

use super::{Cx, Shard, Wait};
use crate::runtime::marker::TransactionMarker;
use crate::runtime::{Token, TransactionalBatch};

/// A transaction marker that is written but not committed yet.
#[derive(Debug)]
pub(super) struct PendingMarker {
    /// The high watermark that commits the marker.
    end_offset: i64,
    producer_id: i64,
    is_commit: bool,
}

impl Shard {
    /// Writes the marker that ends a transaction. Until the marker is below the high watermark, a fetch of
    /// stable offsets still treats the transaction as open.
    pub(in crate::group) fn end_transaction(
        &mut self,
        marker: TransactionMarker,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<Wait, ErrorCode> {
        let appended = self.append_transactional(TransactionalBatch::Marker(marker), cx)?;
        let TransactionMarker { producer_id, is_commit, .. } = marker;
        self.pending_markers.push_back(PendingMarker {
            end_offset: appended.end_offset,
            producer_id,
            is_commit,
        });
        Ok(self.wait_committed(token, cx))
    }

    /// Applies the markers that are committed.
    pub(super) fn apply_committed_markers(&mut self) {
        let high_watermark = self.high_watermark;
        while let Some(marker) =
            self.pending_markers.pop_front_if(|marker| marker.end_offset <= high_watermark)
        {
            let PendingMarker { end_offset, producer_id, is_commit } = marker;

            // A later commit may have superseded an offset of this transaction. Until that later commit is
            // below the high watermark, OffsetFetch must return the transaction's offset, so add it to the
            // undo log.
            for replaced in self.offsets.end_transaction(producer_id, is_commit, end_offset) {
                self.uncommitted.insert_earlier_write(replaced);
            }
        }
    }
}
