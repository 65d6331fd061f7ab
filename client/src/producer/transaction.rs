//! Transactions: records and offsets that become visible together, or not at all.
//!
//! [`Transactions`] is the state machine. The [`Producer`] methods below it send the requests to the
//! transaction coordinator.
//!
//! There are two protocols. In the original one, the producer adds each partition to the transaction before
//! writing to it, and keeps its epoch. With `transaction.version` 2, the brokers add the partitions, and
//! every transaction bumps the epoch (KIP-890).
//!
//! Invariant: no record is sent after its transaction has failed or ended.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, InitProducerIdRequest,
    ProducerId, TransactionalId, TxnOffsetCommitRequest,
};
use protocol::{ErrorCode, StrBytes};

use super::lane::{BatchResult, Identity};
use super::{Producer, SkipLingerGuard};
use crate::client::{Client, timeout_ms};
use crate::consumer::GroupCredentials;
use crate::error::{Error, Result};
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// The feature whose finalized level selects the transaction protocol.
const FEATURE: &str = "transaction.version";

/// How partitions get into a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    /// The producer adds partitions with AddPartitionsToTxn.
    Explicit,
    /// The broker adds a partition when it receives a write for that partition (KIP-890).
    Implicit,
}

impl Protocol {
    fn of(level: i16) -> Self {
        if level >= 2 { Self::Implicit } else { Self::Explicit }
    }

    /// The highest usable versions of Produce, TxnOffsetCommit and EndTxn. Sending a newer version opts in to
    /// KIP-890.
    fn versions(self) -> [i16; 3] {
        match self {
            Self::Explicit => [11, 4, 4],
            Self::Implicit => [i16::MAX; 3],
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// `init_transactions` has not completed yet.
    New,
    Ready,
    Open,
    /// A commit (`true`) or an abort (`false`) is in progress.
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
    /// Whether a commit of the open transaction has been sent.
    may_be_committed: bool,
    /// The first error of the open transaction, which must now be aborted.
    failure: Option<Error>,
    /// The fatal error that fenced this producer, usually because another one took over its transactional id.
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
            may_be_committed: false,
            failure: None,
            fenced: None,
        }
    }

    /// The transactional id.
    pub(super) fn id(&self) -> Arc<str> {
        self.id.clone()
    }

    /// Returns the highest Produce version that the current transaction protocol allows.
    pub(super) fn produce_version(&self) -> i16 {
        self.protocol.versions()[0]
    }

