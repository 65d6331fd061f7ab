//! Advancing the clock through the control API, and holding group sessions so that they do not expire.

mod like_kafka;

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use client::{Client, NewTopic};
use minikafka_tests::cluster::text;
use minikafka_tests::dev::Dev;
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches};
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::*;
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    clock_advances_add_up_for_retention_but_do_not_affect_records_written_afterwards,
    a_clock_advance_also_applies_to_nodes_that_were_down_or_frozen,
    a_single_node_applies_missed_clock_advances_when_it_restarts,
    a_clock_advance_counts_toward_the_min_compaction_lag,
    the_compact_route_compacts_a_topic_immediately_on_all_replicas,
    a_clock_advance_expires_committed_offsets_unless_the_group_has_members,
    a_clock_advance_aborts_open_transactions_but_idle_producers_keep_working,
    a_clock_advance_expires_delegation_tokens,
);

const TOPIC: &str = "orders";
const LOGIN: &str = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="a" user_ann="a";"#;

fn start(brokers: &str, mode: &[&str], overrides: &[&str]) -> Dev {
    let few = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let overrides: Vec<_> = few.iter().chain(overrides).flat_map(|pair| ["--override", pair]).collect();
    Dev::start(&[&["--brokers", brokers], mode, &overrides].concat())
}

fn advance(kafka: &Dev, by: &str) -> Value {
    kafka.post("clock/advance", json!({"by": by}))
}

fn set(kafka: &Dev, node: i32, state: &str) {
    kafka.put(&format!("nodes/{node}"), json!({"state": state}));
}

fn wire(kafka: &Dev, node: i32) -> Wire {
    Wire::connect(kafka.address(node.into())).unwrap()
}

fn create(kafka: &Dev, topic: NewTopic) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::builder().bootstrap_servers(kafka.bootstrap()).build().unwrap();
        client.admin().create_topics(&[topic]).await.unwrap().all().unwrap();
    });
}

/// The leader of a partition of the topic, as node 1 knows it.
fn leader(kafka: &Dev, partition: i32) -> i32 {
    wire(kafka, 1).partition(TOPIC, partition).unwrap().1
}

fn record(mut batch: BatchBuilder, key: &str, value: Option<&str>) -> Bytes {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    batch.push_pair(now_ms, Some(key.as_bytes()), value.map(str::as_bytes));
    batch.build().freeze()
}

fn produce(wire: &mut Wire, partition: i32, key: &str, value: Option<&str>) {
    let batch = record(BatchBuilder::new(0), key, value);
    until("a leader", || {
        (wire.produce(TOPIC, partition, batch.clone()).unwrap().0 == ErrorCode::NONE).then_some(())
    });
}

fn log_start(kafka: &Dev, partition: i32) -> i64 {
    until("a leader", || {
        let leader = Some(leader(kafka, partition)).filter(|leader| *leader > 0)?;
        Wire::connect(kafka.address(leader.into())).ok()?.log_start(TOPIC, partition).ok()
    })
}

fn files(dir: &Path, suffix: &str) -> usize {
    let names = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().ends_with(suffix)).count()
}

fn clock_advances_add_up_for_retention_but_do_not_affect_records_written_afterwards(mode: &[&str]) {
    let data = tempfile::tempdir().unwrap();
    let kafka = start("3", &[mode, &["--data", data.path().to_str().unwrap()]].concat(), &[]);
    create(&kafka, NewTopic::new(TOPIC, 2, 3));
    let mut leaders = [0, 1].map(|partition| wire(&kafka, leader(&kafka, partition)));
    produce(&mut leaders[0], 0, "old", Some(""));
    produce(&mut leaders[1], 1, "old", Some(""));
    assert_eq!(advance(&kafka, "4d")["segmentsDeleted"], 0);
    produce(&mut leaders[1], 1, "new in the same segment", Some(""));
    assert_eq!(advance(&kafka, "4d")["segmentsDeleted"], 1);
    assert_eq!([0, 1].map(|partition| log_start(&kafka, partition)), [1, 0]);
    for node in 1..=3 {
        let dir = data.path().join(format!("{node}/{TOPIC}-0"));
        assert_eq!(
            [".log", "0.log", ".log.deleted"].map(|suffix| files(&dir, suffix)),
            [1, 0, 0],
            "node {node}"
        );
    }
    produce(&mut leaders[0], 0, "new", Some(""));
    produce(&mut leaders[1], 1, "after segment.ms", Some(""));
    assert_eq!(advance(&kafka, "3d")["segmentsDeleted"], 1);
    assert_eq!([0, 1].map(|partition| log_start(&kafka, partition)), [1, 2]);
    assert_eq!(
        kafka.get("clock"),
        json!({"advanced": "11days", "advancedMs": 950_400_000, "sessions": "running"})
    );
}

