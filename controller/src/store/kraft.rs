//! The KRaft store, which connects the controller's loop to this node's Raft node.
//!
//! ```text
//!   Raft thread: requests, responses, timers ─▶ Quorum (Raft node, log, election state) ─▶ events
//!                                                ▲  one lock, held for one step          │
//!   controller's thread: decide, replay ─────────┴── append, flush ◀── read, decode ◀────┘
//! ```
//!
//! Invariant: a thread holds the lock only for one step of the Raft node, or for a read or write of bounded
//! size. Work that grows with the metadata (decoding, snapshots, decisions) is done without the lock, so it
//! never blocks the Raft thread.

pub(crate) mod driver;
mod leaderless;
pub(crate) mod log;
pub(crate) mod quorum;
pub(crate) mod snapshot_file;
pub(crate) mod stored;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use protocol::records::Record;
use raft::{Log as _, OffsetAndEpoch};
use tokio::sync::{Notify, oneshot};

use self::quorum::{Peers, Quorum, QuorumEvent};
use self::snapshot_file::Header;
use super::{AppendError, CommittedBatch, KraftQuorum, MetadataStore, StoreEvent, UpgradeError};

/// Bytes that are read from the log or from a snapshot at once.
const READ_BYTES: usize = 1 << 20;

/// The maximum size of a record apart from its value, and the size of a batch header.
const RECORD_OVERHEAD_MAX: usize = 24;
const BATCH_OVERHEAD: usize = 61;

/// Requests from other tasks to the Raft node.
#[derive(Debug)]
pub(crate) enum RaftCommand {
    /// A request of the Raft protocol.
    Request {
        /// Name of the listener that the request came in on.
        listener: String,
        /// The request.
        request: raft::message::Request,
        /// The channel for the response.
        reply: oneshot::Sender<raft::message::Response>,
    },
    /// Asks for the state of the quorum. The response is `None` unless this node is the leader.
    Describe(oneshot::Sender<Option<raft::QuorumDescription>>),
}

/// The store that the controller's loop uses.
pub(crate) struct KraftStore<P> {
    quorum: Arc<Mutex<Quorum<P>>>,
    wake: Arc<Notify>,
    /// The loop has received all records below this offset.
    observed: i64,
    /// The epoch in which this node is the active controller, as last reported to the loop; `None` if it is
    /// not active.
    leading: Option<i32>,
    bytes_written: u64,
}

impl<P: Peers> KraftStore<P> {
    /// Creates a store that has not reported any records to the controller's loop yet.
    pub(crate) fn new(quorum: Arc<Mutex<Quorum<P>>>) -> Self {
        let wake = quorum.lock().event_wake();
        Self { quorum, wake, observed: 0, leading: None, bytes_written: 0 }
    }

    /// The next event, if there is one.
    fn pop(&mut self) -> Option<StoreEvent> {
        loop {
            // The lock is released before the event is handled, since decoding can take a long time.
            let event = self.quorum.lock().next_event(self.observed, READ_BYTES)?;
            match self.handle_event(event) {
                Ok(Some(event)) => return Some(event),
                Ok(None) => {}
                Err(reason) => self.quorum.lock().fail(reason),
            }
        }
    }

    /// Translates an event of the quorum. Returns `None` if there is nothing to report to the loop.
    fn handle_event(&mut self, event: QuorumEvent) -> Result<Option<StoreEvent>, String> {
        Ok(Some(match event {
            QuorumEvent::Records { bytes, end } => match self.observe(&bytes, end)? {
                batches if batches.is_empty() => return Ok(None),
                batches => StoreEvent::Observed(batches),
            },
            QuorumEvent::Snapshot(id) => match self.load_snapshot(id)? {
                Some(event) => event,
                None => return Ok(None),
            },
            QuorumEvent::Leading { epoch } => {
                self.leading = Some(epoch);
                StoreEvent::Leading { epoch }
            }
            QuorumEvent::Committed(offset) => {
                self.observed = offset;
                StoreEvent::Committed(offset)
            }
            QuorumEvent::Heard => StoreEvent::Heard,
            QuorumEvent::Fenced => {
                self.leading = None;
                StoreEvent::Fenced
            }
            QuorumEvent::Stopped => StoreEvent::Stopped,
            QuorumEvent::Failed(reason) => StoreEvent::Failed(reason),
        }))
    }

    /// Decodes the batches that were read from the log, up to the offset `end`.
    fn observe(&mut self, bytes: &[u8], end: i64) -> Result<Vec<CommittedBatch>, String> {
        let before = self.observed;
        let mut batches = Vec::new();
        for batch in raft::batch::batches(bytes) {
            let batch = batch.map_err(|error| error.to_string())?;
            if batch.base_offset() < self.observed || batch.next_offset() > end {
                continue;
            }
            self.observed = batch.next_offset();
            self.bytes_written += batch.bytes().len() as u64;
            batches.push(committed_batch(&batch)?);
        }

        // Fail if no batch was decoded, because the caller would otherwise read the same bytes forever.
        if self.observed == before {
            return Err(format!("no batch at offset {before} of the metadata log"));
        }
        Ok(batches)
    }

