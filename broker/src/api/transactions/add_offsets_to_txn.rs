//! AddOffsetsToTxn (key 25), versions 0-4: adds a group's offset commits to a transaction.

use coordinator::ResponseFuture;
use coordinator::group::{GroupCoordinator, OFFSETS_TOPIC};
use coordinator::transaction::state::{Partitions, Producer, TransactionVersion};
use coordinator::transaction::{Adding, TransactionCoordinator};
use protocol::ErrorCode;
use protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use crate::api::transactions::init_producer_id::fenced_error_for_version;

/// Adds the group's partition of `__consumer_offsets` to the transaction.
pub(crate) fn handle(
    transactions: &TransactionCoordinator,
    groups: &GroupCoordinator,
    version: i16,
    request: &AddOffsetsToTxnRequest,
) -> ResponseFuture<AddOffsetsToTxnResponse> {
    let response = move |error: ErrorCode| {
        AddOffsetsToTxnResponse::default().with_error_code(fenced_error_for_version(version, 2, error).code())
    };
    if request.transactional_id.is_empty() {
        return ResponseFuture::ready(response(ErrorCode::INVALID_REQUEST));
    }

    // When the transaction ends, this partition gets a marker, which commits or discards the pending offsets.
    let partition = groups.partition_for(&request.group_id);
    let partitions = Partitions::from([(OFFSETS_TOPIC.into(), [partition].into())]);
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let sender = Adding { producer, version: TransactionVersion::V1, may_wait: true };
    transactions.add(&request.transactional_id, sender, &partitions).map(response)
}