fn a_clock_advance_also_applies_to_nodes_that_were_down_or_frozen(mode: &[&str]) {
    let kafka = start("3", mode, &[]);
    create(&kafka, NewTopic::new(TOPIC, 3, 3).config("segment.ms", "3600000"));
    let partition = (0..3).find(|partition| leader(&kafka, *partition) == 2).unwrap();
    produce(&mut wire(&kafka, 2), partition, "old", Some(""));
    set(&kafka, 3, "killed");
    set(&kafka, 2, "frozen");
    advance(&kafka, "4d");
    set(&kafka, 2, "running");
    let batch = record(BatchBuilder::new(0), "new", Some(""));
    until("a leader", || {
        let produced = wire(&kafka, leader(&kafka, partition)).produce(TOPIC, partition, batch.clone());
        (produced.unwrap().0 == ErrorCode::NONE).then_some(())
    });
    set(&kafka, 3, "running");
    set(&kafka, 2, "stopped");
    assert_eq!(log_start(&kafka, partition), 0);
    assert_eq!(advance(&kafka, "4d")["segmentsDeleted"], 1);
    assert_eq!(log_start(&kafka, partition), 1);
}

fn a_single_node_applies_missed_clock_advances_when_it_restarts(mode: &[&str]) {
    let kafka = start("1", mode, &[]);
    create(&kafka, NewTopic::new(TOPIC, 1, 1));
    produce(&mut wire(&kafka, 1), 0, "old", Some(""));
    commit(&mut coordinator(&kafka, "billing", 0).1, "billing", 1);
    set(&kafka, 1, "killed");
    assert_eq!(advance(&kafka, "7d")["segmentsDeleted"], 0);
    set(&kafka, 1, "running");
    assert_eq!((log_start(&kafka, 0), committed(&kafka, "billing")), (1, 0));
    produce(&mut wire(&kafka, 1), 0, "new", Some(""));
    set(&kafka, 1, "killed");
    set(&kafka, 1, "running");
    assert_eq!(advance(&kafka, "6d")["segmentsDeleted"], 0);
    assert_eq!(advance(&kafka, "1d")["segmentsDeleted"], 1);
}

fn a_clock_advance_counts_toward_the_min_compaction_lag(mode: &[&str]) {
    let kafka = start("3", mode, &[]);
    let topic =
        NewTopic::new(TOPIC, 1, 3).config("cleanup.policy", "compact").config("segment.ms", "3600000");
    create(&kafka, topic.config("min.compaction.lag.ms", "7200000"));
    let mut wire = wire(&kafka, leader(&kafka, 0));
    for (key, value) in [("a", Some("1")), ("a", Some("2")), ("b", Some("1")), ("b", None)] {
        produce(&mut wire, 0, key, value);
    }
    assert_eq!(advance(&kafka, "90m")["partitionsCompacted"], 0, "the segment is active");
    produce(&mut wire, 0, "c", Some("rolls the segment"));
    assert_eq!(advance(&kafka, "1m")["partitionsCompacted"], 0, "min.compaction.lag.ms");
    assert_eq!(advance(&kafka, "1h")["partitionsCompacted"], 1);
    assert_eq!(offsets(&mut wire, TOPIC), [1, 3, 4]);
    assert_eq!(advance(&kafka, "2d")["partitionsCompacted"], 0, "nothing is dirty");
    assert_eq!(offsets(&mut wire, TOPIC), [1, 3, 4]);
}

