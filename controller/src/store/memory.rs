//! An in-memory store for tests. Each flush commits everything.

use std::collections::VecDeque;

use protocol::records::Record;
use tokio::sync::mpsc;

use super::{AppendError, CommittedBatch, MetadataStore, StoreEvent};

/// The records, written by one node that always leads.
#[derive(Debug, Default)]
pub(crate) struct MemoryStore {
    batches: Vec<CommittedBatch>,
    next_offset: i64,
    flushed: i64,
    events: VecDeque<StoreEvent>,
    /// Records from an external writer.
    external: Option<mpsc::UnboundedReceiver<Vec<Record>>>,
}

impl MemoryStore {
    /// An empty store, in which this node leads with epoch 1 from the start.
    pub(crate) fn new() -> Self {
        Self { events: VecDeque::from([StoreEvent::Leading { epoch: 1 }]), ..Self::default() }
    }

    /// Like `new`, but also returns a channel through which a test can write records as an external tool
    /// would.
    pub(crate) fn shared() -> (Self, mpsc::UnboundedSender<Vec<Record>>) {
        let (writer, external) = mpsc::unbounded_channel();
        (Self { external: Some(external), ..Self::new() }, writer)
    }

    fn push(&mut self, records: Vec<Record>) -> CommittedBatch {
        let base_offset = self.next_offset;
        self.next_offset += records.len() as i64;
        let last_offset = self.next_offset - 1;
        let batch = CommittedBatch { base_offset, last_offset, epoch: 1, timestamp_ms: 0, records };
        self.batches.push(batch.clone());
        batch
    }
}

impl MetadataStore for MemoryStore {
    fn append(
        &mut self,
        first_offset: i64,
        batches: &[Vec<Record>],
        _metadata_version: i16,
    ) -> Result<(), AppendError> {
        if first_offset != self.next_offset {
            return Err(AppendError::Overtaken);
        }
        batches.iter().for_each(|records| drop(self.push(records.clone())));
        Ok(())
    }

    fn flush(&mut self) {
        if self.flushed < self.next_offset {
            self.flushed = self.next_offset;
            self.events.push_back(StoreEvent::Committed(self.next_offset));
        }
    }

    async fn next(&mut self) -> StoreEvent {
        if let Some(event) = self.events.pop_front() {
            return event;
        }
        let Some(external) = &mut self.external else { return std::future::pending().await };
        let Some(records) = external.recv().await else { return std::future::pending().await };
        let batch = self.push(records);
        self.flush();
        StoreEvent::Observed(vec![batch])
    }

    fn end_offset(&self) -> Option<i64> {
        Some(self.next_offset)
    }

    fn bytes_written(&self) -> u64 {
        0
    }

    fn shutdown(&mut self) {
        self.events.push_back(StoreEvent::Stopped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::conformance::{appends_in_order, stops_in_order};

    #[tokio::test]
    async fn memory_store_passes_the_conformance_tests() {
        let mut store = MemoryStore::new();
        appends_in_order(&mut store).await;
        stops_in_order(&mut store).await;
    }
}
