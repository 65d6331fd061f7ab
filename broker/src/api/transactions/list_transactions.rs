//! ListTransactions (key 66), versions 0-2.
//!
//! Version 1 adds a filter by duration (KIP-994). Version 2 adds a filter by a pattern for transactional ids
//! (KIP-1152).

use std::sync::Arc;
use std::time::{Duration, Instant};

use coordinator::Pattern;
use coordinator::transaction::state::State;
use coordinator::transaction::{Filter, TransactionCoordinator};
use protocol::memory::Shortage;
use protocol::messages::list_transactions_response::TransactionState;
use protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId};
use protocol::{ErrorCode, StrBytes, long_response};

use crate::clock;

/// The time limit for matching all transactional ids against a request's pattern. The broker runs only a few
/// expensive requests at a time, so a slow pattern could delay other expensive requests.
const MATCHING_LIMIT: Duration = Duration::from_secs(2);

/// Lists the transactional ids that this broker coordinates.
pub(crate) fn handle(
    transactions: &TransactionCoordinator,
    request: &ListTransactionsRequest,
) -> Result<ListTransactionsResponse, Shortage> {
    // An unknown state name is not an error. The response lists it, so that the client can notice a
    // misspelling.
    let unknown: Vec<_> =
        request.state_filters.iter().filter(|name| State::named(name).is_none()).cloned().collect();
    let response = ListTransactionsResponse::default().with_unknown_state_filters(unknown);

    match list(transactions, request) {
        Ok(found) => {
            let states = found.into_iter().map(|(id, producer_id, state)| {
                TransactionState::default()
                    .with_transactional_id(TransactionalId(StrBytes::from_string(id.to_string())))
                    .with_producer_id(ProducerId(producer_id))
                    .with_transaction_state(StrBytes::from_static_str(state.name()))
            });
            Ok(response.with_transaction_states(long_response::collect(states)?))
        }
        Err(error) => Ok(ListTransactionsResponse::default().with_error_code(error.code())),
    }
}

/// Returns the transactions that pass the request's filters and match its pattern.
fn list(
    transactions: &TransactionCoordinator,
    request: &ListTransactionsRequest,
) -> Result<Vec<(Arc<str>, i64, State)>, ErrorCode> {
    let Some(pattern) = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty())
    else {
        return transactions.list(&filter(request));
    };

    // The client's pattern may be slow. Match it against a copy of the list, so that none of the
    // coordinator's state is locked meanwhile.
    let pattern = Pattern::compile(pattern).map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)?;
    let (all, mut found) = (transactions.list(&filter(request))?, Vec::new());
    let deadline = Instant::now() + MATCHING_LIMIT;
    for listed in all {
        if Instant::now() > deadline {
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        if pattern.matches(&listed.0).map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)? {
            found.push(listed);
        }
    }
    Ok(found)
}

fn filter(request: &ListTransactionsRequest) -> Filter {
    let states = request.state_filters.iter().filter_map(|name| State::named(name)).collect();
    let producer_ids = request.producer_id_filters.iter().map(|id| id.0).collect();
    let duration_ms = request.duration_filter;
    Filter {
        // Test the request's list, not `states`: a filter with only unknown names must match nothing.
        states: (!request.state_filters.is_empty()).then_some(states),
        producer_ids: (!request.producer_id_filters.is_empty()).then_some(producer_ids),
        began_before_ms: (duration_ms >= 0).then(|| clock::now_ms().saturating_sub(duration_ms)),
    }
}
