//! Snapshots, and resets while clients stay connected.

mod auto_commit;
mod leftovers;
mod residents;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;
use minikafka_tests::wait::within;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::batch::BatchBuilder;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::messages::*;
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    a_cluster_reset_restores_the_data_but_leader_epochs_and_producer_ids_keep_rising,
    a_reset_without_a_snapshot_name_empties_the_cluster,
    a_cluster_reset_removes_group_members_and_rejects_their_offset_commits,
    an_offset_commit_with_a_leader_epoch_from_before_a_reset_is_capped_at_the_snapshot,
    a_transactional_producer_keeps_working_after_a_cluster_reset,
    a_new_cluster_can_start_from_a_downloaded_snapshot_archive,
);

fn wire(kafka: &Dev, node: i32) -> Wire {
    Wire::connect(kafka.address(node.into())).expect("it listens")
}

/// The leader, its epoch, and the size of the ISR of each partition.
fn partitions(wire: &mut Wire, topic: &str) -> Vec<(i32, i32, usize)> {
    let topics = Some(vec![MetadataRequestTopic::default().with_name(Some(name(topic)))]);
    let mut answer = wire.call(9, &MetadataRequest::default().with_topics(topics)).unwrap();
    let partitions = answer.topics.remove(0).partitions;
    partitions
        .iter()
        .map(|partition| (partition.leader_id.0, partition.leader_epoch, partition.isr_nodes.len()))
        .collect()
}

fn end(wire: &mut Wire, partition: i32) -> i64 {
    // A broker leaves a partition out of its response if the lock of its log is held for long, as on a busy machine.
    let mut answers = (0..100).map(|_| wire.fetch("orders", partition, 0, 1).unwrap());
    let (error, high_watermark, _) = answers.find(|(error, end, _)| error.is_error() || *end >= 0).unwrap();
    assert_eq!(error, ErrorCode::NONE);
    high_watermark
}

fn idempotent(producer: i64, sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(0).producer(producer, 0, sequence);
    builder.push_pair(1_700_000_000_000, None, Some(b"order"));
    builder.build().freeze()
}

fn waiting_fetch(partition: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_partition(partition).with_fetch_offset(offset);
    let topic = FetchTopic::default().with_topic(name("orders")).with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(60_000).with_min_bytes(1).with_topics(vec![topic])
}

fn end_of_epoch(wire: &mut Wire, partition: i32, epoch: i32) -> i64 {
    let partition = OffsetForLeaderPartition::default().with_partition(partition).with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(name("orders")).with_partitions(vec![partition]);
    let answer = wire.call(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic])).unwrap();
    answer.topics[0].partitions[0].end_offset
}

