//! The rules of a consumer's state, without a broker.

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::messages::{BrokerId, MetadataResponse};

use super::*;
use crate::consumer::membership::{Credentials, Release};
use crate::text::topic_name;

fn name() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

fn effects(state: &mut State) -> Vec<Effect> {
    state.effects(Instant::now).collect()
}

fn join(state: &mut State, generation: i32) {
    state.identify(Credentials { member_id: format!("member-{generation}"), generation });
    state.hear(GroupEvent::Assign([name()].into()));
}

/// Broker 1 leads, and broker 2 is known too.
fn learn_leader(client: &Client) {
    let partition = MetadataResponsePartition::default().with_leader_id(BrokerId(1));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(topic_name("orders")))
        .with_partitions(vec![partition]);
    let brokers = [1, 2].map(|id| MetadataResponseBroker::default().with_node_id(BrokerId(id)));
    let response = MetadataResponse::default().with_brokers(brokers.into()).with_topics(vec![topic]);
    client.metadata().learn(&response, Instant::now());
}

/// A member that has fetched the offsets 0 to 2, and has received the first.
fn reading() -> State {
    let client = Client::builder().bootstrap_servers("localhost:1").group_id("billing").build().unwrap();
    let mut state = State::new(client.clone(), Instant::now());
    state.subscribe(Subscription::Topics(["orders".to_owned()].into())).unwrap();
    join(&mut state, 1);
    assert!(state.between_records().unwrap().is_none());

    learn_leader(&client);
    state.positions.seek(&name(), SeekTarget::Offset(0));
    let Some(Effect::Fetch(node, targets)) = effects(&mut state).pop() else { panic!("no fetch") };

    let mut batch = BatchBuilder::new(0);
    (0..3).for_each(|_| _ = batch.push_pair(0, None, Some(b"value")));
    let part = PartitionData::default().with_records(Some(Bytes::from(batch.build().to_vec())));
    state.fetched(&node, targets, Ok(&mut [Some(part)]), Instant::now());
    assert_eq!(receive(&mut state), Some(0));
    effects(&mut state);
    state
}

fn receive(state: &mut State) -> Option<i64> {
    let mut buffered = state.between_records().unwrap()?;
    let record = buffered.next();
    state.put_back(buffered);
    record.map(|record| record.offset)
}

fn callback(state: &mut State) -> Option<Callback> {
    effects(state).into_iter().find_map(|effect| match effect {
        Effect::Run(Job::Rebalance(callback)) => Some(callback),
        _ => None,
    })
}

fn commit(state: &mut State) -> Commit {
    let offsets = state.confirmed_offsets();
    state.commit(offsets, state.tenure(), None);
    let Some(Effect::Commit(commit)) = effects(state).pop() else { panic!("no commit") };
    commit
}

#[test]
fn revocation_waits_for_the_record_in_progress_but_not_for_the_backlog() {
    let mut state = reading();
    state.hear(GroupEvent::Release([name()].into(), Release::InOrder));
    assert!(callback(&mut state).is_none());

    assert_eq!(receive(&mut state), None);
    let callback = callback(&mut state).unwrap();
    assert_eq!((callback.event, callback.to_commit[&name()].offset), (RebalanceEvent::Revoked, 1));
}

#[test]
fn revocation_becomes_a_loss_if_the_member_is_expelled_before_the_application_sees_it() {
    let mut state = reading();
    state.hear(GroupEvent::Release([name()].into(), Release::InOrder));
    state.identify(Credentials::none());
    join(&mut state, 3);

    assert_eq!(receive(&mut state), None);
    let callback = callback(&mut state).unwrap();
    assert_eq!((callback.event, callback.to_commit.len()), (RebalanceEvent::Lost, 0));
}

#[test]
fn expelled_member_returns_no_record_and_commits_nothing_even_after_it_has_rejoined() {
    let mut state = reading();
    state.expel();
    state.identify(Credentials { member_id: "new".to_owned(), generation: 3 });

    assert_eq!(receive(&mut state), None);
    assert_eq!(state.credentials().generation, 1);
    assert!(state.check_transaction(&[(name(), 1)].into()).is_err());
    let commit = commit(&mut state);
    assert!(matches!(state.authorize(&commit), Err(Error::NotAssigned(_))));
}

#[test]
fn commit_follows_the_generation_until_its_partition_is_handed_over() {
    let mut state = reading();
    let commit = commit(&mut state);
    state.identify(Credentials { member_id: "member-1".to_owned(), generation: 2 });
    assert_eq!(state.authorize(&commit).unwrap().generation, 2);

    state.hear(GroupEvent::Release([name()].into(), Release::InOrder));
    receive(&mut state);
    state.released(&[name()].into(), true);
    assert!(state.authorize(&commit).is_err());
}

/// The requests for offsets or records that are due at `now`, once the metadata is up to date.
fn requests(state: &mut State, now: Instant) -> Vec<Effect> {
    learn_leader(&state.client);
    state.tick(now);
    let _ = state.between_records();
    let is_request = |effect: &Effect| matches!(effect, Effect::Fetch(..) | Effect::Run(Job::ListOffsets(_)));
    state.effects(|| now).filter(is_request).collect()
}

fn fetch(state: &mut State, now: Instant) -> (Arc<Node>, Vec<FetchTarget>) {
    let Some(Effect::Fetch(node, targets)) = requests(state, now).pop() else { panic!("no fetch") };
    (node, targets)
}

fn redirect(broker: i32) -> PartitionData {
    PartitionData::default().with_preferred_read_replica(BrokerId(broker))
}