/// The offsets of the batches with records in partition 0.
fn offsets(wire: &mut Wire, topic: &str) -> Vec<i64> {
    let (mut found, mut next) = (Vec::new(), 0);
    loop {
        let fetched = wire.fetch(topic, 0, next, 1 << 20).unwrap().2;
        if fetched.is_empty() {
            return found;
        }
        for header in batches(&fetched).map(|batch| batch.unwrap().header().unwrap()) {
            found.extend((header.records_count > 0).then_some(header.base_offset));
            next = header.next_offset();
        }
    }
}

fn the_compact_route_compacts_a_topic_immediately_on_all_replicas(mode: &[&str]) {
    let kafka = start("3", mode, &[]);
    create(&kafka, NewTopic::new(TOPIC, 2, 3).config("cleanup.policy", "compact"));
    let compact = || kafka.post("topics/orders/compact", json!({}))["recordsRemoved"].clone();
    assert_eq!(compact(), 0);
    let mut first = wire(&kafka, leader(&kafka, 0));
    for (key, value) in [("a", Some("1")), ("a", Some("2")), ("b", Some("1")), ("b", None)] {
        produce(&mut first, 0, key, value);
    }
    assert_eq!([compact(), compact()], [2, 0]);
    produce(&mut first, 0, "a", Some("3"));
    assert_eq!(compact(), 1, "the dirty ratio does not matter");
    for node in 1..=3 {
        kafka.put("topics/orders/partitions/0", json!({"leader": node}));
        assert_eq!(offsets(&mut wire(&kafka, node), TOPIC), [3, 4], "node {node}");
    }
    for (by, removed) in [("23h", 0), ("1h", 1)] {
        advance(&kafka, by);
        assert_eq!(compact(), removed, "delete.retention.ms");
    }
    create(&kafka, NewTopic::new("plain", 1, 1));
    let status = |topic| kafka.call("POST", &format!("topics/{topic}/compact"), &json!({})).0;
    assert_eq!(["plain", "missing"].map(status), [409, 404]);
}

/// The coordinator of a group (`kind` 0) or of a transactional id (1), as node 1 knows it.
fn coordinator(kafka: &Dev, id: &str, kind: i8) -> (i32, Wire) {
    let request = FindCoordinatorRequest::default().with_key(text(id)).with_key_type(kind);
    let found = until("a coordinator", || {
        wire(kafka, 1).call(3, &request).ok().filter(|found| found.error_code == 0)
    });
    (found.node_id.0, wire(kafka, found.node_id.0))
}

/// Commits an offset for so many partitions, without being a member.
fn commit(wire: &mut Wire, group: &str, partitions: i32) {
    let offset =
        |index| OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(1);
    let topic = OffsetCommitRequestTopic::default().with_name(name(TOPIC));
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic.with_partitions((0..partitions).map(offset).collect())]);
    until("a commit", || {
        (wire.call(8, &request).unwrap().topics[0].partitions[0].error_code == 0).then_some(())
    });
}

/// The number of a group's offsets.
fn committed(kafka: &Dev, group: &str) -> usize {
    let request = OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(None);
    let fetched = until("offsets", || {
        coordinator(kafka, group, 0).1.call(7, &request).ok().filter(|got| got.error_code == 0)
    });
    fetched.topics.iter().map(|topic| topic.partitions.len()).sum()
}

fn joining(group: &str, session_ms: i32) -> JoinGroupRequest {
    // Version 0 of a subscription: the topic, and no user data.
    let subscription = [&[0, 0, 0, 0, 0, 1, 0, 6][..], TOPIC.as_bytes(), &[0xff; 4]].concat();
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription.into());
    JoinGroupRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_session_timeout_ms(session_ms)
        .with_rebalance_timeout_ms(session_ms)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

