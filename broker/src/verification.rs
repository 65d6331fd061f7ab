//! Asks the coordinator of a transaction whether partitions belong to it (KIP-890).
//!
//! A leader asks before it appends the first batch of a transaction to a partition. Without this, a late batch could
//! open a transaction that nobody ends. With transactions v2, the same request adds the partitions.
//!
//! If this broker is the coordinator, it needs no request, and mostly knows the response at once. Each other broker has one
//! connection with one request in flight. Other verifications queue up, and the next request has all of them. So many
//! producers need few requests.
//!
//! The partition issues a token for each verification (Kafka's *verification guard*), which the append must present. A
//! transaction marker invalidates the token, so a batch is rejected if its transaction ended in the meantime.

pub(crate) mod permits;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use coordinator::Reply;
use coordinator::transaction::state::{Partitions, Producer, TransactionVersion};
use coordinator::transaction::{Adding, TransactionCoordinator};
use net::client::ClientError;
use parking_lot::Mutex;
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult;
use protocol::messages::{AddPartitionsToTxnRequest, ProducerId, TopicName, TransactionalId};
use protocol::{ErrorCode, StrBytes};
use storage::{TopicPartition, VerificationGuard};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::clock::{self, millis};
use crate::cluster::peers::Peers;
use crate::config::BrokerSettings;
use crate::metadata_cache::TRANSACTION_STATE_TOPIC;
use crate::metrics::Verifications;
use crate::replica::partition::Partition;

/// The versions for brokers. Earlier versions are for clients.
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=5;

/// The transaction of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    pub(crate) transactional_id: String,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
}

/// Who adds partitions to a transaction, and which errors the client knows. The version of its request tells this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The client adds partitions. It does not know TRANSACTION_ABORTABLE.
    Old,
    /// The client adds partitions.
    Abortable,
    /// Transactions v2: the broker that gets the data adds the partition.
    Implicit,
}

impl Protocol {
    /// The protocol of a client that sends this version of Produce.
    pub(crate) fn of_produce(version: i16) -> Self {
        match version {
            12.. => Self::Implicit,
            11 => Self::Abortable,
            _ => Self::Old,
        }
    }

    /// The protocol of a client that sends this version of TxnOffsetCommit.
    pub(crate) fn of_offset_commit(version: i16) -> Self {
        match version {
            5.. => Self::Implicit,
            4 => Self::Abortable,
            _ => Self::Old,
        }
    }

    /// The guard that the append needs after the coordinator has accepted a partition. With transactions v2, a marker of this
    /// transaction has a higher epoch, and makes the log refuse a late batch. So the guard is not needed. It may even be
    /// invalid, because the marker of the previous transaction has come in the meantime.
    pub(crate) fn guard_after_answer(self, guard: Option<VerificationGuard>) -> Option<VerificationGuard> {
        guard.filter(|_| self != Self::Implicit)
    }

    /// The error for the client, if the coordinator has answered with `code`.
    fn translate(self, code: ErrorCode) -> ErrorCode {
        match code {
            ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
            ErrorCode::TRANSACTION_ABORTABLE if self == Self::Old => ErrorCode::INVALID_TXN_STATE,
            code => code,
        }
    }
}

/// With transactions v2, a producer begins the next transaction while the coordinator still ends the previous one. That takes
/// a few milliseconds, and another attempt of the client would take longer. So the broker asks again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retries {
    pause: Duration,
    deadline: Instant,
}

impl Retries {
    /// Whether the coordinator must be asked again after this answer.
    pub(crate) fn is_asking_again(&self, codes: &[ErrorCode]) -> bool {
        codes.contains(&ErrorCode::CONCURRENT_TRANSACTIONS) && Instant::now() < self.deadline
    }

    /// Waits before the next question.
    pub(crate) async fn pause(&self) {
        tokio::time::sleep(self.pause).await;
    }
}

