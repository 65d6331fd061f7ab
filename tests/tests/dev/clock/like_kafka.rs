//! Advancing the clock has the same effect as waiting that long in Apache Kafka. The scenarios cover each row of the
//! table in `docs/control-api.md`.
//!
//! Each scenario runs twice with the same assertions. On Apache Kafka, a unit of time is one real second. On minikafka
//! it is a minute, so no timer can expire without an advance.

use std::fmt::Debug;
use std::time::Instant;

use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup::NEW_KAFKA;
use protocol::internal_topics::offsets::Subtopology;
use protocol::messages::describe_producers_request::TopicRequest;
use protocol::messages::share_groups::share_fetch::{FetchPartition, FetchTopic};
use protocol::messages::streams_group_heartbeat::Topology;

use super::*;

/// The length of every timer in units, except for the retention of offsets.
const TIMER: i32 = 20;
/// Kafka's shortest retention of offsets is a minute.
const OFFSETS_RETENTION: i32 = 60;
/// A time after which no timer has expired, and Kafka's periodic checks have run.
const SHORT: i32 = 3;

macro_rules! scenarios {
    ($($scenario:ident),+) => {
        mod with_advances {
            $(#[test]
            fn $scenario() {
                super::$scenario(&super::Broker::dev(&[]).with_topic());
            })+
        }

        #[test]
        #[ignore = "needs Apache Kafka as a node"]
        fn the_clock_advance_scenarios_also_pass_in_real_time_on_apache_kafka() {
            let broker = Broker::apache(&[]).with_topic();
            std::thread::scope(|scope| {
                $(scope.spawn(|| $scenario(&broker));)+
            });
        }
    };
}

scenarios!(
    retention_deletes_expired_segments,
    compaction_follows_segment_rolls_and_tombstone_retention,
    silent_members_and_their_offsets_expire,
    expired_share_locks_cause_a_redelivery,
    open_transactions_time_out,
    idle_producers_expire
);

