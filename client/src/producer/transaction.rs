//! Transactions: records and offsets that become visible together, or not at all.
//!
//! [`Transactions`] has the rules. The methods of [`Producer`] at the end of this file talk to the coordinator.
//!
//! Two protocols exist. In the old one the producer adds each partition to the transaction before it writes there, and
//! keeps its epoch. With `transaction.version` 2, the brokers add partitions, and each transaction has a new epoch
//! (KIP-890).
//!
//! Invariant: no record is sent after its transaction has failed or ended.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, InitProducerIdRequest,
    ProducerId, TransactionalId, TxnOffsetCommitRequest,
};
use protocol::{ErrorCode, StrBytes};

use super::lane::{Identity, Verdict};
use super::{Producer, SkipLingerGuard};
use crate::client::{Client, timeout_ms};
use crate::consumer::GroupCredentials;
use crate::error::{Error, Result};
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// The feature that decides the protocol.
const FEATURE: &str = "transaction.version";

/// How partitions get into a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    /// The producer adds them.
    Explicit,
    /// The broker that gets the data adds them.
    Implicit,
}

impl Protocol {
    fn of(level: i16) -> Self {
        if level >= 2 { Self::Implicit } else { Self::Explicit }
    }

    /// The highest version of Produce, TxnOffsetCommit and EndTxn. Newer ones belong to the new protocol.
    fn versions(self) -> [i16; 3] {
        match self {
            Self::Explicit => [11, 4, 4],
            Self::Implicit => [i16::MAX; 3],
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// The producer has no identity yet.
    New,
    Ready,
    Open,
    /// The commit or the abort has begun. `true` is a commit.
    Ending(bool),
}

/// The transactions of one producer.
#[derive(Debug)]
pub(super) struct Transactions {
    id: Arc<str>,
    state: State,
    protocol: Protocol,
    identity: Identity,
    /// The partitions of the open transaction.
    added: HashMap<String, HashSet<i32>>,
    has_offsets: bool,
    /// Why the open transaction can only be aborted.
    failure: Option<Error>,
    /// Another producer has the same id now.
    fenced: Option<Error>,
}

impl Transactions {
    pub(super) fn new(id: &str) -> Self {
        Self {
            id: id.into(),
            state: State::New,
            protocol: Protocol::Explicit,
            identity: Identity { id: -1, epoch: -1 },
            added: HashMap::new(),
            has_offsets: false,
            failure: None,
            fenced: None,
        }
    }

    /// The transactional id.
    pub(super) fn id(&self) -> Arc<str> {
        self.id.clone()
    }

    /// The highest version of Produce.
    pub(super) fn produce_version(&self) -> i16 {
        self.protocol.versions()[0]
    }

    fn begin(&mut self) -> Result<()> {
        self.check()?;
        match self.state {
            State::Ready => {
                self.state = State::Open;
                Ok(())
            }
            State::New => Err(Error::Transaction("call init_transactions before the first transaction")),
            State::Open | State::Ending(_) => {
                Err(Error::Transaction("the previous transaction is still open"))
            }
        }
    }

    /// Whether records and offsets can join the transaction.
    pub(super) fn check_open(&self) -> Result<()> {
        self.check()?;
        match (&self.state, &self.failure) {
            (State::Open, None) => Ok(()),
            (State::Open, Some(error)) => Err(Error::MustAbort(Arc::new(error.clone()))),
            _ => Err(Error::Transaction("no transaction is open")),
        }
    }

    fn check(&self) -> Result<()> {
        self.fenced.clone().map_or(Ok(()), Err)
    }

    /// Whether records of a partition may be sent now. Otherwise the partition must be added first.
    pub(super) fn admits(&mut self, topic: &str, partition: i32) -> bool {
        if let Some(partitions) = self.added.get_mut(topic) {
            if self.protocol == Protocol::Implicit {
                partitions.insert(partition);
            }
            return partitions.contains(&partition);
        }
        if self.protocol == Protocol::Implicit {
            self.added.insert(topic.to_owned(), HashSet::from([partition]));
        }
        self.protocol == Protocol::Implicit
    }

    fn add(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        for TopicPartition { topic, partition } in partitions {
            self.added.entry(topic).or_default().insert(partition);
        }
    }

    /// Why nothing may be sent any more.
    pub(super) fn failure(&self) -> Option<Error> {
        self.fenced.as_ref().or(self.failure.as_ref()).cloned()
    }

    /// The transaction cannot be committed any more.
    pub(super) fn fail(&mut self, error: &Error) {
        if let Some(ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_ID_MAPPING) = error.code() {
            self.fenced.get_or_insert_with(|| error.clone());
        }
        self.failure.get_or_insert_with(|| error.clone());
    }

    /// What the response about a batch means for the transaction. A batch that is not written for good makes it fail, since
    /// the others must not count without it.
    pub(super) fn judge(&mut self, verdict: Verdict) -> Verdict {
        match verdict {
            Verdict::Again(error) if self.failure.is_none() => Verdict::Again(error),
            Verdict::TooLarge(error) if self.failure.is_none() => Verdict::TooLarge(error),
            Verdict::Again(error)
            | Verdict::TooLarge(error)
            | Verdict::OutOfOrder(error)
            | Verdict::Refused(error) => {
                self.fail(&error);
                Verdict::Refused(error)
            }
            written @ Verdict::Written(_) => written,
        }
    }

    /// The transaction has ended. With a new identity, the numbers of the batches begin again.
    fn ended(&mut self, identity: Option<Identity>) {
        self.state = State::Ready;
        self.identity = identity.unwrap_or(self.identity);
        self.added.clear();
        (self.has_offsets, self.failure) = (false, None);
    }

    fn is_empty(&self) -> bool {
        self.added.is_empty() && !self.has_offsets
    }
}

/// Transactions need `transactional.id`. Whoever uses the same id later ends the transactions of earlier producers.
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// use minikafka_client::Record;
///
/// let producer = client.producer()?;
/// producer.init_transactions().await?;
/// producer.begin()?;
/// drop(producer.send(Record::to("debits").key("ada").value("12 EUR")).await?);
/// drop(producer.send(Record::to("credits").key("bob").value("12 EUR")).await?);
/// producer.commit().await?;
/// # Ok(())
/// # }
/// ```
impl Producer {
    /// Gets the identity for transactions, and waits until the last transaction of an earlier producer has ended.
    ///
    /// [`Producer`] has an example with transactions.
    ///
    /// # Errors
    ///
    /// There is no `transactional.id`, or the coordinator does not answer in time.
    pub async fn init_transactions(&self) -> Result<()> {
        let (id, known) = self.transactions(|transactions| Ok((transactions.id(), transactions.identity)))?;
        let identity = self.identify(&id, known).await?;
        let level = self.shared.client.feature_level(Target::Transaction(&id), FEATURE).await?;
        self.transactions(|transactions| {
            transactions.protocol = Protocol::of(level);
            transactions.ended(Some(identity));
            Ok(())
        })?;
        self.shared.accumulator.lock().renew(identity);
        Ok(())
    }

    /// Begins a transaction. Everything that is sent before [`Producer::commit`] belongs to it.
    ///
    /// [`Producer`] has an example with transactions.
    ///
    /// # Errors
    ///
    /// The previous transaction is still open, or another producer has the same `transactional.id` now.
    pub fn begin(&self) -> Result<()> {
        self.transactions(Transactions::begin)
    }

    /// Commits offsets of a group together with the transaction. Each is that of the next record to read. The consumer must
    /// not commit by itself (`enable.auto.commit`).
    ///
    /// ```no_run
    /// # use minikafka_client::{Consumer, Producer, Result};
    /// # async fn example(producer: Producer, mut consumer: Consumer) -> Result<()> {
    /// use minikafka_client::Record;
    ///
    /// let order = consumer.recv().await?;
    /// producer.begin()?;
    /// drop(producer.send(Record::to("invoices").value("12 EUR")).await?);
    /// let next = ((&*order.topic, order.partition), order.offset + 1);
    /// producer.send_offsets([next], &consumer.credentials()).await?;
    /// producer.commit().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinators refuse the offsets, for example after a rebalance. The transaction must be aborted then.
    pub async fn send_offsets<P: Into<TopicPartition>>(
        &self,
        offsets: impl IntoIterator<Item = (P, i64)>,
        group: &GroupCredentials,
    ) -> Result<()> {
        let offsets: BTreeMap<TopicPartition, i64> =
            offsets.into_iter().map(|(partition, offset)| (partition.into(), offset)).collect();
        let open = self.transactions(|transactions| {
            transactions.check_open()?;
            transactions.has_offsets |= !offsets.is_empty();
            Ok((transactions.id(), transactions.identity, transactions.protocol))
        })?;
        if offsets.is_empty() {
            return Ok(());
        }
        let sent = self.store_offsets(open, &offsets, group).await;
        sent.inspect_err(|error| self.fail(error))
    }

    async fn store_offsets(
        &self,
        (id, identity, protocol): (Arc<str>, Identity, Protocol),
        offsets: &BTreeMap<TopicPartition, i64>,
        group: &GroupCredentials,
    ) -> Result<()> {
        let client = &self.shared.client;
        if protocol == Protocol::Explicit {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(TransactionalId(text(&id)))
                .with_producer_id(ProducerId(identity.id))
                .with_producer_epoch(identity.epoch)
                .with_group_id(GroupId(text(&group.group_id)));
            client.call_until_accepted(Target::Transaction(&id), i16::MAX, &request).await?;
        }
        let topics = by_topic(offsets).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, offset)| {
                TxnOffsetCommitRequestPartition::default()
                    .with_partition_index(index)
                    .with_committed_offset(*offset)
                    .with_committed_metadata(Some(StrBytes::default()))
            });
            TxnOffsetCommitRequestTopic::default()
                .with_name(topic_name(topic))
                .with_partitions(partitions.collect())
        });
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text(&id)))
            .with_group_id(GroupId(text(&group.group_id)))
            .with_producer_id(ProducerId(identity.id))
            .with_producer_epoch(identity.epoch)
            .with_generation_id(group.generation)
            .with_member_id(text(&group.member_id))
            .with_group_instance_id(group.instance_id.as_deref().map(text))
            .with_topics(topics.collect());
        client
            .call_until_accepted(Target::Group(&group.group_id), protocol.versions()[1], &request)
            .await
            .map(drop)
    }

    /// Sends what is left, and makes all records and offsets of the transaction visible.
    ///
    /// [`Producer`] has an example with transactions.
    ///
    /// # Errors
    ///
    /// A part of the transaction has failed ([`Error::MustAbort`]), or the coordinator does not answer in time. In the
    /// second case, the same call can be repeated.
    pub async fn commit(&self) -> Result<()> {
        self.end(true).await
    }

    /// Drops all records and offsets of the transaction.
    ///
    /// ```no_run
    /// # async fn example(producer: minikafka_client::Producer) -> minikafka_client::Result<()> {
    /// use minikafka_client::Record;
    ///
    /// producer.begin()?;
    /// let is_booked = producer.send(Record::to("debits").value("12 EUR")).await?.await.is_ok();
    /// if is_booked { producer.commit().await? } else { producer.abort().await? }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator does not answer in time. The same call can be repeated. Also if another producer has the same
    /// `transactional.id` now.
    pub async fn abort(&self) -> Result<()> {
        self.end(false).await
    }

    async fn end(&self, is_commit: bool) -> Result<()> {
        {
            // No record joins the transaction after this.
            let _accumulator = self.shared.accumulator.lock();
            self.transactions(|transactions| {
                transactions.check()?;
                match transactions.state {
                    State::Open => {}
                    State::Ending(before) if before == is_commit => {}
                    State::Ending(_) => {
                        return Err(Error::Transaction(
                            "cannot switch between commit and abort once either has started",
                        ));
                    }
                    State::New | State::Ready => return Err(Error::Transaction("no transaction is open")),
                }
                if !is_commit {
                    transactions.failure.get_or_insert(Error::Transaction("the transaction was aborted"));
                }
                transactions.state = State::Ending(is_commit);
                Ok(())
            })?;
        }
        // A response that came later would count for the next transaction.
        self.wait_for_batches(true).await;
        drop(self.shared.adding.lock().await);
        let (id, identity, protocol, is_empty) = self.transactions(|transactions| {
            if let Some(error) = transactions.failure.clone().filter(|_| is_commit) {
                transactions.state = State::Open;
                return Err(Error::MustAbort(Arc::new(error)));
            }
            let Transactions { identity, protocol, .. } = *transactions;
            Ok((transactions.id(), identity, protocol, transactions.is_empty()))
        })?;
        let renewed = match is_empty {
            true => None,
            false => {
                let ended = self.end_at_coordinator(&id, identity, protocol, is_commit).await;
                ended.inspect_err(|error| self.end_failed(error))?
            }
        };
        let renewed = match renewed {
            // The numbers of the batches may have gaps.
            None if !is_commit && !is_empty => Some(self.identify(&id, identity).await?),
            renewed => renewed,
        };
        let mut accumulator = self.shared.accumulator.lock();
        if let Some(identity) = renewed {
            accumulator.renew(identity);
        }
        self.transactions(|transactions| {
            transactions.ended(renewed);
            Ok(())
        })
    }

    /// Returns the new identity, if the coordinator gives one.
    async fn end_at_coordinator(
        &self,
        id: &str,
        identity: Identity,
        protocol: Protocol,
        is_commit: bool,
    ) -> Result<Option<Identity>> {
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(id)))
            .with_producer_id(ProducerId(identity.id))
            .with_producer_epoch(identity.epoch)
            .with_committed(is_commit);
        let max = protocol.versions()[2];
        let answer =
            match self.shared.client.call_until_accepted(Target::Transaction(id), max, &request).await {
                // The coordinator has aborted the transaction already, or another producer has the id. The next request for an
                // identity finds out.
                Err(error) if !is_commit && is_fenced(&error) => return Ok(None),
                answer => answer?,
            };
        let renewed = Identity { id: answer.body.producer_id.0, epoch: answer.body.producer_epoch };
        Ok((answer.version >= 5 && renewed.id >= 0).then_some(renewed))
    }

    /// After most errors, the transaction can still be aborted.
    fn end_failed(&self, error: &Error) {
        if !error.is_retriable() {
            self.fail(error);
            let _ = self.transactions(|transactions| {
                transactions.state = State::Open;
                Ok(())
            });
        }
    }

    async fn identify(&self, id: &str, known: Identity) -> Result<Identity> {
        let client = &self.shared.client;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(timeout_ms(client.config().transaction_timeout))
            .with_producer_id(ProducerId(known.id))
            .with_producer_epoch(known.epoch);
        let answer = client.call_until_accepted(Target::Transaction(id), i16::MAX, &request).await;
        let answer = answer.inspect_err(|error| self.fail(error))?;
        Ok(Identity { id: answer.body.producer_id.0, epoch: answer.body.producer_epoch })
    }

    fn fail(&self, error: &Error) {
        let _ = self.transactions(|transactions| {
            transactions.fail(error);
            Ok(())
        });
        // Creating the guard wakes the sender, which discards the transaction's remaining batches.
        drop(SkipLingerGuard::new(&self.shared));
    }

    fn transactions<T>(&self, call: impl FnOnce(&mut Transactions) -> Result<T>) -> Result<T> {
        match &self.shared.transactions {
            Some(transactions) => call(&mut transactions.lock()),
            None => Err(Error::Transaction("transactions need a transactional.id")),
        }
    }
}

