//! Turns committed metadata records into deltas. The records of a metadata transaction are published
//! together, or not at all (KIP-868).
//!
//! For example, the records `A B Begin C D End` produce one delta for A and B, and a second for C and D. The
//! records `Begin F Abort` change no metadata.
//!
//! The controller also keeps its newest image in a [`Loader`], so that it can discard an open transaction.

use protocol::records::Record;

use crate::delta::MetadataDelta;
use crate::image::MetadataImage;
use crate::replay::{ReplayError, topic_of};

/// Replays records in order, and collects the resulting deltas for [`Loader::publish`] to return at the end
/// of each batch.
#[derive(Clone, Debug)]
pub struct Loader {
    ready: Vec<MetadataDelta>,
    delta: MetadataDelta,
    /// The image from before the open transaction, if any. An abort restores this image.
    transaction: Option<MetadataImage>,
}

/// Why a record could not be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The record contradicts the image.
    #[error("offset {offset}: {source}")]
    Replay {
        /// The offset of the record.
        offset: i64,
        /// What is wrong.
        source: ReplayError,
    },
    /// A transaction begins inside another one, or ends when no transaction is open.
    #[error("offset {0}: misplaced transaction record")]
    MisplacedTransaction(i64),
}

impl Loader {
    /// A loader that continues from `image`.
    pub fn new(image: MetadataImage) -> Self {
        Self { ready: Vec::new(), delta: MetadataDelta::new(image), transaction: None }
    }

    /// Returns the newest image, including records that are not yet published or belong to an open
    /// transaction.
    pub fn image(&self) -> &MetadataImage {
        self.delta.after()
    }

    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Replays the record at `offset`.
    ///
    /// # Errors
    /// The record is invalid at this position. No controller writes such a log.
    pub fn replay(
        &mut self,
        offset: i64,
        epoch: i32,
        timestamp_ms: i64,
        record: &Record,
    ) -> Result<(), LoadError> {
        match record {
            Record::BeginTransaction(_) if self.transaction.is_none() => {
                // Close the current delta, so that an abort discards only the transaction's records.
                self.finish_delta();
                self.transaction = Some(self.delta.after().clone());
            }
            Record::EndTransaction(_) if self.transaction.is_some() => self.transaction = None,
            Record::AbortTransaction(_) if self.transaction.is_some() => {
                let before = self.transaction.take().unwrap_or_default();
                self.delta = MetadataDelta::new(before);
            }
            Record::BeginTransaction(_) | Record::EndTransaction(_) | Record::AbortTransaction(_) => {
                return Err(LoadError::MisplacedTransaction(offset));
            }
            other => self.delta.replay(other).map_err(|source| LoadError::Replay { offset, source })?,
        }

        self.delta.set_provenance(offset, epoch, timestamp_ms);
        Ok(())
    }

    /// Replays records starting at `base_offset`. For partition records, this is much cheaper than calling
    /// [`Loader::replay`] for each.
    ///
    /// # Errors
    /// A record is invalid at its position. No controller writes such a log.
    pub fn replay_batch(
        &mut self,
        base_offset: i64,
        epoch: i32,
        timestamp_ms: i64,
        records: &[Record],
    ) -> Result<(), LoadError> {
        let mut first = base_offset;
        for run in records.chunk_by(|a, b| topic_of(a).is_some() && topic_of(a) == topic_of(b)) {
            if let [record] = run {
                self.replay(first, epoch, timestamp_ms, record)?;
            } else {
                let mut offset = first - 1;
                let replayed = self.delta.replay_all(run.iter().inspect(|_| offset += 1));
                replayed.map_err(|source| LoadError::Replay { offset, source })?;
                self.delta.set_provenance(offset, epoch, timestamp_ms);
            }
            first += run.len() as i64;
        }
        Ok(())
    }

    /// Advances past a control record, which has an offset but no metadata.
    pub fn skip(&mut self, offset: i64, epoch: i32, timestamp_ms: i64) {
        self.delta.set_provenance(offset, epoch, timestamp_ms);
    }

    /// Sets the level of `kraft.version`. The change is published in the same delta as the next record.
    pub fn set_kraft_version(&mut self, level: i16) {
        self.delta.set_kraft_version(level);
    }

    /// Takes the completed deltas, holding back the records of an open transaction. Call this at the end of
    /// each batch.
    pub fn publish(&mut self) -> Vec<MetadataDelta> {
        if self.transaction.is_none() {
            self.finish_delta();
        }
        std::mem::take(&mut self.ready)
    }

    fn finish_delta(&mut self) {
        if self.delta.after().provenance == self.delta.before().provenance {
            return;
        }
        let next = MetadataDelta::new(self.delta.after().clone());
        self.ready.push(std::mem::replace(&mut self.delta, next));
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{
        AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, ProducerIdsRecord, Record,
    };

    use super::*;

    fn ids(next_producer_id: i64) -> Record {
        Record::ProducerIds(ProducerIdsRecord { next_producer_id, ..Default::default() })
    }

    fn feed(loader: &mut Loader, records: &[Record]) {
        for record in records {
            let offset = loader.image().next_offset();
            loader.replay(offset, 1, 0, record).unwrap();
        }
    }

    #[test]
    fn metadata_transaction_is_published_only_when_it_ends() {
        let (begin, end) = (BeginTransactionRecord::default(), EndTransactionRecord::default());
        let mut loader = Loader::new(MetadataImage::empty());
        feed(&mut loader, &[ids(1), Record::BeginTransaction(begin), ids(2)]);
        let published = loader.publish();
        assert_eq!(published.len(), 1);
        assert_eq!(published[0].after().next_producer_id, 1);
        assert_eq!(loader.publish().len(), 0);
        feed(&mut loader, &[ids(3), Record::EndTransaction(end)]);
        let published = loader.publish();
        assert_eq!(published.len(), 1);
        assert_eq!((published[0].before().next_producer_id, published[0].after().next_producer_id), (1, 3));
    }

    #[test]
    fn aborted_metadata_transaction_does_not_change_the_image() {
        let mut loader = Loader::new(MetadataImage::empty());
        feed(&mut loader, &[ids(1), Record::BeginTransaction(BeginTransactionRecord::default()), ids(2)]);
        feed(&mut loader, &[Record::AbortTransaction(AbortTransactionRecord::default())]);
        let published = loader.publish();
        assert_eq!(published.last().unwrap().after().next_producer_id, 1);
        assert_eq!(published.last().unwrap().after().provenance.last_offset, 3);
        let end = Record::EndTransaction(EndTransactionRecord::default());
        assert!(loader.replay(4, 1, 0, &end).is_err());
    }
}
