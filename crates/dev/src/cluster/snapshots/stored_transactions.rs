//! Completes the unfinished transactions in a saved log of `__transaction_state`.
//!
//! A snapshot is taken only when no partition has an open transaction. So a transaction that is unfinished in
//! this log has either written no records, or already has its markers. If it stayed unfinished, its
//! coordinator would write the markers again after every reset.

use std::collections::BTreeMap;
use std::error::Error;

use bytes::BytesMut;
use protocol::internal_topics::transactions::{TransactionLogValue, decode_value, encode_value};

use super::saved_log::SavedLog;

/// Kafka's numbers for the states of a transaction.
const ONGOING: i8 = 1;
const PREPARE_COMMIT: i8 = 2;
const PREPARE_ABORT: i8 = 3;
const COMPLETE_COMMIT: i8 = 4;
const COMPLETE_ABORT: i8 = 5;

/// Appends a record that completes each unfinished transaction, with this leader epoch.
pub(super) fn complete(log: &mut SavedLog, leader_epoch: i32, now_ms: i64) -> Result<(), Box<dyn Error>> {
    let mut unfinished = BTreeMap::new();
    log.visit_records(|key, value| {
        match value.and_then(|value| completed(decode_value(value).ok()?)) {
            Some(value) => unfinished.insert(key.to_vec(), value),
            None => unfinished.remove(key),
        };
        Ok(())
    })?;

    let mut records = Vec::new();
    for (key, value) in unfinished {
        let mut bytes = BytesMut::new();
        // Version 0 is valid at every `transaction.version`. The fields that it lacks matter only to a
        // running producer, whose state is preserved separately across a reset.
        encode_value(&value, 0, &mut bytes)?;
        records.push((key, Some(bytes.freeze())));
    }
    log.append(records, leader_epoch, now_ms);
    Ok(())
}

/// Returns the completed form of a transaction's state, or `None` if no transaction is in progress.
fn completed(value: TransactionLogValue) -> Option<TransactionLogValue> {
    let transaction_status = match value.transaction_status {
        PREPARE_COMMIT => COMPLETE_COMMIT,
        ONGOING | PREPARE_ABORT => COMPLETE_ABORT,
        _ => return None,
    };
    Some(TransactionLogValue { transaction_status, transaction_partitions: Some(Vec::new()), ..value })
}
