//! A member of a share group that sends raw requests.

use std::collections::BTreeSet;

use minikafka_tests::cluster::text;
use minikafka_tests::node::Node;
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::share_groups::AcknowledgementBatch;
use protocol::messages::share_groups::share_fetch::{FetchPartition, FetchTopic};
use protocol::messages::{DescribeConfigsRequest, GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest};
use uuid::Uuid;

/// The resource type of a group's configuration.
const GROUP: i8 = 32;

/// Acquired records: the partition, the first and the last offset, and the delivery count.
pub(super) type Acquired = (i32, i64, i64, i16);

/// A group with a topic of the same name.
pub(super) struct Group {
    pub(super) id: &'static str,
    pub(super) topic: Uuid,
    address: String,
}

impl Group {
    /// The group starts at the earliest offset.
    pub(super) fn new(node: &Node, id: &'static str, partitions: i32) -> Self {
        let mut group = Self { id, topic: Uuid::nil(), address: node.bootstrap() };
        group.topic = group.wire().create_topic_with_id(id, partitions).unwrap().1;
        group.set("share.auto.offset.reset", "earliest");
        group
    }

    pub(super) fn wire(&self) -> Wire {
        Wire::connect(&self.address).unwrap()
    }

    pub(super) fn set(&self, key: &str, value: &str) {
        let mut wire = self.wire();
        assert_eq!(wire.set_config((GROUP, self.id), key, Some(value)), ErrorCode::NONE);
        let resource =
            DescribeConfigsResource::default().with_resource_type(GROUP).with_resource_name(text(self.id));
        let request = DescribeConfigsRequest::default()
            .with_resources(vec![resource.with_configuration_keys(Some(vec![text(key)]))]);
        wait_for(key, || {
            wire.call(4, &request).unwrap().results[0].configs[0].value.as_deref() == Some(value)
        });
    }

    /// Writes one batch.
    pub(super) fn produce(&self, partition: i32, records: usize) {
        let (mut wire, batch) = (self.wire(), batch(&vec!["job"; records]));
        wait_for("a write", || wire.produce(self.id, partition, batch.clone()).unwrap().0 == ErrorCode::NONE);
    }

    /// A member that has not joined yet.
    pub(super) fn member(&self, id: &str) -> Member<'_> {
        Member {
            group: self,
            wire: self.wire(),
            id: id.to_owned(),
            epoch: 0,
            session_epoch: 0,
            assigned: BTreeSet::new(),
        }
    }

    /// A member that has an assignment.
    pub(super) fn join(&self, id: &str) -> Member<'_> {
        let mut member = self.member(id);
        wait_for("an assignment", || member.heartbeat(&[self.id]) > 0);
        member
    }
}

pub(super) struct Member<'a> {
    group: &'a Group,
    pub(super) wire: Wire,
    id: String,
    pub(super) epoch: i32,
    session_epoch: i32,
    pub(super) assigned: BTreeSet<(Uuid, i32)>,
}

impl Member<'_> {
    /// Returns the number of assigned partitions.
    pub(super) fn heartbeat(&mut self, topics: &[&str]) -> usize {
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(self.group.id)))
            .with_member_id(text(&self.id))
            .with_member_epoch(self.epoch)
            .with_subscribed_topic_names(Some(topics.iter().copied().map(name).collect()));
        let response = until("the coordinator", || {
            self.wire.call(1, &request).ok().filter(|response| !ErrorCode(response.error_code).is_retriable())
        });
        assert_eq!(ErrorCode(response.error_code), ErrorCode::NONE);
        self.epoch = response.member_epoch;
        let topics = response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
        self.assigned =
            topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).collect();
        self.assigned.len()
    }

    /// The next ShareFetch of the session, for at most `max_records` records.
    pub(super) fn request(&mut self, partitions: &[i32], max_records: i32) -> ShareFetchRequest {
        let partitions = partitions
            .iter()
            .map(|&partition_index| FetchPartition { partition_index, ..Default::default() });
        self.session_epoch += 1;
        ShareFetchRequest {
            group_id: Some(self.group.id.to_owned()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.session_epoch - 1,
            max_wait_ms: 50,
            min_bytes: 1,
            max_records,
            batch_size: max_records,
            share_acquire_mode: 1,
            topics: vec![FetchTopic { topic_id: self.group.topic, partitions: partitions.collect() }],
            ..Default::default()
        }
    }

    /// The next ShareFetch of the session, which only acknowledges a range of partition 0.
    pub(super) fn acknowledgement(
        &mut self,
        first_offset: i64,
        last_offset: i64,
        kind: i8,
    ) -> ShareFetchRequest {
        let mut request = self.request(&[0], 0);
        let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![kind] };
        request.topics[0].partitions[0].acknowledgement_batches.push(batch);
        request
    }

    pub(super) fn acknowledge(&mut self, first: i64, last: i64, kind: i8) {
        let request = self.acknowledgement(first, last, kind);
        assert_eq!(self.send(&request), []);
    }

    /// Returns the acquired records, with adjacent ranges joined.
    pub(super) fn send(&mut self, request: &ShareFetchRequest) -> Vec<Acquired> {
        let response = self.wire.call(2, request).unwrap();
        assert_eq!(ErrorCode(response.error_code), ErrorCode::NONE);
        let mut all = Vec::new();
        for part in response.responses.iter().flat_map(|topic| &topic.partitions) {
            assert_eq!(ErrorCode(part.acknowledge_error_code), ErrorCode::NONE);
            let runs = part
                .acquired_records
                .chunk_by(|a, b| a.last_offset + 1 == b.first_offset && a.delivery_count == b.delivery_count);
            all.extend(runs.map(|run| {
                (
                    part.partition_index,
                    run[0].first_offset,
                    run[run.len() - 1].last_offset,
                    run[0].delivery_count,
                )
            }));
        }
        all.sort_unstable();
        all
    }

    /// Fetches until there are records.
    pub(super) fn fetch(&mut self, partitions: &[i32], max_records: i32) -> Vec<Acquired> {
        until("records", || {
            let request = self.request(partitions, max_records);
            Some(self.send(&request)).filter(|acquired| !acquired.is_empty())
        })
    }
}
