//! Applies the records of a partition to its shard when this broker becomes the leader.

use protocol::batch::{BatchError, BatchHeader, OpenRecordsError, RawBatch, RecordFormatError};
use protocol::compress::{LOG_RATIO, max_decompressed};
use protocol::wire::DecodeError;

use super::{Shard, StoredRecord};

/// Why a partition could not be loaded. The broker remains its leader and leaves its log unchanged, but does
/// not act as its coordinator.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The batch is damaged.
    #[error("cannot read a batch of coordinator records")]
    Batch(#[from] BatchError),
    /// The records of the batch cannot be decompressed.
    #[error("cannot open a batch of coordinator records")]
    Open(#[from] OpenRecordsError),
    /// A record in the batch is damaged.
    #[error("cannot read a record in the batch at offset {base_offset}")]
    Record {
        /// The base offset of the batch.
        base_offset: i64,
        /// The cause.
        #[source]
        source: RecordFormatError,
    },
}

/// A load in progress. The caller passes it every batch from the start of the log
/// to its end, and then calls [`super::Coordinator::finish_load`]. A load
/// holds no lock. If it is dropped, the partition stays in the loading state.
pub struct Load<S> {
    /// The unique number of this load.
    pub(super) number: u64,
    pub(super) partition: i32,
    pub(super) shard: S,
    pub(crate) end_offset: i64,
    records: u64,
    unreadable: u64,
    scratch: Vec<u8>,
}

impl<S: Shard> Load<S> {
    pub(super) fn new(number: u64, partition: i32, shard: S) -> Self {
        Self { number, partition, shard, end_offset: 0, records: 0, unreadable: 0, scratch: Vec::new() }
    }

    /// The number of records read so far.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Applies whole batches, in the order of the log.
    pub fn batches(&mut self, bytes: &[u8]) -> Result<(), LoadError> {
        for batch in protocol::batch::batches(bytes) {
            self.batch(&batch?)?;
        }
        Ok(())
    }

    fn batch(&mut self, batch: &RawBatch<'_>) -> Result<(), LoadError> {
        let header = batch.header()?;

        let mut scratch = std::mem::take(&mut self.scratch);
        let result = self.replay_records(&header, batch, &mut scratch);
        self.scratch = scratch;

        self.end_offset = header.next_offset();
        result
    }

    fn replay_records(
        &mut self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        scratch: &mut Vec<u8>,
    ) -> Result<(), LoadError> {
        let producer_id = header.is_transactional().then_some(header.producer_id);
        let limit = max_decompressed(batch.bytes.len(), LOG_RATIO);
        for record in protocol::memory::essential(|| batch.open_records(limit, scratch))? {
            let record =
                record.map_err(|source| LoadError::Record { base_offset: header.base_offset, source })?;
            let offset = header.base_offset.saturating_add(i64::from(record.offset_delta));
            self.records += 1;

            let Some(key) = record.key else { continue };
            if header.is_control() {
                if let Some(commit) = is_commit_marker(key) {
                    self.shard.replay_marker(header.producer_id, commit);
                }
                continue;
            }

            let replayed = self.shard.replay(StoredRecord { key, value: record.value, offset, producer_id });
            if let Err(error) = replayed {
                self.skip_unreadable(error, offset);
            }
        }
        Ok(())
    }

    /// Skips an unreadable record, so that one such record does not make the whole partition unavailable.
    /// Only the first one in each load is logged.
    fn skip_unreadable(&mut self, error: DecodeError, offset: i64) {
        if self.unreadable == 0 {
            tracing::warn!(
                target: "minikafka_broker::coordinator::replay",
                partition = self.partition, offset, %error, "skipped an unreadable coordinator record"
            );
        }
        self.unreadable += 1;
    }
}

/// Whether a control record commits its transaction. `None` for other kinds of control records.
fn is_commit_marker(key: &[u8]) -> Option<bool> {
    // The type follows a two-byte version.
    match key.get(2..4)? {
        [0, 0] => Some(false),
        [0, 1] => Some(true),
        _ => None,
    }
}
