//! A consumer gets the committed records in order, from every replica.
//!
//! Source: ConsistentRead of the model of KIP-966: no record is read before it is committed. The cluster
//! tests check related properties from a client's view: every acknowledged record becomes readable (P2), and
//! a consumer skips no record (P9).

use super::Held;
use crate::cluster::Key;

pub(super) fn check(committed: Option<&Vec<Held>>, key: Key, offset: i64, held: Held) {
    let known = committed.and_then(|committed| committed.get(offset as usize));
    assert_eq!(
        Some(&held),
        known,
        "{key:?}: a consumer got a record at {offset} that is not the committed one"
    );
}
