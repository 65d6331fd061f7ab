//! The small clients that must never fail. Each keeps its one connection, and pauses as real ones do.

use std::thread::sleep;
use std::time::Duration;

use minikafka_tests::cluster::text;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, GroupId, HeartbeatRequest, InitProducerIdRequest,
    JoinGroupRequest, SyncGroupRequest, TransactionalId,
};

use super::Round;
use crate::sizes::work::{Outcome, succeeded};

const TOPIC: &str = "small";

/// Connects the clients.
pub(super) fn start(address: &str) -> Outcome<Vec<(&'static str, Round)>> {
    let mut admin = Wire::connect(address)?;
    succeeded(admin.create_topic(TOPIC, 2)?)?;
    admin.create_by_metadata("__consumer_offsets");
    admin.create_by_metadata("__transaction_state");

    Ok(vec![
        ("Small producer", producer(Wire::connect(address)?)?),
        ("Group member", member(Wire::connect(address)?)?),
        ("Transaction", transaction(Wire::connect(address)?)?),
    ])
}

fn producer(mut wire: Wire) -> Outcome<Round> {
    let mut round = move || {
        sleep(Duration::from_millis(100));
        succeeded(wire.produce(TOPIC, 0, batch(&["order"]))?.0)
    };
    round()?;
    Ok(Box::new(round))
}

fn member(mut wire: Wire) -> Outcome<Round> {
    let group = GroupId(text("billing"));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("soak"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range"))]);
    let joined = wire.call(3, &join)?;
    succeeded(ErrorCode(joined.error_code))?;

    let sync = SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id.clone());
    succeeded(ErrorCode(wire.call(2, &sync)?.error_code))?;

    let heartbeat = HeartbeatRequest::default()
        .with_group_id(group)
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id);
    Ok(Box::new(move || {
        sleep(Duration::from_secs(3));
        succeeded(ErrorCode(wire.call(2, &heartbeat)?.error_code))
    }))
}

fn transaction(mut wire: Wire) -> Outcome<Round> {
    let id = TransactionalId(text("payments"));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(60_000);
    let producer = wire.call(1, &init)?;
    succeeded(ErrorCode(producer.error_code))?;

    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id.clone())
        .with_v3_and_below_producer_id(producer.producer_id)
        .with_v3_and_below_producer_epoch(producer.producer_epoch)
        .with_v3_and_below_topics(vec![
            AddPartitionsToTxnTopic::default().with_name(name(TOPIC)).with_partitions(vec![1]),
        ]);
    let end = EndTxnRequest::default()
        .with_transactional_id(id.clone())
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);

    let mut sequences = 0..;
    Ok(Box::new(move || {
        // The markers of the last transaction are written meanwhile.
        sleep(Duration::from_secs(3));
        let added = wire.call(3, &add)?.results_by_topic_v3_and_below;
        succeeded(ErrorCode(added[0].results_by_partition[0].partition_error_code))?;

        let sequence = sequences.next().unwrap_or_default();
        let mut builder = BatchBuilder::new(0)
            .producer(producer.producer_id.0, producer.producer_epoch, sequence)
            .transactional(true);
        builder.push_pair(0, None, Some(b"payment"));
        let sent = wire.send(
            9,
            &produce_request(TOPIC, 1, builder.build().freeze()).with_transactional_id(Some(id.clone())),
        )?;
        succeeded(wire.produced(sent)?.0)?;

        sleep(Duration::from_secs(5));
        succeeded(ErrorCode(wire.call(3, &end)?.error_code))
    }))
}