fn is_fenced(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH))
}

/// Adds partitions to the open transaction (the old protocol).
pub(super) async fn add_partitions(
    client: &Client,
    transactions: &parking_lot::Mutex<Transactions>,
    partitions: Vec<TopicPartition>,
) -> Result<()> {
    let (id, identity) = {
        let transactions = transactions.lock();
        if transactions.state == State::Ready || transactions.failure.is_some() {
            // The coordinator would begin a transaction that nobody ends.
            return Ok(());
        }
        (transactions.id(), transactions.identity)
    };
    let topics = by_topic(partitions.iter().map(|partition| (partition, ())));
    let topics = topics.into_iter().map(|(topic, partitions)| {
        AddPartitionsToTxnTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(partitions.into_iter().map(|(partition, ())| partition).collect())
    });
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(TransactionalId(text(&id)))
        .with_v3_and_below_producer_id(ProducerId(identity.id))
        .with_v3_and_below_producer_epoch(identity.epoch)
        .with_v3_and_below_topics(topics.collect());
    // Later versions are for brokers.
    client.call_until_accepted(Target::Transaction(&id), 3, &request).await?;
    transactions.lock().add(partitions);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: ErrorCode) -> Error {
        Error::missing(code, "the test says so")
    }

    fn open(protocol: Protocol) -> Transactions {
        let mut transactions = Transactions::new("t");
        assert!(transactions.begin().is_err(), "without an identity");
        transactions.protocol = protocol;
        transactions.ended(Some(Identity { id: 1, epoch: 0 }));
        assert!(transactions.check_open().is_err(), "before begin");
        transactions.begin().unwrap();
        transactions
    }

    #[test]
    fn partitions_are_added_to_the_transaction_before_records_are_sent_to_them() {
        let mut transactions = open(Protocol::Explicit);
        assert!(!transactions.admits("a", 0) && transactions.is_empty());
        transactions.add([TopicPartition::new("a", 0)]);
        assert!(transactions.admits("a", 0) && !transactions.admits("a", 1) && !transactions.is_empty());
        let mut transactions = open(Protocol::Implicit);
        assert!(transactions.is_empty() && transactions.admits("a", 0) && transactions.admits("a", 1));
        assert!(!transactions.is_empty());
        transactions.ended(None);
        assert!(transactions.is_empty());
    }

    #[test]
    fn out_of_order_sequence_error_forces_the_transaction_to_abort() {
        let mut transactions = open(Protocol::Implicit);
        let again = || Verdict::Again(refused(ErrorCode::NOT_ENOUGH_REPLICAS));
        assert!(matches!(transactions.judge(again()), Verdict::Again(_)));
        let gap = Verdict::OutOfOrder(refused(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        assert!(matches!(transactions.judge(gap), Verdict::Refused(_)));
        assert!(matches!(transactions.judge(again()), Verdict::Refused(_)));
        assert!(matches!(transactions.check_open(), Err(Error::MustAbort(_))));
        transactions.ended(None);
        transactions.begin().unwrap();
        transactions.check_open().unwrap();
    }

    #[test]
    fn fenced_producer_cannot_begin_another_transaction() {
        let mut transactions = open(Protocol::Implicit);
        transactions.fail(&refused(ErrorCode::PRODUCER_FENCED));
        transactions.ended(None);
        assert_eq!(transactions.begin().unwrap_err().code(), Some(ErrorCode::PRODUCER_FENCED));
    }
}
