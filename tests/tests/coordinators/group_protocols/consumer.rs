//! Consumer groups (KIP-848).

use minikafka_tests::cluster::text;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::name;
use protocol::ErrorCode;
use protocol::messages::consumer_group_describe_response::DescribedGroup;
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

use super::{Group, LONG_INTERVAL, Scenario};
use crate::group_requests::joining;

pub(super) const SCENARIOS: &[Scenario] = &[
    a_static_member_rejoins_a_full_group,
    static_members_restart_with_another_assignor,
    unsubscribing_does_not_wait_for_a_revocation,
    unsubscribing_does_not_wait_for_the_assignment_interval,
    a_new_pattern_revokes_the_topics_of_the_old_one,
    dropping_a_pattern_causes_a_new_assignment,
    a_member_keeps_its_epoch_through_consecutive_revocations,
    a_member_gets_back_what_it_was_revoking,
    an_older_epoch_commits_partitions_that_have_not_moved,
    an_empty_consumer_group_has_no_pending_assignment,
    an_instance_id_is_free_once_its_member_has_another,
    a_partition_is_described_until_it_is_revoked,
    the_uniform_assignor_leaves_a_balanced_assignment_alone,
    a_new_group_starts_at_epoch_1,
];

/// A static member that sends all fields in each heartbeat.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) next: ConsumerGroupHeartbeatRequest,
}

impl Member {
    pub(super) fn new(group: &Group, id: &str, topics: &[&str]) -> Self {
        let mut member = Self { next: joining(&group.id, id, &[]).with_instance_id(Some(text(id))) };
        member.subscribe(topics);
        member
    }

    pub(super) fn join(group: &mut Group, id: &str, topics: &[&str]) -> Self {
        let mut member = Self::new(group, id, topics);
        member.beat(group);
        member
    }

    pub(super) fn join_by_pattern(group: &mut Group, id: &str, pattern: &str) -> Self {
        let mut member = Self::new(group, id, &[]);
        member.next.subscribed_topic_regex = Some(text(pattern));
        wait_for("the partitions of the pattern", || member.beat(group) > 0);
        member
    }

    fn subscribe(&mut self, topics: &[&str]) {
        self.next.subscribed_topic_names = Some(topics.iter().map(|topic| name(topic)).collect());
    }

    /// Sends a heartbeat. The next one acknowledges the assignment in the response.
    pub(super) fn send(&mut self, group: &mut Group) -> ConsumerGroupHeartbeatResponse {
        let response = group.wire.call(1, &self.next).expect("a response");
        if let Some(assignment) = &response.assignment {
            let owned = assignment.topic_partitions.iter().map(|topic| {
                TopicPartitions::default()
                    .with_topic_id(topic.topic_id)
                    .with_partitions(topic.partitions.clone())
            });
            self.next.topic_partitions = Some(owned.collect());
            self.next.member_epoch = response.member_epoch;
        }
        response
    }

    /// Sends a heartbeat that must succeed, and returns the number of assigned partitions.
    #[track_caller]
    pub(super) fn beat(&mut self, group: &mut Group) -> usize {
        assert_eq!(ErrorCode(self.send(group).error_code), ErrorCode::NONE);
        self.next.topic_partitions.iter().flatten().map(|topic| topic.partitions.len()).sum()
    }

    pub(super) fn leave(&mut self, group: &mut Group) {
        self.next.member_epoch = -1;
        self.beat(group);
    }

    /// Leaves temporarily. The next heartbeat joins with another member id.
    pub(super) fn restart(&mut self, group: &mut Group) {
        self.next.member_epoch = -2;
        self.beat(group);
        self.next.member_id = text(&format!("{}-restarted", self.next.member_id));
        (self.next.member_epoch, self.next.topic_partitions) = (0, Some(Vec::new()));
    }
}

pub(super) fn describe(group: &mut Group) -> DescribedGroup {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group.group_id()]);
    group.wire.call(1, &request).expect("a response").groups.remove(0)
}

/// The sizes of the members' target assignments, in ascending order.
fn targets(group: &mut Group) -> Vec<usize> {
    let targets = describe(group).members.into_iter().map(|member| member.target_assignment.topic_partitions);
    let mut sizes: Vec<usize> =
        targets.map(|topics| topics.iter().map(|topic| topic.partitions.len()).sum()).collect();
    sizes.sort_unstable();
    sizes
}

fn a_static_member_rejoins_a_full_group(group: &mut Group) {
    let topic = group.topic("t", 3);
    let [mut a, ..] = ["a", "b", "c"].map(|id| Member::join(group, id, &[&topic]));
    let mut other = Member::new(group, "d", &[&topic]);
    assert_eq!(ErrorCode(other.send(group).error_code), ErrorCode::GROUP_MAX_SIZE_REACHED);
    other.next.instance_id = Some(text("a"));
    assert_eq!(ErrorCode(other.send(group).error_code), ErrorCode::UNRELEASED_INSTANCE_ID);
    a.restart(group);
    assert_eq!(a.beat(group), 1);
}

