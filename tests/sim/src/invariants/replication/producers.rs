//! An idempotent producer that sends or retries its next batch never gets an out-of-order sequence error.
//!
//! Source: KIP-98. The cluster tests check that a retry is never written twice (property P4). This invariant
//! is the other half: a valid batch is never rejected.

use crate::cluster::{Key, Records};

/// Checks an out-of-order sequence error that the producer has received. The error is allowed only if the
/// producer's earlier records were deleted, because the leader may then have forgotten the producer.
pub(super) fn check(deleted_to: i64, key: Key, records: &Records, acked_to: Option<i64>) {
    assert!(
        acked_to.unwrap_or(0) < deleted_to,
        "{key:?}: {records:?} follow the records acknowledged up to {acked_to:?}, but were refused as out of order"
    );
}
