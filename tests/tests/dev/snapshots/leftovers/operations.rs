//! What a test and its application may do to a cluster. An operation may be refused, for example if its group does not exist.

use minikafka_tests::dev::Dev;
use minikafka_tests::random::Random;
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::batch::BatchBuilder;
use protocol::internal_topics::offsets::Subtopology;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::share_groups::AcknowledgementBatch;
use protocol::messages::share_groups::share_fetch::{FetchPartition, FetchTopic};
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::*;
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

use crate::expect::wait_for;
use crate::snapshots::wire;

pub(super) const GROUPS: [&str; 4] = ["classic", "consumer", "share", "streams"];
/// The transactional ids, and the prefixes of groups. The snapshot has only the old ones.
pub(super) const AGES: [&str; 2] = ["old", "new"];

type Operation = (&'static str, fn(&mut Session<'_>));

pub(super) const CHANGES: &[Operation] = &[
    ("produce", |s| s.call("POST", "topics/orders/records", json!([{"key": "a"}, {"key": "b"}, {}]))),
    ("create a topic", |s| s.call("PUT", "topics/later", json!({"partitions": 2}))),
    ("delete a topic", |s| s.call("DELETE", "topics/spare", Value::Null)),
    ("add a partition", |s| s.call("PUT", "topics/spare", json!({"partitions": 3}))),
    ("configure a topic", |s| s.call("PUT", "topics/spare", json!({"configs": {"retention.ms": "9000"}}))),
    ("configure the brokers", |s| _ = s.leader().set_config((4, ""), "message.max.bytes", Some("99999"))),
    ("move a leader", |s| {
        let node = s.node();
        s.call("PUT", "topics/orders/partitions/0", json!({"leader": node}));
    }),
    ("move a coordinator", |s| {
        let (group, node) = (s.group(), s.node());
        s.call("PUT", &format!("groups/{group}"), json!({"coordinator": node}));
    }),
    ("consume", |s| {
        let age = s.pick(&AGES);
        s.kinds.iter().for_each(|kind| s.consume(&format!("{age}-{kind}")));
    }),
    ("delete a group", |s| {
        let group = s.group();
        let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(&group))]);
        s.coordinator(0, &group).call(2, &request).unwrap();
    }),
    ("commit a transaction", |s| s.any_transaction(Some(true))),
    ("abort a transaction", |s| s.any_transaction(Some(false))),
    ("leave a transaction open", |s| s.any_transaction(None)),
    ("fence a producer", |s| s.call("POST", "producers/fence", json!({"transactionalId": "old"}))),
    ("advance the clock", |s| s.call("POST", "clock/advance", json!({"by": "8d"}))),
    ("hold sessions", |s| s.call("PUT", "clock", json!({"sessions": "held"}))),
    ("change a setting", |s| s.call("PUT", "settings", json!({"waitForAutoCreatedTopics": false}))),
];

pub(super) const FAULTS: &[Operation] = &[
    ("no fault", |_| {}),
    ("kill", |s| s.break_node("", json!({"state": "killed"}))),
    ("freeze", |s| s.break_node("", json!({"state": "frozen"}))),
    ("cut off clients", |s| s.break_node("/link", json!({"clients": "drop"}))),
    ("cut off nodes", |s| s.break_node("/link", json!({"nodes": "drop"}))),
    ("fill a disk", |s| s.break_node("/disk", json!({"full": true}))),
    ("shrink the ISR", |s| {
        let leader = &s.kafka.get("topics/orders")["partitions"][0]["leader"];
        s.call("PUT", "topics/orders/partitions/0", json!({"isr": [leader]}));
    }),
    ("hold a write", |s| {
        let rule = json!({"when": {"api": "Produce"}, "then": {"hold": true}, "serveAbandoned": true});
        let rule = s.kafka.post("rules", rule);
        s.leader().send(9, &produce_request("orders", 0, batch(&["late"]))).unwrap();
        wait_for(s.kafka, json!([{"rule": rule["id"], "hits": 1}]));
    }),
];

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// One test. Its clients disconnect without leaving their groups or ending their transactions.
pub(super) struct Session<'a> {
    kafka: &'a Dev,
    random: Random,
    kinds: &'a [&'a str],
}