    fn begin(&mut self) -> Result<()> {
        self.check_not_fenced()?;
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

    fn begin_end(&mut self, is_commit: bool) -> Result<()> {
        self.check_not_fenced()?;
        match self.state {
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
            // Setting a failure makes the sender discard the queued batches.
            self.failure.get_or_insert(Error::Transaction("the transaction was aborted"));
        }
        self.state = State::Ending(is_commit);
        Ok(())
    }

    /// Whether the coordinator has forgotten the transactional id, as it does after a long idle time.
    fn has_expired(&self) -> bool {
        self.failure.as_ref().and_then(Error::code) == Some(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
    }

    /// Checks that records and offsets can be added to the transaction.
    pub(super) fn check_open(&self) -> Result<()> {
        self.check_not_fenced()?;
        match (&self.state, &self.failure) {
            (State::Open, None) => Ok(()),
            (State::Open, Some(error)) => Err(Error::MustAbort(Arc::new(error.clone()))),
            _ => Err(Error::Transaction("no transaction is open")),
        }
    }

    fn check_not_fenced(&self) -> Result<()> {
        self.fenced.clone().map_or(Ok(()), Err)
    }

    /// Whether the partition is in the transaction, so that its records may be sent. With the implicit
    /// protocol, this records the partition as added and always returns true.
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

    /// The error that prevents further sends, if any.
    pub(super) fn failure(&self) -> Option<Error> {
        self.fenced.as_ref().or(self.failure.as_ref()).cloned()
    }

    /// Marks the transaction as failed, and the producer as fenced if the error says so.
    pub(super) fn fail(&mut self, error: &Error) {
        if error.code() == Some(ErrorCode::PRODUCER_FENCED) {
            self.fenced.get_or_insert_with(|| error.clone());
        }
        self.failure.get_or_insert_with(|| error.clone());
    }

    /// Applies a batch's verdict to the transaction. A batch that fails permanently fails the transaction,
    /// and after that no batch is retried.
    pub(super) fn judge(&mut self, batch_result: BatchResult) -> BatchResult {
        match batch_result {
            BatchResult::Again(error) if self.failure.is_none() => BatchResult::Again(error),
            BatchResult::TooLarge(error) if self.failure.is_none() => BatchResult::TooLarge(error),
            BatchResult::Again(error)
            | BatchResult::TooLarge(error)
            | BatchResult::OutOfOrder(error)
            | BatchResult::Rejected(error) => {
                self.fail(&error);
                BatchResult::Rejected(error)
            }
            written @ BatchResult::Written(_) => written,
        }
    }

    /// Resets the state for the next transaction, with the new producer id and epoch if given.
    fn ended(&mut self, identity: Option<Identity>) {
        self.state = State::Ready;
        self.identity = identity.unwrap_or(self.identity);
        self.added.clear();
        (self.has_offsets, self.may_be_committed, self.failure) = (false, false, None);
    }

    fn is_empty(&self) -> bool {
        self.added.is_empty() && !self.has_offsets
    }
}

/// Transactions require a `transactional.id`. A producer that initializes with the same id fences this one,
/// and aborts its open transaction.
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
    /// Gets a producer id and epoch from the transaction coordinator. Call this once, before the first
    /// [`Producer::begin`].
    ///
    /// It fences earlier producers with the same `transactional.id`, and waits until their last transaction
    /// has completed. If that was open in this client, it rewinds the consumers like [`Producer::abort`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::Transaction`] if `transactional.id` is not set. Also fails if the coordinator rejects
    /// the request or does not respond in time.
    pub async fn init_transactions(&self) -> Result<()> {
        let (id, known) = self.transactions(|transactions| Ok((transactions.id(), transactions.identity)))?;
        let identity = self.init_producer_id(&id, known).await?;
        let level = self.shared.client.feature_level(Target::Transaction(&id), FEATURE).await?;

        self.transactions(|transactions| {
            transactions.protocol = Protocol::of(level);
            transactions.ended(Some(identity));
            Ok(())
        })?;
        self.shared.accumulator.lock().renew(identity);
        self.shared.client.inputs().initialized(Instant::now());
        Ok(())
    }

    /// Begins a transaction. It includes everything that this producer and its clones send until
    /// [`Producer::commit`] or [`Producer::abort`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::Transaction`] if [`Producer::init_transactions`] has not completed, or if a
    /// transaction is already open. Also fails if the producer has been fenced.
    pub fn begin(&self) -> Result<()> {
        self.transactions(Transactions::begin)?;
        self.shared.client.inputs().begun();
        Ok(())
    }

    /// Adds a consumer group's offsets to the transaction, so that they are committed with it. Each offset is
    /// that of the next record to read.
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
    /// Returns [`Error::Transaction`] if no transaction is open. Also fails if a coordinator does not respond
    /// in time or rejects the offsets, for example after a rebalance. The transaction must then be aborted.
    ///
    /// Returns [`Error::NotAssigned`] if the consumer has given up a partition since it returned uncommitted
    /// records from it, even if it has that partition again. Another member may have processed those records.
    /// Returns [`Error::Transaction`] if an abort has rewound the consumer, and it has not received since.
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

        group.consumer.check(&self.shared.client, &offsets).await.inspect_err(|error| self.fail(error))?;
        self.store_offsets(open, &offsets, group).await.inspect_err(|error| self.fail(error))?;
        group.consumer.sent(&self.shared.client, &offsets);
        Ok(())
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
            .with_generation_id_or_member_epoch(group.generation)
            .with_member_id(text(&group.member_id))
            .with_group_instance_id(group.instance_id.as_deref().map(text))
            .with_topics(topics.collect());

        client
            .call_until_accepted(Target::Group(&group.group_id), protocol.versions()[1], &request)
            .await
            .map(drop)
    }

