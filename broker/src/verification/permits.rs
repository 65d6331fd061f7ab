//! Permits, which record whether each batch of a request may be appended after authorization and transaction
//! verification.

use std::sync::{Arc, OnceLock};

use protocol::ErrorCode;
use storage::VerificationGuard;

use crate::verification::{Protocol, Retries};

/// Whether the batch for one partition may be appended.
#[derive(Clone, Debug)]
pub(crate) enum Permit {
    /// The batch may be appended. If there is a verification guard, it must still be valid at the time of the
    /// append.
    Append(Option<VerificationGuard>),
    /// The batch is rejected with this error, and optionally a custom error message.
    Rejected(ErrorCode, Option<String>),
    /// The client is not authorized to write to the partition, or an error was injected. The error is
    /// returned without revealing whether the topic exists.
    Forbidden(ErrorCode),
}

/// The permits for the partitions of one request, in request order.
#[derive(Debug)]
pub(crate) struct Permits {
    pub(crate) each: Vec<Permit>,
    pub(crate) pending: Option<PendingVerification>,
}

/// A verification that was sent to the coordinator for some of the request's partitions.
#[derive(Debug)]
pub(crate) struct PendingVerification {
    /// The positions of those partitions in the request.
    pub(crate) positions: Vec<usize>,
    pub(crate) protocol: Protocol,
    pub(crate) codes: Arc<OnceLock<Vec<ErrorCode>>>,
    pub(crate) retries: Retries,
}

impl Permits {
    /// Returns the retry schedule if the verification must be sent to the coordinator again.
    pub(crate) fn pending_retry(&self) -> Option<Retries> {
        let PendingVerification { codes, retries, .. } = self.pending.as_ref()?;
        codes.get().is_some_and(|codes| retries.should_retry(codes)).then_some(*retries)
    }

    /// Returns the final permits, with the coordinator's response applied.
    pub(crate) fn take(self) -> std::vec::IntoIter<Permit> {
        let Self { mut each, pending } = self;
        if let Some(PendingVerification { positions, protocol, codes, .. }) = pending {
            let codes = codes.get().map_or(&[][..], Vec::as_slice);
            for (index, position) in positions.into_iter().enumerate() {
                let code = codes.get(index).copied().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
                match (code, &mut each[position]) {
                    (ErrorCode::NONE, Permit::Append(guard)) => {
                        *guard = protocol.guard_after_verification(*guard)
                    }
                    (code, permit) => *permit = rejection(code, protocol),
                }
            }
        }
        each.into_iter()
    }
}

/// Converts an error from the coordinator to a rejection for the producer.
///
/// Some old clients do not retry correctly after coordinator errors, so these become NOT_ENOUGH_REPLICAS.
/// Clients retry that error without refreshing their metadata.
fn rejection(code: ErrorCode, protocol: Protocol) -> Permit {
    match code {
        ErrorCode::INVALID_TXN_STATE => {
            Permit::Rejected(code, Some("Partition was not added to the transaction".to_owned()))
        }
        ErrorCode::CONCURRENT_TRANSACTIONS if protocol == Protocol::Implicit => Permit::Rejected(code, None),
        ErrorCode::CONCURRENT_TRANSACTIONS
        | ErrorCode::NETWORK_EXCEPTION
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NOT_COORDINATOR => {
            let reason = "Unable to verify the partition has been added to the transaction. Underlying error";
            Permit::Rejected(ErrorCode::NOT_ENOUGH_REPLICAS, Some(format!("{reason}: {}", code.name())))
        }
        code => Permit::Rejected(code, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinator_errors_are_translated_so_that_producers_retry() {
        let told = |code, protocol| match rejection(code, protocol) {
            Permit::Rejected(code, _) => code,
            Permit::Append(_) | Permit::Forbidden(_) => ErrorCode::NONE,
        };
        let concurrent = ErrorCode::CONCURRENT_TRANSACTIONS;
        assert_eq!(told(concurrent, Protocol::Abortable), ErrorCode::NOT_ENOUGH_REPLICAS);
        assert_eq!(told(concurrent, Protocol::Implicit), concurrent);
        assert_eq!(told(ErrorCode::NOT_COORDINATOR, Protocol::Implicit), ErrorCode::NOT_ENOUGH_REPLICAS);
        assert_eq!(told(ErrorCode::INVALID_TXN_STATE, Protocol::Old), ErrorCode::INVALID_TXN_STATE);
    }
}
