//! By default, a write with acks=1 is acknowledged before its sync. Requests that use the end of the log still count it.

use minikafka_tests::dev::Dev;
use minikafka_tests::faults::Injection;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsRequest};
use serde_json::json;

use super::{Synced, assert_waits, hold_syncs, send};

/// In DeleteRecords, this offset means all records.
const ALL: i64 = -1;
/// A timeout that no test reaches.
const LONG_MS: i32 = 600_000;

/// Writes the record at `offset` of `t-0` with acks=1.
#[track_caller]
fn write(wire: &mut Wire, offset: i64) {
    let id = send(wire, 0, 1);
    assert_eq!(wire.produced(id).expect("a response"), (ErrorCode::NONE, offset));
}

/// A request for the topic `t`, with an offset for each of its first partitions.
fn deletion(offsets: &[i64], timeout_ms: i32) -> DeleteRecordsRequest {
    let partition =
        |(index, offset)| DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset);
    let partitions = (0..).zip(offsets.iter().copied()).map(partition).collect();
    let topic = DeleteRecordsTopic::default().with_name(name("t")).with_partitions(partitions);
    DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms)
}

/// The error and the low watermark of each partition.
fn results(response: &DeleteRecordsResponse) -> Vec<(ErrorCode, i64)> {
    response.topics[0].partitions.iter().map(|it| (ErrorCode(it.error_code), it.low_watermark)).collect()
}

fn delete(wire: &mut Wire, offsets: &[i64], timeout_ms: i32) -> Vec<(ErrorCode, i64)> {
    results(&wire.call(2, &deletion(offsets, timeout_ms)).expect("a response"))
}

#[test]
#[ignore = "needs strace"]
fn by_default_acks_all_and_consumers_wait_for_the_sync_but_acks_1_does_not() {
    let it = Synced::with(&[]);
    let mut wire = it.wire();
    let held = hold_syncs(&it.node, "t-0");

    write(&mut wire, 1);
    let id = send(&mut wire, 0, -1);
    assert_waits(&mut wire);
    assert_eq!(it.fetch("t", 1), (1, false));

    drop(held);
    assert_eq!(wire.produced(id).expect("a response"), (ErrorCode::NONE, 2));
    assert_eq!(it.fetch("t", 1), (3, true));
}

#[test]
#[ignore = "needs strace"]
fn latest_offset_includes_a_write_that_was_just_acknowledged_with_acks_1() {
    let it = Synced::with(&[]);
    let _slow = Injection::slow_syncs(it.node.pid());
    let mut wire = it.wire();
    let partition = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(name("t")).with_partitions(vec![partition]);
    let latest = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);

    for offset in 1..5 {
        write(&mut wire, offset);
        assert_eq!(wire.call(5, &latest).expect("a response").topics[0].partitions[0].offset, offset + 1);
    }
}

#[test]
#[ignore = "needs strace"]
fn control_api_sees_a_write_that_was_just_acknowledged_with_acks_1() {
    let dir = tempfile::tempdir().expect("a directory");
    let kafka = Dev::start(&["--brokers", "1", "--data", dir.path().to_str().expect("UTF-8")]);
    let mut wire = Wire::connect(kafka.bootstrap()).expect("the node listens");
    wire.create_by_metadata("t");
    let _slow = Injection::slow_syncs(kafka.child.id());

    for offset in 0..4 {
        write(&mut wire, offset);
        kafka.post("expect", json!({"that": [{"topic": "t", "partition": 0, "end": offset + 1}]}));
    }
}

#[test]
#[ignore = "needs strace"]
fn delete_records_includes_a_write_that_was_just_acknowledged_with_acks_1() {
    let it = Synced::with(&[]);
    let _slow = Injection::slow_syncs(it.node.pid());
    let mut wire = it.wire();

    for (offset, up_to) in [(1, ALL), (2, 3)] {
        write(&mut wire, offset);
        assert_eq!(delete(&mut wire, &[up_to], LONG_MS), [(ErrorCode::NONE, offset + 1)]);
    }
}

#[test]
#[ignore = "needs strace"]
fn delete_records_times_out_only_in_the_partition_whose_write_is_not_synced() {
    let it = Synced::with(&[]);
    let mut wire = it.wire();
    let held = hold_syncs(&it.node, "t-0");
    write(&mut wire, 1);

    assert_eq!(
        delete(&mut wire, &[ALL, ALL], 100),
        [(ErrorCode::REQUEST_TIMED_OUT, -1), (ErrorCode::NONE, 1)]
    );

    drop(held);
    wait_for("the deletion", || delete(&mut wire, &[ALL], 100) == [(ErrorCode::NONE, 2)]);
}

#[test]
#[ignore = "needs strace"]
fn delete_records_does_not_wait_for_a_sync_that_cannot_change_its_result() {
    let it = Synced::with(&[]);
    let mut wire = it.wire();
    let _held = hold_syncs(&it.node, "t-0");
    write(&mut wire, 1);

    assert_eq!(delete(&mut wire, &[1], LONG_MS), [(ErrorCode::NONE, 1)]);
    assert_eq!(delete(&mut wire, &[3], LONG_MS), [(ErrorCode::OFFSET_OUT_OF_RANGE, -1)]);
}

#[test]
#[ignore = "needs strace"]
fn delete_records_waits_for_a_slow_sync_and_keeps_the_records_that_arrive_meanwhile() {
    let it = Synced::with(&[]);
    let (mut producer, mut admin) = (it.wire(), it.wire());
    let held = hold_syncs(&it.node, "t-0");
    write(&mut producer, 1);

    let id = admin.send(2, &deletion(&[ALL], LONG_MS)).expect("it listens");
    it.wait_for_slow_disk_warning();
    write(&mut producer, 2);
    assert_waits(&mut admin);

    drop(held);
    let response = admin.receive::<DeleteRecordsRequest>(2, id).expect("a response");
    assert_eq!(results(&response), [(ErrorCode::NONE, 2)]);
}
