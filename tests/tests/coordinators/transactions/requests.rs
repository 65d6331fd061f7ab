//! Behavior of transactions that Apache Kafka corrected between 4.0 and 4.4 (`tests/compat/upstream/transactions.md`).
#![allow(clippy::unwrap_used, reason = "a test")]

use minikafka_tests::cluster::text;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, produce_request};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, ProducerId, TransactionalId, WriteTxnMarkersRequest,
};

/// A producer of transaction protocol v2, whose transactional id is also the name of its topic.
struct Producer {
    wire: Wire,
    name: &'static str,
    id: i64,
    epoch: i16,
}

fn is_final(code: i16) -> bool {
    !ErrorCode(code).is_retriable() && ErrorCode(code) != ErrorCode::CONCURRENT_TRANSACTIONS
}

impl Producer {
    fn new(node: &Node, name: &'static str) -> Self {
        let mut wire = Wire::connect(&node.bootstrap()).unwrap();
        wire.create_topic(name, 1).unwrap();
        wire.create_by_metadata("__transaction_state");
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(name))))
            .with_transaction_timeout_ms(60_000);
        let response = until("a producer id", || {
            wire.call(5, &request).ok().filter(|response| response.error_code == 0)
        });
        Self { wire, name, id: response.producer_id.0, epoch: response.producer_epoch }
    }

    fn produce(&mut self, sequence: i32) -> ErrorCode {
        let mut batch = BatchBuilder::new(0).producer(self.id, self.epoch, sequence).transactional(true);
        batch.push_pair(1_700_000_000_000, None, Some(b"v"));
        let request = produce_request(self.name, 0, batch.build().freeze())
            .with_transactional_id(Some(TransactionalId(text(self.name))));
        until("a write", || {
            let code = self.wire.call(12, &request).unwrap().responses[0].partition_responses[0].error_code;
            is_final(code).then_some(ErrorCode(code))
        })
    }

    fn end(&mut self, commit: bool) {
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_producer_id(ProducerId(self.id))
            .with_producer_epoch(self.epoch)
            .with_committed(commit);
        let response = until("EndTxn", || {
            self.wire.call(5, &request).ok().filter(|response| is_final(response.error_code))
        });
        assert_eq!(
            (ErrorCode(response.error_code), response.producer_epoch),
            (ErrorCode::NONE, self.epoch + 1)
        );
        self.epoch += 1;
    }

    /// Sends the commit marker of the previous transaction, as a coordinator does when it retries.
    fn repeat_marker(&mut self, transaction_version: i8) -> ErrorCode {
        let marker = WritableTxnMarker {
            producer_id: self.id,
            producer_epoch: self.epoch,
            transaction_result: true,
            topics: vec![WritableTxnMarkerTopic { name: self.name.to_owned(), partition_indexes: vec![0] }],
            coordinator_epoch: 0,
            transaction_version,
        };
        let response = self.wire.call(2, &WriteTxnMarkersRequest { markers: vec![marker] }).unwrap();
        ErrorCode(response.markers[0].topics[0].partitions[0].error_code)
    }
}

/// The scenarios share a node, because Apache Kafka takes long to start.
#[test]
fn transactions_behave_as_in_kafka_4_4() {
    let node = Node::fresh(Target::from_env(), &[]);
    the_first_sequence_must_be_0(&node);
    an_empty_abort_can_follow_a_commit(&node);
    fencing_raises_the_epoch_once_for_the_abort(&node);
    a_repeated_marker_is_refused_only_in_the_next_transaction(&node);
}

fn the_first_sequence_must_be_0(node: &Node) {
    let mut producer = Producer::new(node, "sequences");
    assert_eq!(producer.produce(5), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(producer.produce(0), ErrorCode::NONE);
}

fn an_empty_abort_can_follow_a_commit(node: &Node) {
    let mut producer = Producer::new(node, "empty");
    for _ in 0..5 {
        assert_eq!(producer.produce(0), ErrorCode::NONE);
        producer.end(true);
        producer.end(false);
    }
}

fn fencing_raises_the_epoch_once_for_the_abort(node: &Node) {
    let mut old = Producer::new(node, "fenced");
    assert_eq!(old.produce(0), ErrorCode::NONE);
    let new = Producer::new(node, "fenced");
    assert_eq!((new.id, new.epoch), (old.id, old.epoch + 2));
    assert_eq!(old.produce(1), ErrorCode::INVALID_PRODUCER_EPOCH);
}

fn a_repeated_marker_is_refused_only_in_the_next_transaction(node: &Node) {
    let mut producer = Producer::new(node, "markers");
    assert_eq!(producer.produce(0), ErrorCode::NONE);
    producer.end(true);
    assert_eq!([producer.repeat_marker(2), producer.repeat_marker(2)], [ErrorCode::NONE; 2]);
    assert_eq!(producer.produce(0), ErrorCode::NONE);
    assert_eq!(producer.repeat_marker(2), ErrorCode::INVALID_PRODUCER_EPOCH);
    // With protocol v1, consecutive transactions have the same epoch, so a leader cannot recognize a late marker.
    assert_eq!(producer.repeat_marker(1), ErrorCode::NONE);
}
