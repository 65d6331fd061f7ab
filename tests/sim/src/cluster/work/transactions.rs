//! A transactional producer. It writes to several partitions, commits an offset, and then commits, aborts or crashes.

use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest, GroupId,
    TxnOffsetCommitRequest,
};
use tokio::time::{Instant, sleep, timeout};

use super::consumer;
use super::offsets::{self, Identity};
use super::producer::{FATAL_ERRORS, Session, TRANSACTION_TIMEOUT};
use crate::cluster::client::{Attempt, Client, Coordinator, check, text, topic_name};
use crate::cluster::history;
use crate::cluster::plan::Plan;
use crate::cluster::world::{World, name, now_ms};
use crate::fault::Fault;
use crate::feature::Feature;
use crate::invariants::cluster::offsets::Key;
use crate::invariants::cluster::records::{TransactionId, TransactionState};
use crate::situation::Situation;

/// The transactional id with which the operator checks that transactions work.
pub(in crate::cluster) const AUDITOR: &str = "auditor";

#[derive(Clone, Copy)]
pub(super) struct Transaction {
    pub(super) id: TransactionId,
    began: Instant,
}

impl Transaction {
    /// Whether the coordinator may have aborted it, and fenced its producer.
    fn may_be_aborted(self, world: &World, session: &Session) -> bool {
        self.began.elapsed() >= TRANSACTION_TIMEOUT
            || world.ledger.borrow().may_be_fenced(session.transactional_id.as_deref().unwrap())
    }
}

/// Whether a message can arrive after later ones, or a node can miss that it has been replaced.
fn has_delays(plan: &Plan) -> bool {
    use Fault::{Failovers, FlakyNetwork, Freeze, Partition, SilentConnections, StalledDisk};

    plan.has(Feature::Outage)
        || plan.has_fault(&[Failovers, FlakyNetwork, Freeze, Partition, SilentConnections, StalledDisk])
}

/// With version 1 of the protocol, a late request or marker of one transaction can end the next, as in Apache Kafka
/// (KIP-890). A new epoch for each transaction prevents that.
pub(super) fn needs_new_epochs(plan: &Plan) -> bool {
    !plan.work.has_transactions_v2 && has_delays(plan)
}

pub(super) async fn run(mut client: Client, mut id: String) {
    let world = client.world;
    let mut session = Session::begin(&mut client, Some(&id)).await;
    while world.is_working() {
        let (transaction, mut zombie) = (begin(&client), session.clone());
        let result = transact(&mut client, &mut session, &mut zombie, transaction).await;
        world.ledger.borrow_mut().abandon_transaction(transaction.id);

        let has_zombie = world.plan.has(Feature::Zombies) && client.misbehaves(3);
        if result == Ok(true) {
            if has_zombie {
                write_too_late(&mut client, &mut zombie).await;
            }
            if needs_new_epochs(world.plan) || (has_zombie && !world.plan.work.has_transactions_v2) {
                session = session.renew(&mut client).await;
            }
        } else if result == Ok(false) && client.random.one_in(4) {
            // Nobody uses the old id again, so its transaction has to time out.
            id.push('x');
            session = Session::begin(&mut client, Some(&id)).await;
        } else if has_zombie {
            // This also ends the transaction that the old session has left open.
            let successor = Session::begin(&mut client, Some(&id)).await;
            let mut zombie = std::mem::replace(&mut session, successor);
            write_too_late(&mut client, &mut zombie).await;
            if result == Ok(false) {
                commit_too_late(&mut client, &zombie).await;
            }
        } else {
            session = session.renew(&mut client).await;
        }
        client.pause().await;
    }
}

/// Runs transactions until one has been committed.
pub(in crate::cluster) async fn commit_one(client: &mut Client) {
    loop {
        let mut session = Session::begin(client, Some(AUDITOR)).await;
        let (transaction, partition) = (begin(client), client.random.index(client.world.partitions.len()));
        if write(client, &mut session, partition, transaction).await.is_ok()
            && end(client, &mut session, transaction, true).await.is_ok()
        {
            return;
        }
        client.world.ledger.borrow_mut().abandon_transaction(transaction.id);

        // The fatal error may have come from an isolated former leader, so the next producer fetches new metadata.
        client.back_off().await;
    }
}