fn a_cluster_reset_restores_the_data_but_leader_epochs_and_producer_ids_keep_rising(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &["--override", "num.partitions=3"]].concat());
    let (mut first, mut frozen) = (wire(&kafka, 1), wire(&kafka, 2));
    first.create_by_metadata("orders");
    let before = partitions(&mut first, "orders");
    let own = before.iter().position(|partition| partition.0 == 1).unwrap() as i32;
    let producer = first.init_producer_id().unwrap().producer_id.0;
    assert_eq!(first.produce("orders", own, idempotent(producer, 0)).unwrap(), (ErrorCode::NONE, 0));
    assert_eq!(kafka.post("snapshots", json!({"name": "warm"}))["topics"], 1);
    assert_eq!(partitions(&mut first, "orders"), before, "a snapshot changes nothing");
    for sequence in 1..4 {
        assert_eq!(first.produce("orders", own, idempotent(producer, sequence)).unwrap().0, ErrorCode::NONE);
    }
    first.create_by_metadata("later");
    let last_producer = frozen.init_producer_id().unwrap().producer_id.0;
    kafka.put("nodes/3", json!({"state": "killed"}));
    let highest = partitions(&mut first, "orders").iter().map(|partition| partition.1).max().unwrap();
    kafka.put("nodes/2", json!({"state": "frozen"}));
    let parked = first.send(12, &waiting_fetch(own, 4)).unwrap();
    let behind = first.send(9, &MetadataRequest::default().with_topics(None)).unwrap();
    assert!(!first.is_answered(Duration::from_millis(50)).unwrap());

    let cluster = kafka.post("reset", json!({"to": "warm"}));
    assert!(cluster["nodes"].as_array().unwrap().iter().all(|node| node["state"] == "running"), "{cluster}");
    let ended = first.receive::<FetchRequest>(12, parked).unwrap().responses[0].partitions[0].error_code;
    assert_eq!(ErrorCode(ended), ErrorCode::NONE);
    assert_eq!(
        first.receive::<MetadataRequest>(9, behind).unwrap().topics.len(),
        1,
        "the new node answers it"
    );
    for (after, before) in partitions(&mut frozen, "orders").into_iter().zip(&before) {
        assert!((after.0, after.2) == (before.0, 3) && after.1 > highest, "{after:?} after {before:?}");
    }
    assert_eq!(end(&mut first, own), 1);
    assert_eq!(first.produce("orders", own, idempotent(producer, 4)).unwrap(), (ErrorCode::NONE, 1));
    assert_eq!(
        end_of_epoch(&mut first, own, before[own as usize].1),
        1,
        "a consumer learns where the logs part"
    );
    assert!(first.init_producer_id().unwrap().producer_id.0 > last_producer);

    // A snapshot serves more than once.
    kafka.put("nodes/2", json!({"state": "killed"}));
    kafka.post("reset", json!({"to": "warm"}));
    assert_eq!(end(&mut first, own), 1);
}

fn a_reset_without_a_snapshot_name_empties_the_cluster(mode: &[&str]) {
    let kafka = Dev::start(mode);
    let mut wire = wire(&kafka, 1);
    let cluster_id = |wire: &mut Wire| wire.call(9, &MetadataRequest::default()).unwrap().cluster_id.unwrap();
    let (cluster, id) = (cluster_id(&mut wire), wire.create_topic_with_id("orders", 1).unwrap().1);
    let mut epoch = partitions(&mut wire, "orders")[0].1;
    for is_killed in [false, true] {
        wire.produce("orders", 0, batch(&["stale", "stale"])).unwrap();
        if is_killed {
            kafka.put("nodes/1", json!({"state": "killed"}));
        }
        kafka.post("reset", json!({}));
        if is_killed {
            wire = self::wire(&kafka, 1);
        }
        assert!(wire.all_topics().unwrap().is_empty());
        assert_eq!(cluster_id(&mut wire), cluster);
        assert_eq!(wire.create_topic_with_id("orders", 1).unwrap(), (ErrorCode::NONE, id));
        assert_eq!(wire.produce("orders", 0, batch(&["a", "b", "c"])).unwrap(), (ErrorCode::NONE, 0));
        assert_eq!(end_of_epoch(&mut wire, 0, epoch), 0);
        let former = std::mem::replace(&mut epoch, partitions(&mut wire, "orders")[0].1);
        assert!(epoch > former);
    }
    assert_eq!(wire.delete_topic("orders").unwrap(), ErrorCode::NONE);
    let created = std::iter::repeat_with(|| wire.create_topic_with_id("orders", 1).unwrap());
    assert_ne!(created.take(10_000).find(|(error, _)| *error == ErrorCode::NONE).unwrap().1, id);
}

/// The client disconnects before the reset.
#[test]
fn a_cluster_reset_discards_a_write_that_was_sent_to_a_frozen_node() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("snapshots", json!({"name": "empty"}));
    for _ in 0..20 {
        let mut producer = wire(&kafka, 1);
        producer.all_topics().unwrap();
        kafka.put("nodes/1", json!({"state": "frozen"}));
        producer.send(9, &produce_request("orders", 0, batch(&["late"]))).unwrap();
        drop(producer);
        kafka.post("reset", json!({"to": "empty"}));
        kafka.post("expect", json!({"that": [{"topic": "orders", "end": 0}], "stays": "10ms"}));
    }
}

