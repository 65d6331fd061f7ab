//! AddPartitionsToTxn (key 24), versions 0-5.
//!
//! Clients send versions 0 to 3, with one transaction. Brokers send later versions, with many (KIP-890):
//! before a partition leader appends the first records of a transaction, it either verifies that the
//! partition is in the transaction (`verify_only`), or adds it.

use coordinator::ResponseFuture;
use coordinator::transaction::state::{Partitions, Producer, TransactionVersion};
use coordinator::transaction::{Adding, TransactionCoordinator};
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use crate::api::transactions::init_producer_id::fenced_error_for_version;

/// Adds partitions to transactions, or verifies that they have been added.
pub(crate) fn handle(
    transactions: &TransactionCoordinator,
    image: &MetadataImage,
    version: i16,
    request: AddPartitionsToTxnRequest,
) -> ResponseFuture<AddPartitionsToTxnResponse> {
    // From version 4, the request comes from a broker and may contain several independent transactions. Start
    // handling all of them, and respond once each has a result.
    if version >= 4 {
        let replies = request
            .transactions
            .into_iter()
            .map(|requested| add_or_verify(transactions, image, version, requested));
        return ResponseFuture::all(replies.collect())
            .map(|results| AddPartitionsToTxnResponse::default().with_results_by_transaction(results));
    }

    // Before version 4, the request comes from a client and has one transaction. Convert it to the form that
    // later versions use, so that all versions share one implementation.
    let requested = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(request.v3_and_below_transactional_id)
        .with_producer_id(request.v3_and_below_producer_id)
        .with_producer_epoch(request.v3_and_below_producer_epoch)
        .with_topics(request.v3_and_below_topics);
    add_or_verify(transactions, image, version, requested).map(|result| {
        AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(result.topic_results)
    })
}

/// Handles the partitions of one transaction.
fn add_or_verify(
    transactions: &TransactionCoordinator,
    image: &MetadataImage,
    version: i16,
    requested: AddPartitionsToTxnTransaction,
) -> ResponseFuture<AddPartitionsToTxnResult> {
    let AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch, topics, .. } =
        requested;

    // Partitions are added atomically, so one unknown partition fails them all. OPERATION_NOT_ATTEMPTED marks
    // those that were not at fault.
    let exists = |topic: &str, partition: i32| {
        image.topics.by_name(topic).is_some_and(|topic| topic.partition(partition).is_some())
    };
    let all_exist = topics.iter().all(|topic| topic.partitions.iter().all(|one| exists(&topic.name, *one)));
    let result = AddPartitionsToTxnResult::default().with_transactional_id(transactional_id.clone());
    if !all_exist {
        return ResponseFuture::ready(result.with_topic_results(results(&topics, |topic, partition| {
            match exists(topic, partition) {
                true => ErrorCode::OPERATION_NOT_ATTEMPTED,
                false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            }
        })));
    }
    if transactional_id.is_empty() {
        return ResponseFuture::ready(
            result.with_topic_results(results(&topics, |_, _| ErrorCode::INVALID_REQUEST)),
        );
    }

    // Verification changes nothing, so it needs no write. A partition that is not in the transaction gets
    // TRANSACTION_ABORTABLE, from which the producer can recover by aborting.
    let producer = Producer { id: producer_id.0, epoch: producer_epoch };
    if requested.verify_only {
        let known = transactions.verify(&transactional_id, producer);
        return ResponseFuture::ready(result.with_topic_results(results(&topics, |topic, partition| {
            match &known {
                Ok(transaction) if transaction.has(topic, partition) => ErrorCode::NONE,
                Ok(_) => ErrorCode::TRANSACTION_ABORTABLE,
                Err(error) => *error,
            }
        })));
    }

    // A version 5 request comes from a partition leader that adds partitions on the producer's behalf
    // (transactions v2). Only requests from clients (up to version 3) may wait for the producer's previous
    // transaction to complete. `Adding::may_wait` explains why.
    let mut partitions = Partitions::new();
    for topic in &topics {
        partitions.entry(topic.name.as_str().into()).or_default().extend(&topic.partitions);
    }
    let transaction_version = if version >= 5 { TransactionVersion::V2 } else { TransactionVersion::V1 };
    let sender = Adding { producer, version: transaction_version, may_wait: version <= 3 };
    transactions.add(&transactional_id, sender, &partitions).map(move |error| {
        let error = fenced_error_for_version(version, 2, error);
        result.with_topic_results(results(&topics, |_, _| error))
    })
}

fn results(
    topics: &[AddPartitionsToTxnTopic],
    code: impl Fn(&str, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let result = |topic: &AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().map(|partition| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*partition)
                .with_partition_error_code(code(&topic.name, *partition).code())
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    };
    topics.iter().map(result).collect()
}

/// Returns all error codes in a response: the top-level code, and one for each partition.
pub(crate) fn error_codes(response: &AddPartitionsToTxnResponse) -> impl Iterator<Item = i16> {
    let by_transaction = response.results_by_transaction.iter().flat_map(|result| &result.topic_results);
    std::iter::once(response.error_code).chain(
        by_transaction
            .chain(&response.results_by_topic_v3_and_below)
            .flat_map(|topic| &topic.results_by_partition)
            .map(|partition| partition.partition_error_code),
    )
}
