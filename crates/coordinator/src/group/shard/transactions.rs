//! Offsets that belong to transactions (KIP-98). They are written like others ([`Shard::commit`]), and
//! become visible when the transaction coordinator's marker is committed.

use protocol::ErrorCode;

use super::{Cx, Shard, Wait};
use crate::runtime::marker::TransactionMarker;
use crate::runtime::{Token, TransactionalBatch};

/// A transaction whose marker is written, but not committed.
#[derive(Debug)]
pub(super) struct Ending {
    /// The high watermark that commits the marker.
    end_offset: i64,
    producer_id: i64,
    is_commit: bool,
}

impl Shard {
    /// Writes the marker of a transaction. Until it is committed, stable fetches still wait for the transaction.
    pub(in crate::group) fn end_transaction(
        &mut self,
        marker: TransactionMarker,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<Wait, ErrorCode> {
        let appended = self.append_transactional(TransactionalBatch::Marker(marker), cx)?;
        let TransactionMarker { producer_id, is_commit, .. } = marker;
        self.ending.push_back(Ending { end_offset: appended.end_offset, producer_id, is_commit });
        Ok(self.wait_committed(token, cx))
    }

    /// Applies the markers that are committed.
    pub(super) fn end_transactions(&mut self) {
        let high_watermark = self.high_watermark;
        while let Some(ending) = self.ending.pop_front_if(|ending| ending.end_offset <= high_watermark) {
            let Ending { end_offset, producer_id, is_commit } = ending;
            for replaced in self.offsets.end_transaction(producer_id, is_commit, end_offset) {
                self.uncommitted.put_before(replaced);
            }
        }
    }
}