fn billing() -> GroupId {
    GroupId(StrBytes::from_static_str("billing"))
}

/// Joins the group of a single broker as its only member. Returns the id and the generation.
fn join(wire: &mut Wire) -> (StrBytes, i32) {
    wire.call(1, &FindCoordinatorRequest::default().with_key(billing().0)).unwrap();
    let protocol = JoinGroupRequestProtocol::default().with_name(StrBytes::from_static_str("range"));
    let request = JoinGroupRequest::default()
        .with_group_id(billing())
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(StrBytes::from_static_str("test"))
        .with_protocols(vec![protocol]);
    let joined = wire.call(3, &request).unwrap();
    assert_eq!(joined.error_code, 0);
    let (member, generation) = (joined.member_id, joined.generation_id);
    let sync = SyncGroupRequest::default().with_group_id(billing()).with_generation_id(generation);
    assert_eq!(wire.call(3, &sync.with_member_id(member.clone())).unwrap().error_code, 0);
    (member, generation)
}

fn heartbeat(wire: &mut Wire, (member, generation): &(StrBytes, i32)) -> ErrorCode {
    let request = HeartbeatRequest::default().with_group_id(billing()).with_generation_id(*generation);
    ErrorCode(wire.call(4, &request.with_member_id(member.clone())).unwrap().error_code)
}

fn commit(wire: &mut Wire, (member, generation): &(StrBytes, i32), offset: i64) -> ErrorCode {
    let partitions = vec![OffsetCommitRequestPartition::default().with_committed_offset(offset)];
    let request = OffsetCommitRequest::default()
        .with_group_id(billing())
        .with_member_id(member.clone())
        .with_generation_id_or_member_epoch(*generation)
        .with_topics(vec![
            OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(partitions),
        ]);
    ErrorCode(wire.call(8, &request).unwrap().topics[0].partitions[0].error_code)
}

fn an_offset_commit_with_a_leader_epoch_from_before_a_reset_is_capped_at_the_snapshot(mode: &[&str]) {
    let kafka = Dev::start(mode);
    let mut wire = crate::groups::coordinator(&kafka);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("topics/orders/records", json!([{}, {}]));
    kafka.post("snapshots", json!({"name": "warm"}));
    let old = partitions(&mut wire, "orders")[0].1;
    kafka.post("reset", json!({"to": "warm"}));
    kafka.post("topics/orders/records", json!([{}, {}, {}]));
    let new = partitions(&mut wire, "orders")[0].1;
    for (epoch, offset, expected) in [(old, 5, 2), (old, 1, 1), (new, 5, 5), (-1, 4, 4)] {
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(offset)
            .with_committed_leader_epoch(epoch);
        let topic =
            OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        wire.call(8, &OffsetCommitRequest::default().with_group_id(billing()).with_topics(vec![topic]))
            .unwrap();
        assert_eq!(committed(&mut wire), expected, "offset {offset} in epoch {epoch}");
    }
}

/// The commit has no leader epoch. The cap applies until the client fetches again.
#[test]
fn a_stale_offset_commit_is_capped_after_a_cluster_reset() {
    let kafka = Dev::start(&[]);
    let mut wire = crate::groups::coordinator(&kafka);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("snapshots", json!({"name": "warm"}));
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(3);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
    let commit = OffsetCommitRequest::default().with_group_id(billing()).with_topics(vec![topic]);
    for version in 2..=9 {
        kafka.post("topics/orders/records", json!([{}, {}, {}, {}]));
        wire.fetch("orders", 0, 3, 1 << 20).unwrap();
        wire.call(version, &commit).unwrap();
        assert_eq!(committed(&mut wire), 3, "version {version}");
        kafka.post("reset", json!({"to": "warm"}));
        wire.call(version, &commit).unwrap();
        assert_eq!(committed(&mut wire), 0, "version {version}");
    }
}

