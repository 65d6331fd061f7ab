//! A client gets no retriable error for a topic that its Metadata request has created. Apache Kafka does not guarantee this.
//!
//! The broker waits only a moment for the creation. A disk that others keep busy would fail this test, so the data is in
//! memory where the system has a folder for that.

use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;

use crate::alone;

#[test]
fn an_auto_created_topic_is_usable_as_soon_as_metadata_returns() {
    let _alone = alone();
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a folder");
    let node = Node::at(Target::Ours, folder.path(), &[]);
    node.format();
    let mut node = node.started();
    let address = node.bootstrap();
    let mut unexpected = Vec::new();
    for i in 0..50 {
        let topic = format!("auto-{i}");
        let mut wire = Wire::connect(&address).expect("the node listens");
        let mut errors = wire.metadata(&topic).expect("an answer to Metadata");
        errors.push(wire.produce(&topic, 0, batch(&["value"])).expect("an answer to Produce").0);
        unexpected
            .extend(errors.iter().filter(|e| **e != ErrorCode::NONE).map(|e| format!("{topic}: {e:?}")));
    }
    assert!(unexpected.is_empty(), "{unexpected:?}");
    node.stop();
}