    /// Loads a snapshot. Returns `None` if a newer snapshot has replaced it in the meantime.
    fn load_snapshot(&mut self, id: OffsetAndEpoch) -> Result<Option<StoreEvent>, String> {
        let name = raft::snapshot::file_name(id);
        let mut bytes = Vec::new();
        // Read in chunks, and release the lock after each one.
        loop {
            let quorum = self.quorum.lock();
            let chunk = quorum.log().read_snapshot(id, bytes.len() as u64, READ_BYTES);
            match chunk.map_err(|error| format!("{name}: {error}"))? {
                Some(chunk) if !chunk.bytes.is_empty() => bytes.extend_from_slice(&chunk.bytes),
                Some(_) => break,
                None if quorum.has_other_snapshot(id) => return Ok(None),
                None => return Err(format!("{name} is missing")),
            }
        }

        let mut image = MetadataDelta::new(MetadataImage::empty());
        let last_timestamp_ms = snapshot_file::decode_each(&bytes, |records| Ok(image.replay_all(&records)?))
            .map_err(|error| format!("{name}: {error}"))?;

        self.observed = id.offset;
        image.set_provenance(id.offset - 1, id.epoch, last_timestamp_ms);
        Ok(Some(StoreEvent::Snapshot(Box::new(image.after().clone()))))
    }
}

fn committed_batch(batch: &raft::batch::Batch<'_>) -> Result<CommittedBatch, String> {
    let mut records = Vec::new();
    if !batch.is_control() {
        let found = batch.records().map_err(|error| error.to_string())?;
        for (offset, (_, value)) in (batch.base_offset()..).zip(found) {
            let record = snapshot_file::decode_record(value);
            records.push(record.map_err(|error| format!("offset {offset}: {error}"))?);
        }
    }

    Ok(CommittedBatch {
        base_offset: batch.base_offset(),
        last_offset: batch.next_offset() - 1,
        epoch: batch.epoch(),
        timestamp_ms: batch.max_timestamp_ms(),
        records,
    })
}

/// Encodes the records of each batch. Fails if a batch would exceed the size limit.
fn encode(batches: &[Vec<Record>], metadata_version: i16) -> Result<Vec<Vec<Bytes>>, AppendError> {
    let mut encoded = Vec::with_capacity(batches.len());
    for records in batches {
        let values = snapshot_file::encode_records(records, metadata_version)
            .map_err(|_| AppendError::Unrepresentable)?;
        let bytes: usize = values.iter().map(|value| value.len() + RECORD_OVERHEAD_MAX).sum();
        if bytes + BATCH_OVERHEAD > raft::batch::MAX_BATCH_BYTES {
            return Err(AppendError::TooLarge);
        }
        encoded.push(values);
    }
    Ok(encoded)
}

impl<P: Peers> MetadataStore for KraftStore<P> {
    fn append(
        &mut self,
        first_offset: i64,
        batches: &[Vec<Record>],
        metadata_version: i16,
    ) -> Result<(), AppendError> {
        let epoch = self.leading.ok_or(AppendError::Fenced)?;
        let encoded = encode(batches, metadata_version)?;
        let bytes: usize = encoded.iter().flatten().map(Bytes::len).sum();

        self.quorum.lock().queue(epoch, first_offset, encoded)?;
        self.bytes_written += bytes as u64;
        Ok(())
    }

    fn flush(&mut self) {
        self.quorum.lock().flush();
    }

    async fn next(&mut self) -> StoreEvent {
        loop {
            if let Some(event) = self.pop() {
                return event;
            }
            self.wake.notified().await;
        }
    }

    fn write_snapshot(&mut self, image: &MetadataImage) {
        let end_offset = image.next_offset();
        let last_timestamp_ms = image.provenance.last_timestamp_ms;

        // Hold the lock only to collect what the header needs.
        let quorum = self.quorum.lock();
        let id = OffsetAndEpoch { offset: end_offset, epoch: quorum.node().epoch_before(end_offset) };
        let (kraft_version, voters) = quorum.node().membership_before(end_offset);
        let timestamp_ms = net::monotonic_ms();
        let voters = voters.cloned();
        let write = quorum.log().snapshot_writer(id);
        drop(quorum);

        // Encode and write the snapshot without the lock.
        let header = Header {
            epoch: id.epoch,
            timestamp_ms,
            last_contained_log_timestamp_ms: last_timestamp_ms,
            kraft_version,
            voters: voters.as_ref(),
        };
        let written = snapshot_file::encode(
            header,
            metadata::snapshot::stream(image),
            image.features.metadata_version().0,
        )
        .map_err(io::Error::other)
        .and_then(|bytes| write(&bytes).map(|()| bytes));

        let adopted =
            written.and_then(|bytes| self.quorum.lock().adopt_snapshot(id, &bytes, last_timestamp_ms));
        if let Err(error) = adopted {
            // This is not fatal. The log still has all records, and the next snapshot may succeed.
            tracing::error!(%error, end_offset, "A metadata snapshot could not be written");
        }
    }

