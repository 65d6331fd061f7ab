//! Verifies with the transaction coordinator that partitions belong to a transaction (KIP-890).
//!
//! A leader does this before it appends a transaction's first batch to a partition. Otherwise a delayed batch
//! could open a transaction in the log that is never completed. With transactions v2, the same request also
//! adds the partitions to the transaction.
//!
//! If the coordinator is on this broker, it is called directly, and usually responds immediately. For each
//! other broker there is at most one request in flight. Further verifications are queued and sent together in
//! the next request, so that many producers cause only a few requests.
//!
//! The partition issues a token for each verification (Kafka's *verification guard*), which the append must
//! present. A transaction marker invalidates the token, so a batch is rejected if its transaction ended in
//! the meantime.

pub(crate) mod permits;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use coordinator::ResponseFuture;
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

/// The AddPartitionsToTxn versions that brokers use. Earlier versions are for clients.
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=5;

/// Identifies the transaction that a request writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    pub(crate) transactional_id: String,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
}

/// The transaction protocol of a client, derived from its request version. It determines whether the client
/// or the broker adds partitions to a transaction, and which errors the client understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The client adds partitions, and does not understand TRANSACTION_ABORTABLE.
    Old,
    /// The client adds partitions, and understands TRANSACTION_ABORTABLE.
    Abortable,
    /// Transactions v2: the broker that receives the records adds the partition.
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

    /// The guard that the append must present after the coordinator has accepted a partition.
    ///
    /// Returns `None` for transactions v2, which need no guard: the marker that ends a transaction has a
    /// higher producer epoch, so the log already rejects a delayed batch. A guard could even cause a valid
    /// batch to be rejected. If the previous transaction's marker arrived during the verification, it would
    /// invalidate the guard.
    pub(crate) fn guard_after_verification(
        self,
        guard: Option<VerificationGuard>,
    ) -> Option<VerificationGuard> {
        guard.filter(|_| self != Self::Implicit)
    }

    /// Translates the coordinator's error code to the one for the client.
    fn translate(self, code: ErrorCode) -> ErrorCode {
        match code {
            ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
            ErrorCode::TRANSACTION_ABORTABLE if self == Self::Old => ErrorCode::INVALID_TXN_STATE,
            code => code,
        }
    }
}

/// The schedule for retrying a verification that fails with CONCURRENT_TRANSACTIONS.
///
/// With transactions v2, a producer starts its next transaction while the coordinator is still completing the
/// previous one. That takes only a few milliseconds, so a retry in the broker is faster than a retry by the
/// client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retries {
    pause: Duration,
    deadline: Instant,
}

impl Retries {
    /// Whether the verification should be retried after the coordinator has returned these codes.
    pub(crate) fn should_retry(&self, codes: &[ErrorCode]) -> bool {
        codes.contains(&ErrorCode::CONCURRENT_TRANSACTIONS) && Instant::now() < self.deadline
    }

    /// Sleeps for the backoff between attempts.
    pub(crate) async fn pause(&self) {
        tokio::time::sleep(self.pause).await;
    }
}

/// A verification of the partitions that are about to get their first records of a transaction.
#[derive(Clone, Debug)]
struct Verification {
    transaction: OpenTransaction,
    partitions: Vec<TopicPartition>,
    protocol: Protocol,
}

/// A verification that is queued for a coordinator on another broker.
struct Pending {
    verification: Verification,
    reply: oneshot::Sender<Vec<ErrorCode>>,
}

/// Sends verifications to the transaction coordinators, on this broker or on others.
pub(crate) struct TransactionVerifier {
    peers: Arc<Peers>,
    settings: Arc<ArcSwap<BrokerSettings>>,
    /// The coordinator in this broker.
    transactions: Arc<TransactionCoordinator>,
    /// Maps the id of each other broker to the verifications that are waiting to be sent to it.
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