/// A consumer with a fetch in flight at this broker.
fn fetching_from(broker: i32, now: Instant) -> (State, Arc<Node>, Vec<FetchTarget>) {
    let mut state = State::new(Client::builder().bootstrap_servers("localhost:1").build().unwrap(), now);
    state.assign(vec![name()]);
    state.seek(name(), SeekTarget::Offset(5)).unwrap();

    let (mut node, mut targets) = fetch(&mut state, now);
    if broker != node.id {
        state.fetched(&node, targets, Ok(&mut [Some(redirect(broker))]), now);
        (node, targets) = fetch(&mut state, now);
    }
    assert_eq!(node.id, broker);
    (state, node, targets)
}

#[test]
fn every_response_that_a_consumer_cannot_use_is_followed_by_a_backoff() {
    let now = Instant::now();
    let errors =
        (-1..140).filter(|code| *code != 0).map(|code| PartitionData::default().with_error_code(code));
    let diverged =
        PartitionData::default().with_diverging_epoch(EpochEndOffset::default().with_end_offset(5));

    for part in errors.chain([diverged, redirect(9)]) {
        for broker in [1, 2] {
            let (mut state, node, targets) = fetching_from(broker, now);
            state.fetched(&node, targets, Ok(&mut [Some(part.clone())]), now);
            assert!(requests(&mut state, now).is_empty(), "broker {broker}: {part:?}");

            let later = now + state.client.config().retry_backoff_max;
            assert_eq!(requests(&mut state, later).len(), 1, "broker {broker}: {part:?}");
        }
    }
}

#[test]
fn leader_is_asked_without_the_rack_for_a_while_after_its_follower_has_failed() {
    let now = Instant::now();
    let failure = PartitionData::default().with_error_code(ErrorCode::UNKNOWN_SERVER_ERROR.0);
    for (broker, part) in [(1, redirect(9)), (2, failure), (2, redirect(1))] {
        let (mut state, node, targets) = fetching_from(broker, now);
        state.fetched(&node, targets, Ok(&mut [Some(part)]), now);
        assert!(state.between_records().is_ok());

        for (seconds, has_rack) in [(1, false), (60, true)] {
            let later = now + std::time::Duration::from_secs(seconds);
            let (node, targets) = fetch(&mut state, later);
            assert_eq!((node.id, targets[0].has_rack), (1, has_rack));
            state.fetched(&node, targets, Ok(&mut [None]), later);
        }
    }
}

#[test]
fn late_response_of_a_silent_broker_counts_only_if_no_other_has_been_asked() {
    let now = Instant::now();
    for (broker, has_moved) in [(1, false), (2, true)] {
        let (mut state, node, targets) = fetching_from(broker, now);
        state.broker_is_silent(&node, &targets, now);
        assert_eq!(requests(&mut state, now).len(), usize::from(has_moved));

        let mut batch = BatchBuilder::new(5);
        batch.push_pair(0, None, Some(b"value"));
        let part = PartitionData::default().with_records(Some(Bytes::from(batch.build().to_vec())));
        state.fetched(&node, targets, Ok(&mut [Some(part)]), now);
        assert_eq!(receive(&mut state), (!has_moved).then_some(5));
    }
}

#[test]
fn pause_keeps_the_fetched_records() {
    let mut state = reading();
    state.pause(name(), true).unwrap();
    assert_eq!(receive(&mut state), None);

    state.pause(name(), false).unwrap();
    assert_eq!(receive(&mut state), Some(1));
}

#[test]
fn new_subscription_stops_the_old_topic_at_once() {
    let mut state = reading();
    state.subscribe(Subscription::Topics(["payments".to_owned()].into())).unwrap();
    assert_eq!((receive(&mut state), state.position(&name())), (None, Some(1)));
}

#[test]
fn lasting_error_is_queued_only_once() {
    let mut state = reading();
    (0..3).for_each(|_| state.report(None, Error::missing(ErrorCode::GROUP_AUTHORIZATION_FAILED, "denied")));
    assert!(state.between_records().is_err());
    assert_eq!(receive(&mut state), Some(1));
}

#[test]
fn manual_assignment_after_a_subscription_commits_without_a_generation() {
    let mut state = reading();
    state.assign(vec![name()]);

    assert_eq!(state.credentials().generation, -1);
    assert!(state.check_transaction(&[(name(), 1)].into()).is_ok());
}

#[test]
fn partitions_that_were_prepared_for_an_ended_subscription_are_revoked() {
    let mut state = reading();
    state.assign(Vec::new());
    effects(&mut state);

    state.prepared([name()].into(), [].into());
    let callback = callback(&mut state).unwrap();
    assert_eq!((callback.event, callback.partitions), (RebalanceEvent::Revoked, [name()].into()));
}

#[test]
fn transactional_id_ends_auto_commit_except_in_the_console_tools() {
    for (mut config, has_auto_commit) in
        [(crate::Config::default(), false), (crate::Config::like_java(), true)]
    {
        config.set_all([("bootstrap.servers", "localhost:1"), ("group.id", "g"), ("transactional.id", "t")]);
        let state = State::new(Client::new(config).unwrap(), Instant::now());
        assert_eq!(state.has_auto_commit(), has_auto_commit);
    }
}

#[test]
fn unchanged_offset_is_committed_again_after_a_while_only_with_a_manual_assignment() {
    for is_manual in [false, true] {
        let mut state = reading();
        if is_manual {
            state.assign(vec![name()]);
        }
        let commit = commit(&mut state);
        state.committed(&commit);

        state.tick(Instant::now() + std::time::Duration::from_secs(3600));
        assert_eq!(state.processed_offsets().len(), usize::from(is_manual));
    }
}
