//! InitProducerId (key 22), versions 0-5: ids for idempotent and for transactional producers.

use std::sync::Arc;

use coordinator::transaction::state::{Init, Producer};
use coordinator::transaction::{TransactionCoordinator, TransactionResponse};
use protocol::ErrorCode;
use protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};

use crate::cluster::producer_ids::ProducerIds;

/// Returns a new producer id for an idempotent producer, or the producer id and next epoch of a transactional
/// id.
pub(crate) async fn handle(
    transactions: Arc<TransactionCoordinator>,
    ids: Arc<ProducerIds>,
    version: i16,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match init_producer(&transactions, &ids, request).await {
        Ok(producer) => InitProducerIdResponse::default()
            .with_producer_id(ProducerId(producer.id))
            .with_producer_epoch(producer.epoch),
        Err(error) => InitProducerIdResponse::default()
            .with_error_code(fenced_error_for_version(version, 4, error).code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1),
    }
}

async fn init_producer(
    transactions: &TransactionCoordinator,
    ids: &Arc<ProducerIds>,
    request: InitProducerIdRequest,
) -> Result<Producer, ErrorCode> {
    // A producer that recovers from an error sends its current id and epoch (KIP-360). It must send both or
    // neither.
    let current = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    if (current.id < 0) != (current.epoch < 0) {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // An idempotent producer has no state in the coordinator, so it always gets a new id.
    let Some(transactional_id) = &request.transactional_id else {
        return Ok(Producer { id: ids.next().await?, epoch: 0 });
    };
    if transactional_id.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // An open transaction holds back `read_committed` consumers, so the broker limits its timeout.
    let timeout_ms = request.transaction_timeout_ms;
    if timeout_ms <= 0 || timeout_ms > transactions.max_timeout_ms() {
        return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }

    // Allocate a producer id only if the coordinator needs one: for a new transactional id, or when the
    // epochs are exhausted.
    let mut init = Init { timeout_ms, expected: (current.id >= 0).then_some(current), fresh_id: None };
    loop {
        match transactions.init(transactional_id, init).await {
            TransactionResponse::Done(producer) => return Ok(producer),
            TransactionResponse::Rejected(error) => return Err(error),
            TransactionResponse::NeedsProducerId => init.fresh_id = Some(ids.next().await?),
        }
    }
}

/// Replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH for request versions before `since`, which lack that
/// code.
pub(crate) fn fenced_error_for_version(version: i16, since: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::PRODUCER_FENCED if version < since => ErrorCode::INVALID_PRODUCER_EPOCH,
        error => error,
    }
}