/// The partitions that shall get the first records of a transaction.
#[derive(Clone, Debug)]
struct Verification {
    transaction: OpenTransaction,
    partitions: Vec<TopicPartition>,
    protocol: Protocol,
}

/// A question for another broker.
struct Pending {
    verification: Verification,
    reply: oneshot::Sender<Vec<ErrorCode>>,
}

/// The connections to the coordinators of transactions.
pub(crate) struct TransactionVerifier {
    peers: Arc<Peers>,
    settings: Arc<ArcSwap<BrokerSettings>>,
    /// The coordinator in this broker.
    transactions: Arc<TransactionCoordinator>,
    /// The questions for each other broker.
    queues: Mutex<HashMap<i32, mpsc::UnboundedSender<Pending>>>,
    pub(crate) verifications: Arc<Verifications>,
}

impl TransactionVerifier {
    pub(crate) fn new(
        peers: Peers,
        settings: Arc<ArcSwap<BrokerSettings>>,
        transactions: Arc<TransactionCoordinator>,
    ) -> Self {
        let (queues, verifications) = (Mutex::default(), Arc::default());
        Self { peers: Arc::new(peers), settings, transactions, queues, verifications }
    }

    /// Begins the check before a batch of a transaction is appended to a partition. The append needs the returned guard.
    /// With [`VerificationGuard::NONE`], the transaction is open there, and the coordinator need not be asked. `None` means
    /// that nothing is checked (`transaction.partition.verification.enable`). Transactions v2 are always checked.
    pub(crate) fn begin(
        &self,
        partition: &Partition,
        transaction: &OpenTransaction,
        sequence: i32,
        protocol: Protocol,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        let is_implicit = protocol == Protocol::Implicit;
        if !is_implicit && !self.settings.load().transaction_partition_verification_enable {
            return Ok(None);
        }
        let OpenTransaction { producer_id, producer_epoch, .. } = transaction;
        let mut state = partition.enter_soon().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        if !state.is_leader() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let producers = state.log.producers_mut();
        let now_ms = clock::now_ms();
        Ok(Some(producers.start_verification(*producer_id, sequence, *producer_epoch, is_implicit, now_ms)))
    }

    /// Returns one error code for each partition: NONE if it belongs to the transaction. The question is
    /// on its way when this method returns.
    pub(crate) fn ask(
        &self,
        transaction: OpenTransaction,
        partitions: Vec<TopicPartition>,
        protocol: Protocol,
    ) -> Reply<Vec<ErrorCode>> {
        let verification = Verification { transaction, partitions, protocol };
        let (verifications, began) = (self.verifications.clone(), Instant::now());
        let translate = move |codes: Vec<ErrorCode>| {
            let is_rejected = codes.iter().any(|code| *code != ErrorCode::NONE);
            verifications.answered(began.elapsed(), is_rejected);
            codes.into_iter().map(|code| protocol.translate(code)).collect::<Vec<_>>()
        };
        self.send(&verification).map(translate)
    }

