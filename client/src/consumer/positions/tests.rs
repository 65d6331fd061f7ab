//! The rules for positions and fetches, without a broker.

use super::*;

fn name() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

fn due_requests(positions: &mut Positions, now: Instant) -> Requests {
    positions.due_requests(now, 1000, |_, preferred_replica| {
        let node = Node { id: preferred_replica.unwrap_or(1), host: String::new(), port: 1, rack: None };
        Some(Source {
            node: Arc::new(node),
            is_follower: preferred_replica.is_some(),
            epoch: 3,
            topic: Uuid::from_u128(1),
            is_stale: false,
        })
    })
}

fn fetching(positions: &mut Positions, now: Instant) -> FetchTarget {
    let mut requests = due_requests(positions, now);
    requests.records.pop_first().unwrap().1.1.remove(0)
}

#[test]
fn newly_assigned_partition_looks_up_its_offset_before_fetching() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name()]);
    let requested = due_requests(&mut positions, now).committed.remove(0);
    assert!(due_requests(&mut positions, now).committed.is_empty(), "it is asked once");
    positions.found(&requested, SeekTarget::Lookup(OffsetAt::Earliest));
    let (requested, at) = due_requests(&mut positions, now).list_offsets.remove(0);
    assert_eq!(at, OffsetAt::Earliest);
    positions.found(&requested, SeekTarget::Offset(5));
    assert_eq!(fetching(&mut positions, now).offset, 5);
    assert_eq!(positions.position(&name()), Some(5));
}

#[test]
fn broker_is_not_fetched_from_while_the_limit_of_unread_bytes_is_reached() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name(), TopicPartition::new("orders", 1)]);
    (0..2).for_each(|index| positions.seek(&TopicPartition::new("orders", index), SeekTarget::Offset(0)));
    let targets = due_requests(&mut positions, now).records.pop_first().unwrap().1.1;
    positions.on_response(1);
    targets.iter().for_each(|target| _ = positions.fetched(&target.requested, Some(((10, None), 500))));
    assert!(due_requests(&mut positions, now).records.is_empty());

    positions.passed(&targets[0].requested, (10, None), true);
    assert_eq!(fetching(&mut positions, now).offset, 10);
}

#[test]
fn prefetching_does_not_advance_the_position() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Offset(0));
    let first = fetching(&mut positions, now);
    positions.on_response(1);
    assert!(positions.fetched(&first.requested, Some(((10, None), 100))));
    let second = fetching(&mut positions, now);
    positions.on_response(1);
    assert_eq!((second.offset, positions.position(&name())), (10, Some(0)));
    assert!(positions.fetched(&second.requested, Some(((20, None), 100))));
    assert!(due_requests(&mut positions, now).records.is_empty(), "two answers wait");
    positions.passed(&first.requested, (10, None), true);
    assert_eq!((fetching(&mut positions, now).offset, positions.position(&name())), (20, Some(10)));
}

#[test]
fn response_from_before_a_seek_is_ignored() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Offset(0));
    let old = fetching(&mut positions, now);
    positions.seek(&name(), SeekTarget::Offset(100));
    positions.on_response(1);
    assert!(!positions.fetched(&old.requested, Some(((10, None), 100))));
    assert_eq!(fetching(&mut positions, now).offset, 100);
    positions.assign([]);
    positions.assign([name()]);
    assert!(!positions.is_current(&old.requested));
}

#[test]
fn preferred_read_replica_is_used_until_it_fails() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Offset(0));
    let target = fetching(&mut positions, now);
    positions.on_response(1);
    positions.prefer(&target.requested, Follower::new(2, 0, now, Duration::from_secs(1)));
    assert_eq!(due_requests(&mut positions, now).records.into_keys().collect::<Vec<_>>(), [2]);
    positions.on_response(2);
    positions.failed(&target.requested, now, Duration::ZERO);
    assert_eq!(due_requests(&mut positions, now).records.into_keys().collect::<Vec<_>>(), [1]);
}

