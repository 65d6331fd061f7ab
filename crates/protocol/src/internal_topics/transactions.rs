//! The records of `__transaction_state`: the state of each transactional id.
//!
//! A key has its type (an i16, always 0) and the transactional id. A value has its version and its fields:
//! version 0, or the flexible version 1 from `transaction.version` 1 on. A record without a value deletes the
//! id.

use bytes::{BufMut, BytesMut};

pub use crate::generated::records::transactions::*;
use crate::wire::{DecodeError, EncodeError, Reader};

/// The type of all keys.
const KIND: i16 = 0;

/// Reads the transactional id from the key of a record. `None` if the type is unknown. Readers skip such
/// records.
pub fn decode_key(key: &[u8]) -> Result<Option<String>, DecodeError> {
    let mut key = Reader::new(key);
    match key.i16()? {
        KIND => Ok(Some(TransactionLogKey::decode(0, &mut key)?.transactional_id)),
        _ => Ok(None),
    }
}

/// Appends the key of a record.
pub fn encode_key(transactional_id: &str, out: &mut BytesMut) -> Result<(), EncodeError> {
    out.put_i16(KIND);
    TransactionLogKey { transactional_id: transactional_id.to_owned() }.encode(0, out)
}

/// Reads the value of a record.
pub fn decode_value(value: &[u8]) -> Result<TransactionLogValue, DecodeError> {
    let mut value = Reader::new(value);
    let version = value.i16()?;
    TransactionLogValue::decode(version, &mut value)
}

/// Appends a value and its version.
pub fn encode_value(
    value: &TransactionLogValue,
    version: i16,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    out.put_i16(version);
    value.encode(version, out)
}