#[test]
fn delegation_tokens_expire_when_the_clock_is_advanced() {
    tokens(Broker::dev);
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn delegation_tokens_expire_in_real_time_on_apache_kafka() {
    tokens(Broker::apache);
}

enum Broker {
    Dev(Dev),
    Apache(Box<Node>),
}

fn settings(unit_ms: i32, extra: &[(&str, &str)]) -> Vec<(String, String)> {
    let timers = [
        "log.roll.ms",
        "log.cleaner.delete.retention.ms",
        "producer.id.expiration.ms",
        "transactional.id.expiration.ms",
        "transaction.max.timeout.ms",
        "group.share.record.lock.duration.ms",
        "delegation.token.expiry.time.ms",
    ];
    let checks = [
        "log.retention.check.interval.ms",
        "log.cleaner.backoff.ms",
        "offsets.retention.check.interval.ms",
        "producer.id.expiration.check.interval.ms",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        "delegation.token.expiry.check.interval.ms",
    ];
    let mut all = vec![
        ("log.retention.ms".to_owned(), -1),
        ("offsets.retention.minutes".to_owned(), OFFSETS_RETENTION * unit_ms / 60_000),
        ("group.share.max.record.lock.duration.ms".to_owned(), 2 * TIMER * unit_ms),
        ("share.coordinator.state.topic.num.partitions".to_owned(), 1),
    ];
    all.extend(timers.map(|key| (key.to_owned(), TIMER * unit_ms)));
    all.extend(checks.map(|key| (key.to_owned(), unit_ms / 2)));
    for kind in ["consumer", "share", "streams"] {
        all.extend(
            ["", "min.", "max."]
                .map(|bound| (format!("group.{kind}.{bound}session.timeout.ms"), TIMER * unit_ms)),
        );
    }
    let extra = extra.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
    all.into_iter().map(|(key, value)| (key, value.to_string())).chain(extra).collect()
}

impl Broker {
    fn dev(extra: &[(&str, &str)]) -> Self {
        let pairs: Vec<_> =
            settings(60_000, extra).iter().map(|(key, value)| format!("{key}={value}")).collect();
        Self::Dev(start("1", &["--steer", "loopback"], &Vec::from_iter(pairs.iter().map(String::as_str))))
    }

    fn apache(extra: &[(&str, &str)]) -> Self {
        let settings = settings(1_000, &[extra, &[("log.initial.task.delay.ms", "100")]].concat());
        let pairs: Vec<_> = settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        Self::Apache(Box::new(Node::as_recorded(Target::Apache, NEW_KAFKA, &pairs)))
    }

    /// Creates [`TOPIC`] and the topics of the coordinators.
    fn with_topic(self) -> Self {
        let mut wire = self.topic(TOPIC, &[]);
        write(&mut wire, TOPIC, "key", Some(""));
        for kind in [0, 1] {
            let request = FindCoordinatorRequest::default().with_key(text("any")).with_key_type(kind);
            until("a coordinator", || wire.call(3, &request).ok().filter(|found| found.error_code == 0));
        }
        self
    }

    fn address(&self) -> String {
        match self {
            Self::Dev(kafka) => kafka.bootstrap().to_owned(),
            Self::Apache(node) => node.bootstrap(),
        }
    }

    fn wire(&self) -> Wire {
        Wire::connect(&self.address()).unwrap()
    }

    fn topic(&self, topic: &str, configs: &[(&str, &str)]) -> Wire {
        let mut wire = self.wire();
        assert_eq!(wire.create_topic(topic, 1).unwrap(), ErrorCode::NONE);
        for (key, value) in configs {
            assert_eq!(wire.set_config((2, topic), key, Some(value)), ErrorCode::NONE);
        }
        wire
    }

    fn ms(&self, units: i32) -> i32 {
        units * if matches!(self, Self::Dev(_)) { 60_000 } else { 1_000 }
    }

    fn pass(&self, units: i32) {
        self.pass_with(units, || ());
    }

    /// Lets time pass while running clients send their `heartbeats`.
    fn pass_with(&self, units: i32, mut heartbeats: impl FnMut()) {
        if let Self::Dev(kafka) = self {
            kafka.post("clock/advance", json!({"by": format!("{units}m"), "producers": "expire"}));
            return heartbeats();
        }
        let began = Instant::now();
        while began.elapsed().as_secs() < units as u64 {
            std::thread::sleep(Duration::from_millis(500));
            heartbeats();
        }
    }

    /// Asserts a change. An advance has made it before it returns, but Kafka's threads may be late on a busy machine.
    #[track_caller]
    fn assert_becomes<T: PartialEq + Debug>(&self, expected: T, mut actual: impl FnMut() -> T) {
        let mut found = actual();
        for _ in 0..TIMER / 2 {
            if matches!(self, Self::Apache(_)) && found != expected {
                self.pass(1);
                found = actual();
            }
        }
        assert_eq!(found, expected);
    }
}

fn write(wire: &mut Wire, topic: &str, key: &str, value: Option<&str>) {
    until("a leader", || {
        let batch = record(BatchBuilder::new(0), key, value);
        (wire.produce(topic, 0, batch).unwrap().0 == ErrorCode::NONE).then_some(())
    });
}

fn retention_deletes_expired_segments(broker: &Broker) {
    let mut wire = broker.topic("expiring", &[("retention.ms", &broker.ms(2 * TIMER).to_string())]);
    write(&mut wire, "expiring", "old", Some(""));
    broker.pass(TIMER + SHORT);
    write(&mut wire, "expiring", "in a new segment", Some(""));
    assert_eq!(wire.log_start("expiring", 0).unwrap(), 0);
    // The active segment is deleted too.
    for log_start in [1, 2] {
        broker.pass(TIMER + SHORT);
        broker.assert_becomes(log_start, || wire.log_start("expiring", 0).unwrap());
    }
}

fn compaction_follows_segment_rolls_and_tombstone_retention(broker: &Broker) {
    let lag = broker.ms(TIMER).to_string();
    let configs =
        [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("max.compaction.lag.ms", &lag)];
    let mut wire = broker.topic("table", &configs);
    for (key, value) in [("a", Some("1")), ("a", Some("2")), ("b", Some("1")), ("b", None)] {
        write(&mut wire, "table", key, value);
    }
    broker.pass(TIMER + 2 * SHORT);
    assert_eq!(offsets(&mut wire, "table"), [0, 1, 2, 3], "only a write rolls the active segment");
    write(&mut wire, "table", "c", Some(""));
    broker.pass(2 * TIMER);
    assert_eq!(offsets(&mut wire, "table"), [1, 3, 4], "the tombstone stays until the next cleaning");
    write(&mut wire, "table", "d", Some(""));
    broker.pass(SHORT);
    broker.assert_becomes(vec![1, 4, 5], || offsets(&mut wire, "table"));
}

/// The only member of a group.
struct Member {
    wire: Wire,
    kind: &'static str,
    heartbeat: HeartbeatRequest,
}

impl Member {
    fn join(broker: &Broker, kind: &'static str, group: &str) -> Self {
        let mut wire = broker.wire();
        let heartbeat = match kind {
            "classic" => join(&mut wire, group, broker.ms(TIMER)),
            _ => HeartbeatRequest::default().with_group_id(GroupId(text(group))).with_member_id(text("one")),
        };
        let mut member = Self { wire, kind, heartbeat };
        until("a join", || (member.beat() == 0).then_some(()));
        member
    }

    /// Sends a heartbeat, and returns its error code.
    fn beat(&mut self) -> i16 {
        let HeartbeatRequest { group_id, member_id, generation_id: epoch, .. } = self.heartbeat.clone();
        let topics = (epoch == 0).then(|| vec![name(TOPIC)]);
        let response = match self.kind {
            "classic" => self.wire.call(3, &self.heartbeat).map(|got| (got.error_code, epoch)),
            "consumer" => {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(group_id)
                    .with_member_id(member_id)
                    .with_member_epoch(epoch)
                    .with_rebalance_timeout_ms(30_000)
                    .with_topic_partitions((epoch == 0).then(Vec::new))
                    .with_subscribed_topic_names(topics);
                self.wire.call(1, &request).map(|got| (got.error_code, got.member_epoch))
            }
            "share" => {
                let request = ShareGroupHeartbeatRequest::default()
                    .with_group_id(group_id)
                    .with_member_id(member_id)
                    .with_member_epoch(epoch)
                    .with_subscribed_topic_names(topics);
                self.wire.call(1, &request).map(|got| (got.error_code, got.member_epoch))
            }
            _ => {
                let part = Subtopology {
                    subtopology_id: "0".into(),
                    source_topics: vec![TOPIC.into()],
                    ..Subtopology::default()
                };
                let request = StreamsGroupHeartbeatRequest {
                    group_id: group_id.to_string(),
                    member_id: member_id.to_string(),
                    member_epoch: epoch,
                    rebalance_timeout_ms: 30_000,
                    topology: (epoch == 0).then(|| Topology { epoch: 0, subtopologies: vec![part] }),
                    process_id: Some("process".into()),
                    active_tasks: (epoch == 0).then(Vec::new),
                    standby_tasks: (epoch == 0).then(Vec::new),
                    warmup_tasks: (epoch == 0).then(Vec::new),
                    ..StreamsGroupHeartbeatRequest::default()
                };
                self.wire.call(0, &request).map(|got| (got.error_code, got.member_epoch))
            }
        };
        let (error, epoch) = response.unwrap();
        self.heartbeat.generation_id = epoch;
        error
    }
}

/// Whether a group has members, and whether it has offsets. `None` if it does not exist.
fn group_state(wire: &mut Wire, group: &str) -> Option<(bool, bool)> {
    let groups = wire.call(5, &ListGroupsRequest::default()).unwrap().groups;
    let listed = groups.iter().find(|listed| listed.group_id.as_str() == group)?;
    let request = OffsetFetchRequest::default().with_group_id(listed.group_id.clone()).with_topics(None);
    Some((listed.group_state.as_str() != "Empty", !wire.call(7, &request).unwrap().topics.is_empty()))
}

fn silent_members_and_their_offsets_expire(broker: &Broker) {
    let kinds = ["classic", "consumer", "streams", "share"];
    let [mut running, gone] = ["running", "gone"].map(|role| {
        kinds.map(|kind| {
            let group = format!("{role}-{kind}");
            if kind != "share" {
                commit(&mut broker.wire(), &group, 1);
            }
            Member::join(broker, kind, &group)
        })
    });
    drop(gone);
    let mut pass =
        |units| broker.pass_with(units, || assert_eq!(running.each_mut().map(Member::beat), [0; 4]));
    let states = |role| kinds.map(|kind| group_state(&mut broker.wire(), &format!("{role}-{kind}")));
    let intact = kinds.map(|kind| Some((true, kind != "share")));
    pass(SHORT);
    assert_eq!(states("gone"), intact);
    // Retention starts when a classic group becomes empty, and otherwise at the commit. A share group never expires.
    pass(OFFSETS_RETENTION);
    broker.assert_becomes([Some((false, true)), None, None, Some((false, false))], || states("gone"));
    pass(TIMER);
    assert_eq!(states("running"), intact);
    broker.assert_becomes([None, None, None, Some((false, false))], || states("gone"));
}

fn expired_share_locks_cause_a_redelivery(broker: &Broker) {
    let mut wire = broker.wire();
    assert_eq!(
        wire.set_config((32, "workers"), "share.auto.offset.reset", Some("earliest")),
        ErrorCode::NONE
    );
    let mut member = Member::join(broker, "share", "workers");
    let topic_id = wire.all_topics().unwrap()[TOPIC];
    let mut request = ShareFetchRequest {
        group_id: Some("workers".into()),
        member_id: Some("one".into()),
        max_wait_ms: 100,
        max_bytes: 1 << 20,
        max_records: 100,
        batch_size: 100,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..ShareFetchRequest::default()
    };
    // The delivery count of the first record, if it is delivered.
    let mut fetch = || {
        let response = wire.call(1, &request).unwrap();
        assert_eq!(response.error_code, 0);
        request.share_session_epoch += 1;
        let acquired = &response.responses.first()?.partitions.first()?.acquired_records;
        acquired.iter().find(|range| range.first_offset == 0).map(|range| range.delivery_count)
    };
    let mut beat = || assert_eq!(member.beat(), 0);
    let first = until("a delivery", || {
        beat();
        fetch()
    });
    broker.pass_with(SHORT, &mut beat);
    assert_eq!((first, fetch()), (1, None));
    broker.pass_with(TIMER, &mut beat);
    broker.assert_becomes(Some(2), fetch);
}

fn has_producer(wire: &mut Wire, id: ProducerId) -> bool {
    let topic = TopicRequest::default().with_name(name(TOPIC)).with_partition_indexes(vec![0]);
    let response = wire.call(0, &DescribeProducersRequest::default().with_topics(vec![topic])).unwrap();
    response.topics[0].partitions[0].active_producers.iter().any(|active| active.producer_id == id)
}

fn open_transactions_time_out(broker: &Broker) {
    let mut wire = broker.wire();
    let mut open = Transactional::at(broker.wire(), "open", broker.ms(TIMER));
    open.send(&mut wire);
    broker.pass(SHORT);
    assert_eq!(open.state(), "Ongoing");
    let long_running = ListTransactionsRequest::default().with_duration_filter(broker.ms(1).into());
    let listed = wire.call(1, &long_running).unwrap().transaction_states;
    assert!(listed.iter().any(|listed| listed.transactional_id == open.id));
    broker.pass(TIMER + SHORT);
    broker.assert_becomes("CompleteAbort".to_owned(), || open.state());
    assert_eq!(open.commit(), ErrorCode::PRODUCER_FENCED);
    // Both ids have been idle since the abort, which was in the middle of the previous period.
    broker.pass(TIMER - SHORT);
    broker.assert_becomes((String::new(), false), || {
        (open.state(), has_producer(&mut wire, open.producer.producer_id))
    });
}

fn idle_producers_expire(broker: &Broker) {
    let mut wire = broker.wire();
    let mut idle = Transactional::at(broker.wire(), "idle", broker.ms(TIMER));
    idle.send(&mut wire);
    assert_eq!(idle.commit(), ErrorCode::NONE);
    let mut state = || (idle.state(), has_producer(&mut wire, idle.producer.producer_id));
    broker.pass(SHORT);
    broker.assert_becomes(("CompleteCommit".to_owned(), true), &mut state);
    broker.pass(TIMER);
    broker.assert_becomes((String::new(), false), state);
    assert_eq!(idle.commit(), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
}

fn tokens(start: fn(&[(&str, &str)]) -> Broker) {
    let broker = start(&[
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", LOGIN),
        ("delegation.token.secret.key", "secret"),
    ]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let admin = runtime.block_on(async { logged_in(&broker.address()).admin() });
    runtime.block_on(admin.create_delegation_token(None, &[], None)).unwrap();
    for (units, left) in [(SHORT, 1), (TIMER, 0)] {
        broker.pass(units);
        broker
            .assert_becomes(left, || runtime.block_on(admin.describe_delegation_tokens(None)).unwrap().len());
    }
}
