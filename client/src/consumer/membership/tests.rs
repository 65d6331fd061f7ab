//! Tests the classic member's state machine against a model of the coordinator.

use super::*;

fn settings(assignor: Assignor) -> Settings {
    Settings {
        assignors: vec![assignor],
        heartbeat_interval: Duration::from_secs(3),
        max_poll_interval: Duration::from_secs(300),
        recount_interval: Duration::from_secs(600),
    }
}

fn named(id: &str, generation: i32) -> Credentials {
    Credentials { member_id: id.to_owned(), generation }
}

fn to(topics: &[&str]) -> Subscription {
    Subscription::Topics(topics.iter().map(|topic| (*topic).to_owned()).collect())
}

fn partitions(indexes: std::ops::Range<i32>) -> BTreeSet<TopicPartition> {
    indexes.map(|index| TopicPartition::new("orders", index)).collect()
}

/// A member that leads a group with two partitions and reads both.
fn stable(assignor: Assignor, now: Instant) -> Membership {
    let mut member = Membership::new(settings(assignor), now);
    member.subscribe(to(&["orders"]));
    assert_eq!(member.next(now), Step::Join);
    member.joined(ErrorCode::MEMBER_ID_REQUIRED, named("a", -1), "", Vec::new()).unwrap();
    assert_eq!((member.next(now), &*member.credentials.member_id), (Step::Join, "a"));
    let me = Member { id: "a".to_owned(), topics: member.topics().clone(), ..Member::default() };
    member.joined(ErrorCode::NONE, named("a", 1), assignor.name(), vec![me]).unwrap();
    assert_eq!(member.next(now), Step::Count(member.topics().clone()));
    member.counted(BTreeMap::from([("orders".to_owned(), 2)]), now);
    assert_eq!(member.next(now), Step::Sync(BTreeMap::from([("a".to_owned(), partitions(0..2))])));
    member.synced(ErrorCode::NONE, partitions(0..2), now).unwrap();
    assert_eq!(member.next(now), Step::Assign(partitions(0..2)));
    member
}

#[test]
fn eager_member_revokes_all_partitions_before_it_rejoins() {
    let now = Instant::now();
    let mut member = stable(Assignor::Range, now);
    let beat = now + Duration::from_secs(3);
    assert_eq!((member.next(now), member.next(beat)), (Step::Wait(Some(beat)), Step::Heartbeat));
    member.beaten(ErrorCode::REBALANCE_IN_PROGRESS).unwrap();
    assert_eq!(member.next(beat), Step::Release(partitions(0..2), Release::InOrder));
    assert!(matches!(member.next(beat), Step::Wait(_)), "it waits for the consumer");
    assert_eq!(member.next(beat + Duration::from_secs(3)), Step::Heartbeat, "and stays a member");
    member.released();
    assert_eq!(member.next(beat), Step::Join);
}

#[test]
fn cooperative_member_revokes_only_reassigned_partitions() {
    let now = Instant::now();
    let mut member = stable(Assignor::CooperativeSticky, now);
    member.beaten(ErrorCode::REBALANCE_IN_PROGRESS).unwrap();
    assert_eq!(member.next(now), Step::Join);
    member.joined(ErrorCode::NONE, named("a", 2), "cooperative-sticky", Vec::new()).unwrap();
    assert_eq!(member.next(now), Step::Sync(Assignment::new()));
    member.synced(ErrorCode::NONE, partitions(0..1), now).unwrap();
    assert_eq!(member.next(now), Step::Release(partitions(1..2), Release::InOrder));
    member.released();
    assert_eq!((member.next(now), member.owned()), (Step::Join, &partitions(0..1)));
}

#[test]
fn member_leaves_after_max_poll_interval_and_rejoins_on_the_next_poll() {
    let now = Instant::now();
    let mut member = stable(Assignor::Range, now);
    let late = now + Duration::from_secs(300);
    assert_eq!(member.next(late), Step::Leave);
    member.left();
    assert_eq!(member.next(late), Step::Release(partitions(0..2), Release::Lost));
    assert_eq!(member.next(late), Step::Wait(None));
    member.released();
    assert_eq!(member.next(late), Step::Wait(None));
    member.polled(late + Duration::from_secs(1));
    assert_eq!(member.next(late + Duration::from_secs(1)), Step::Join);
}

#[test]
fn member_loses_its_partitions_on_unknown_member_id_or_illegal_generation() {
    let now = Instant::now();
    for code in [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::ILLEGAL_GENERATION] {
        let mut member = stable(Assignor::CooperativeSticky, now);
        member.beaten(code).unwrap();
        assert_eq!(member.next(now), Step::Release(partitions(0..2), Release::Lost));
        member.released();
        assert_eq!(member.next(now), Step::Join);
    }
    assert_eq!(
        stable(Assignor::Range, now).beaten(ErrorCode::FENCED_INSTANCE_ID),
        Err(ErrorCode::FENCED_INSTANCE_ID)
    );
}

