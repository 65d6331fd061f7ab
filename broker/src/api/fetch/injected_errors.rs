//! Errors that fault injection adds to the partitions of a fetch.
//!
//! The session goes on, and each partition has the error. Clients take an error of the whole response as one of the
//! session, and would not show it.

use std::collections::HashSet;

use protocol::ErrorCode;

use super::read::ReadResult;
use crate::connection_state::Refusal;
use crate::fetch_session::FetchContext;
use crate::wire::PartitionKey;

/// The first version with sessions, and with an error of the whole response.
const SESSIONS: i16 = 7;

/// Partitions and their error.
pub(super) struct Refused {
    code: ErrorCode,
    keys: HashSet<PartitionKey>,
}

impl Refused {
    /// Takes the refused partitions out of a fetch, so that they are not read. An error is that of the whole response.
    #[cold]
    pub(super) fn take(
        refusal: &Refusal,
        fetch: &mut FetchContext,
        version: i16,
    ) -> Result<Box<Self>, ErrorCode> {
        let code = refusal.code;
        let is_hit = |key: &&PartitionKey| refusal.hits(&key.0, key.1);
        let mut keys: HashSet<_> = fetch.partitions.iter().map(|p| &p.key).filter(is_hit).cloned().collect();
        if let Some(session) = &fetch.session {
            // Idle partitions fail too.
            keys.extend(session.lock().keys().filter(is_hit).cloned());
        }
        let is_of_session = matches!(
            code,
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND
                | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
        );
        if version >= SESSIONS && (is_of_session || (keys.is_empty() && refusal.only.is_none())) {
            return Err(code);
        }
        fetch.partitions.retain(|partition| !keys.contains(&partition.key));
        Ok(Box::new(Self { code, keys }))
    }

    /// Puts the errors into the results of the fetch.
    pub(super) fn add_to(&self, results: &mut Vec<ReadResult>) {
        // An idle partition may have changed while the others were loaded.
        results.retain(|result| !self.keys.contains(&result.key));
        let mut keys: Vec<_> = self.keys.iter().cloned().collect();
        keys.sort_unstable();
        results.extend(keys.into_iter().map(|key| ReadResult::failed(key, self.code)));
    }
}