fn committed(wire: &mut Wire) -> i64 {
    let topic = OffsetFetchRequestTopic::default().with_name(name("orders")).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(billing()).with_topics(Some(vec![topic]));
    wire.call(7, &request).unwrap().topics[0].partitions[0].committed_offset
}

/// A cluster of one broker with the snapshot `warm`: two records, and a member that has committed one.
fn warm_group(words: &[&str]) -> (Dev, Wire, (StrBytes, i32)) {
    let kafka = Dev::start(&[words, &["--override", "offsets.topic.num.partitions=2"]].concat());
    let mut wire = wire(&kafka, 1);
    wire.create_by_metadata("orders");
    wire.produce("orders", 0, batch(&["a", "b"])).unwrap();
    let member = join(&mut wire);
    assert_eq!(commit(&mut wire, &member, 1), ErrorCode::NONE);
    kafka.post("snapshots", json!({"name": "warm"}));
    (kafka, wire, member)
}

fn a_cluster_reset_removes_group_members_and_rejects_their_offset_commits(mode: &[&str]) {
    let (kafka, mut wire, member) = warm_group(mode);
    assert_eq!(commit(&mut wire, &member, 2), ErrorCode::NONE, "a snapshot leaves the live group alone");
    let nobody = (StrBytes::default(), -1);
    std::thread::scope(|scope| {
        let reset = scope.spawn(|| kafka.post("reset", json!({"to": "warm"})));
        // A heartbeat that meets the old node while it resigns finds no coordinator.
        let is_reset = |error: &ErrorCode| ![ErrorCode::NONE, ErrorCode::NOT_COORDINATOR].contains(error);
        within(WAIT_TIMEOUT).every(Duration::ZERO).until_value(
            "the member is removed",
            || heartbeat(&mut wire, &member),
            is_reset,
        );
        assert_eq!(commit(&mut wire, &member, 2), ErrorCode::UNKNOWN_MEMBER_ID);
        for wire in [&mut wire, &mut self::wire(&kafka, 1)] {
            assert_eq!(commit(wire, &nobody, 2), ErrorCode::UNKNOWN_MEMBER_ID, "as aiokafka sends it");
        }
        assert_eq!(committed(&mut wire), 1);
        assert!(!reset.is_finished(), "it waits for the member");
        join(&mut wire);
    });
    kafka.post("groups/billing/expire", json!({}));
    assert_eq!(commit(&mut wire, &nobody, 2), ErrorCode::NONE, "after the join, Kafka's rules apply again");
}

/// The write completes first, so the producer receives a successful response.
#[test]
fn a_cluster_reset_discards_a_write_that_a_rule_was_holding() {
    let kafka = Dev::start(&[]);
    let mut wire = wire(&kafka, 1);
    wire.create_by_metadata("orders");
    kafka.post("snapshots", json!({"name": "warm"}));
    let rule = kafka.post("rules", json!({"when": {"api": "Produce"}, "then": {"hold": true}}));
    let held = wire.send(9, &produce_request("orders", 0, batch(&["stale"]))).unwrap();
    kafka.post("expect", json!({"that": [{"rule": rule["id"], "hits": 1}], "within": "30s"}));
    kafka.post("reset", json!({"to": "warm"}));
    let response = wire.receive::<ProduceRequest>(9, held).unwrap();
    assert_eq!((response.responses[0].partition_responses[0].error_code, end(&mut wire, 0)), (0, 0));
}

