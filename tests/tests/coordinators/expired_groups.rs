//! The memory of expired groups is released.

use minikafka_tests::cluster::text;
use minikafka_tests::node::process::data_kib;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until;
use minikafka_tests::wire::name;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{GroupId, ListGroupsRequest, OffsetCommitRequest};

use crate::group_requests::coordinator;

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "only the allocator of glibc is asked")]
fn memory_of_expired_groups_is_returned_to_the_os() {
    let settings = [("offsets.retention.check.interval.ms", "500"), ("offsets.topic.num.partitions", "4")];
    let node = Node::fresh(Target::from_env(), &settings);
    let mut wire = coordinator(&node.bootstrap());
    wire.create_topic("t", 1).expect("a response");
    let mut commit = |group: String, retention_ms| {
        let metadata = Some(text(&"m".repeat(4_000)));
        let partition = OffsetCommitRequestPartition::default().with_committed_metadata(metadata);
        let topic = OffsetCommitRequestTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(&group)))
            .with_topics(vec![topic])
            .with_retention_time_ms(retention_ms);
        until("a commit", || {
            (wire.call(4, &request).ok()?.topics[0].partitions[0].error_code == 0).then_some(())
        });
    };
    commit("first".to_owned(), 1);
    let (before, mut most) = (data_kib(node.pid()), 0);
    // Some groups stay, so the end of the heap is in use.
    for group in 1..=3_000 {
        let stays = group % 100 == 0;
        commit(format!("g{group}"), if stays { 3_600_000 } else { 3_000 });
        if stays {
            most = most.max(data_kib(node.pid()).saturating_sub(before));
        }
    }
    until("the groups expire", || {
        (wire.call(2, &ListGroupsRequest::default()).ok()?.groups.len() == 30).then_some(())
    });
    // On a slow machine the first groups expire before the last ones come. Then there is little to give back.
    let limit = before + (most / 3).max(4_096);
    until("the memory is given back", || (data_kib(node.pid()) <= limit).then_some(()));
}