    /// Flushes the buffered records and commits the transaction, including its offsets. Its records become
    /// visible to `read_committed` consumers. You can drop each record's `Delivery` instead of awaiting it,
    /// because the commit fails if any record does.
    ///
    /// # Cancellation safety
    ///
    /// If the future is dropped, the commit may still take effect. Call `commit` again to finish it.
    ///
    /// # Errors
    ///
    /// - [`Error::MustAbort`] if part of the transaction has failed. Call [`Producer::abort`]. If that fails
    ///   with `PRODUCER_FENCED`, a newer producer has taken over, and this one cannot be used again.
    /// - [`Error::TimedOut`] if the coordinator does not respond in time. The outcome is unknown, so call
    ///   `commit` again. Switching to an abort is not allowed.
    /// - [`Error::Transaction`] if no transaction is open, or an abort has started.
    /// - [`Error::Refused`] if the coordinator rejects the commit, for example from a fenced producer.
    pub async fn commit(&self) -> Result<()> {
        self.begin_end(true)?;
        self.end(true).await?;
        self.shared.client.inputs().committed();
        Ok(())
    }

    /// Aborts the transaction. Unsent records fail, its offsets are discarded, and `read_committed` consumers
    /// skip the records that were already written.
    ///
    /// It rewinds the consumers of this client, and any whose [`credentials`](crate::Consumer::credentials)
    /// this client has sent, to their first records that are not committed. Discard the records that you hold, and
    /// receive them again. This concerns `recv` and `poll`: a record that you mark, or whose handler returns `Ok`,
    /// is processed whatever becomes of a transaction.
    ///
    /// Without a `group.id`, a consumer's records count as committed when you ask for more after a commit. If you
    /// hold records for later transactions, call [`Producer::send_offsets`], and only those offsets count. A
    /// consumer that must not be rewound needs a client without a `transactional.id`.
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
    /// Fails if no transaction is open, a commit is in progress, the producer has been fenced, or the
    /// coordinator does not respond in time. After a timeout, call `abort` again.
    pub async fn abort(&self) -> Result<()> {
        // The transaction of a fenced producer is aborted too.
        let begun = self.begin_end(false);
        if !matches!(begun, Err(Error::Transaction(_))) {
            let may_be_committed = self.transactions(|transactions| Ok(transactions.may_be_committed))?;
            self.shared.client.inputs().aborted(may_be_committed, Instant::now());
        }

        begun?;
        self.end(false).await
    }

    fn begin_end(&self, is_commit: bool) -> Result<()> {
        // `append` checks the state under this lock, so no record can join the transaction after this.
        let _accumulator = self.shared.accumulator.lock();
        self.transactions(|transactions| transactions.begin_end(is_commit))
    }