    /// Starts a verification in the partition's log, and returns the guard that the append must present.
    ///
    /// - [`VerificationGuard::NONE`] means that the transaction is already open in the log, so the
    ///   coordinator does not have to be contacted.
    /// - `None` means that `transaction.partition.verification.enable` is off. Transactions v2 ignore that
    ///   property, and are always verified.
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
        let mut state = partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        if !state.is_leader() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let producers = state.log.producers_mut();
        let now_ms = clock::now_ms();
        Ok(Some(producers.start_verification(*producer_id, sequence, *producer_epoch, is_implicit, now_ms)))
    }

    /// Verifies partitions with the coordinator. The reply has an error code for each partition, which is
    /// NONE if the partition belongs to the transaction. The verification proceeds even if the reply is not
    /// polled.
    pub(crate) fn verify(
        &self,
        transaction: OpenTransaction,
        partitions: Vec<TopicPartition>,
        protocol: Protocol,
    ) -> ResponseFuture<Vec<ErrorCode>> {
        let verification = Verification { transaction, partitions, protocol };
        let (verifications, began) = (self.verifications.clone(), Instant::now());
        let translate = move |codes: Vec<ErrorCode>| {
            let is_rejected = codes.iter().any(|code| *code != ErrorCode::NONE);
            verifications.completed(began.elapsed(), is_rejected);
            codes.into_iter().map(|code| protocol.translate(code)).collect::<Vec<_>>()
        };
        self.send(&verification).map(translate)
    }

    /// The retry schedule for a request that arrives now. Only transactions v2 are retried.
    pub(crate) fn retries(&self, protocol: Protocol) -> Retries {
        let settings = self.settings.load();
        let max_wait_ms =
            settings.add_partitions_to_txn_retry_backoff_max_ms.min(settings.request_timeout_ms);
        let max_wait_ms = if protocol == Protocol::Implicit { max_wait_ms } else { 0 };
        Retries {
            pause: millis(settings.add_partitions_to_txn_retry_backoff_ms.into()),
            deadline: Instant::now() + Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0)),
        }
    }

    fn send(&self, verification: &Verification) -> ResponseFuture<Vec<ErrorCode>> {
        let count = verification.partitions.len();
        let broker =
            match self.peers.coordinator(TRANSACTION_STATE_TOPIC, &verification.transaction.transactional_id)
            {
                None => return ResponseFuture::ready(vec![ErrorCode::COORDINATOR_NOT_AVAILABLE; count]),
                Some(broker) if broker == self.peers.node_id => return self.verify_locally(verification),
                Some(broker) => broker,
            };

        // Queue the verification for that broker's sender task, which is started on first use.
        let (reply, receiver) = oneshot::channel();
        let mut queues = self.queues.lock();
        let queue = queues.entry(broker).or_insert_with(|| {
            let (queue, queued) = mpsc::unbounded_channel();
            let peer = Peer { broker, peers: self.peers.clone() };
            net::tasks::spawn(peer.run(queued));
            queue
        });

        // This cannot fail, because the task runs until the queue's sender is dropped.
        let _ = queue.send(Pending { verification: verification.clone(), reply });
        ResponseFuture::Later(Box::pin(async move {
            receiver.await.unwrap_or_else(|_| vec![ErrorCode::NETWORK_EXCEPTION; count])
        }))
    }

    fn verify_locally(&self, verification: &Verification) -> ResponseFuture<Vec<ErrorCode>> {
        let Verification { transaction, partitions, protocol } = verification;
        let OpenTransaction { transactional_id, producer_id, producer_epoch } = transaction;
        let producer = Producer { id: *producer_id, epoch: *producer_epoch };

        // With transactions v2, add the partitions to the transaction.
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

        // Otherwise only check that the client has added them.
        let result = self.transactions.verify(transactional_id, producer);
        let code = |TopicPartition { topic, partition }: &TopicPartition| match &result {
            Ok(transaction) if transaction.has(topic, *partition) => ErrorCode::NONE,
            Ok(_) => ErrorCode::TRANSACTION_ABORTABLE,
            Err(error) => *error,
        };
        ResponseFuture::ready(partitions.iter().map(code).collect())
    }
}

impl Verification {
    /// Converts this verification to an entry of an AddPartitionsToTxn request.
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

    /// Extracts each partition's error code from a response. As in Kafka, a partition that is missing from
    /// the response is accepted, because a coordinator that cannot verify transactions returns no partitions.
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
    /// Sends the queued verifications, one request at a time, until the queue is closed.
    async fn run(self, mut queued: mpsc::UnboundedReceiver<Pending>) {
        while let Some(first) = queued.recv().await {
            let mut waiting = vec![first];
            while !waiting.is_empty() {
                while let Ok(more) = queued.try_recv() {
                    waiting.push(more);
                }

                // A request may contain each transactional id only once, so further verifications for the
                // same id wait for the next request.
                let mut ids = HashSet::new();
                let is_first =
                    |sent: &Pending| ids.insert(sent.verification.transaction.transactional_id.clone());
                let (batch, later) = waiting.into_iter().partition(is_first);
                waiting = later;
                self.send_request(batch).await;
            }
        }
    }

    /// Sends the verifications in one AddPartitionsToTxn request, and delivers each result.
    async fn send_request(&self, sent: Vec<Pending>) {
        let broker = self.broker;
        let queued = sent.iter().map(|sent| sent.verification.for_broker()).collect();
        let request = |_| AddPartitionsToTxnRequest::default().with_transactions(queued);

        // Return the connection to the pool only if the request succeeds. Stop waiting for the response if
        // the broker leaves the cluster.
        let exchange = async {
            let peer = self.peers.acquire(broker).await?;
            let (_, response) = peer.connection.request(VERSIONS, request).await?;
            peer.release();
            Ok(response)
        };
        let outcome = self.peers.while_alive(broker, exchange).await;
        if let Err(error) = &outcome {
            tracing::warn!("cannot verify transactions with broker {broker}: {error}");
        }

        let results = match outcome {
            Ok(response) if response.error_code == 0 => Ok(response.results_by_transaction),
            Ok(response) => Err(match ErrorCode(response.error_code) {
                // This broker is not authorized to send the request. Do not pass that error on, because the
                // client would take it for an authorization failure of its own.
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED => ErrorCode::INVALID_TXN_STATE,
                error => error,
            }),
            // An old broker cannot verify transactions. With no results, every partition is accepted.
            Err(ClientError::UnsupportedVersion { .. }) => Ok(Vec::new()),
            Err(_) => Err(ErrorCode::NETWORK_EXCEPTION),
        };

        // Match the results to the verifications by transactional id.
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
        let pending = verification.for_broker();
        assert!(pending.verify_only && pending.topics.len() == 2 && pending.topics[0].partitions == [0, 2]);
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
