//! Measures what a test waits for in a cluster of `minikafka dev`: its start, the first group and the first transaction, a
//! week that passes, and a reset.

use std::io;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use minikafka_tests::cluster::text;
use minikafka_tests::dev::Dev;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{
    FindCoordinatorRequest, GroupId, InitProducerIdRequest, JoinGroupRequest, OffsetCommitRequest,
    TransactionalId,
};
use serde_json::json;

use crate::plan::Plan;
use crate::turns::{self, Rounds};

/// The name of the first topic, group and transactional id.
const FIRST: &str = "first";
/// The topic that grows old. Each of its partitions gets [`SEGMENTS`], and an offset of each of the [`GROUPS`].
const OLD: &str = "old";
const PARTITIONS: i32 = 100;
const SEGMENTS: i64 = 10;
const GROUPS: i32 = 100;
/// The types of a key in FindCoordinator.
const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;

/// Measures clusters of three brokers with these further options. The columns are those of [`crate::section::DEV`].
pub fn run(plan: &Plan, options: &[&str]) -> io::Result<Rounds> {
    turns::run(1, 1, plan.rounds, |_| round(options))
}

fn round(options: &[&str]) -> io::Result<Vec<f64>> {
    let started = Instant::now();
    let mut kafka = Dev::three(options);
    let ready = started.elapsed();
    let mut bootstrap = Wire::connect(kafka.address(1))?;
    bootstrap.metadata(FIRST)?;
    produce(&mut leader(&kafka, &mut bootstrap, FIRST, 0)?, FIRST, 0, 0)?;
    let record = started.elapsed();
    let join = timed(|| join(&mut coordinator(&kafka, &mut bootstrap, FIRST, GROUP_KEY)?))?;
    let transaction = timed(|| init(&mut coordinator(&kafka, &mut bootstrap, FIRST, TRANSACTION_KEY)?))?;
    let began = Instant::now();
    kafka.post("reset", json!({}));
    let reset = began.elapsed();
    let one = advance(&kafka, &mut bootstrap, 1)?;
    kafka.post("reset", json!({}));
    let three = advance(&kafka, &mut bootstrap, 3)?;
    // A killed cluster would leave its files to the next start. This closes its standard input.
    kafka.child.wait()?;
    Ok([ready, record, join, transaction, reset, one, three].map(|time| time.as_secs_f64() * 1e3).to_vec())
}

fn timed(work: impl FnOnce() -> io::Result<()>) -> io::Result<Duration> {
    let began = Instant::now();
    work().map(|()| began.elapsed())
}

/// Nothing is tried twice: a cluster that is ready has no retriable errors.
fn check(what: &str, error: ErrorCode) -> io::Result<()> {
    if error.is_error() { Err(io::Error::other(format!("{what}: {error:?}"))) } else { Ok(()) }
}

fn leader(kafka: &Dev, bootstrap: &mut Wire, topic: &str, partition: i32) -> io::Result<Wire> {
    let (error, leader, _) = bootstrap.partition(topic, partition)?;
    check("Metadata", error)?;
    Wire::connect(kafka.address(leader.into()))
}

fn coordinator(kafka: &Dev, bootstrap: &mut Wire, key: &str, key_type: i8) -> io::Result<Wire> {
    let found =
        bootstrap.call(3, &FindCoordinatorRequest::default().with_key(text(key)).with_key_type(key_type))?;
    check("FindCoordinator", ErrorCode(found.error_code))?;
    Wire::connect(kafka.address(found.node_id.0.into()))
}

fn produce(leader: &mut Wire, topic: &str, partition: i32, age_ms: i64) -> io::Result<()> {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_err(io::Error::other)?.as_millis() as i64;
    let mut batch = BatchBuilder::new(0);
    batch.push_pair(now_ms - age_ms, None, Some(b"value"));
    check("Produce", leader.produce(topic, partition, batch.build().freeze())?.0)
}

fn join(coordinator: &mut Wire) -> io::Result<()> {
    let request = JoinGroupRequest::default()
        .with_group_id(GroupId(text(FIRST)))
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(text(FIRST))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text(FIRST))]);
    check("JoinGroup", ErrorCode(coordinator.call(3, &request)?.error_code))
}

fn init(coordinator: &mut Wire) -> io::Result<()> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(FIRST))))
        .with_transaction_timeout_ms(30_000);
    check("InitProducerId", ErrorCode(coordinator.call(2, &request)?.error_code))
}

/// Writes the segments and the offsets. Returns the time of the advance that removes them all.
fn advance(kafka: &Dev, bootstrap: &mut Wire, replicas: i32) -> io::Result<Duration> {
    let topic = json!({"partitions": PARTITIONS, "replicas": replicas, "configs": {"segment.ms": "1"}});
    kafka.put(&format!("topics/{OLD}"), topic);
    for partition in 0..PARTITIONS {
        let mut leader = leader(kafka, bootstrap, OLD, partition)?;
        // A later timestamp begins a new segment.
        (0..SEGMENTS).rev().try_for_each(|age| produce(&mut leader, OLD, partition, age * 10))?;
    }
    let offset = |index| OffsetCommitRequestPartition::default().with_partition_index(index);
    let topic = OffsetCommitRequestTopic::default().with_name(name(OLD));
    let topics = vec![topic.with_partitions((0..PARTITIONS).map(offset).collect())];
    for group in (0..GROUPS).map(|number| format!("group-{number}")) {
        let request = OffsetCommitRequest::default().with_group_id(GroupId(text(&group)));
        let mut coordinator = coordinator(kafka, bootstrap, &group, GROUP_KEY)?;
        let committed = coordinator.call(8, &request.with_topics(topics.clone()))?;
        check("OffsetCommit", ErrorCode(committed.topics[0].partitions[0].error_code))?;
    }
    let began = Instant::now();
    let gone = kafka.post("clock/advance", json!({"by": "7d"}));
    let took = began.elapsed();
    if gone["segmentsDeleted"] != SEGMENTS * i64::from(PARTITIONS)
        || gone["offsetsExpired"] != GROUPS * PARTITIONS
    {
        return Err(io::Error::other(format!("the advance has left something: {gone}")));
    }
    Ok(took)
}