pub(super) fn begin(client: &Client) -> Transaction {
    Transaction { id: client.world.ledger.borrow_mut().begin_transaction(), began: Instant::now() }
}

/// Returns false if the producer has crashed. `zombie` becomes the session as it was just before the transaction ended.
async fn transact(
    client: &mut Client,
    session: &mut Session,
    zombie: &mut Session,
    transaction: Transaction,
) -> Attempt<bool> {
    let (world, has_zombies) = (client.world, client.world.plan.has(Feature::Zombies));
    for _ in 0..client.random.within(1..=3) {
        let partition = client.random.index(world.partitions.len());
        write(client, session, partition, transaction).await?;
        if world.plan.has(Feature::Lookups) && client.random.one_in(3) {
            check_unstable(client, session, partition, transaction).await;
        }

        if has_zombies && client.misbehaves(25) {
            sleep(TRANSACTION_TIMEOUT + client.random.millis(0..=1_500)).await;
        } else if client.random.one_in(3) {
            client.pause().await;
        }
    }

    let mut key = None;
    if world.plan.has(Feature::OffsetCommits) && client.random.one_in(2) {
        let key = key.insert(world.offsets.borrow_mut().next_key(session.transactional_id.as_ref().unwrap()));
        commit_offset(client, session, transaction, key).await?;
    }
    if client.misbehaves(if has_zombies { 6 } else { 15 }) {
        return Ok(false);
    }

    zombie.clone_from(session);
    let commits = !client.random.one_in(3);
    if !commits && has_zombies && world.plan.work.has_transactions_v2 {
        write_without_waiting(client, session, transaction).await;
    }
    end(client, session, transaction, commits).await?;

    // The marker may not have reached the group coordinator yet. A fetch that fails is no violation.
    if let Some(key) = key {
        let _ = offsets::verify(client, &key).await;
    }
    Ok(true)
}

pub(super) async fn write(
    client: &mut Client,
    session: &mut Session,
    partition: usize,
    transaction: Transaction,
) -> Attempt<()> {
    if !client.world.plan.work.has_transactions_v2 {
        retry(client, async |client| add_partition(client, session, partition).await).await?;
    }
    let batch = session.batch(client, partition, Some(transaction.id));
    loop {
        let result = session.deliver(client, partition, vec![batch.clone()]).await;
        let name = name(client.world.partition(partition));
        if result.is_ok()
            || transaction.may_be_aborted(client.world, session)
            || client.world.ledger.borrow().may_forget_producers(&name)
        {
            return result;
        }

        // Only a leader or coordinator that has been replaced without noticing may refuse the batch. That needs a delay.
        assert!(
            has_delays(client.world.plan) || transaction.began.elapsed() < TRANSACTION_TIMEOUT * 5 / 6,
            "{name} refuses the open transaction of {} with {result:?}",
            session.transactional_id.as_deref().unwrap()
        );
        client.back_off().await;
    }
}

/// The last stable offset must not pass an open transaction.
async fn check_unstable(client: &mut Client, session: &Session, partition: usize, transaction: Transaction) {
    let (world, own) = (client.world, client.world.partition(partition));
    let Ok(stable) = consumer::last_stable_offset(client, own).await else { return };

    let first = world.ledger.borrow().first_offset(transaction.id, partition, now_ms());
    if let Some(first) = first.filter(|_| !transaction.may_be_aborted(world, session)) {
        assert!(
            stable <= first,
            "{} is stable up to {stable}, but a transaction is open at offset {first}",
            name(own)
        );
    }
}