/// Joins an empty classic group. Returns the heartbeat of the member.
fn join(wire: &mut Wire, group: &str, session_ms: i32) -> HeartbeatRequest {
    let joined =
        until("a join", || wire.call(3, &joining(group, session_ms)).ok().filter(|got| got.error_code == 0));
    let (group, member, generation) = (GroupId(text(group)), joined.member_id, joined.generation_id);
    let sync = SyncGroupRequest::default().with_group_id(group.clone()).with_generation_id(generation);
    assert_eq!(wire.call(3, &sync.with_member_id(member.clone())).unwrap().error_code, 0);
    HeartbeatRequest::default().with_group_id(group).with_member_id(member).with_generation_id(generation)
}

fn a_clock_advance_expires_committed_offsets_unless_the_group_has_members(mode: &[&str]) {
    let kafka = start("3", mode, &["offsets.topic.num.partitions=3"]);
    create(&kafka, NewTopic::new(TOPIC, 2, 3));
    // Node 1 stays, because KRaft has its only controller there.
    let mut names =
        (0..).map(|number| format!("group-{number}")).filter(|id| coordinator(&kafka, id, 0).0 == 2);
    let [old, new, live] = [(); 3].map(|()| names.next().unwrap());
    let mut second = wire(&kafka, 2);
    commit(&mut second, &old, 2);
    commit(&mut second, &live, 2);
    let beat = join(&mut second, &live, 30_000);
    assert_eq!(advance(&kafka, "4d")["offsetsExpired"], 0);
    commit(&mut second, &new, 2);
    set(&kafka, 2, "stopped");
    assert_eq!(committed(&kafka, &old), 2);
    // The member finds its new coordinator while the advance is waiting for it.
    let mut moved = coordinator(&kafka, &live, 0).1;
    committed(&kafka, &live);
    kafka.post("rules", json!({"when": {"api": "Heartbeat"}, "then": {"delay": "300ms"}, "times": 1}));
    moved.send(3, &beat).unwrap();
    let done = advance(&kafka, "4d");
    assert_eq!([&done["offsetsExpired"], &done["groupsDeleted"]], [2, 1]);
    assert_eq!([&old, &new, &live].map(|group| committed(&kafka, group)), [0, 2, 2]);
    assert_eq!(coordinator(&kafka, &live, 0).1.call(3, &beat).unwrap().error_code, 0);
}

/// The session does not expire while session timeouts are paused.
#[test]
fn a_clock_advance_expires_the_session_of_an_unreachable_member() {
    let kafka = start("1", &[], &[]);
    create(&kafka, NewTopic::new(TOPIC, 1, 1));
    let mut wire = coordinator(&kafka, "billing", 0).1;
    commit(&mut wire, "billing", 1);
    join(&mut wire, "billing", 600_000);
    kafka.put("nodes/1/link", json!({"clients": "drop"}));
    kafka.put("clock", json!({"sessions": "held"}));
    assert_eq!(advance(&kafka, "30d")["offsetsExpired"], 0);
    kafka.put("clock", json!({"sessions": "running"}));
    for (by, expired) in [("6m", 0), ("7d", 0), ("5m", 1)] {
        assert_eq!(
            advance(&kafka, by)["offsetsExpired"],
            expired,
            "retention starts at the end of the session"
        );
    }
}

/// A transactional producer with the requests of transactions v1, which both modes have.
struct Transactional {
    id: TransactionalId,
    producer: InitProducerIdResponse,
    coordinator: Wire,
    sequence: i32,
}

impl Transactional {
    fn new(kafka: &Dev, id: &str) -> Self {
        Self::at(coordinator(kafka, id, 1).1, id, 600_000)
    }

    fn at(mut coordinator: Wire, id: &str, timeout_ms: i32) -> Self {
        let id = TransactionalId(text(id));
        let request = InitProducerIdRequest::default().with_transactional_id(Some(id.clone()));
        let request = request.with_transaction_timeout_ms(timeout_ms);
        let producer =
            until("an id", || coordinator.call(4, &request).ok().filter(|got| got.error_code == 0));
        Self { id, producer, coordinator, sequence: 0 }
    }

