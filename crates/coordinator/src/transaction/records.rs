//! Converts between the state of a transactional id and its record in `__transaction_state`.

use bytes::BytesMut;
use protocol::ErrorCode;
use protocol::internal_topics::transactions::{
    TransactionLogValue, TransactionPartitions, encode_key, encode_value,
};

use crate::runtime::Entry;

use super::state::{NONE, Producer, State, Transaction, TransactionVersion};

/// Encodes a transaction's state. The cluster's transaction version determines the record version.
pub(super) fn entry(
    id: &str,
    transaction: &Transaction,
    cluster: TransactionVersion,
) -> Result<Entry, ErrorCode> {
    let partitions = transaction.partitions.iter().map(|(topic, partitions)| TransactionPartitions {
        topic: topic.to_string(),
        partition_ids: partitions.iter().copied().collect(),
    });
    let value = TransactionLogValue {
        producer_id: transaction.producer.id,
        producer_epoch: transaction.producer.epoch,
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_status: transaction.state as i8,
        transaction_partitions: (transaction.state != State::Empty).then(|| partitions.collect()),
        last_update_timestamp: transaction.updated_ms,
        start_timestamp: transaction.started_ms,
        previous_producer_id: transaction.previous_id,
        next_producer_id: transaction.next_id,
        client_transaction_version: transaction.version.0,
        next_producer_epoch: NONE.into(),
    };

    let mut bytes = BytesMut::new();
    let version = i16::from(cluster.0 > 0);
    encode_value(&value, version, &mut bytes).map_err(|_| ErrorCode::INVALID_REQUEST)?;
    Ok(Entry { value: Some(bytes.freeze()), ..tombstone(id)? })
}

/// The tombstone of a transactional id.
pub(super) fn tombstone(id: &str) -> Result<Entry, ErrorCode> {
    let mut key = BytesMut::new();
    encode_key(id, &mut key).map_err(|_| ErrorCode::INVALID_REQUEST)?;
    Ok(Entry { key: key.freeze(), value: None })
}

/// Decodes a transaction's state. `None` if the record has an invalid status.
pub(super) fn read(value: TransactionLogValue) -> Option<Transaction> {
    let topics = value.transaction_partitions.into_iter().flatten();
    Some(Transaction {
        producer: Producer { id: value.producer_id, epoch: value.producer_epoch },
        // The epoch before the last bump is not stored. As with Apache Kafka, a client that retries with that
        // epoch after a coordinator failover is therefore fenced.
        last_epoch: NONE.into(),
        previous_id: value.previous_producer_id,
        next_id: value.next_producer_id,
        timeout_ms: value.transaction_timeout_ms,
        state: State::numbered(value.transaction_status)?,
        partitions: topics
            .map(|topic| (topic.topic.into(), topic.partition_ids.into_iter().collect()))
            .collect(),
        started_ms: value.start_timestamp,
        updated_ms: value.last_update_timestamp,
        version: TransactionVersion(value.client_transaction_version),
        is_changing: false,
    })
}