    /// How long a request that comes now waits for the end of the producer's previous transaction.
    pub(crate) fn retries(&self, protocol: Protocol) -> Retries {
        let settings = self.settings.load();
        let max_wait_ms = settings.add_partitions_to_txn_retry_backoff_max_ms.min(settings.request_timeout_ms);
        let max_wait_ms = if protocol == Protocol::Implicit { max_wait_ms } else { 0 };
        Retries {
            pause: millis(settings.add_partitions_to_txn_retry_backoff_ms.into()),
            deadline: Instant::now() + Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0)),
        }
    }

    fn send(&self, verification: &Verification) -> Reply<Vec<ErrorCode>> {
        let count = verification.partitions.len();
        let broker =
            match self.peers.coordinator(TRANSACTION_STATE_TOPIC, &verification.transaction.transactional_id)
            {
                None => return Reply::ready(vec![ErrorCode::COORDINATOR_NOT_AVAILABLE; count]),
                Some(broker) if broker == self.peers.node_id => return self.verify_locally(verification),
                Some(broker) => broker,
            };
        let (reply, receiver) = oneshot::channel();
        let mut queues = self.queues.lock();
        let queue = queues.entry(broker).or_insert_with(|| {
            let (queue, queued) = mpsc::unbounded_channel();
            let peer = Peer { broker, peers: self.peers.clone() };
            tokio::spawn(peer.run(queued));
            queue
        });
        // The task ends only after the queue is gone.
        let _ = queue.send(Pending { verification: verification.clone(), reply });
        Reply::Later(Box::pin(async move {
            receiver.await.unwrap_or_else(|_| vec![ErrorCode::NETWORK_EXCEPTION; count])
        }))
    }

    fn verify_locally(&self, verification: &Verification) -> Reply<Vec<ErrorCode>> {
        let Verification { transaction, partitions, protocol } = verification;
        let OpenTransaction { transactional_id, producer_id, producer_epoch } = transaction;
        let producer = Producer { id: *producer_id, epoch: *producer_epoch };
        if *protocol == Protocol::Implicit {
            let mut all = Partitions::new();
            for TopicPartition { topic, partition } in partitions {
                all.entry(topic.clone()).or_default().insert(*partition);
            }
            let count = partitions.len();
            let adding = Adding { producer, version: TransactionVersion::V2, may_wait: true };
            let added = self.transactions.add(transactional_id, adding, &all);
            return added.map(move |code| vec![code; count]);
        }
        let result = self.transactions.verify(transactional_id, producer);
        let code = |TopicPartition { topic, partition }: &TopicPartition| match &result {
            Ok(transaction) if transaction.has(topic, *partition) => ErrorCode::NONE,
            Ok(_) => ErrorCode::TRANSACTION_ABORTABLE,
            Err(error) => *error,
        };
        Reply::ready(partitions.iter().map(code).collect())
    }
}

impl Verification {
    fn for_broker(&self) -> AddPartitionsToTxnTransaction {
        let mut topics: Vec<AddPartitionsToTxnTopic> = Vec::new();
        for TopicPartition { topic, partition } in &self.partitions {
            match topics.iter_mut().find(|known| *known.name.0 == **topic) {
                Some(known) => known.partitions.push(*partition),
                None => topics.push(
                    AddPartitionsToTxnTopic::default()
                        .with_name(TopicName(StrBytes::from_string(topic.to_string())))
                        .with_partitions(vec![*partition]),
                ),
            }
        }
        let OpenTransaction { transactional_id, producer_id, producer_epoch } = &self.transaction;
        AddPartitionsToTxnTransaction::default()
            .with_transactional_id(TransactionalId(StrBytes::from_string(transactional_id.clone())))
            .with_producer_id(ProducerId(*producer_id))
            .with_producer_epoch(*producer_epoch)
            .with_verify_only(self.protocol != Protocol::Implicit)
            .with_topics(topics)
    }

    /// One code for each partition. A partition that the response does not name is accepted, as in Kafka: a coordinator that
    /// cannot check transactions names none.
    fn codes(&self, topic_results: &[AddPartitionsToTxnTopicResult]) -> Vec<ErrorCode> {
        let code = |requested: &TopicPartition| {
            let topic = topic_results.iter().find(|topic| *topic.name.0 == *requested.topic);
            let results = topic.into_iter().flat_map(|topic| &topic.results_by_partition);
            let mut results = results.filter(|result| result.partition_index == requested.partition);
            results.next().map_or(ErrorCode::NONE, |result| ErrorCode(result.partition_error_code))
        };
        self.partitions.iter().map(code).collect()
    }
}

/// Another broker that coordinates transactions.
struct Peer {
    broker: i32,
    peers: Arc<Peers>,
}

