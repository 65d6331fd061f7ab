//! An idempotent producer that sends or retries its next batch never gets an out-of-order sequence error.
//!
//! Source: KIP-98. This is the converse of the client-side property P4, which forbids duplicates.

use crate::cluster::{Key, Records};

/// Checks such an error. It is allowed only if the producer's records were deleted, since the leader may then forget
/// the producer.
pub(super) fn check(deleted_to: i64, key: Key, records: &Records, acked_to: Option<i64>) {
    assert!(
        acked_to.unwrap_or(0) < deleted_to,
        "{key:?}: {records:?} follow the records acknowledged up to {acked_to:?}, but were refused as out of order"
    );
}