/// The batch races with the end of its transaction.
async fn write_without_waiting(client: &mut Client, session: &mut Session, transaction: Transaction) {
    let partition = client.random.index(client.world.partitions.len());
    let (mut batches, session) =
        (vec![session.batch(client, partition, Some(transaction.id))], session.clone());

    let mut sender = Client::new(client.world);
    let sending =
        tokio::task::spawn_local(
            async move { session.try_deliver(&mut sender, partition, &mut batches).await },
        );
    let head_start = Duration::from_micros(client.random.within(0..=2 * client.world.plan.system.packet_us));
    let _ = timeout(head_start, sending).await;
}

/// Writes after the transaction has ended. The records must never be shown, and must not leave a transaction hanging.
async fn write_too_late(client: &mut Client, zombie: &mut Session) {
    let (transaction, partition) = (begin(client), client.random.index(client.world.partitions.len()));
    client.world.ledger.borrow_mut().abandon_transaction(transaction.id);

    // Until the marker arrives, a partition takes the batch as a part of the ending transaction.
    if retry(client, async |client| await_markers(client, zombie).await).await.is_ok() {
        let mut batches = vec![zombie.batch(client, partition, Some(transaction.id))];
        let _ = zombie.try_deliver(client, partition, &mut batches).await;
    }
}