impl<'a> Session<'a> {
    pub(super) fn new(kafka: &'a Dev, random: Random, kinds: &'a [&'a str]) -> Self {
        Self { kafka, random, kinds }
    }

    /// Leaves a finished transaction, and an empty group of each kind with an offset.
    pub(super) fn fill_every_coordinator(&mut self) {
        self.kafka.put("topics/spare", json!({"partitions": 1}));
        for group in self.kinds.iter().map(|kind| format!("old-{kind}")) {
            self.consume(&group);
            self.kafka.post(&format!("groups/{group}/expire"), json!({}));
            wait_for(self.kafka, json!([{"group": group, "state": "Empty", "committed": {"atLeast": 1}}]));
        }
        self.transaction("old", Some(true));
        wait_for(self.kafka, json!([{"transaction": "old", "state": "CompleteCommit"}]));
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.between(0, all.len() as u64) as usize]
    }

    fn node(&mut self) -> i32 {
        self.pick(&[1, 2, 3])
    }

    fn group(&mut self) -> String {
        format!("{}-{}", self.pick(&AGES), self.pick(self.kinds))
    }

    fn call(&self, method: &str, path: &str, body: Value) {
        let (status, response) = self.kafka.call(method, path, &body);
        assert!([200, 404, 409].contains(&status), "{method} {path}: {response}");
    }

    /// Injects a fault. A client then sends a write to that node, and gives up.
    fn break_node(&mut self, part: &str, fault: Value) {
        let node = self.node();
        let mut wire = wire(self.kafka, node);
        wire.all_topics().unwrap();
        self.kafka.put(&format!("nodes/{node}{part}"), fault);
        let _ = wire.send(9, &produce_request("orders", 0, batch(&["late"])));
    }

    fn leader(&self) -> Wire {
        wire(self.kafka, self.kafka.get("topics/orders")["partitions"][0]["leader"].as_i64().unwrap() as i32)
    }

    fn coordinator(&self, key_type: i8, key: &str) -> Wire {
        let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(text(key));
        let mut any = wire(self.kafka, 1);
        let found =
            until("FindCoordinator", || any.call(2, &request).ok().filter(|found| found.error_code == 0));
        wire(self.kafka, found.node_id.0)
    }

    /// Replaces the members of a group with a new one, which commits an offset or acknowledges a record.
    fn consume(&mut self, group: &str) {
        self.call("POST", &format!("groups/{group}/expire"), json!({}));
        let mut wire = self.coordinator(0, group);
        let (member, epoch) = until(group, || join(&mut wire, group));
        if group.ends_with("share") {
            return self.acknowledge(group);
        }
        let partition =
            OffsetCommitRequestPartition::default().with_committed_offset(self.pick(&[1, 2, 3, 4]));
        let topic =
            OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_member_id(member)
            .with_generation_id_or_member_epoch(epoch)
            .with_topics(vec![topic]);
        assert_eq!(wire.call(9, &request).unwrap().topics[0].partitions[0].error_code, 0, "{group}");
    }