impl Peer {
    /// Sends questions until the queue is gone.
    async fn run(self, mut queued: mpsc::UnboundedReceiver<Pending>) {
        while let Some(first) = queued.recv().await {
            let mut waiting = vec![first];
            while !waiting.is_empty() {
                while let Ok(more) = queued.try_recv() {
                    waiting.push(more);
                }
                // A request names each transactional id once.
                let mut ids = HashSet::new();
                let is_first =
                    |sent: &Pending| ids.insert(sent.verification.transaction.transactional_id.clone());
                let (batch, later) = waiting.into_iter().partition(is_first);
                waiting = later;
                self.send_request(batch).await;
            }
        }
    }

    async fn send_request(&self, sent: Vec<Pending>) {
        let broker = self.broker;
        let queued = sent.iter().map(|sent| sent.verification.for_broker()).collect();
        let request = |_| AddPartitionsToTxnRequest::default().with_transactions(queued);
        let exchange = async {
            let peer = self.peers.reach(broker).await?;
            let (_, response) = peer.connection.request(VERSIONS, request).await?;
            peer.keep();
            Ok(response)
        };
        let outcome = self.peers.while_alive(broker, exchange).await;
        if let Err(error) = &outcome {
            tracing::warn!("cannot verify transactions with broker {broker}: {error}");
        }
        let results = match outcome {
            Ok(response) if response.error_code == 0 => Ok(response.results_by_transaction),
            Ok(response) => Err(match ErrorCode(response.error_code) {
                // Clients must not take this for their own lack of permissions.
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED => ErrorCode::INVALID_TXN_STATE,
                error => error,
            }),
            // An old broker cannot check transactions.
            Err(ClientError::UnsupportedVersion { .. }) => Ok(Vec::new()),
            Err(_) => Err(ErrorCode::NETWORK_EXCEPTION),
        };
        let by_id = results.map(|results| {
            let results = results.into_iter();
            results.map(|result| (result.transactional_id, result.topic_results)).collect::<HashMap<_, _>>()
        });
        for Pending { verification, reply } in sent {
            let codes = match &by_id {
                Err(error) => vec![*error; verification.partitions.len()],
                Ok(by_id) => {
                    let id = StrBytes::from_string(verification.transaction.transactional_id.clone());
                    verification.codes(by_id.get(&TransactionalId(id)).map_or(&[], Vec::as_slice))
                }
            };
            // The client may have closed its connection.
            let _ = reply.send(codes);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnPartitionResult;

    use super::*;

    #[test]
    fn transaction_verification_returns_a_separate_result_for_each_partition() {
        let partitions =
            [("a", 0), ("b", 1), ("a", 2)].map(|(topic, index)| TopicPartition::new(topic, index));
        let transaction = OpenTransaction { transactional_id: "t".into(), producer_id: 1, producer_epoch: 2 };
        let verification =
            Verification { transaction, partitions: partitions.to_vec(), protocol: Protocol::Abortable };
        let asked = verification.for_broker();
        assert!(asked.verify_only && asked.topics.len() == 2 && asked.topics[0].partitions == [0, 2]);
        assert!(
            !Verification { protocol: Protocol::Implicit, ..verification.clone() }.for_broker().verify_only
        );

        let refused = AddPartitionsToTxnPartitionResult::default()
            .with_partition_index(2)
            .with_partition_error_code(ErrorCode::TRANSACTION_ABORTABLE.code());
        let topic = AddPartitionsToTxnTopicResult::default()
            .with_name(TopicName(StrBytes::from_static_str("a")))
            .with_results_by_partition(vec![refused]);
        let codes = [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::TRANSACTION_ABORTABLE];
        assert_eq!(verification.codes(&[topic]), codes);
    }

    #[test]
    fn errors_are_translated_for_the_clients_produce_version() {
        let (abortable, fenced) = (ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::PRODUCER_FENCED);
        assert_eq!(Protocol::of_produce(10).translate(abortable), ErrorCode::INVALID_TXN_STATE);
        assert_eq!(Protocol::of_produce(11).translate(abortable), abortable);
        assert_eq!(Protocol::of_produce(12).translate(fenced), ErrorCode::INVALID_PRODUCER_EPOCH);
    }
}