    fn send(&mut self, leader: &mut Wire) {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.producer;
        let topic = AddPartitionsToTxnTopic::default().with_name(name(TOPIC)).with_partitions(vec![0]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(producer_id)
            .with_v3_and_below_producer_epoch(producer_epoch)
            .with_v3_and_below_topics(vec![topic]);
        let error = until("the end of the last transaction", || {
            let added = self.coordinator.call(3, &request).unwrap().results_by_topic_v3_and_below;
            let error = ErrorCode(added[0].results_by_partition[0].partition_error_code);
            (error != ErrorCode::CONCURRENT_TRANSACTIONS).then_some(error)
        });
        assert_eq!(error, ErrorCode::NONE);
        let batch =
            BatchBuilder::new(0).producer(producer_id.0, producer_epoch, self.sequence).transactional(true);
        let request = produce_request(TOPIC, 0, record(batch, "", Some("")));
        let sent = leader.send(9, &request.with_transactional_id(Some(self.id.clone()))).unwrap();
        assert_eq!(leader.produced(sent).unwrap().0, ErrorCode::NONE);
        self.sequence += 1;
    }

    fn commit(&mut self) -> ErrorCode {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer.producer_id)
            .with_producer_epoch(self.producer.producer_epoch)
            .with_committed(true);
        ErrorCode(self.coordinator.call(3, &request).unwrap().error_code)
    }

    /// The state of the id; empty if it is unknown.
    fn state(&mut self) -> String {
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![self.id.clone()]);
        self.coordinator.call(0, &request).unwrap().transaction_states[0].transaction_state.to_string()
    }
}

fn a_clock_advance_aborts_open_transactions_but_idle_producers_keep_working(mode: &[&str]) {
    let kafka = start("3", mode, &[]);
    create(&kafka, NewTopic::new(TOPIC, 1, 3));
    let mut leader = wire(&kafka, leader(&kafka, 0));
    let [mut open, mut idle] = ["open", "idle"].map(|id| Transactional::new(&kafka, id));
    let idempotent =
        until("an id", || leader.init_producer_id().ok().filter(|got| got.error_code == 0)).producer_id.0;
    let numbered = |sequence| record(BatchBuilder::new(0).producer(idempotent, 0, sequence), "", Some(""));
    assert_eq!(leader.produce(TOPIC, 0, numbered(0)).unwrap().0, ErrorCode::NONE);
    idle.send(&mut leader);
    assert_eq!(idle.commit(), ErrorCode::NONE);
    until("the marker", || (idle.state() == "CompleteCommit").then_some(()));
    open.send(&mut leader);
    assert_eq!(advance(&kafka, "5m")["transactionsAborted"], 0);

    let done = advance(&kafka, "7d");
    let counts = ["transactionsAborted", "transactionalIdsExpired", "producersExpired", "segmentsDeleted"];
    assert_eq!(
        counts.map(|count| &done[count]),
        [1, 1, 3, 0],
        "the abort marker is five minutes younger: {done}"
    );
    assert_eq!([open.state(), idle.state()], ["CompleteAbort", ""]);
    assert_eq!(open.commit(), ErrorCode::PRODUCER_FENCED);
    assert_eq!(leader.produce(TOPIC, 0, numbered(1)).unwrap().0, ErrorCode::NONE);
    idle.send(&mut leader);
    let done = advance(&kafka, "1m");
    assert_eq!(counts.map(|count| &done[count]), [0; 4], "{done}");
    assert_eq!(idle.commit(), ErrorCode::NONE);

    until("the marker", || (idle.state() == "CompleteCommit").then_some(()));
    advance(&kafka, "8d");
    assert_eq!(open.commit(), ErrorCode::PRODUCER_FENCED, "it stays fenced when its id has expired");
    kafka.post("clock/advance", json!({"by": "8d", "producers": "expire"}));
    assert_eq!(idle.commit(), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
}

fn logged_in(bootstrap: &str) -> Client {
    let keys =
        [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", LOGIN)];
    let builder = Client::builder().bootstrap_servers(bootstrap);
    keys.iter().fold(builder, |builder, (key, value)| builder.set(key, value).unwrap()).build().unwrap()
}

fn a_clock_advance_expires_delegation_tokens(mode: &[&str]) {
    let kafka = start(
        "3",
        &[mode, &["--steer", "loopback"]].concat(),
        &[
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name=PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.inter.broker.protocol=PLAIN",
            &format!("listener.name.plaintext.plain.sasl.jaas.config={LOGIN}"),
            "delegation.token.secret.key=secret",
            "delegation.token.max.lifetime.ms=172800000",
        ],
    );
    let never = json!({"when": {"api": "SaslAuthenticate"}, "then": {"close": true}});
    assert_eq!(kafka.call("POST", "rules", &never).1["field"], "when.api", "it could never fire");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let admin = logged_in(kafka.bootstrap()).admin();
        let renewed = admin.create_delegation_token(None, &[], None).await.unwrap();
        admin.create_delegation_token(None, &[], None).await.unwrap();
        for (expired, why) in [(0, "a token lasts a day"), (1, "the other one was not renewed")] {
            assert_eq!(advance(&kafka, "20h")["tokensExpired"], expired, "{why}");
            admin.renew_delegation_token(&renewed.hmac, None).await.unwrap();
        }
        let new = admin.create_delegation_token(None, &[], None).await.unwrap();
        assert_eq!(advance(&kafka, "20h")["tokensExpired"], 1, "no renewal helps after two days");
        let left = admin.describe_delegation_tokens(None).await.unwrap();
        assert_eq!(left.iter().map(|token| &token.id).collect::<Vec<_>>(), [&new.id]);
    });
}

