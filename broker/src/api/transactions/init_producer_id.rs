//! InitProducerId (key 22), versions 0-5: ids for idempotent and for transactional producers.

use std::sync::Arc;

use coordinator::transaction::state::{Init, Producer};
use coordinator::transaction::{Answer, TransactionCoordinator};
use protocol::ErrorCode;
use protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};

use crate::cluster::producer_ids::ProducerIds;

/// Returns a new producer id, or the id and the next epoch of a transactional id.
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
            .with_error_code(fenced_for(version, 4, error).code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1),
    }
}

async fn init_producer(
    transactions: &TransactionCoordinator,
    ids: &Arc<ProducerIds>,
    request: InitProducerIdRequest,
) -> Result<Producer, ErrorCode> {
    let current = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    if (current.id < 0) != (current.epoch < 0) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let Some(transactional_id) = &request.transactional_id else {
        return Ok(Producer { id: ids.next().await?, epoch: 0 });
    };
    if transactional_id.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let timeout_ms = request.transaction_timeout_ms;
    if timeout_ms <= 0 || timeout_ms > transactions.max_timeout_ms() {
        return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
    let mut init = Init { timeout_ms, expected: (current.id >= 0).then_some(current), fresh_id: None };
    loop {
        match transactions.init(transactional_id, init).await {
            Answer::Done(producer) => return Ok(producer),
            Answer::Refused(error) => return Err(error),
            Answer::NeedsProducerId => init.fresh_id = Some(ids.next().await?),
        }
    }
}

/// Clients before the version `since` know INVALID_PRODUCER_EPOCH in place of PRODUCER_FENCED.
pub(crate) fn fenced_for(version: i16, since: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::PRODUCER_FENCED if version < since => ErrorCode::INVALID_PRODUCER_EPOCH,
        error => error,
    }
}
