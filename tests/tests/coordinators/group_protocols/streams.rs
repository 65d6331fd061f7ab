//! Streams groups (KIP-1071).

use minikafka_tests::wait::wait_for;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::{KeyValue, StreamsTopicInfo, Subtopology, TaskIds, UserEndpoint};
use protocol::messages::streams_group_describe::{DescribedGroup, StreamsGroupDescribeRequest};
use protocol::messages::streams_group_heartbeat::{TaskOffset, Topology};
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::{Group, LONG_INTERVAL, Scenario};

pub(super) const SCENARIOS: &[Scenario] = &[
    tasks_go_to_the_most_recent_state_on_disk,
    task_offsets_are_requested_validated_and_described,
    the_assignor_keeps_tasks_where_they_run,
    a_task_changes_its_role_without_being_closed,
    a_static_member_restarts_elsewhere_without_a_rebalance,
    a_member_is_told_why_an_internal_topic_is_missing,
    a_status_names_only_the_first_missing_topics,
    missing_client_tags_are_reported_until_they_are_set,
    a_group_that_is_not_ready_keeps_its_offsets,
    a_member_is_told_of_the_assignment_interval,
    an_empty_streams_group_starts_afresh,
];

const MISSING_SOURCE_TOPICS: i8 = 1;
const MISSING_INTERNAL_TOPICS: i8 = 3;
const ASSIGNMENT_DELAYED: i8 = 5;
const MISSING_CLIENT_TAGS: i8 = 6;

/// A static member in a process of its own.
struct Member {
    next: StreamsGroupHeartbeatRequest,
}

impl Member {
    fn new(group: &Group, id: &str, subtopology: &Subtopology) -> Self {
        let next = StreamsGroupHeartbeatRequest {
            group_id: group.id.clone(),
            member_id: id.into(),
            instance_id: Some(id.into()),
            process_id: Some(id.into()),
            rebalance_timeout_ms: 60_000,
            topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology.clone()] }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        Self { next }
    }

    fn join(group: &mut Group, id: &str, subtopology: &Subtopology) -> Self {
        let mut member = Self::new(group, id, subtopology);
        member.beat(group);
        member
    }

    /// Sends a heartbeat that must succeed. The next one acknowledges the assignment in the response.
    #[track_caller]
    fn beat(&mut self, group: &mut Group) -> StreamsGroupHeartbeatResponse {
        let next = &mut self.next;
        let response = group.wire.call(1, next).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        (next.member_epoch, next.topology, next.task_offsets) = (response.member_epoch, None, None);
        next.endpoint_information_epoch = response.endpoint_information_epoch;
        if response.active_tasks.is_some() {
            next.active_tasks.clone_from(&response.active_tasks);
            next.standby_tasks.clone_from(&response.standby_tasks);
        }
        response
    }

    /// Sends a heartbeat, and returns the text of one status.
    fn status(&mut self, group: &mut Group, code: i8) -> Option<String> {
        let status = self.beat(group).status?.into_iter().find(|status| status.status_code == code)?;
        Some(status.status_detail)
    }

    /// Sends a heartbeat, and returns the partitions of the active and of the standby tasks.
    fn tasks(&mut self, group: &mut Group) -> [Vec<i32>; 2] {
        self.beat(group);
        let partitions = |tasks: &Option<Vec<TaskIds>>| {
            tasks.iter().flatten().flat_map(|ids| ids.partitions.clone()).collect()
        };
        [&self.next.active_tasks, &self.next.standby_tasks].map(partitions)
    }

    fn leave(mut self, group: &mut Group, epoch: i32) {
        self.next.member_epoch = epoch;
        self.beat(group);
    }
}

/// A subtopology with a state store. Its topics exist.
fn stateful(group: &mut Group, tasks: i32) -> Subtopology {
    let changelog = StreamsTopicInfo { name: group.topic("changelog", tasks), ..Default::default() };
    Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![group.topic("t", tasks)],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    }
}

fn describe(group: &mut Group) -> DescribedGroup {
    let request = StreamsGroupDescribeRequest { group_ids: vec![group.id.clone()], ..Default::default() };
    group.wire.call(1, &request).expect("a response").groups.remove(0)
}

fn offset(partition: i32, offset: i64) -> TaskOffset {
    TaskOffset { subtopology_id: "0".into(), partition, offset }
}

fn tasks_go_to_the_most_recent_state_on_disk(group: &mut Group) {
    let topology = stateful(group, 3);
    // The source topic is created last, so that all members take part in the first assignment.
    let topology = Subtopology { source_topics: vec![format!("{}-late", group.id)], ..topology };
    let members = [("a", 2), ("b", 0), ("c", 1)].map(|(id, own)| {
        let mut member = Member::new(group, id, &topology);
        member.next.task_offsets =
            Some((0..3).map(|task| offset(task, if task == own { 900 } else { 5 })).collect());
        member.beat(group);
        (member, own)
    });
    group.topic("late", 3);
    for (mut member, own) in members {
        assert_eq!(member.tasks(group)[0], [own]);
    }
}

fn task_offsets_are_requested_validated_and_described(group: &mut Group) {
    let topology = stateful(group, 1);
    let mut a = Member::join(group, "a", &topology);
    a.next.task_offsets = Some(vec![offset(0, 7)]);
    assert_eq!(a.beat(group).task_offset_interval_ms, 60_000);
    a.next.task_end_offsets = Some(vec![offset(0, 9)]);
    a.beat(group);
    let described = describe(group).members.remove(0);
    assert_eq!(
        (described.task_offsets, described.task_end_offsets),
        (vec![offset(0, 7)], vec![offset(0, 9)])
    );
    a.next.task_offsets = Some(vec![offset(0, 7), offset(0, 8)]);
    assert_eq!(
        ErrorCode(group.wire.call(1, &a.next).expect("a response").error_code),
        ErrorCode::INVALID_REQUEST
    );
}