fn a_transactional_producer_keeps_working_after_a_cluster_reset(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &["--override", "transaction.state.log.num.partitions=2"]].concat());
    wire(&kafka, 1).create_by_metadata("orders");
    kafka.post("snapshots", json!({"name": "cold"}));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = Client::builder().set("bootstrap.servers", kafka.bootstrap()).unwrap();
    let producer = client.set("transactional.id", "tx").unwrap().build().unwrap().producer().unwrap();
    runtime.block_on(producer.init_transactions()).unwrap();
    let send = || {
        producer.begin().unwrap();
        runtime
            .block_on(async { producer.send(Record::to("orders").value("order")).await?.await })
            .unwrap()
            .offset
    };
    assert_eq!(send(), Some(0));
    runtime.block_on(producer.commit()).unwrap();
    kafka.post("snapshots", json!({"name": "warm"}));
    for (to, offset) in [("warm", 2), ("warm", 2), ("cold", 0), ("warm", 2)] {
        kafka.post("reset", json!({"to": to}));
        let committed = json!({"that": [{"transaction": "tx", "state": "CompleteCommit"}]});
        assert_eq!(kafka.call("POST", "expect", &committed).0, if to == "warm" { 200 } else { 409 });
        assert_eq!(send(), Some(offset));
        runtime.block_on(producer.commit()).unwrap();
    }

    // An open transaction loses its records, so it must not be committed. Its marker must not reach the next test.
    send();
    kafka.post("reset", json!({"to": "warm"}));
    assert!(runtime.block_on(producer.commit()).is_err());
    kafka.post("producers/fence", json!({"transactionalId": "tx"}));
    kafka.post("expect", json!({"that": [{"topic": "orders", "end": 2}]}));
}

