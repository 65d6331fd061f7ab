//! Large records on a node with little memory, which `memory.limit.bytes` tells it about.

use minikafka_tests::cluster::{Cluster, Mode, Role, create_assigned, partition_view};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::Target;
use minikafka_tests::schema_registry::call;
use minikafka_tests::wire::{Wire, batch, produce_request};
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::messages::produce_request::PartitionProduceData;
use serde_json::json;

fn start(brokers: &str, memory_mib: usize) -> (Dev, Wire) {
    let memory = format!("--override=memory.limit.bytes={}", memory_mib << 20);
    let dev = Dev::start(&[
        "--brokers",
        brokers,
        &memory,
        "--override=message.max.bytes=100000000",
        "--override=socket.request.max.bytes=200000000",
        "--override=replica.lag.time.max.ms=30000",
    ]);
    let wire = Wire::connect(dev.address(1)).expect("a connection");
    (dev, wire)
}

#[test]
fn record_that_fits_is_replicated_although_it_exceeds_every_share() {
    let _alone = crate::alone();
    let (_dev, mut wire) = start("3", 192);
    assert_eq!(create_assigned(&mut wire, "t", &[&[1, 2, 3]]).expect("a response"), ErrorCode::NONE);

    assert_eq!(
        wire.produce("t", 0, batch(&[vec![1; 70_000_000]])).expect("a response"),
        (ErrorCode::NONE, 0)
    );
    assert_eq!(partition_view(&mut wire, "t", 0).expect("it exists").isr, [1, 2, 3]);
}

#[test]
fn batch_that_cannot_fit_gets_an_error_and_its_neighbours_are_written_or_retried() {
    let _alone = crate::alone();
    let (dev, mut wire) = start("1", 64);
    assert_eq!(wire.create_topic("t", 4).expect("a response"), ErrorCode::NONE);

    let mut request = produce_request("t", 0, batch(&[vec![1; 30_000_000]]));
    for (index, size) in [(1, 1_000_000), (2, 30_000_000), (3, 60_000_000)] {
        let records = Some(batch(&[vec![1; size]]));
        let data = PartitionProduceData::default().with_index(index).with_records(records);
        request.topic_data[0].partition_data.push(data);
    }
    let id = wire.send(9, &request).expect("the node reads");
    let response = wire.receive::<ProduceRequest>(9, id).expect("a response");

    let errors =
        response.responses[0].partition_responses.iter().map(|partition| ErrorCode(partition.error_code));
    assert_eq!(
        errors.collect::<Vec<_>>(),
        [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::REQUEST_TIMED_OUT, ErrorCode::MESSAGE_TOO_LARGE]
    );
    assert_eq!(
        wire.produce("t", 0, batch(&["next"])).expect("the connection stays open"),
        (ErrorCode::NONE, 1)
    );

    let has_remedy = |line: &str| line.contains("Give the node more memory").then_some(());
    dev.output.wait(0, minikafka_tests::node::WAIT_TIMEOUT, has_remedy).expect("a warning");
}

#[test]
fn batch_that_a_follower_cannot_hold_stops_no_other_partition() {
    let _alone = crate::alone();
    let settings = [("message.max.bytes", "100000000")];
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], Mode::KRAFT, &settings);
    cluster.node(2).set("memory.limit.bytes", Some("50000000"));
    cluster.format();
    cluster.start_all();
    for topic in ["large", "small"] {
        cluster.create_assigned(1, topic, &[&[1, 2]]);
    }

    let request = produce_request("large", 0, batch(&[vec![1; 60_000_000]])).with_acks(1);
    cluster.wire(1).call(9, &request).expect("a response");
    let names_it = |line: &str| line.contains("large-0: the next batch does not fit in memory").then_some(());
    cluster.node(2).output().wait(0, minikafka_tests::node::WAIT_TIMEOUT, names_it).expect("a warning");

    assert_eq!(cluster.produce("small", 0, "replicated"), 0);
    assert_eq!(cluster.partition(1, "small", 0).expect("it exists").isr, [1, 2]);
}

#[test]
fn size_limit_for_schemas_follows_the_memory() {
    let _alone = crate::alone();
    let schema = json!({"type": "int", "padding": vec![0; 150_000]}).to_string();
    let status = |memory_mib| {
        let (dev, _) = start("1", memory_mib);
        call(dev.schema_registry_url(), "POST /subjects/s/versions", &json!({"schema": schema}))
            .expect("a response")
            .0
    };
    assert_eq!([64, 256].map(status), [422, 200]);
}
