//! The marker that ends a transaction in one partition.

use bytes::BytesMut;
use protocol::batch::{BatchBuilder, NO_SEQUENCE};
use storage::AppendOrigin;

/// The end of a transaction, as the transaction coordinator has decided it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionMarker {
    /// The producer of the transaction.
    pub producer_id: i64,
    /// The producer epoch, which fences earlier epochs of the producer. With transactions v2, it is higher
    /// than the epoch of the transaction's records.
    pub producer_epoch: i16,
    /// Fences earlier coordinators.
    pub coordinator_epoch: i32,
    /// Whether the transaction is committed. Otherwise it is aborted.
    pub is_commit: bool,
    /// Whether the transaction had a producer epoch of its own (transactions v2). The log can then reject a
    /// late marker, which would otherwise end the producer's next transaction.
    pub has_own_epoch: bool,
}

impl TransactionMarker {
    /// Tells the log how to check the marker.
    pub fn origin(&self) -> AppendOrigin {
        if self.has_own_epoch { AppendOrigin::MarkerV2 } else { AppendOrigin::Coordinator }
    }

    /// The control batch for the log.
    pub fn batch(&self, now_ms: i64) -> BytesMut {
        // The key is a version (0) and the marker type. The value is a version (0) and the coordinator epoch.
        let key = [0, 0, 0, u8::from(self.is_commit)];
        let [a, b, c, d] = self.coordinator_epoch.to_be_bytes();

        let mut batch = BatchBuilder::with_capacity(0, 80)
            .producer(self.producer_id, self.producer_epoch, NO_SEQUENCE)
            .transactional(true)
            .control();
        batch.push_pair(now_ms, Some(&key), Some(&[0, 0, a, b, c, d]));
        batch.build()
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::batches;
    use protocol::batch::control::{ControlRecord, EndTxnMarker};

    use super::*;

    #[test]
    fn marker_is_encoded_as_a_control_batch_with_the_producer_id_and_epoch() {
        let marker = TransactionMarker {
            producer_id: 7,
            producer_epoch: 3,
            coordinator_epoch: 259,
            is_commit: true,
            has_own_epoch: true,
        };
        let bytes = marker.batch(1_000);
        let batch = batches(&bytes).next().unwrap().unwrap();
        let header = batch.header().unwrap();
        assert!(header.is_control() && header.is_transactional());
        assert_eq!((header.producer_id, header.producer_epoch, header.base_sequence), (7, 3, -1));
        let mut scratch = Vec::new();
        let record = batch.open_records(1_000, &mut scratch).unwrap().next().unwrap().unwrap();
        let decoded = ControlRecord::decode(record.key.unwrap(), record.value.unwrap()).unwrap();
        assert_eq!(decoded, ControlRecord::Commit(EndTxnMarker { coordinator_epoch: 259 }));
    }
}
