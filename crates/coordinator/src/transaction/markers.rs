//! Tracks the transaction markers that have yet to be written.
//!
//! [`Markers`] does no IO. It knows what to send to each broker, and when a transaction has all its markers.
//! A marker that could not be written is routed again later, perhaps to a new leader.
//!
//! Invariants:
//! - Each missing marker is in exactly one place: a broker's queue, a request in flight, or the retry list.
//! - A transaction is complete when none of its markers is missing.
//! - A request has at most one marker per producer, because the response identifies markers only by producer
//!   id.

use std::collections::{BTreeMap, BTreeSet};

use protocol::ErrorCode;
use protocol::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic,
};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use super::PendingMarkers;
use super::state::{Outcome, Partitions};

/// The largest number of transactions in one request.
const MAX_TRANSACTIONS_PER_REQUEST: usize = 500;

/// Where the marker of a partition goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// To the broker with this id, which leads the partition.
    Leader(i32),
    /// The partition has no leader, or this broker does not know the leader yet.
    Nowhere,
    /// The partition was deleted. It needs no marker.
    Deleted,
}

/// Finds the leader of a partition.
pub type Router<'a> = &'a dyn Fn(&str, i32) -> Route;

/// Some of the partitions of one transaction, whose markers are sent or retried together.
#[derive(Debug)]
pub struct Piece {
    transaction: u64,
    partitions: Partitions,
}

/// A transaction that is waiting for its markers.
struct PendingTransaction {
    markers: PendingMarkers,
    /// The number of partitions without a marker.
    left: usize,
}

/// All missing markers. See the module's documentation.
#[derive(Default)]
pub struct Markers {
    transactions: BTreeMap<u64, PendingTransaction>,
    next: u64,
    /// The markers to send, by broker.
    queues: BTreeMap<i32, Vec<Piece>>,
    /// The markers to retry, because their partition had no leader or their write failed.
    retries: Vec<Piece>,
    complete: Vec<PendingMarkers>,
}

impl Markers {
    /// Queues a transaction's markers for the leaders of its partitions.
    pub fn add(&mut self, markers: PendingMarkers, route: Router<'_>) {
        let transaction = self.next;
        let partitions = markers.partitions.clone();
        self.next += 1;
        let left = count(&partitions);
        self.transactions.insert(transaction, PendingTransaction { markers, left });

        // The transaction is complete at once if it has no partitions, or if all of them were deleted.
        self.route(Piece { transaction, partitions }, route);
        self.maybe_complete(transaction);
    }

    /// Looks up the leaders again for the markers that could not be written, and queues those markers. If
    /// `renew` returns false for a transaction, all its remaining markers are dropped instead.
    pub fn try_again(&mut self, route: Router<'_>, renew: impl Fn(&mut PendingMarkers) -> bool) {
        for piece in std::mem::take(&mut self.retries) {
            let transaction = piece.transaction;
            if self.transactions.get_mut(&transaction).is_some_and(|pending| renew(&mut pending.markers)) {
                self.route(piece, route);
                self.maybe_complete(transaction);
            } else {
                self.transactions.remove(&transaction);
            }
        }
    }

    /// Whether any markers are waiting to be sent.
    pub fn are_waiting(&self) -> bool {
        !self.retries.is_empty() || !self.queues.is_empty()
    }

    /// The number of markers that wait for a leader, or for another attempt.
    pub fn waiting(&self) -> usize {
        self.retries.iter().map(|piece| count(&piece.partitions)).sum()
    }

    /// The brokers that must write markers.
    pub fn brokers(&self) -> impl Iterator<Item = i32> {
        self.queues.keys().copied()
    }

    /// Takes the markers for one request from a broker's queue.
    pub fn take(&mut self, broker: i32) -> Vec<Piece> {
        let mut taken = Vec::new();
        let mut left = Vec::new();
        let mut producers = BTreeSet::new();
        for piece in self.queues.remove(&broker).unwrap_or_default() {
            let Some(pending) = self.transactions.get(&piece.transaction) else { continue };

            // Take at most one marker per producer, because the response identifies markers only by producer
            // id. Two entries can have the same producer: a stale one from before a coordinator change, and
            // one for the producer's next transaction.
            if taken.len() < MAX_TRANSACTIONS_PER_REQUEST && producers.insert(pending.markers.producer.id) {
                taken.push(piece);
            } else {
                left.push(piece);
            }
        }

        if !left.is_empty() {
            self.queues.insert(broker, left);
        }
        taken
    }