#[test]
fn group_leader_rejoins_when_partitions_are_added() {
    let now = Instant::now();
    let mut member = stable(Assignor::CooperativeSticky, now);
    let mut later = now;
    let step = loop {
        later += Duration::from_secs(100);
        member.polled(later);
        match member.next(later) {
            Step::Heartbeat | Step::Wait(_) => {}
            step => break step,
        }
        if let step @ Step::Count(_) = member.next(later) {
            break step;
        }
    };
    assert!(matches!(step, Step::Count(_)) && later >= now + Duration::from_secs(600));
    member.counted(BTreeMap::from([("orders".to_owned(), 3)]), later);
    assert_eq!(member.next(later), Step::Join);
}

#[test]
fn member_leaves_the_group_when_its_subscription_becomes_empty() {
    let now = Instant::now();
    let mut member = stable(Assignor::CooperativeSticky, now);
    member.subscribe(to(&[]));
    assert_eq!(member.next(now), Step::Release(partitions(0..2), Release::InOrder));
    member.released();
    assert_eq!(member.next(now), Step::Leave);
    member.left();
    assert_eq!(member.next(now), Step::Wait(None));
}

#[test]
fn pattern_subscription_discovers_new_topics() {
    let (now, age) = (Instant::now(), Duration::from_secs(600));
    let mut member = Membership::new(settings(Assignor::CooperativeSticky), now);
    member.subscribe(Subscription::Pattern(Pattern::new("orders-.*").unwrap()));
    assert_eq!(member.next(now), Step::List);
    member.listed(vec!["payments".to_owned()]);
    assert_eq!(member.next(now), Step::Wait(Some(now + age)), "it joins when there is something to read");
    member.polled(now + age);
    assert_eq!(member.next(now + age), Step::List);
    member.listed(vec!["payments".to_owned(), "orders-eu".to_owned()]);
    assert_eq!(member.next(now + age), Step::Join);
    assert!(member.topics().iter().eq(["orders-eu"]));
}

#[test]
fn member_stops_refreshing_its_pattern_subscription_after_max_poll_interval() {
    let now = Instant::now();
    let mut member = stable(Assignor::Range, now);
    member.subscribe(Subscription::Pattern(Pattern::new("orders").unwrap()));
    let late = now + Duration::from_secs(300);
    assert_eq!(member.next(late), Step::Leave);
    member.left();
    assert_eq!(member.next(late), Step::Release(partitions(0..2), Release::Lost));
    member.released();
    assert_eq!(member.next(late), Step::Wait(None));
}

#[test]
fn group_leader_checks_for_missing_topics_at_every_heartbeat() {
    let now = Instant::now();
    let mut member = stable(Assignor::CooperativeSticky, now);
    let me = Member { id: "a".to_owned(), topics: member.topics().clone(), ..Member::default() };
    let other = Member { id: "b".to_owned(), topics: ["later".to_owned()].into(), ..Member::default() };
    member.joined(ErrorCode::NONE, named("a", 2), "cooperative-sticky", vec![me, other]).unwrap();
    let mut counts = BTreeMap::from([("orders".to_owned(), 2)]);
    member.counted(counts.clone(), now);
    member.synced(ErrorCode::NONE, partitions(0..2), now).unwrap();
    assert_eq!(member.next(now), Step::Assign(partitions(0..2)));
    for beat in 1..=2 {
        let later = now + Duration::from_secs(3 * beat);
        assert_eq!(member.next(later), Step::Heartbeat);
        assert_eq!(member.next(later), Step::Count(["later".to_owned(), "orders".to_owned()].into()));
        member.counted(counts.clone(), later);
        counts.insert("later".to_owned(), 1);
    }
    assert_eq!(member.next(now + Duration::from_secs(6)), Step::Join);
}

#[test]
fn one_poll_is_enough_to_rejoin_after_max_poll_interval_was_exceeded() {
    let now = Instant::now();
    let mut member = stable(Assignor::Range, now);
    let late = now + Duration::from_secs(300);
    assert_eq!(member.next(late), Step::Leave);
    member.left();
    assert_eq!(member.next(late), Step::Release(partitions(0..2), Release::Lost));
    // The consumer lets go during this poll. Later ones do not wake the task.
    member.polled(late);
    member.released();
    assert_eq!(member.next(late), Step::Join);
}