#[test]
fn group_members_do_not_expire_while_session_timeouts_are_paused() {
    let short = [
        "group.min.session.timeout.ms=100",
        "group.consumer.min.session.timeout.ms=100",
        "group.consumer.session.timeout.ms=100",
        "group.consumer.min.heartbeat.interval.ms=10",
        "group.consumer.heartbeat.interval.ms=10",
    ];
    let kafka = start("1", &[], &short);
    assert_eq!(kafka.put("clock", json!({"sessions": "held"}))["sessions"], "held");
    let mut wire = coordinator(&kafka, "classic", 0).1;
    join(&mut wire, "classic", 100);
    let newer = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("newer")))
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(100)
        .with_subscribed_topic_names(Some(vec![name(TOPIC)]))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(wire.call(1, &newer).unwrap().error_code, 0);
    let mut members = || {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![newer.group_id.clone()]);
        wire.call(0, &request).unwrap().groups[0].members.len()
    };
    // The rebalance waits for the first member, whose session and time to join again are over.
    let mut second = coordinator(&kafka, "classic", 0).1;
    let sent = second.send(3, &joining("classic", 100)).unwrap();
    assert!(!second.is_answered(Duration::from_millis(500)).unwrap());
    assert_eq!(members(), 1);
    kafka.put("clock", json!({"sessions": "running"}));
    assert_eq!(second.receive::<JoinGroupRequest>(3, sent).unwrap().members.len(), 1);
    until("the end of the session", || (members() == 0).then_some(()));
}

#[test]
fn an_invalid_clock_request_changes_nothing() {
    let kafka = Dev::start(&[]);
    for body in [
        json!({}),
        json!({"by": "-1d"}),
        json!({"by": "1us"}),
        json!({"by": "101y"}),
        json!({"by": 7}),
        json!({"by": "1d", "producers": "all"}),
    ] {
        assert_eq!(kafka.call("POST", "clock/advance", &body).0, 400, "{body}");
    }
    assert_eq!(kafka.call("PUT", "clock", &json!({"sessions": "hold"})).0, 400);
    assert_eq!(kafka.get("clock"), json!({"advanced": "0s", "advancedMs": 0, "sessions": "running"}));
}
