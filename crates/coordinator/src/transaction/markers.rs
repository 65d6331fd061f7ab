//! The markers that are on their way to the partitions of decided transactions.
//!
//! The code is pure. [`Markers`] knows what to send to which broker, and when a transaction has all its markers. A
//! marker that could not be written is routed again later, perhaps to a new leader.
//!
//! Invariants:
//! - A partition is in one place: in the queue of a broker, in a request, or among those that are routed again.
//! - A transaction is complete when no partition is left.
//! - A request has at most one marker of a producer, because the results name only the producer.

use std::collections::{BTreeMap, BTreeSet};

use protocol::ErrorCode;
use protocol::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic,
};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use super::Order;
use super::state::{Outcome, Partitions};

/// The largest number of transactions in one request.
const MAX_TRANSACTIONS_PER_REQUEST: usize = 500;

/// Where the marker of a partition goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// To this broker.
    Leader(i32),
    /// The partition has no leader now, or this broker does not know it yet.
    Nowhere,
    /// The partition was deleted. It needs no marker.
    Deleted,
}

/// Finds the leader of a partition.
pub type Router<'a> = &'a dyn Fn(&str, i32) -> Route;

/// Partitions of one transaction that go to the same broker.
#[derive(Debug)]
pub struct Piece {
    transaction: u64,
    partitions: Partitions,
}

struct Ending {
    order: Order,
    /// The number of partitions without a marker.
    left: usize,
}

/// All missing markers. See the module's documentation.
#[derive(Default)]
pub struct Markers {
    endings: BTreeMap<u64, Ending>,
    next: u64,
    queues: BTreeMap<i32, Vec<Piece>>,
    again: Vec<Piece>,
    complete: Vec<Order>,
}

impl Markers {
    /// Takes a new order.
    pub fn add(&mut self, order: Order, route: Router<'_>) {
        let (transaction, partitions) = (self.next, order.partitions.clone());
        self.next += 1;
        let left = count(&partitions);
        self.endings.insert(transaction, Ending { order, left });
        self.route(Piece { transaction, partitions }, route);
        self.note_complete(transaction);
    }

    /// Routes the markers again that could not be written. Forgets the orders that `renew` refuses.
    pub fn try_again(&mut self, route: Router<'_>, renew: impl Fn(&mut Order) -> bool) {
        for piece in std::mem::take(&mut self.again) {
            let transaction = piece.transaction;
            if self.endings.get_mut(&transaction).is_some_and(|ending| renew(&mut ending.order)) {
                self.route(piece, route);
                self.note_complete(transaction);
            } else {
                self.endings.remove(&transaction);
            }
        }
    }

    /// Whether markers are in no request.
    pub fn are_waiting(&self) -> bool {
        !self.again.is_empty() || !self.queues.is_empty()
    }

    /// The number of markers that wait for a leader, or for another attempt.
    pub fn waiting(&self) -> usize {
        self.again.iter().map(|piece| count(&piece.partitions)).sum()
    }

    /// The brokers that must write markers.
    pub fn brokers(&self) -> impl Iterator<Item = i32> {
        self.queues.keys().copied()
    }

    /// Takes markers for a broker out of its queue.
    pub fn take(&mut self, broker: i32) -> Vec<Piece> {
        let (mut taken, mut left, mut producers) = (Vec::new(), Vec::new(), BTreeSet::new());
        for piece in self.queues.remove(&broker).unwrap_or_default() {
            let Some(ending) = self.endings.get(&piece.transaction) else { continue };
            // An order from before a change of the coordinator can meet that of the producer's next transaction.
            if taken.len() < MAX_TRANSACTIONS_PER_REQUEST && producers.insert(ending.order.producer.id) {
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

    /// The request with these markers.
    pub fn request(&self, pieces: &[Piece]) -> WriteTxnMarkersRequest {
        let marker = |piece: &Piece| {
            let Ending { order, .. } = self.endings.get(&piece.transaction)?;
            let topics = piece.partitions.iter().map(|(topic, partitions)| WritableTxnMarkerTopic {
                name: topic.to_string(),
                partition_indexes: partitions.iter().copied().collect(),
            });
            Some(WritableTxnMarker {
                producer_id: order.producer.id,
                producer_epoch: order.producer.epoch,
                transaction_result: order.outcome == Outcome::Commit,
                topics: topics.collect(),
                coordinator_epoch: order.coordinator_epoch,
                transaction_version: i8::try_from(order.version.0).unwrap_or(i8::MAX),
            })
        };
        WriteTxnMarkersRequest { markers: pieces.iter().filter_map(marker).collect() }
    }

    /// A broker has responded. `None` means that there was no response: nobody knows what is written.
    pub fn answered(&mut self, pieces: Vec<Piece>, response: Option<&WriteTxnMarkersResponse>) {
        for mut piece in pieces {
            let Some(ending) = self.endings.get_mut(&piece.transaction) else { continue };
            let id = ending.order.producer.id;
            let results = response.into_iter().flat_map(|response| &response.markers);
            for result in results.filter(|result| result.producer_id == id) {
                ending.left -= remove_written(&mut piece.partitions, result);
            }
            self.note_complete(piece.transaction);
            if !piece.partitions.is_empty() {
                self.again.push(piece);
            }
        }
    }

    /// Takes out the transactions that have all their markers.
    pub fn complete(&mut self) -> Vec<Order> {
        std::mem::take(&mut self.complete)
    }

    fn note_complete(&mut self, transaction: u64) {
        if self.endings.get(&transaction).is_some_and(|ending| ending.left == 0)
            && let Some(ending) = self.endings.remove(&transaction)
        {
            self.complete.push(ending.order);
        }
    }

    fn route(&mut self, piece: Piece, route: Router<'_>) {
        let Some(ending) = self.endings.get_mut(&piece.transaction) else { return };
        let mut by_leader: BTreeMap<i32, Partitions> = BTreeMap::new();
        let mut nowhere = Partitions::new();
        for (topic, partitions) in piece.partitions {
            for partition in partitions {
                let place = match route(&topic, partition) {
                    Route::Leader(broker) => by_leader.entry(broker).or_default(),
                    Route::Nowhere => &mut nowhere,
                    Route::Deleted => {
                        ending.left -= 1;
                        continue;
                    }
                };
                place.entry(topic.clone()).or_default().insert(partition);
            }
        }
        for (broker, partitions) in by_leader {
            let piece = Piece { transaction: piece.transaction, partitions };
            self.queues.entry(broker).or_default().push(piece);
        }
        if !nowhere.is_empty() {
            self.again.push(Piece { transaction: piece.transaction, partitions: nowhere });
        }
    }
}

fn count(partitions: &Partitions) -> usize {
    partitions.values().map(|partitions| partitions.len()).sum()
}

/// Removes the partitions that need no marker any more. Returns their number.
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

/// Whether a partition with this result is done. After all other errors, the marker is sent again.
fn needs_no_marker(error: ErrorCode) -> bool {
    match error {
        ErrorCode::NONE => true,
        // The log cannot have records of a transaction.
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT | ErrorCode::UNSUPPORTED_VERSION => true,
        // The log has a later epoch of this producer. So it has the marker of this transaction, or a later one.
        ErrorCode::INVALID_PRODUCER_EPOCH => true,
        _ => false,
    }
}