fn static_members_restart_with_another_assignor(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    let members = ["a", "b"].map(|id| Member::join(group, id, &[&t, &u]));
    assert_eq!(targets(group), [1, 1]);
    for mut member in members {
        member.restart(group);
        member.next.server_assignor = Some(text("range"));
        member.beat(group);
    }
    assert_eq!(targets(group), [0, 2]);
}

fn unsubscribing_does_not_wait_for_a_revocation(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    let mut a = Member::join(group, "a", &[&t, &u]);
    a.subscribe(&[&t]);
    assert_eq!(a.clone().beat(group), 1);
    a.subscribe(&[]);
    assert_eq!(a.beat(group), 0);
    let mut b = Member::new(group, "b", &[&t, &u]);
    assert_eq!(b.beat(group), 0, "the revocation is not acknowledged yet");
    a.beat(group);
    assert_eq!(b.beat(group), 2);
}

fn unsubscribing_does_not_wait_for_the_assignment_interval(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    group.configure("consumer.assignment.interval.ms", LONG_INTERVAL);
    let mut a = Member::join(group, "a", &[&t, &u]);
    a.subscribe(&[&t]);
    assert_eq!((a.beat(group), a.beat(group)), (1, 1));
    assert_eq!(targets(group), [2]);
}

fn a_new_pattern_revokes_the_topics_of_the_old_one(group: &mut Group) {
    let topic = group.topic("t", 1);
    let mut a = Member::join_by_pattern(group, "a", &topic);
    a.next.subscribed_topic_regex = Some(text("nothing"));
    assert_eq!((a.beat(group), a.beat(group)), (0, 0));
}

fn dropping_a_pattern_causes_a_new_assignment(group: &mut Group) {
    let topic = group.topic("t", 2);
    let mut a = Member::join_by_pattern(group, "a", &topic);
    Member::join(group, "b", &[&topic]);
    a.next.subscribed_topic_regex = Some(text(""));
    a.beat(group);
    assert_eq!(targets(group), [0, 2]);
}

fn a_member_keeps_its_epoch_through_consecutive_revocations(group: &mut Group) {
    let topic = group.topic("t", 6);
    let mut a = Member::join(group, "a", &[&topic]);
    let epoch = a.next.member_epoch;
    for (other, left) in [("b", 3), ("c", 2)] {
        Member::join(group, other, &[&topic]);
        assert_eq!((a.beat(group), a.next.member_epoch), (left, epoch));
    }
}

fn a_member_gets_back_what_it_was_revoking(group: &mut Group) {
    let topic = group.topic("t", 2);
    let [mut a, mut b] = ["a", "b"].map(|id| Member::join(group, id, &[&topic]));
    assert_eq!(a.beat(group), 1);
    b.leave(group);
    assert_eq!(a.beat(group), 2);
}

fn an_older_epoch_commits_partitions_that_have_not_moved(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    let mut a = Member::join(group, "a", &[&t]);
    let epoch = a.next.member_epoch;
    a.subscribe(&[&t, &u]);
    assert_eq!(a.beat(group), 2);
    assert_eq!(group.commit("a", epoch, &t), ErrorCode::NONE);
    assert_eq!(group.commit("a", epoch, &u), ErrorCode::STALE_MEMBER_EPOCH);
}

fn an_empty_consumer_group_has_no_pending_assignment(group: &mut Group) {
    let topic = group.topic("t", 1);
    group.configure("consumer.assignment.interval.ms", LONG_INTERVAL);
    Member::join(group, "a", &[&topic]).leave(group);
    let described = describe(group);
    assert_eq!(described.assignment_epoch, described.group_epoch);
    assert_eq!(Member::new(group, "b", &[&topic]).beat(group), 1);
}

fn an_instance_id_is_free_once_its_member_has_another(group: &mut Group) {
    let topic = group.topic("t", 1);
    Member::join(group, "a", &[&topic]);
    for (id, instance) in [("a", "renamed"), ("b", "a")] {
        let mut member = Member::new(group, id, &[&topic]);
        member.next.instance_id = Some(text(instance));
        member.beat(group);
    }
    assert_eq!(describe(group).members.len(), 2);
}

fn a_partition_is_described_until_it_is_revoked(group: &mut Group) {
    let topic = group.topic("t", 1);
    let mut a = Member::join(group, "a", &[&topic]);
    a.subscribe(&[]);
    for described in [1, 0] {
        assert_eq!(a.beat(group), 0);
        assert_eq!(describe(group).members[0].assignment.topic_partitions.len(), described);
    }
}

fn the_uniform_assignor_leaves_a_balanced_assignment_alone(group: &mut Group) {
    let topic = group.topic("t", 1);
    let mut members = ["b", "a", "c"].map(|id| Member::join(group, id, &[&topic]));
    assert_eq!(members.each_mut().map(|member| member.beat(group)), [1, 0, 0]);
}

fn a_new_group_starts_at_epoch_1(group: &mut Group) {
    let topic = group.topic("t", 1);
    assert_eq!(Member::join(group, "a", &[]).next.member_epoch, 1);
    assert_eq!(describe(group).group_state.as_str(), "Stable");
    assert_eq!(Member::join(group, "b", &[&topic]).next.member_epoch, 2);
}