    /// Builds the WriteTxnMarkers request for these markers.
    pub fn request(&self, pieces: &[Piece]) -> WriteTxnMarkersRequest {
        let marker = |piece: &Piece| {
            let PendingTransaction { markers, .. } = self.transactions.get(&piece.transaction)?;
            let topics = piece.partitions.iter().map(|(topic, partitions)| WritableTxnMarkerTopic {
                name: topic.to_string(),
                partition_indexes: partitions.iter().copied().collect(),
            });
            Some(WritableTxnMarker {
                producer_id: markers.producer.id,
                producer_epoch: markers.producer.epoch,
                transaction_result: markers.outcome == Outcome::Commit,
                topics: topics.collect(),
                coordinator_epoch: markers.coordinator_epoch,
                transaction_version: i8::try_from(markers.version.0).unwrap_or(i8::MAX),
            })
        };
        WriteTxnMarkersRequest { markers: pieces.iter().filter_map(marker).collect() }
    }

    /// Handles a broker's response. `None` means that none arrived, so all the markers are retried.
    pub fn on_response(&mut self, pieces: Vec<Piece>, response: Option<&WriteTxnMarkersResponse>) {
        for mut piece in pieces {
            let Some(pending) = self.transactions.get_mut(&piece.transaction) else { continue };

            let id = pending.markers.producer.id;
            let results = response.into_iter().flat_map(|response| &response.markers);
            for result in results.filter(|result| result.producer_id == id) {
                pending.left -= remove_written(&mut piece.partitions, result);
            }

            self.maybe_complete(piece.transaction);
            if !piece.partitions.is_empty() {
                self.retries.push(piece);
            }
        }
    }

    /// Removes and returns the transactions whose markers are all written.
    pub fn complete(&mut self) -> Vec<PendingMarkers> {
        std::mem::take(&mut self.complete)
    }

    fn maybe_complete(&mut self, transaction: u64) {
        if self.transactions.get(&transaction).is_some_and(|pending| pending.left == 0)
            && let Some(pending) = self.transactions.remove(&transaction)
        {
            self.complete.push(pending.markers);
        }
    }

    /// Splits a piece by partition leader, and queues the parts.
    fn route(&mut self, piece: Piece, route: Router<'_>) {
        let Some(pending) = self.transactions.get_mut(&piece.transaction) else { return };

        let mut by_leader: BTreeMap<i32, Partitions> = BTreeMap::new();
        let mut leaderless = Partitions::new();
        for (topic, partitions) in piece.partitions {
            for partition in partitions {
                let destination = match route(&topic, partition) {
                    Route::Leader(broker) => by_leader.entry(broker).or_default(),
                    Route::Nowhere => &mut leaderless,
                    Route::Deleted => {
                        pending.left -= 1;
                        continue;
                    }
                };
                destination.entry(topic.clone()).or_default().insert(partition);
            }
        }

        for (broker, partitions) in by_leader {
            let piece = Piece { transaction: piece.transaction, partitions };
            self.queues.entry(broker).or_default().push(piece);
        }
        if !leaderless.is_empty() {
            self.retries.push(Piece { transaction: piece.transaction, partitions: leaderless });
        }
    }
}

fn count(partitions: &Partitions) -> usize {
    partitions.values().map(|partitions| partitions.len()).sum()
}

/// Removes the partitions for which the response shows that no further marker is needed. Returns how many
/// were removed.
fn remove_written(partitions: &mut Partitions, result: &WritableTxnMarkerResult) -> usize {
    let before = count(partitions);
    for topic in &result.topics {
        let Some(left) = partitions.get_mut(topic.name.as_str()) else { continue };
        for partition in &topic.partitions {
            if needs_no_marker(ErrorCode(partition.error_code)) {
                left.remove(&partition.partition_index);
            }
        }
    }

    partitions.retain(|_, left| !left.is_empty());
    before - count(partitions)
}

/// Whether a partition with this error code needs no further marker. After any other error, the marker is
/// sent again.
fn needs_no_marker(error: ErrorCode) -> bool {
    match error {
        ErrorCode::NONE => true,
        // The log's format does not support transactions, so it has nothing to commit or abort.
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT | ErrorCode::UNSUPPORTED_VERSION => true,
        // The log has a later epoch of this producer, so it already has this marker or a later one.
        ErrorCode::INVALID_PRODUCER_EPOCH => true,
        _ => false,
    }
}
