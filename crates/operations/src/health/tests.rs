//! The rules of the health check. `tests/tests/cluster/health.rs` checks the verdicts on stopping a node, by
//! stopping it.

use client::Reassignment;

use super::*;
use crate::snapshot::{Quorum, THROTTLED_REPLICAS};

fn checked(snapshot: &Snapshot) -> (Option<bool>, Vec<Kind>) {
    let findings = check(snapshot, &BTreeSet::new());
    (overall_health(&findings), findings.iter().map(|finding| finding.kind).collect())
}

fn cluster() -> Snapshot {
    Snapshot::with_racks("abca").with_topic("t", &[[1, 2, 3]])
}

#[test]
fn partition_is_reported_once_with_its_worst_state() {
    for (isr, kind) in
        [(vec![1, 2], Kind::UnderReplicated), (vec![1], Kind::UnderMinIsr), (vec![], Kind::Offline)]
    {
        let mut snapshot = cluster();
        snapshot.partition_mut("t", 0).isr = isr;
        assert_eq!(checked(&snapshot), (Some(false), vec![kind]));
    }
}

#[test]
fn dead_broker_is_not_in_sync_even_before_it_leaves_the_isr() {
    let mut snapshot = cluster();
    snapshot.broker_mut(3).state = BrokerState::Unreachable("refused".into());
    assert_eq!(checked(&snapshot).1, [Kind::UnreachableBroker, Kind::UnderReplicated]);
}

#[test]
fn throttled_reassignment_is_healthy_and_its_throttle_is_a_leftover_afterwards() {
    let mut snapshot = cluster();
    snapshot.topics.get_mut("t").unwrap().throttled.insert(THROTTLED_REPLICAS[1].into(), "0:4".into());
    assert_eq!(checked(&snapshot), (Some(true), vec![Kind::LeftoverThrottle]));

    let replicas = vec![4, 2, 3, 1];
    snapshot.partition_mut("t", 0).replicas = replicas.clone();
    snapshot.moving.insert(("t", 0).into(), Reassignment::new(replicas, vec![4], vec![1]));
    assert_eq!(checked(&snapshot), (Some(true), vec![]));
}

#[test]
fn weak_placement_is_only_a_warning() {
    let mut snapshot = cluster().with_topic("near", &[[1, 4]]).with_topic("__consumer_offsets", &[[1]]);
    snapshot.topics.get_mut("__consumer_offsets").unwrap().is_internal = true;
    assert_eq!(checked(&snapshot), (Some(true), vec![Kind::SingleReplica, Kind::SharedRack]));
}

#[test]
fn hidden_topics_make_the_verdict_unknown_unless_there_is_a_problem() {
    let mut snapshot = cluster();
    snapshot.gaps.insert("hidden".into());
    assert_eq!(checked(&snapshot).0, None);

    snapshot.quorum = Some(Quorum { voters: vec![1, 2, 3], caught_up: vec![1, 2], ..Quorum::default() });
    snapshot.broker_mut(4).failed_dirs.push("/data".into());
    assert_eq!(
        checked(&snapshot),
        (Some(false), vec![Kind::AbsentVoter, Kind::FailedLogDir, Kind::NotAuthorized])
    );
}

fn may_stop(snapshot: &Snapshot, id: i32) -> Option<bool> {
    overall_health(&check(snapshot, &[id].into()))
}

#[test]
fn broker_in_doubt_makes_every_verdict_unknown_except_about_its_own_stop() {
    let doubts: [fn(&mut Snapshot); 4] = [
        |snapshot| _ = snapshot.broker_mut(4).mismatches.insert(Mismatch::Broker(2)),
        |snapshot| snapshot.broker_mut(4).has_lost_controller = true,
        |snapshot| snapshot.broker_mut(4).unreachable_peers.push(Peer::ZooKeeper),
        |snapshot| snapshot.broker_mut(1).unreachable_peers.push(Peer::Broker(4)),
    ];
    for doubt in doubts {
        let mut snapshot = cluster();
        doubt(&mut snapshot);
        assert_eq!(
            (checked(&snapshot).0, may_stop(&snapshot, 3), may_stop(&snapshot, 4)),
            (None, None, Some(true))
        );
    }
}

#[test]
fn no_other_node_may_stop_while_a_broker_cannot_be_asked() {
    for state in [BrokerState::Unreachable("refused".into()), BrokerState::Misadvertised("kafka:9092".into())]
    {
        let mut snapshot = cluster();
        snapshot.broker_mut(4).state = state;
        assert_eq!(
            (checked(&snapshot).0, may_stop(&snapshot, 3), may_stop(&snapshot, 4)),
            (Some(false), None, Some(true))
        );
    }
}

#[test]
fn replica_on_a_full_disk_is_no_spare() {
    let mut snapshot = cluster();
    snapshot.add_dir(1, 0).logs.insert(("t", 0).into(), 1);
    snapshot.add_dir(4, 40);

    assert_eq!(checked(&snapshot), (Some(false), vec![Kind::FullDisk, Kind::LowDisk]));
    assert_eq!((may_stop(&snapshot, 2), may_stop(&snapshot, 1)), (Some(false), Some(true)));
}

#[test]
fn internal_topic_that_needs_more_brokers_is_reported_until_it_exists() {
    let mut snapshot = cluster();
    snapshot.broker_mut(2).internal_factors = INTERNAL_TOPICS.map(|(topic, ..)| (topic, 5)).into();
    assert_eq!(checked(&snapshot), (Some(false), vec![Kind::NoOffsetsTopic, Kind::NoInternalTopic]));

    let snapshot = snapshot.with_topic(OFFSETS_TOPIC, &[[1, 2, 3]]);
    assert_eq!(checked(&snapshot), (Some(true), vec![Kind::NoInternalTopic]));
}

#[test]
fn message_names_a_node_so_that_its_id_does_not_read_as_a_count() {
    let finding = Finding::new(Kind::AbsentBroker, vec!["3".to_owned()]);
    assert_eq!(finding.message, "Brokers that are down: broker 3");
    assert_eq!(finding.subjects, ["3"]);
}

#[test]
fn missing_api_is_a_warning_but_leaves_a_stop_in_doubt() {
    let mut snapshot = cluster();
    snapshot.unsupported.insert(Unsupported::LogDirs);
    assert_eq!(checked(&snapshot), (Some(true), vec![Kind::NotSupported]));
    assert_eq!(may_stop(&snapshot, 3), None);
}

#[test]
fn health_is_unknown_if_no_request_can_reach_the_controller() {
    let mut snapshot = cluster();
    snapshot.unsupported.extend([Unsupported::Quorum, Unsupported::Reassignments]);
    assert_eq!(checked(&snapshot), (None, vec![Kind::NotSupported]));
}

#[test]
fn size_of_a_broker_is_that_of_its_own_logs_or_unknown() {
    let mut snapshot = cluster();
    snapshot.add_dir(1, 500).logs.insert(("t", 0).into(), 100);
    snapshot.add_dir(2, 500).logs.insert(("t", 0).into(), 10);
    snapshot.measure_partitions();
    assert_eq!([1, 2, 3].map(|id| snapshot.brokers[&id].log_bytes()), [Some(100), Some(10), None]);
}