pub(crate) fn download(kafka: &Dev, path: &str) -> Vec<u8> {
    let (mut stream, mut answer) = (TcpStream::connect(kafka.address(1)).unwrap(), Vec::new());
    write!(stream, "GET /v1/{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_end(&mut answer).unwrap();
    let body = answer.split_off(answer.windows(4).position(|end| end == b"\r\n\r\n").unwrap() + 4);
    assert!(String::from_utf8_lossy(&answer).contains("application/x-tar"));
    body
}

/// What `dev` says when it refuses these options.
pub(crate) fn refusal(words: &[&str]) -> String {
    let output = dying_with_the_test(setup::minikafka()).args(["dev", "--port", "0"]).args(words).output();
    let output = output.unwrap();
    assert!(!output.status.success());
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn a_new_cluster_can_start_from_a_downloaded_snapshot_archive(mode: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let (data, file) = (dir.path().join("data"), dir.path().join("warm.tar"));
    let (data, file) = (data.to_str().unwrap(), file.to_str().unwrap());
    let (kafka, mut wire, member) = warm_group(&[mode, &["--data", data]].concat());
    let (status, problem) = kafka.call("POST", "reset", &json!({"to": "warm"}));
    assert!(status == 409 && problem["detail"].as_str().unwrap().contains("--data"), "{problem}");
    assert_eq!((end(&mut wire, 0), heartbeat(&mut wire, &member)), (2, ErrorCode::NONE));
    std::fs::write(file, download(&kafka, "snapshots/warm.tar")).unwrap();

    let copy = Dev::start(&["--from", file]);
    assert_eq!(copy.get("cluster")["mode"], kafka.get("cluster")["mode"]);
    let mut wire = self::wire(&copy, 1);
    assert_eq!((end(&mut wire, 0), committed(&mut wire)), (2, 1));
    assert_eq!(heartbeat(&mut wire, &member), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(wire.produce("orders", 0, batch(&["c"])).unwrap(), (ErrorCode::NONE, 2));
    drop(wire);
    copy.post("reset", json!({}));
    assert_eq!(end(&mut self::wire(&copy, 1), 0), 2);

    assert!(refusal(&["--from", file, "--brokers", "3"]).contains("the snapshot has nodes [1]"));
    assert!(refusal(&["--from", file, "--data", data]).contains("--data"));
    assert!(refusal(&["--from", &format!("{data}/1/meta.properties")]).contains("not a minikafka snapshot"));

    let mut damaged = std::fs::read(file).unwrap();
    let name = b"orders-0/00000000000000000000.log";
    let entry = damaged.windows(name.len()).position(|bytes| bytes == name).unwrap();
    // Behind the header of the entry, and that of the first batch.
    damaged[entry + 512 + 62] ^= 1;
    std::fs::write(file, damaged).unwrap();
    assert!(refusal(&["--from", file]).contains("orders-0 is damaged"));
}

#[test]
fn a_cluster_reset_works_while_a_majority_of_controllers_is_frozen() {
    let kafka = Dev::three(&["--controllers", "3"]);
    let mut first = wire(&kafka, 1);
    first.create_by_metadata("orders");
    kafka.post("snapshots", json!({"name": "warm"}));
    for node in ["nodes/2", "nodes/3"] {
        kafka.put(node, json!({"state": "frozen"}));
    }
    assert!(kafka.post("reset", json!({"to": "warm"}))["controller"].is_i64());
    let leader = partitions(&mut first, "orders")[0].0;
    assert_eq!(wire(&kafka, leader).produce("orders", 0, batch(&["a"])).unwrap(), (ErrorCode::NONE, 0));
}

/// The length of a name and the number of snapshots are limited.
#[test]
fn a_snapshot_name_can_contain_special_characters() {
    let kafka = Dev::start(&[]);
    let take = |name: &str| kafka.call("POST", "snapshots", &json!({"name": name})).0;
    assert_eq!([take("../a b/ü"), take(""), take("a.tar"), take(&"a".repeat(129))], [200, 400, 400, 400]);
    assert_eq!(kafka.get("snapshots/..%2Fa%20b%2F%C3%BC")["name"], "../a b/ü");
    assert!((1..64).all(|number| take(&format!("warm{number}")) == 200));
    assert_eq!([take("warm"), take("warm1")], [409, 200]);
    assert_eq!(kafka.delete("snapshots/warm7")["topics"], 0);
    assert_eq!(kafka.call("GET", "snapshots/warm7.tar", &Value::Null).0, 404);
    let (status, problem) = kafka.call("POST", "reset", &json!({"to": "wram8"}));
    assert_eq!((status, &problem["detail"]), (404, &json!("wram8 is not a known snapshot; nearest: warm8")));
    assert_eq!(kafka.delete("snapshots")["snapshots"].as_array().unwrap().len(), 63);
    assert_eq!(kafka.get("snapshots"), json!({"snapshots": []}));
}

#[test]
fn time_in_a_snapshot_file_does_not_count_toward_retention() {
    let eight_days_ago =
        (std::time::UNIX_EPOCH.elapsed().unwrap() - Duration::from_hours(8 * 24)).as_millis() as u64;
    let author = Dev::start(&["--override", "log.initial.task.delay.ms=3600000"]);
    author.put("topics/orders", json!({}));
    author.post("topics/orders/records", json!([{"value": "old", "timestamp": eight_days_ago}]));
    author.post("snapshots", json!({"name": "seed"}));

    // Backdate the manifest, which is the first file of the archive.
    let mut archive = download(&author, "snapshots/seed.tar");
    let key = archive.windows(7).position(|bytes| bytes == b"\"time\":").unwrap();
    let digits = key + archive[key..].iter().position(u8::is_ascii_digit).unwrap();
    archive[digits..][..13].copy_from_slice(eight_days_ago.to_string().as_bytes());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, archive).unwrap();

    let kafka = Dev::start(&["--from", file.path().to_str().unwrap()]);
    let records_after = |by: &str| {
        kafka.post("clock/advance", json!({"by": by}));
        kafka.get("topics/orders/records")["records"].as_array().unwrap().len()
    };
    assert_eq!([records_after("0s"), records_after("6d"), records_after("2d")], [1, 1, 0]);
    kafka.post("reset", json!({}));
    assert_eq!(records_after("1d"), 1);
}