fn the_assignor_keeps_tasks_where_they_run(group: &mut Group) {
    let topology = stateful(group, 4);
    let [mut a, mut b] = ["a", "b"].map(|id| Member::join(group, id, &topology));
    // The last target gave tasks 2 and 3 to `b`, but it has not started them. Only `c` has state for one.
    let mut c = Member::new(group, "c", &topology);
    c.next.task_offsets = Some(vec![offset(2, 100)]);
    c.beat(group);
    a.beat(group);
    assert_eq!(a.tasks(group)[0], [0, 1]);
    assert_eq!(c.tasks(group)[0], [2]);
    assert_eq!(b.tasks(group)[0], [3]);
}

fn a_task_changes_its_role_without_being_closed(group: &mut Group) {
    let topology = stateful(group, 2);
    group.configure("streams.num.standby.replicas", "1");
    let [mut a, mut b] = ["a", "b"].map(|id| Member::join(group, id, &topology));
    assert_eq!(a.tasks(group), [vec![0], vec![1]]);
    assert_eq!(b.tasks(group), [vec![], vec![0]], "`a` has not confirmed that it stopped task 1");
    a.beat(group);
    assert_eq!(b.tasks(group), [vec![1], vec![0]]);
    a.leave(group, -1);
    assert_eq!(b.tasks(group), [vec![0, 1], vec![]]);
}

fn a_static_member_restarts_elsewhere_without_a_rebalance(group: &mut Group) {
    let topology = stateful(group, 3);
    let [mut a, mut b, _] = ["a", "b", "c"].map(|id| Member::join(group, id, &topology));
    let epoch = describe(group).group_epoch;
    for (id, host) in [("a2", Some("elsewhere")), ("a3", None)] {
        a.leave(group, -2);
        a = Member::new(group, "a", &topology);
        a.next.member_id = id.into();
        a.next.user_endpoint = host.map(|host| UserEndpoint { host: host.into(), port: 80 });
        assert_eq!(a.beat(group).member_epoch, epoch);
        let endpoints = b.beat(group).partitions_by_user_endpoint.expect("the endpoints have changed");
        assert_eq!(endpoints.first().map(|endpoint| endpoint.user_endpoint.host.as_str()), host);
    }
    let refused = group.wire.call(1, &Member::new(group, "d", &topology).next).expect("a response");
    assert_eq!(ErrorCode(refused.error_code), ErrorCode::GROUP_MAX_SIZE_REACHED);
}

fn a_member_is_told_why_an_internal_topic_is_missing(group: &mut Group) {
    let changelog = StreamsTopicInfo { name: "thrice".into(), replication_factor: 3, ..Default::default() };
    let topology = Subtopology { state_changelog_topics: vec![changelog], ..stateful(group, 1) };
    let mut a = Member::new(group, "a", &topology);
    wait_for("the reason", || {
        let status = a.status(group, MISSING_INTERNAL_TOPICS).expect("the topic is missing");
        status.contains("Creation failed: thrice (") && status.contains("replication factor")
    });
}

fn a_status_names_only_the_first_missing_topics(group: &mut Group) {
    let source_topics = (1..=5).map(|number| format!("m{number}")).collect();
    let mut a = Member::new(group, "a", &Subtopology { source_topics, ..Default::default() });
    let status = a.status(group, MISSING_SOURCE_TOPICS);
    assert_eq!(status.as_deref(), Some("Source topics m1, m2, m3 and 2 additional topics are missing."));
}

fn missing_client_tags_are_reported_until_they_are_set(group: &mut Group) {
    let topology = stateful(group, 1);
    let mut a = Member::join(group, "a", &topology);
    group.configure("streams.rack.aware.assignment.tags", "zone");
    assert!(a.status(group, MISSING_CLIENT_TAGS).is_some_and(|status| status.contains("zone")));
    for tags in [Some(vec![KeyValue { key: "zone".into(), value: "east".into() }]), None] {
        a.next.client_tags = tags;
        assert_eq!(a.status(group, MISSING_CLIENT_TAGS), None);
    }
}

fn a_group_that_is_not_ready_keeps_its_offsets(group: &mut Group) {
    let topic = group.topic("t", 1);
    assert_eq!(group.commit("", -1, &topic), ErrorCode::NONE);
    let a = Member::join(
        group,
        "a",
        &Subtopology { source_topics: vec![topic.clone(), "missing".into()], ..Default::default() },
    );
    assert_eq!(group.delete_offset(&topic), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
    a.leave(group, -1);
    assert_eq!(group.delete_offset(&topic), ErrorCode::NONE);
}

fn a_member_is_told_of_the_assignment_interval(group: &mut Group) {
    let topology = stateful(group, 2);
    group.configure("streams.assignment.interval.ms", LONG_INTERVAL);
    let delayed =
        ["a", "b"].map(|id| Member::new(group, id, &topology).status(group, ASSIGNMENT_DELAYED).is_some());
    assert_eq!(delayed, [false, true]);
}

fn an_empty_streams_group_starts_afresh(group: &mut Group) {
    let topology = stateful(group, 1);
    Member::join(group, "a", &topology).leave(group, -1);
    let described = describe(group);
    assert_eq!(described.assignment_epoch, described.group_epoch);
    group.configure("streams.initial.rebalance.delay.ms", "3000");
    assert!(Member::new(group, "b", &topology).status(group, ASSIGNMENT_DELAYED).is_some());
}
