//! Errors that fault injection adds to the partitions of a fetch.
//!
//! An injected error is normally returned for each partition, and the session continues. A top-level error
//! would not reach the application, because clients treat it as a problem with the session.

use std::collections::HashSet;

use protocol::ErrorCode;

use super::read::ReadResult;
use crate::connection_state::InjectedError;
use crate::fetch_session::FetchContext;
use crate::wire::PartitionKey;

/// The first version with fetch sessions and a top-level error code.
const SESSIONS: i16 = 7;

/// The partitions of a fetch that get an injected error, and the error code.
pub(super) struct InjectedPartitionErrors {
    code: ErrorCode,
    keys: HashSet<PartitionKey>,
}

impl InjectedPartitionErrors {
    /// Removes the affected partitions from a fetch, so that they are not read. Returns `Err` for a top-level
    /// error.
    #[cold]
    pub(super) fn take(
        injected_error: &InjectedError,
        fetch: &mut FetchContext,
        version: i16,
    ) -> Result<Box<Self>, ErrorCode> {
        let code = injected_error.code;
        let is_affected = |key: &&PartitionKey| injected_error.affects(&key.0, key.1);
        let mut keys: HashSet<_> =
            fetch.partitions.iter().map(|p| &p.key).filter(is_affected).cloned().collect();
        if let Some(session) = &fetch.session {
            // The session's idle partitions are not in `fetch.partitions`, but they get the error too.
            keys.extend(session.lock().keys().filter(is_affected).cloned());
        }

        // Use the top-level error code for session errors, or if there is no partition to put the error on.
        let is_session_error = matches!(
            code,
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND
                | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
        );
        if version >= SESSIONS && (is_session_error || (keys.is_empty() && injected_error.only.is_none())) {
            return Err(code);
        }

        fetch.partitions.retain(|partition| !keys.contains(&partition.key));
        Ok(Box::new(Self { code, keys }))
    }

    /// Puts the errors into the results of the fetch.
    pub(super) fn add_to(&self, results: &mut Vec<ReadResult>) {
        // Discard any real results for the partitions with an injected error. `take` has removed these
        // partitions from the fetch, but an idle partition is added back and read if it changes during the
        // wait.
        results.retain(|result| !self.keys.contains(&result.key));
        let mut keys: Vec<_> = self.keys.iter().cloned().collect();
        keys.sort_unstable();
        results.extend(keys.into_iter().map(|key| ReadResult::failed(key, self.code)));
    }
}
