//! EndTxn (key 26), versions 0-5. Version 5 returns the producer id and epoch for the next transaction
//! (KIP-890).

use std::sync::Arc;

use coordinator::transaction::state::{End, Outcome, Producer, TransactionVersion};
use coordinator::transaction::{TransactionCoordinator, TransactionResponse};
use protocol::ErrorCode;
use protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId};

use crate::api::transactions::init_producer_id::fenced_error_for_version;
use crate::cluster::producer_ids::ProducerIds;

/// Commits or aborts the transaction of a producer.
pub(crate) async fn handle(
    transactions: Arc<TransactionCoordinator>,
    ids: Arc<ProducerIds>,
    version: i16,
    request: EndTxnRequest,
) -> EndTxnResponse {
    match end_transaction(&transactions, &ids, version, &request).await {
        Ok(_) if version < 5 => EndTxnResponse::default(),
        Ok(next) => {
            EndTxnResponse::default().with_producer_id(ProducerId(next.id)).with_producer_epoch(next.epoch)
        }
        Err(error) => {
            EndTxnResponse::default().with_error_code(fenced_error_for_version(version, 2, error).code())
        }
    }
}

/// Ends the transaction, and returns the producer id and epoch that the client must use next.
async fn end_transaction(
    transactions: &TransactionCoordinator,
    ids: &Arc<ProducerIds>,
    version: i16,
    request: &EndTxnRequest,
) -> Result<Producer, ErrorCode> {
    if request.transactional_id.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // Version 5 implies transactions v2, which bump the producer epoch at the end of every transaction.
    let mut end = End {
        producer: Producer { id: request.producer_id.0, epoch: request.producer_epoch },
        outcome: if request.committed { Outcome::Commit } else { Outcome::Abort },
        version: if version >= 5 { TransactionVersion::V2 } else { TransactionVersion::V1 },
        fresh_id: None,
    };

    // If the epoch cannot be bumped any further, the producer needs a new id. The coordinator cannot allocate
    // ids, so allocate one here and retry.
    loop {
        match transactions.end(&request.transactional_id, end).await {
            TransactionResponse::Done(next) => return Ok(next),
            TransactionResponse::Rejected(error) => return Err(error),
            TransactionResponse::NeedsProducerId => end.fresh_id = Some(ids.next().await?),
        }
    }
}