    fn acknowledge(&self, group: &str) {
        let mut leader = self.leader();
        let topic_id = leader.all_topics().unwrap()["orders"];
        let fetch = |share_session_epoch, acknowledgement_batches| ShareFetchRequest {
            group_id: Some(group.into()),
            member_id: Some("one".into()),
            share_session_epoch,
            max_wait_ms: 20,
            min_bytes: 1,
            max_records: 1000,
            batch_size: 1000,
            topics: vec![FetchTopic {
                topic_id,
                partitions: vec![FetchPartition { partition_index: 0, acknowledgement_batches }],
            }],
            ..ShareFetchRequest::default()
        };
        let acquired = until("ShareFetch", || {
            leader.produce("orders", 0, batch(&["work"])).unwrap();
            let mut response = leader.call(1, &fetch(0, Vec::new())).unwrap();
            response.responses.pop()?.partitions.pop()?.acquired_records.into_iter().next()
        });
        let (first_offset, last_offset) = (acquired.first_offset, acquired.last_offset);
        let accepted = AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![1] };
        assert_eq!(leader.call(1, &fetch(-1, vec![accepted])).unwrap().error_code, 0);
    }

    fn any_transaction(&mut self, commits: Option<bool>) {
        let id = self.pick(&AGES);
        self.transaction(id, commits);
    }

    fn transaction(&self, id: &str, commits: Option<bool>) {
        let (mut wire, id) = (self.coordinator(1, id), TransactionalId(text(id)));
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(id.clone()))
            .with_transaction_timeout_ms(60_000);
        let begun =
            until("InitProducerId", || wire.call(4, &init).ok().filter(|begun| begun.error_code == 0));
        let (producer, epoch) = (begun.producer_id, begun.producer_epoch);
        let add = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(id.clone())
            .with_v3_and_below_producer_id(producer)
            .with_v3_and_below_producer_epoch(epoch)
            .with_v3_and_below_topics(vec![
                AddPartitionsToTxnTopic::default().with_name(name("orders")).with_partitions(vec![0]),
            ]);
        wire.call(3, &add).unwrap();
        let mut records = BatchBuilder::new(0).producer(producer.0, epoch, 0).transactional(true);
        records.push_pair(-1, None, Some(b"order"));
        let produce =
            produce_request("orders", 0, records.build().freeze()).with_transactional_id(Some(id.clone()));
        let produced = self.leader().call(9, &produce).unwrap();
        assert_eq!(ErrorCode(produced.responses[0].partition_responses[0].error_code), ErrorCode::NONE);
        if let Some(commits) = commits {
            let end = EndTxnRequest::default()
                .with_transactional_id(id)
                .with_producer_id(producer)
                .with_producer_epoch(epoch);
            assert_eq!(wire.call(3, &end.with_committed(commits)).unwrap().error_code, 0);
        }
    }
}

/// Joins a group of the kind that its name ends in. Returns the member id and its epoch or generation.
fn join(wire: &mut Wire, group: &str) -> Option<(StrBytes, i32)> {
    let (id, mut member, topics) = (GroupId(text(group)), text("one"), Some(vec![name("orders")]));
    let joined = match group.split_once('-')?.1 {
        "classic" => {
            let request = JoinGroupRequest::default()
                .with_group_id(id.clone())
                .with_session_timeout_ms(60_000)
                .with_protocol_type(text("test"))
                .with_rebalance_timeout_ms(60_000)
                .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range"))]);
            let joined = wire.call(3, &request).unwrap();
            member = joined.member_id;
            let sync = SyncGroupRequest::default().with_group_id(id).with_generation_id(joined.generation_id);
            wire.call(3, &sync.with_member_id(member.clone()))
                .map(|synced| (synced.error_code, joined.generation_id))
        }
        "consumer" => {
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(id)
                .with_member_id(member.clone())
                .with_rebalance_timeout_ms(60_000)
                .with_topic_partitions(Some(Vec::new()))
                .with_subscribed_topic_names(topics);
            wire.call(1, &request).map(|joined| (joined.error_code, joined.member_epoch))
        }
        "share" => {
            let request =
                ShareGroupHeartbeatRequest::default().with_group_id(id).with_member_id(member.clone());
            wire.call(1, &request.with_subscribed_topic_names(topics))
                .map(|joined| (joined.error_code, joined.member_epoch))
        }
        _ => {
            let part = Subtopology {
                subtopology_id: "0".into(),
                source_topics: vec!["orders".into()],
                ..Subtopology::default()
            };
            let request = StreamsGroupHeartbeatRequest {
                group_id: group.into(),
                member_id: member.to_string(),
                rebalance_timeout_ms: 60_000,
                topology: Some(Topology { epoch: 0, subtopologies: vec![part] }),
                process_id: Some("process".into()),
                active_tasks: Some(Vec::new()),
                standby_tasks: Some(Vec::new()),
                warmup_tasks: Some(Vec::new()),
                ..StreamsGroupHeartbeatRequest::default()
            };
            wire.call(0, &request).map(|joined| (joined.error_code, joined.member_epoch))
        }
    };
    let (error, epoch) = joined.unwrap();
    (error == 0).then_some((member, epoch))
}
