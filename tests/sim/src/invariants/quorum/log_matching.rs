//! If two logs have the same epoch at an offset, they are equal up to that offset.
//!
//! Source: LogMatching of Raft, and of the model of KIP-853.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::View;

pub(super) fn check(views: &[View<'_>]) {
    let logs: Vec<BTreeMap<i64, (i32, &Bytes)>> = views
        .iter()
        .map(|view| view.log.entries().map(|(base, _, epoch, bytes)| (base, (epoch, bytes))).collect())
        .collect();

    for (index, a) in logs.iter().enumerate() {
        for b in &logs[index + 1..] {
            compare(a, b);
        }
    }
}

fn compare(a: &BTreeMap<i64, (i32, &Bytes)>, b: &BTreeMap<i64, (i32, &Bytes)>) {
    // Walk backwards. Once the logs have the same epoch at an offset, all earlier batches must match.
    let mut must_match = false;
    for (base, (epoch, bytes)) in a.iter().rev() {
        match b.get(base) {
            Some((other_epoch, other_bytes)) => {
                must_match |= epoch == other_epoch;
                if must_match {
                    assert_eq!(
                        (epoch, bytes),
                        (other_epoch, other_bytes),
                        "the logs differ at offset {base}"
                    );
                }
            }
            None => {
                // The other log may have deleted this batch after a snapshot.
                let before_start = b.first_key_value().is_none_or(|(first, _)| first > base);
                assert!(!must_match || before_start, "the logs differ at offset {base}");
            }
        }
    }
}
