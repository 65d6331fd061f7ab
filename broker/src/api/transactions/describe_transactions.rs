//! DescribeTransactions (key 65), version 0 (KIP-664).

use coordinator::transaction::TransactionCoordinator;
use coordinator::transaction::state::Transaction;
use protocol::guard::repeats::Repeats;
use protocol::memory::Shortage;
use protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName, TransactionalId,
};
use protocol::{ErrorCode, StrBytes, long_response};

/// Describes transactional ids that this broker coordinates.
pub(crate) fn handle(
    transactions: &TransactionCoordinator,
    request: &DescribeTransactionsRequest,
) -> Result<DescribeTransactionsResponse, Shortage> {
    let mut repeats = Repeats::new();
    let states = request.transactional_ids.iter().map(|id| {
        // Each description can be large, so limit how often the request may repeat an id.
        let known = match id.as_str() {
            "" => Err(ErrorCode::INVALID_REQUEST),
            name if !repeats.allow(name) => Err(ErrorCode::INVALID_REQUEST),
            name => transactions.describe(name),
        };

        let known = known.and_then(|known| known.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND));
        match known {
            Ok(transaction) => described(id, &transaction),
            Err(error) => {
                TransactionState::default().with_transactional_id(id.clone()).with_error_code(error.code())
            }
        }
    });
    Ok(DescribeTransactionsResponse::default().with_transaction_states(long_response::collect(states)?))
}

fn described(id: &TransactionalId, transaction: &Transaction) -> TransactionState {
    let topics = transaction.partitions.iter().map(|(topic, partitions)| {
        TopicData::default()
            .with_topic(TopicName(StrBytes::from_string(topic.to_string())))
            .with_partitions(partitions.iter().copied().collect())
    });
    TransactionState::default()
        .with_transactional_id(id.clone())
        .with_transaction_state(StrBytes::from_static_str(transaction.state.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.started_ms)
        .with_producer_id(ProducerId(transaction.producer.id))
        .with_producer_epoch(transaction.producer.epoch)
        .with_topics(topics.collect())
}
