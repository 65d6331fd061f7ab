//! Large records and many connections on a node with few files or little memory, which `memory.limit.bytes` tells it about.

use minikafka_tests::cluster::{Cluster, Mode, Role, create_assigned, partition_view};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::Target;
use minikafka_tests::node::process::peak_kib;
use minikafka_tests::random::Random;
use minikafka_tests::schema_registry::call;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::list_offsets_request::ListOffsetsTopic;
use protocol::messages::produce_request::PartitionProduceData;
use protocol::messages::{FetchRequest, ListOffsetsRequest, ProduceRequest};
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
fn lookups_by_time_take_turns_with_the_memory() {
    let _alone = crate::alone();
    let (dev, mut wire) = start("1", 128);
    assert_eq!(wire.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", 0, batch(&[vec![1; 60 << 20]])).expect("a response"), (ErrorCode::NONE, 0));

    let topic = ListOffsetsTopic::default().with_name(name("t")).with_partitions(vec![Default::default()]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    let mut wires = [(); 4].map(|()| Wire::connect(dev.address(1)).expect("a connection"));
    let ids = wires.each_mut().map(|wire| wire.send(5, &request).expect("the node reads"));
    for (wire, id) in wires.iter_mut().zip(ids) {
        let response = wire.receive::<ListOffsetsRequest>(5, id).expect("a response");
        let found = &response.topics[0].partitions[0];
        assert_eq!((found.error_code, found.offset), (0, 0));
    }

    // The peak includes the program's code.
    assert!(peak_kib(dev.child.id()) < 170 << 10, "{} KiB", peak_kib(dev.child.id()));
}

#[test]
fn batch_whose_recompressed_copy_cannot_fit_gets_an_error() {
    let _alone = crate::alone();
    let (_dev, mut wire) = start("1", 64);
    assert_eq!(wire.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    assert_eq!(wire.set_config((2, "t"), "compression.type", Some("uncompressed")), ErrorCode::NONE);

    let errors = [10 << 20, 30 << 20].map(|size| {
        let mut random = Random::new(1);
        let value: Vec<u8> = (0..size / 8).flat_map(|_| random.number().to_le_bytes()).collect();
        let mut builder = BatchBuilder::new(0).codec(Codec::Lz4, None);
        builder.push_pair(0, None, Some(&value));
        wire.produce("t", 0, builder.build().freeze()).expect("a response").0
    });
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::MESSAGE_TOO_LARGE]);
}

#[test]
fn request_whose_handling_cannot_fit_closes_only_its_connection() {
    let _alone = crate::alone();
    let (dev, mut wire) = start("1", 128);
    let fetch = |count| {
        let partitions = (0..count).map(|index| FetchPartition::default().with_partition(index)).collect();
        FetchRequest::default()
            .with_topics(vec![FetchTopic::default().with_topic(name("t")).with_partitions(partitions)])
    };

    let mut other = Wire::connect(dev.address(1)).expect("a connection");
    assert!(other.call(4, &fetch(400_000)).is_err());
    assert_eq!(wire.call(4, &fetch(20_000)).expect("a response").responses[0].partitions.len(), 20_000);
}

#[test]
fn client_that_leaks_consumers_leaves_room_for_its_working_ones_and_for_others() {
    let _alone = crate::alone();
    let dev = Dev::with_open_files(256, &[]);
    let connect = || Wire::connect(dev.address(1)).expect("a connection");
    let mut working = connect();
    assert_eq!(working.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    assert_eq!(working.produce("t", 0, batch(&["first"])).expect("a response").0, ErrorCode::NONE);

    let leaked =
        (0..300).map(|_| connect()).filter_map(|mut wire| wire.fetch("t", 0, 0, 1).ok().map(|_| wire));
    let leaked: Vec<_> = leaked.collect();
    assert!((80..120).contains(&leaked.len()), "{}", leaked.len());

    assert_eq!(working.produce("t", 0, batch(&["second"])).expect("a response"), (ErrorCode::NONE, 1));

    // Connections that never stay idle for long must not keep a tool out either.
    let _polling: Vec<_> =
        (0..100).map(|_| connect()).filter_map(|mut wire| wire.metadata("t").ok().map(|_| wire)).collect();
    assert_eq!(connect().create_topic("by-a-tool", 1).expect("a response"), ErrorCode::NONE);
    if cfg!(target_os = "linux") {
        let mut other = Wire::connect_from(dev.address(1), [127, 0, 0, 2].into()).expect("a connection");
        assert_eq!(other.produce("t", 0, batch(&["third"])).expect("a response"), (ErrorCode::NONE, 2));
    }
}

#[test]
fn body_with_millions_of_values_is_refused_at_little_cost() {
    let _alone = crate::alone();
    let (dev, _) = start("1", 128);
    let before_kib = peak_kib(dev.child.id());

    for (count, status) in [(2_000_000, 413), (400_000, 400)] {
        let body = json!({"that": [{"topic": "t", "records": vec![0; count]}]});
        assert_eq!(dev.call("POST", "expect", &body).0, status);
    }
    assert!(peak_kib(dev.child.id()) - before_kib < 20 << 10);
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