#[test]
fn expired_backoff_of_a_paused_partition_schedules_no_wakeup() {
    let (mut positions, now, pause) = (Positions::default(), Instant::now(), Duration::from_secs(1));
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Offset(0));
    let target = fetching(&mut positions, now);
    positions.failed(&target.requested, now, pause);
    assert_eq!(positions.next_retry_at(), Some(now + pause));
    positions.pause(&name(), true);
    due_requests(&mut positions, now + pause);
    assert_eq!(positions.next_retry_at(), None);
}

/// The caller has read up to offset 10, in epoch 2.
fn at_ten(now: Instant) -> Positions {
    let mut positions = Positions::default();
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Offset(0));
    let first = fetching(&mut positions, now);
    assert_eq!(first.last_epoch, NO_EPOCH);
    positions.on_response(1);
    positions.fetched(&first.requested, Some(((10, Some(2)), 100)));
    positions.passed(&first.requested, (10, Some(2)), true);
    positions
}

#[test]
fn fetching_resumes_at_the_diverging_offset_after_truncation() {
    let now = Instant::now();
    for (end, next) in [(6, 6), (15, 10)] {
        let mut positions = at_ten(now);
        let target = fetching(&mut positions, now);
        assert_eq!((target.offset, target.last_epoch), (10, 2));
        positions.on_response(1);
        positions.truncate(&target.requested, end, 1);
        let target = fetching(&mut positions, now);
        assert_eq!((target.offset, target.last_epoch, positions.position(&name())), (next, 1, Some(next)));
    }
}

#[test]
fn committed_epoch_is_sent_unless_it_is_newer_than_the_leader_epoch() {
    for (epoch, sent_epoch) in [(2, 2), (3, 3), (4, NO_EPOCH)] {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        let requested = due_requests(&mut positions, now).committed.remove(0);
        positions.resume(&requested, OffsetAndEpoch { epoch, ..10.into() });
        let target = fetching(&mut positions, now);
        assert_eq!((target.offset, target.last_epoch), (10, sent_epoch));
    }
}

#[test]
fn position_is_not_reused_for_a_recreated_topic() {
    let now = Instant::now();
    let node = Arc::new(Node { id: 1, host: String::new(), port: 1, rack: None });
    let new = |_: &TopicPartition, _| {
        Some(Source {
            node: node.clone(),
            is_follower: false,
            epoch: 0,
            topic: Uuid::from_u128(2),
            is_stale: false,
        })
    };
    let requests = at_ten(now).due_requests(now, 1000, new);
    assert_eq!((requests.replaced.len(), requests.records.len()), (1, 0));
}

#[test]
fn offset_lookup_waits_for_a_leader() {
    let (mut positions, now) = (Positions::default(), Instant::now());
    positions.assign([name()]);
    positions.seek(&name(), SeekTarget::Lookup(OffsetAt::Earliest));
    let requests = positions.due_requests(now, 1000, |_, _| None);
    assert_eq!((requests.list_offsets.len(), requests.lost.len()), (0, 1));
    assert_eq!(due_requests(&mut positions, now).list_offsets.len(), 1);
}

#[test]
fn independent_partitions_fetch_equal_shares_of_the_limit() {
    let mut positions = Positions::default();
    positions.fetch_independently(true);
    positions.assign((0..100).map(|index| TopicPartition::new("orders", index)));
    positions.seek(&name(), SeekTarget::Offset(0));

    let node = Arc::new(Node { id: 1, host: String::new(), port: 1, rack: None });
    let leader = |_: &TopicPartition, _| {
        Some(Source {
            node: node.clone(),
            is_follower: false,
            epoch: 0,
            topic: Uuid::from_u128(1),
            is_stale: false,
        })
    };
    let (_, targets) = &positions.due_requests(Instant::now(), 50_000_000, leader).records[&1];
    assert_eq!(targets[0].max_bytes, 500_000);
}
