//! Coordinators accept valid requests in edge cases: a fenced member that rejoins, a join next to a very large group,
//! RE2 patterns, and offsets for a share group that does not exist yet.

use minikafka_tests::cluster::text;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::share_groups::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use protocol::messages::{
    AlterShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId,
    InitProducerIdRequest, ListTransactionsRequest, TransactionalId,
};

use crate::group_requests::{coordinator, joining};

fn node(extra: &[(&str, &str)]) -> (Node, Wire) {
    let node = Node::fresh(Target::from_env(), &[&[("offsets.topic.num.partitions", "1")], extra].concat());
    let wire = coordinator(&node.bootstrap());
    (node, wire)
}

#[test]
fn a_fenced_member_can_rejoin_with_epoch_0() {
    let (_node, mut wire) = node(&[]);
    let mut beat = |member: &str, epoch: i32| {
        let response = wire.call(1, &joining("g", member, &["t".into()]).with_member_epoch(epoch));
        response.map(|response| (ErrorCode(response.error_code), response.member_epoch)).expect("an answer")
    };
    let (_, epoch) = beat("m", 0);
    // The member gets neither response.
    for other in ["x", "y"] {
        beat(other, 0);
        beat("m", epoch);
    }
    assert_eq!(beat("m", epoch).0, ErrorCode::FENCED_MEMBER_EPOCH);
    assert_eq!(beat("m", 0), (ErrorCode::NONE, epoch + 2));
}

#[test]
fn one_group_or_connection_cannot_use_all_member_memory() {
    const MEMORY: &str = "4194304";
    let topics: Vec<String> = (0..100).map(|number| format!("{number:0200}")).collect();
    for is_one_group in [true, false] {
        let (node, mut wire) =
            node(&[("queued.max.request.bytes", MEMORY), ("socket.request.max.bytes", MEMORY)]);
        let join = |wire: &mut Wire, group: &str, member: &str| {
            ErrorCode(wire.call(1, &joining(group, member, &topics)).expect("an answer").error_code)
        };
        let connect = || Wire::connect(&node.bootstrap()).expect("the broker listens");
        let errors = (0..50).map(|number| match is_one_group {
            true => join(&mut connect(), "large", &number.to_string()),
            false => join(&mut wire, &number.to_string(), "m"),
        });
        assert!(errors.filter(|error| *error == ErrorCode::COORDINATOR_NOT_AVAILABLE).count() > 0);
        assert_eq!(join(&mut connect(), "other", "m"), ErrorCode::NONE);
    }
}

#[test]
fn list_transactions_filters_by_an_re2_pattern() {
    let (_node, mut wire) = node(&[]);
    for id in ["a.b", "a-1", "café"] {
        let find = FindCoordinatorRequest::default().with_key(text(id)).with_key_type(1);
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(60_000);
        until("a producer id", || {
            wire.call(3, &find).ok()?;
            (wire.call(4, &init).ok()?.error_code == 0).then_some(())
        });
    }
    let mut list = |pattern: &str| {
        let request = ListTransactionsRequest::default().with_transactional_id_pattern(Some(text(pattern)));
        let is_loaded = |code| ErrorCode(code) != ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        let listed =
            until("a list", || wire.call(2, &request).ok().filter(|listed| is_loaded(listed.error_code)));
        let ids: Vec<_> =
            listed.transaction_states.iter().map(|state| state.transactional_id.as_str()).collect();
        (ErrorCode(listed.error_code), ids.join(" "))
    };
    for (pattern, ids) in [(r"[\w-.]{1,249}", "a-1 a.b"), (r"\Qa.b\E", "a.b"), ("caf.", "café"), ("cafè", "")]
    {
        assert_eq!(list(pattern), (ErrorCode::NONE, ids.to_owned()), "{pattern}");
    }
    assert_eq!(list("a{1000}{1000}").0, ErrorCode::INVALID_REGULAR_EXPRESSION);
}

#[test]
fn altering_start_offsets_creates_the_share_group() {
    let (_node, mut wire) = node(&[]);
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    let partition = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(8);
    let topic = AlterShareGroupOffsetsRequestTopic::default()
        .with_topic_name(name("t"))
        .with_partitions(vec![partition]);
    let alter =
        AlterShareGroupOffsetsRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic]);
    let altered = wire.call(0, &alter).expect("an answer");
    assert_eq!(ErrorCode(altered.error_code), ErrorCode::NONE);
    assert_eq!(ErrorCode(altered.responses[0].partitions[0].error_code), ErrorCode::NONE);
    let start = |wire: &mut Wire| {
        let group = DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics: None };
        let described = wire.call(0, &DescribeShareGroupOffsetsRequest { groups: vec![group] });
        described.expect("an answer").groups[0].topics[0].partitions[0].start_offset
    };
    assert_eq!(start(&mut wire), 8);
    let mut unset = alter.clone();
    unset.topics[0].partitions[0].start_offset = -1;
    assert_eq!(wire.call(0, &unset).expect("an answer").responses[0].partitions[0].error_code, 0);
    assert_eq!(start(&mut wire), -1);

    assert_eq!(wire.call(1, &joining("other", "m", &["t".into()])).expect("an answer").error_code, 0);
    let refused = wire.call(0, &alter.with_group_id(GroupId(text("other")))).expect("an answer");
    assert_eq!(ErrorCode(refused.error_code), ErrorCode::GROUP_ID_NOT_FOUND);
}