async fn await_markers(client: &mut Client, session: &Session) -> Attempt<()> {
    Session::confirm_coordinator(client).await?;
    let request = DescribeTransactionsRequest::default()
        .with_transactional_ids(Vec::from_iter(session.transactional_id.clone()));
    let coordinator = client.coordinator(Coordinator::Transaction).await?;
    let state = client.call(coordinator, 0, &request).await?.transaction_states.remove(0);

    match check(state.error_code) {
        Ok(()) if state.transaction_state.starts_with("Prepare") => Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        Err(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => Ok(()),
        result => result,
    }
}

async fn commit_too_late(client: &mut Client, zombie: &Session) {
    if Session::confirm_coordinator(client).await.is_ok() {
        let is_refused = try_end(client, zombie, true).await.is_err();
        let id = zombie.transactional_id.as_deref().unwrap();
        assert!(is_refused || !client.world.is_lossless(), "a fenced producer of {id} can commit");
    }
}

async fn retry<T>(
    client: &mut Client,
    mut request: impl AsyncFnMut(&mut Client) -> Attempt<T>,
) -> Attempt<T> {
    loop {
        match request(client).await {
            Err(error) if !FATAL_ERRORS.contains(&error) => client.back_off().await,
            result => return result,
        }
    }
}

async fn add_partition(client: &mut Client, session: &Session, partition: usize) -> Attempt<()> {
    let (topic, index) = client.world.partition(partition);
    let topic = AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(vec![index]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(session.transactional_id.clone().unwrap())
        .with_v3_and_below_producer_id(session.id.into())
        .with_v3_and_below_producer_epoch(session.epoch)
        .with_v3_and_below_topics(vec![topic]);

    let coordinator = client.coordinator(Coordinator::Transaction).await?;
    let response = client.call(coordinator, 3, &request).await?;
    check(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
}

async fn commit_offset(
    client: &mut Client,
    session: &Session,
    transaction: Transaction,
    key: &Key,
) -> Attempt<()> {
    let (offset, mut attempts) = (client.world.offsets.borrow_mut().send(key, Some(transaction.id)), 0);
    retry(client, async |client| {
        attempts += 1;
        try_commit_offset(client, session, &Identity::default(), key, offset).await
    })
    .await?;

    // The later commit wins, although the transaction ends after it. Whether it succeeds is in the ledger.
    if attempts == 1 && client.random.one_in(4) {
        let _ = offsets::commit_once(client, key).await;
    }
    if client.random.one_in(2) {
        client.pause().await;
    }
    Ok(())
}

pub(super) async fn try_commit_offset(
    client: &mut Client,
    session: &Session,
    identity: &Identity,
    (name, index): &Key,
    offset: i64,
) -> Attempt<()> {
    let (transactional_id, group) = (session.transactional_id.clone().unwrap(), GroupId(text(name)));
    let is_v2 = client.world.plan.work.has_transactions_v2;
    if !is_v2 {
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(transactional_id.clone())
            .with_producer_id(session.id.into())
            .with_producer_epoch(session.epoch)
            .with_group_id(group.clone());
        let coordinator = client.coordinator(Coordinator::Transaction).await?;
        check(client.call(coordinator, 3, &request).await?.error_code)?;
    }

    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(topic_name(client.world.plan.topics[0].name))
        .with_partitions(vec![
            TxnOffsetCommitRequestPartition::default()
                .with_partition_index(*index)
                .with_committed_offset(offset),
        ]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(transactional_id)
        .with_group_id(group)
        .with_member_id(identity.member_id.clone())
        .with_group_instance_id(identity.instance_id.clone())
        .with_generation_id_or_member_epoch(identity.epoch)
        .with_producer_id(session.id.into())
        .with_producer_epoch(session.epoch)
        .with_topics(vec![topic]);
    let coordinator = client.coordinator(Coordinator::Group).await?;
    let response = client.call(coordinator, if is_v2 { 5 } else { 3 }, &request).await;
    let result = response.and_then(|response| check(response.topics[0].partitions[0].error_code));
    history::response(
        name,
        format_args!(
            "{identity} commits {offset} to partition {index} on broker {coordinator} in a transaction: {result:?}"
        ),
    );
    result
}

pub(super) async fn end(
    client: &mut Client,
    session: &mut Session,
    transaction: Transaction,
    commits: bool,
) -> Attempt<()> {
    let ledger = client.world.ledger;
    let request = if commits { TransactionState::Committing } else { TransactionState::Aborted };
    ledger.borrow_mut().set_transaction(transaction.id, request);

    // Sometimes act as if the response had been lost.
    let mut next = (session.id, session.epoch);
    for _ in 0..client.random.pick(&[1, 1, 1, 2]) {
        next = retry(client, async |client| end_unless_fenced(client, session, transaction, commits).await)
            .await?;
        let outcome = if commits { TransactionState::Committed } else { TransactionState::Aborted };
        ledger.borrow_mut().set_transaction(transaction.id, outcome);
    }

    if client.world.plan.work.has_transactions_v2 {
        (session.id, session.epoch) = next;
        session.sequences.clear();
    }
    Ok(())
}

/// A fatal error needs a reason: a timeout, another producer, or a coordinator that has been replaced.
async fn end_unless_fenced(
    client: &mut Client,
    session: &Session,
    transaction: Transaction,
    commits: bool,
) -> Attempt<(i64, i16)> {
    let is_fatal = |result: &Attempt<_>| result.is_err_and(|error| FATAL_ERRORS.contains(&error));
    let result = try_end(client, session, commits).await;
    if !is_fatal(&result) {
        return result;
    }

    Session::confirm_coordinator(client).await?;
    let (result, id) =
        (try_end(client, session, commits).await, session.transactional_id.as_deref().unwrap());
    let has_reason = transaction.may_be_aborted(client.world, session);
    assert!(!is_fatal(&result) || has_reason, "the only producer of {id} gets {result:?} within its timeout");
    result
}

/// Returns the producer id and epoch for the next transaction.
async fn try_end(client: &mut Client, session: &Session, commits: bool) -> Attempt<(i64, i16)> {
    let id = session.transactional_id.clone().unwrap();
    let request = EndTxnRequest::default()
        .with_transactional_id(id.clone())
        .with_producer_id(session.id.into())
        .with_producer_epoch(session.epoch)
        .with_committed(commits);

    let coordinator = client.coordinator(Coordinator::Transaction).await?;
    let version = if client.world.plan.work.has_transactions_v2 { 5 } else { 3 };
    let response = client.call(coordinator, version, &request).await;
    let result =
        response.and_then(|own| check(own.error_code).map(|()| (own.producer_id.0, own.producer_epoch)));

    let action = if commits { "commits" } else { "aborts" };
    history::response(
        &id,
        format_args!("{}:{} {action} on broker {coordinator}: {result:?}", session.id, session.epoch),
    );
    if result == Err(ErrorCode::PRODUCER_FENCED) {
        client.observe(Situation::ProducerFenced, coordinator);
    }
    result
}
