//! Inspects transactions and producer state, fences producers, and aborts hanging transactions.

use protocol::ErrorCode;
use protocol::messages::describe_producers_request::TopicRequest;
use protocol::messages::describe_producers_response::ProducerState;
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest,
    ProducerId, TransactionalId, WriteTxnMarkersRequest,
};

use super::groups::partitions;
use super::{Admin, Each};
use crate::client::timeout_ms;
use crate::error::Result;
use crate::leaders::Questions;
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// A transactional id, as listed by [`Admin::list_transactions`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListing {
    /// The transactional id.
    pub id: String,
    /// Its current producer id.
    pub producer_id: i64,
    /// The transaction state, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    /// The node that coordinates it.
    pub coordinator: i32,
}

/// The last transaction of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The ids, state and coordinator.
    pub listing: TransactionListing,
    /// The epoch of the producer.
    pub producer_epoch: i16,
    /// `transaction.timeout.ms` of the producer.
    pub timeout_ms: i32,
    /// When the transaction began (ms since 1970).
    pub started: Option<i64>,
    /// The partitions that belong to the open transaction.
    pub partitions: Vec<TopicPartition>,
}

/// The state that a partition leader keeps for a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ActiveProducer {
    /// Its id.
    pub id: i64,
    /// Its epoch.
    pub epoch: i16,
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The timestamp of its last batch (ms).
    pub last_timestamp: i64,
    /// The coordinator epoch of its last transaction marker in this partition; -1 if there is none.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub open_since: Option<i64>,
}

impl Admin {
    /// Lists the transactional ids of all transaction coordinators.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for listed in admin.list_transactions().await? {
    ///     println!("{}: {:?}", listed.id, admin.describe_transaction(&listed.id).await?.partitions);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// One of the brokers rejects the request, or does not respond in time.
    pub async fn list_transactions(&self) -> Result<Vec<TransactionListing>> {
        let (request, mut all) = (ListTransactionsRequest::default(), Vec::new());
        for node in self.describe_cluster().await?.nodes {
            let response = self.client.call_until_accepted(Target::Node(node.id), i16::MAX, &request).await?;
            all.extend(response.body.transaction_states.iter().map(|listed| TransactionListing {
                id: listed.transactional_id.to_string(),
                producer_id: listed.producer_id.0,
                state: listed.transaction_state.to_string(),
                coordinator: node.id,
            }));
        }
        Ok(all)
    }

    /// Describes the last transaction of a transactional id.
    ///
    /// # Errors
    ///
    /// The coordinator does not know the id, or does not respond in time.
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription> {
        let request =
            DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(text(id))]);
        let response = self.client.call_until_accepted(Target::Transaction(id), i16::MAX, &request).await?;
        let found = response.body.transaction_states.into_iter().next().unwrap_or_default();

        Ok(TransactionDescription {
            listing: TransactionListing {
                id: id.to_owned(),
                producer_id: found.producer_id.0,
                state: found.transaction_state.to_string(),
                coordinator: response.node.id,
            },
            producer_epoch: found.producer_epoch,
            timeout_ms: found.transaction_timeout_ms,
            started: Some(found.transaction_start_time_ms).filter(|ms| *ms >= 0),
            partitions: partitions(found.topics.into_iter().map(|t| (t.topic.to_string(), t.partitions))),
        })
    }

    /// Fences the producer with this transactional id, and aborts its open transaction.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.fence_producer("billing-7").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn fence_producer(&self, id: &str) -> Result<()> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(timeout_ms(self.client.config().request_timeout))
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1);
        self.client.call_until_accepted(Target::Transaction(id), i16::MAX, &request).await.map(drop)
    }

    /// Lists the active producers of these partitions.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (partition, producers) in admin.describe_producers(&[("orders", 0).into()]).await.all()? {
    ///     // No coordinator knows this transaction any more.
    ///     for hanging in producers.iter().filter(|producer| producer.open_since == Some(4711)) {
    ///         admin.abort_transaction(&partition, hanging).await?;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
    ) -> Each<TopicPartition, Vec<ActiveProducer>> {
        let request = |questions: &Questions| {
            let topics = by_topic(questions).into_iter().map(|(topic, partitions)| {
                let indexes = partitions.into_iter().map(|(index, _)| index).collect();
                TopicRequest::default().with_name(topic_name(topic)).with_partition_indexes(indexes)
            });
            DescribeProducersRequest::default().with_topics(topics.collect())
        };

        let questions = partitions.iter().map(|partition| (partition.clone(), 0)).collect();
        let found = self.client.send_to_leaders(questions, request, |response| {
            let parts = response.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
            let parts = parts.map(|(topic, p)| {
                let partition = TopicPartition::new(topic.name.to_string(), p.partition_index);
                (partition, ErrorCode(p.error_code), p.active_producers.iter().map(producer).collect())
            });
            parts.collect()
        });
        found.await.into_iter().collect()
    }

    /// Aborts a hanging transaction in one partition, bypassing the coordinator.
    ///
    /// Do not use this on a live transaction, which could still commit in its other partitions.
    ///
    /// # Errors
    ///
    /// The leader rejects the request, or does not respond in time.
    pub async fn abort_transaction(
        &self,
        partition: &TopicPartition,
        producer: &ActiveProducer,
    ) -> Result<()> {
        let TopicPartition { topic, partition } = partition;
        let marker = WritableTxnMarker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic { name: topic.clone(), partition_indexes: vec![*partition] }],
            coordinator_epoch: producer.coordinator_epoch.max(0),
            ..WritableTxnMarker::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker] };
        self.client.call_checked(Target::Leader(topic, *partition), &request).await.map(drop)
    }
}

fn producer(state: &ProducerState) -> ActiveProducer {
    ActiveProducer {
        id: state.producer_id.0,
        epoch: i16::try_from(state.producer_epoch).unwrap_or(-1),
        last_sequence: state.last_sequence,
        last_timestamp: state.last_timestamp,
        coordinator_epoch: state.coordinator_epoch,
        open_since: Some(state.current_txn_start_offset).filter(|offset| *offset >= 0),
    }
}
