//! Produce requests of transactional producers.
//!
//! The first batch of a transaction in a partition may be appended only after the coordinator has confirmed
//! that the partition is in the transaction (KIP-890). Meanwhile the request stays in the connection's
//! buffer, and is handled again once the coordinator has responded. This keeps the batches in order. Later
//! batches of the transaction do not wait.

use std::sync::{Arc, OnceLock};

use coordinator::ResponseFuture;
use net::RequestOutcome;
use protocol::ErrorCode;
use protocol::batch::BatchHeader;
use storage::{TopicPartition, VerificationGuard};

use super::{PartitionResult, ProducedTopic, Received, find};
use crate::connection_state::Produced;
use crate::context::Context;
use crate::verification::permits::{PendingVerification, Permit, Permits};
use crate::verification::{OpenTransaction, Protocol};

/// Determines which batches may be appended, and stores the result in `produced.permits`. Returns `Some` if
/// the request must first wait for the transaction coordinator. It is handled again after that wait.
///
/// `decide` returns the authorization error or injected error of each partition. Partitions with an error are
/// not added to the transaction.
pub(super) fn check(
    ctx: &Arc<Context>,
    received: &Received<'_>,
    produced: &mut Produced,
    decide: impl FnOnce() -> Vec<ErrorCode>,
) -> Option<RequestOutcome> {
    // If `produced.permits` is set, this request has already waited for the coordinator. If the coordinator's
    // response was final, nothing is left to verify, and the `?` returns `None`. If it was a retriable error,
    // verify again, and keep the retry schedule of the earlier attempt.
    let earlier_retries = match &produced.permits {
        Some(permits) => Some(permits.pending_retry()?),
        None => None,
    };

    // Find the partitions whose logs have not seen this transaction yet.
    let codes = decide();
    let Received { header, frame, request, .. } = received;
    let transactional_id = request.transactional_id(frame)?.to_owned();
    let protocol = Protocol::of_produce(header.api_version);
    let mut verification =
        Verification { ctx, protocol, transactional_id, transaction: None, unverified: Vec::new() };
    let mut each = Vec::new();
    for (topic, data) in request.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (&t.topic, p))) {
        each.push(match codes.get(each.len()).copied().and_then(super::authorize::forbidden) {
            Some(forbidden) => forbidden,
            None => {
                let permit = verification.permit(topic, data, frame, each.len());
                permit.unwrap_or_else(|error| Permit::Rejected(error, None))
            }
        });
    }

    let Verification { transaction, unverified, .. } = verification;
    let Some(transaction) = transaction.filter(|_| !unverified.is_empty()) else {
        produced.permits = Some(Permits { each, pending: None });
        return None;
    };

    // Verify with the coordinator that these partitions are in the transaction. Its response will be stored
    // in the shared cell `codes`, from which `Permits::take` later reads it.
    let (positions, partitions) = unverified.into_iter().unzip();
    let retries = earlier_retries.unwrap_or_else(|| ctx.verifier.retries(protocol));
    let reply = ctx.verifier.verify(transaction, partitions, protocol);
    let codes = Arc::new(OnceLock::new());
    let pending = PendingVerification { positions, protocol, codes: codes.clone(), retries };
    produced.permits = Some(Permits { each, pending: Some(pending) });

    // A coordinator on this broker may respond at once, in which case the request need not wait.
    let reply = match reply {
        ResponseFuture::Ready(Some(result_codes)) if !retries.should_retry(&result_codes) => {
            // `codes` is new and is set only once, so this cannot fail.
            let _ = codes.set(result_codes);
            return None;
        }
        reply => reply,
    };

    // `RequestOutcome::Early` means "handle this request again later". When this future completes, the
    // connection passes the same frame to the handler again, which then finds the coordinator's response in
    // `produced.permits`.
    Some(RequestOutcome::Early(Box::pin(async move {
        let result_codes = reply.await;
        if retries.should_retry(&result_codes) {
            retries.pause().await;
        }
        let _ = codes.set(result_codes);
    })))
}

/// Collects the partitions of a request that the coordinator must verify.
struct Verification<'a> {
    ctx: &'a Context,
    protocol: Protocol,
    transactional_id: String,
    /// The producer's transaction. `None` until the first transactional batch of the request has been seen.
    transaction: Option<OpenTransaction>,
    /// The partitions to verify, each with its position in the request.
    unverified: Vec<(usize, TopicPartition)>,
}

impl Verification<'_> {
    fn permit(
        &mut self,
        topic: &ProducedTopic,
        data: &PartitionResult,
        frame: &[u8],
        position: usize,
    ) -> Result<Permit, ErrorCode> {
        let records = data.records.clone().and_then(|range| frame.get(range)).unwrap_or_default();
        // A malformed batch is rejected later, by the append.
        let Ok(batch) = BatchHeader::parse(records) else { return Ok(Permit::Append(None)) };
        if !batch.is_transactional() || !batch.has_producer_id() {
            return Ok(Permit::Append(None));
        }

        // All transactional batches of a request must come from the same producer and epoch.
        let transaction = self.transaction.get_or_insert_with(|| OpenTransaction {
            transactional_id: std::mem::take(&mut self.transactional_id),
            producer_id: batch.producer_id,
            producer_epoch: batch.producer_epoch,
        });
        if (transaction.producer_id, transaction.producer_epoch) != (batch.producer_id, batch.producer_epoch)
        {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }

        // The coordinator must verify the partition unless verification is disabled, or the transaction is
        // already open in the partition's log.
        let partition = find(self.ctx, topic, data.index)?;
        let verifier = &self.ctx.verifier;
        let guard = verifier.begin(&partition, transaction, batch.base_sequence, self.protocol)?;
        if guard.is_some_and(|guard| guard != VerificationGuard::NONE) {
            self.unverified.push((position, partition.name.clone()));
        }
        Ok(Permit::Append(guard))
    }
}