    async fn end(&self, is_commit: bool) -> Result<()> {
        // Wait for all Produce and AddPartitionsToTxn requests. A late response would otherwise be applied to
        // the next transaction.
        if let Err(Error::Closed) = self.wait_for_batches(true).await {
            return Err(Error::Closed);
        }
        drop(self.shared.adding.lock().await);
        // A failed batch has failed the transaction, whose end reports that.
        let _ = self.shared.failures.take_first();

        let (id, identity, protocol, is_empty) = self.transactions(|transactions| {
            if let Some(error) = transactions.failure.clone().filter(|_| is_commit) {
                transactions.state = State::Open;
                return Err(Error::MustAbort(Arc::new(error)));
            }
            let Transactions { identity, protocol, .. } = *transactions;
            // An expired id needs a new producer id, even if nothing has reached the coordinator.
            Ok((
                transactions.id(),
                identity,
                protocol,
                transactions.is_empty() && !transactions.has_expired(),
            ))
        })?;

        let renewed = match is_empty {
            true => None,
            false => {
                let ended = self.end_at_coordinator(&id, identity, protocol, is_commit).await;
                ended.inspect_err(|error| self.end_failed(error))?
            }
        };
        let renewed = match renewed {
            // Discarded batches may have left gaps in the sequence numbers, so bump the epoch.
            None if !is_commit && !is_empty => Some(self.init_producer_id(&id, identity).await?),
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

    /// Sends EndTxn. Returns the new producer id and epoch if the response has them.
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
        let may_be_committed = self.transactions(|transactions| {
            transactions.may_be_committed |= is_commit;
            Ok(transactions.may_be_committed)
        })?;

        let max = protocol.versions()[2];
        let response =
            match self.shared.client.call_until_accepted(Target::Transaction(id), max, &request).await {
                // The coordinator has already aborted the transaction or forgotten its id, or another producer
                // has taken over. Only in the last case does the InitProducerId request that follows fail.
                Err(error) if !is_commit && is_fenced(&error) => return Ok(None),
                // Nothing of this transaction has reached the coordinator, so it has none to abort.
                Err(error) if !may_be_committed && error.code() == Some(ErrorCode::INVALID_TXN_STATE) => {
                    return Ok(None);
                }
                response => response?,
            };

        let renewed = Identity { id: response.body.producer_id.0, epoch: response.body.producer_epoch };
        Ok((response.version >= 5 && renewed.id >= 0).then_some(renewed))
    }

    /// After a non-retriable EndTxn error, reopens the transaction as failed so that it can be aborted.
    fn end_failed(&self, error: &Error) {
        if !error.is_retriable() {
            self.fail(error);
            let _ = self.transactions(|transactions| {
                transactions.state = State::Open;
                Ok(())
            });
        }
    }

    async fn init_producer_id(&self, id: &str, known: Identity) -> Result<Identity> {
        let client = &self.shared.client;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(timeout_ms(client.config().transaction_timeout))
            .with_producer_id(ProducerId(known.id))
            .with_producer_epoch(known.epoch);
        let response = client.call_until_accepted(Target::Transaction(id), i16::MAX, &request).await;
        let response = response.inspect_err(|error| self.fail(error))?;
        Ok(Identity { id: response.body.producer_id.0, epoch: response.body.producer_epoch })
    }

    /// The error that has failed the open transaction, if any.
    pub(crate) fn transaction_failure(&self) -> Option<Error> {
        self.transactions(|transactions| Ok(transactions.failure())).ok().flatten()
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
    matches!(
        error.code(),
        Some(
            ErrorCode::PRODUCER_FENCED
                | ErrorCode::INVALID_PRODUCER_EPOCH
                | ErrorCode::INVALID_PRODUCER_ID_MAPPING
        )
    )
}

/// Sends AddPartitionsToTxn, which only the explicit protocol needs.
pub(super) async fn add_partitions(
    client: &Client,
    transactions: &parking_lot::Mutex<Transactions>,
    partitions: Vec<TopicPartition>,
) -> Result<()> {
    let (id, identity) = {
        let transactions = transactions.lock();
        if transactions.state == State::Ready || transactions.failure.is_some() {
            // The request would open a transaction on the coordinator that this producer never ends.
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

    // Versions 4 and later are only for requests between brokers.
    client.call_until_accepted(Target::Transaction(&id), 3, &request).await?;
    transactions.lock().add(partitions);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(code: ErrorCode) -> Error {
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
        let again = || BatchResult::Again(rejection(ErrorCode::NOT_ENOUGH_REPLICAS));
        assert!(matches!(transactions.judge(again()), BatchResult::Again(_)));
        let gap = BatchResult::OutOfOrder(rejection(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        assert!(matches!(transactions.judge(gap), BatchResult::Rejected(_)));
        assert!(matches!(transactions.judge(again()), BatchResult::Rejected(_)));
        assert!(matches!(transactions.check_open(), Err(Error::MustAbort(_))));
        transactions.ended(None);
        transactions.begin().unwrap();
        transactions.check_open().unwrap();
    }

    #[test]
    fn fenced_producer_cannot_begin_another_transaction() {
        let mut transactions = open(Protocol::Implicit);
        transactions.fail(&rejection(ErrorCode::PRODUCER_FENCED));
        transactions.ended(None);
        assert_eq!(transactions.begin().unwrap_err().code(), Some(ErrorCode::PRODUCER_FENCED));
    }
}
