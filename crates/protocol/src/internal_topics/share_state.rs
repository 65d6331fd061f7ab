//! The records of `__share_group_state`: how far each share group is in each partition (KIP-932).
//!
//! A snapshot has the whole state of a partition. Updates have what has changed since the last snapshot. A
//! key has its type, the group and the partition. A snapshot without a value deletes the state.

use bytes::{BufMut, BytesMut};

pub use crate::generated::records::share_state::*;
use crate::wire::{DecodeError, EncodeError, Reader};

const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;

impl Copy for StateBatch {}
impl Eq for StateBatch {}

/// A record of `__share_group_state`.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareStateRecord {
    /// The whole state. `None` deletes it.
    Snapshot(SharePartitionKey, Option<ShareSnapshotValue>),
    /// A change of the state.
    Update(SharePartitionKey, ShareUpdateValue),
}

impl ShareStateRecord {
    /// Reads a record. `None` if its type is unknown. Readers skip such records.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError> {
        let mut key = Reader::new(key);
        let kind = key.i16()?;
        if kind != SNAPSHOT && kind != UPDATE {
            return Ok(None);
        }
        let key = SharePartitionKey::decode(0, &mut key)?;
        let Some(value) = value else { return Ok(Some(Self::Snapshot(key, None))) };
        let mut value = Reader::new(value);
        let version = value.i16()?;
        Ok(Some(match kind {
            SNAPSHOT => Self::Snapshot(key, Some(ShareSnapshotValue::decode(version, &mut value)?)),
            _ => Self::Update(key, ShareUpdateValue::decode(version, &mut value)?),
        }))
    }

    /// Writes the key, and the value unless the record deletes its key.
    pub fn encode(&self) -> Result<(BytesMut, Option<BytesMut>), EncodeError> {
        let (mut key, mut value) = (BytesMut::new(), BytesMut::new());
        value.put_i16(0);
        let (kind, own_key, has_value) = match self {
            Self::Snapshot(own_key, None) => (SNAPSHOT, own_key, false),
            Self::Snapshot(own_key, Some(snapshot)) => {
                snapshot.encode(0, &mut value)?;
                (SNAPSHOT, own_key, true)
            }
            Self::Update(own_key, update) => {
                update.encode(0, &mut value)?;
                (UPDATE, own_key, true)
            }
        };
        key.put_i16(kind);
        own_key.encode(0, &mut key)?;
        Ok((key, has_value.then_some(value)))
    }
}
