//! A transactional producer. It writes to several partitions, commits an offset, and then commits, aborts or crashes.

use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, TxnOffsetCommitRequest,
};

use super::producer::{FATAL_ERRORS, Session};
use crate::cluster::client::{Attempt, Client, Coordinator, check, text, topic_name};
use crate::cluster::history;
use crate::fault::Fault;
use crate::invariants::cluster::records::{TransactionId, TransactionState};

pub(super) async fn run(mut client: Client, number: usize) {
    let (world, name) = (client.world, format!("processor-{number}"));

    // With version 1 of the protocol, a late request or marker of one transaction can end the next, as in Apache Kafka
    // (KIP-890). A new epoch for each transaction prevents that.
    let is_delay = |fault: &Fault| matches!(fault, Fault::Freeze | Fault::Partition | Fault::StalledDisk);
    let may_be_late = !world.plan.work.has_transactions_v2 && world.plan.faults.iter().any(is_delay);

    loop {
        // This also ends the transaction that the last session has left open.
        let mut session = Session::begin(&mut client, Some(&name)).await;
        if !world.is_working.get() {
            return;
        }

        while world.is_working.get() {
            let transaction = world.ledger.borrow_mut().begin_transaction();
            let result = transact(&mut client, &mut session, &name, transaction).await;
            history::trace(format_args!(
                "  transaction {transaction} of producer {}: {result:?}",
                session.id
            ));
            world.ledger.borrow_mut().abandon_transaction(transaction);
            client.pause().await;

            if !matches!(result, Ok(Some(_))) || may_be_late {
                break;
            }
        }
    }
}

/// Runs transactions until one has been committed.
pub(in crate::cluster) async fn commit_one(client: &mut Client) {
    let (ledger, name) = (client.world.ledger, "auditor");
    loop {
        let mut session = Session::begin(client, Some(name)).await;
        let transaction = ledger.borrow_mut().begin_transaction();
        let result = transact(client, &mut session, name, transaction).await;
        ledger.borrow_mut().abandon_transaction(transaction);
        if result == Ok(Some(TransactionState::Committed)) {
            return;
        }
    }
}

/// Returns how the transaction has ended, or `None` if the producer has crashed.
async fn transact(
    client: &mut Client,
    session: &mut Session,
    name: &str,
    transaction: TransactionId,
) -> Attempt<Option<TransactionState>> {
    let (world, is_v2) = (client.world, client.world.plan.work.has_transactions_v2);
    for _ in 0..client.random.within(1..=3) {
        let partition = client.random.index(world.partitions.len());
        if !is_v2 {
            retry(client, async |client| add_partition(client, session, partition).await).await?;
        }
        let batch = session.batch(client, partition, Some(transaction));
        session.deliver(client, partition, vec![batch]).await?;
        if client.random.one_in(3) {
            client.pause().await;
        }
    }

    if world.plan.work.has_offset_commits && client.random.one_in(2) {
        let (group, offset) = world.offsets.borrow_mut().send(name, Some(transaction));
        retry(client, async |client| commit_offset(client, session, &group, offset).await).await?;
    }
    if client.random.one_in(15) {
        return Ok(None);
    }

    let commits = !client.random.one_in(3);
    let request = if commits { TransactionState::Committing } else { TransactionState::Aborted };
    world.ledger.borrow_mut().set_transaction(transaction, request);
    retry(client, async |client| end(client, session, commits).await).await?;

    let outcome = if commits { TransactionState::Committed } else { TransactionState::Aborted };
    world.ledger.borrow_mut().set_transaction(transaction, outcome);
    Ok(Some(outcome))
}

async fn retry(client: &mut Client, mut request: impl AsyncFnMut(&mut Client) -> Attempt<()>) -> Attempt<()> {
    loop {
        match request(client).await {
            Err(error) if !FATAL_ERRORS.contains(&error) => client.back_off().await,
            result => return result,
        }
    }
}

async fn add_partition(client: &mut Client, session: &Session, partition: usize) -> Attempt<()> {
    let (topic, index) = client.world.partitions[partition];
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

async fn commit_offset(client: &mut Client, session: &Session, group: &str, offset: i64) -> Attempt<()> {
    let (transactional_id, group) = (session.transactional_id.clone().unwrap(), GroupId(text(group)));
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
        .with_partitions(vec![TxnOffsetCommitRequestPartition::default().with_committed_offset(offset)]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(transactional_id)
        .with_group_id(group)
        .with_producer_id(session.id.into())
        .with_producer_epoch(session.epoch)
        .with_topics(vec![topic]);
    let coordinator = client.coordinator(Coordinator::Group).await?;
    let response = client.call(coordinator, if is_v2 { 5 } else { 3 }, &request).await?;
    check(response.topics[0].partitions[0].error_code)
}

async fn end(client: &mut Client, session: &mut Session, commits: bool) -> Attempt<()> {
    let is_v2 = client.world.plan.work.has_transactions_v2;
    let request = EndTxnRequest::default()
        .with_transactional_id(session.transactional_id.clone().unwrap())
        .with_producer_id(session.id.into())
        .with_producer_epoch(session.epoch)
        .with_committed(commits);
    let coordinator = client.coordinator(Coordinator::Transaction).await?;
    let response = client.call(coordinator, if is_v2 { 5 } else { 3 }, &request).await?;
    check(response.error_code)?;

    if is_v2 {
        (session.id, session.epoch) = (response.producer_id.0, response.producer_epoch);
        session.sequences.clear();
    }
    Ok(())
}