    fn end_offset(&self) -> Option<i64> {
        self.quorum.lock().end_offset(self.leading?)
    }

    fn bytes_written(&self) -> u64 {
        self.bytes_written
    }

    fn kraft(&self) -> Option<&dyn KraftQuorum> {
        Some(self)
    }

    fn kraft_mut(&mut self) -> Option<&mut dyn KraftQuorum> {
        Some(self)
    }

    fn shutdown(&mut self) {
        self.quorum.lock().shutdown();
    }
}

impl<P: Peers> KraftQuorum for KraftStore<P> {
    fn quorum(&self) -> (i16, Vec<i32>) {
        let quorum = self.quorum.lock();
        (quorum.node().kraft_version(), quorum.node().voters().ids().collect())
    }

    fn is_known_to(&mut self, node_id: i32, offset: i64) -> bool {
        self.quorum.lock().is_known_to(node_id, offset)
    }

    fn has_reported_all(&self) -> bool {
        self.quorum.lock().node().high_watermark().is_some_and(|end| self.observed >= end)
    }

    fn upgrade_kraft_version(&mut self, level: i16, validate_only: bool) -> Result<(), UpgradeError> {
        let epoch = self.leading.ok_or(UpgradeError::Fenced)?;
        self.quorum.lock().upgrade_kraft_version(epoch, level, validate_only)
    }
}

#[cfg(test)]
mod tests {
    use net::monotonic_ms;
    use raft::{Address, Endpoint, Peer, ReplicaKey, Voter, VoterSet};
    use tokio::sync::watch;
    use uuid::Uuid;

    use super::log::{KraftLog, KraftLogConfig};
    use super::quorum::QuorumArgs;
    use super::*;
    use crate::store::conformance::{
        appends_in_order, rejects_what_does_not_fit, reports_everything_before_it_leads, stops_in_order,
    };

    /// A sole voter sends nothing.
    struct Nobody;

    impl Peers for Nobody {
        fn send(&mut self, _: u64, to: Peer, _: Address, request: raft::message::Request) {
            panic!("{request:?} to {to:?}");
        }
    }

    fn store(dir: &std::path::Path) -> KraftStore<Nobody> {
        let config = KraftLogConfig {
            segment_bytes: 1 << 20,
            segment_ms: i64::MAX,
            durable: true,
            now_ms: monotonic_ms,
        };
        let endpoint = Endpoint { name: "CONTROLLER".into(), host: "localhost".into(), port: 9093 };
        let key = ReplicaKey { id: 1, directory_id: None };
        let voter =
            Voter { key, endpoints: vec![endpoint.clone()], min_kraft_version: 0, max_kraft_version: 0 };
        let mut raft = raft::Config::new(1, Uuid::from_u128(1), "cluster", 7);
        raft.static_voters = VoterSet::new([voter]);
        raft.listeners = vec![endpoint];
        raft.can_be_voter = true;
        let quorum = Quorum::start(QuorumArgs {
            config: raft,
            log: KraftLog::open(dir, config).unwrap(),
            peers: Nobody,
            leader: watch::Sender::default(),
            metrics: Arc::default(),
        });
        KraftStore::new(Arc::new(Mutex::new(quorum.unwrap())))
    }

    #[tokio::test]
    async fn kraft_store_passes_the_conformance_tests() {
        let dir = tempfile::tempdir().unwrap();
        let mut first = store(dir.path());
        appends_in_order(&mut first).await;
        rejects_what_does_not_fit(&mut first).await;
        stops_in_order(&mut first).await;
        drop(first);
        let batches = reports_everything_before_it_leads(&mut store(dir.path())).await;
        assert_eq!(batches, [3, 1, 1], "batches stay whole");
    }

    /// After `Overtaken`, the controller decides again at once. It would do so forever.
    #[tokio::test]
    async fn append_after_dropped_records_is_fenced_and_not_overtaken() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = store(dir.path());
        appends_in_order(&mut store).await;
        let (epoch, end) = (store.leading.unwrap(), store.end_offset().unwrap());

        let mut quorum = store.quorum.lock();
        let batch = || vec![vec![Bytes::from_static(b"record")]];
        quorum.queue(epoch, end, batch()).unwrap();
        quorum.fail("the disk has failed".to_owned());
        quorum.flush();
        assert_eq!(quorum.queue(epoch, end + 1, batch()), Err(AppendError::Fenced));
    }
}
