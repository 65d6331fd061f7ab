//! Produce requests of transactional producers.
//!
//! The first batch of a transaction in a partition may be appended only after the coordinator has said that the
//! partition belongs to the transaction (KIP-890). The request then waits in the connection's buffer, and comes again
//! when the coordinator has answered. So batches stay in order, and later batches of the transaction need no wait.

use std::sync::{Arc, OnceLock};

use coordinator::Reply;
use net::RequestOutcome;
use protocol::ErrorCode;
use protocol::batch::BatchHeader;
use storage::{TopicPartition, VerificationGuard};

use super::{PartitionResult, ProducedTopic, Received, find};
use crate::connection_state::Produced;
use crate::context::Context;
use crate::verification::permits::{Asked, Permit, Permits};
use crate::verification::{OpenTransaction, Protocol};

/// Finds out whether the batches may be appended, and notes it in `produced`. Returns a wait if the coordinator must be
/// asked. The request then comes again. `decide` gives the error of each partition that must not be written: it is
/// not added to the transaction.
pub(super) fn check(
    ctx: &Arc<Context>,
    received: &Received<'_>,
    produced: &mut Produced,
    decide: impl FnOnce() -> Vec<ErrorCode>,
) -> Option<RequestOutcome> {
    let again = match &produced.permits {
        Some(permits) => Some(permits.unanswered()?),
        None => None,
    };
    let codes = decide();
    let Received { header, frame, request, .. } = received;
    let transactional_id = request.transactional_id(frame)?.to_owned();
    let protocol = Protocol::of_produce(header.api_version);
    let mut finding = Finding { ctx, protocol, transactional_id, transaction: None, unknown: Vec::new() };
    let mut each = Vec::new();
    for (topic, data) in request.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (&t.topic, p))) {
        each.push(match codes.get(each.len()) {
            Some(code) if *code != ErrorCode::NONE => Permit::Forbidden(*code),
            _ => {
                let permit = finding.permit(topic, data, frame, each.len());
                permit.unwrap_or_else(|error| Permit::Refused(error, None))
            }
        });
    }
    let Finding { transaction, unknown, .. } = finding;
    let Some(transaction) = transaction.filter(|_| !unknown.is_empty()) else {
        produced.permits = Some(Permits { each, asked: None });
        return None;
    };
    let (places, partitions) = unknown.into_iter().unzip();
    let retries = again.unwrap_or_else(|| ctx.verifier.retries(protocol));
    let answer = ctx.verifier.ask(transaction, partitions, protocol);
    let codes = Arc::new(OnceLock::new());
    let asked = Asked { places, protocol, codes: codes.clone(), retries };
    produced.permits = Some(Permits { each, asked: Some(asked) });
    let answer = match answer {
        Reply::Ready(Some(known)) if !retries.is_asking_again(&known) => {
            // This is the first value, here and below.
            let _ = codes.set(known);
            return None;
        }
        answer => answer,
    };
    Some(RequestOutcome::Early(Box::pin(async move {
        let known = answer.await;
        if retries.is_asking_again(&known) {
            retries.pause().await;
        }
        let _ = codes.set(known);
    })))
}

/// Looks for partitions that do not know the transaction yet.
struct Finding<'a> {
    ctx: &'a Context,
    protocol: Protocol,
    transactional_id: String,
    /// Known from the first transactional batch.
    transaction: Option<OpenTransaction>,
    /// The partitions for the coordinator, with their places in the request.
    unknown: Vec<(usize, TopicPartition)>,
}

impl Finding<'_> {
    fn permit(
        &mut self,
        topic: &ProducedTopic,
        data: &PartitionResult,
        frame: &[u8],
        place: usize,
    ) -> Result<Permit, ErrorCode> {
        let records = data.records.clone().and_then(|range| frame.get(range)).unwrap_or_default();
        // The append finds out what is wrong with a batch.
        let Ok(batch) = BatchHeader::parse(records) else { return Ok(Permit::Append(None)) };
        if !batch.is_transactional() || !batch.has_producer_id() {
            return Ok(Permit::Append(None));
        }
        let transaction = self.transaction.get_or_insert_with(|| OpenTransaction {
            transactional_id: std::mem::take(&mut self.transactional_id),
            producer_id: batch.producer_id,
            producer_epoch: batch.producer_epoch,
        });
        if (transaction.producer_id, transaction.producer_epoch) != (batch.producer_id, batch.producer_epoch)
        {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }
        let partition = find(self.ctx, topic, data.index)?;
        let checks = &self.ctx.verifier;
        let guard = checks.begin(&partition, transaction, batch.base_sequence, self.protocol)?;
        if guard.is_some_and(|guard| guard != VerificationGuard::NONE) {
            self.unknown.push((place, partition.name.clone()));
        }
        Ok(Permit::Append(guard))
    }
}
