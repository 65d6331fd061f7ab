//! Control records: records about the log itself, in batches with the control bit set.
//!
//! The key has a version (0) and the type. The value starts with its own version. Transaction markers do not
//! use the flexible encoding; the control records of the metadata log do.

use bytes::{BufMut, BytesMut};

pub use crate::generated::records::control::*;
use crate::wire::{DecodeError, EncodeError, Reader};

/// A control record. The type in its key decides the format of the value.
#[derive(Debug, Clone, PartialEq)]
pub enum ControlRecord {
    /// A transaction was aborted.
    Abort(EndTxnMarker),
    /// A transaction was committed.
    Commit(EndTxnMarker),
    /// See [`LeaderChange`].
    LeaderChange(LeaderChange),
    /// See [`SnapshotHeader`].
    SnapshotHeader(SnapshotHeader),
    /// See [`SnapshotFooter`].
    SnapshotFooter(SnapshotFooter),
    /// See [`KRaftVersion`].
    KRaftVersion(KRaftVersion),
    /// See [`KRaftVoters`].
    KRaftVoters(KRaftVoters),
    /// An unknown type. Readers of topics skip it; in the metadata log it is an error.
    Unknown(i16),
}

impl ControlRecord {
    /// Returns the type in the key (Kafka's `ControlRecordType`).
    pub fn kind(&self) -> i16 {
        match self {
            Self::Abort(_) => 0,
            Self::Commit(_) => 1,
            Self::LeaderChange(_) => 2,
            Self::SnapshotHeader(_) => 3,
            Self::SnapshotFooter(_) => 4,
            Self::KRaftVersion(_) => 5,
            Self::KRaftVoters(_) => 6,
            Self::Unknown(kind) => *kind,
        }
    }

    /// Decodes a record of a control batch. Trailing bytes in the key and the value are ignored, because
    /// later versions may append fields to both.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, DecodeError> {
        let mut key = Reader::new(key);
        let _key_version = key.i16()?;
        let kind = key.i16()?;
        let mut input = Reader::new(value);
        if !(0..=6).contains(&kind) {
            return Ok(Self::Unknown(kind));
        }

        let version = input.i16()?;
        let input = &mut input;
        match kind {
            0 => EndTxnMarker::decode(version, input).map(Self::Abort),
            1 => EndTxnMarker::decode(version, input).map(Self::Commit),
            2 => LeaderChange::decode(version, input).map(Self::LeaderChange),
            3 => SnapshotHeader::decode(version, input).map(Self::SnapshotHeader),
            4 => SnapshotFooter::decode(version, input).map(Self::SnapshotFooter),
            5 => KRaftVersion::decode(version, input).map(Self::KRaftVersion),
            _ => KRaftVoters::decode(version, input).map(Self::KRaftVoters),
        }
    }

    /// Appends the key: version 0 and the type.
    pub fn encode_key(&self, out: &mut BytesMut) {
        out.put_i16(0);
        out.put_i16(self.kind());
    }

    /// Appends the value in version 0, as Apache Kafka 4.1 does for all types. Appends nothing for an unknown
    /// type.
    pub fn encode_value(&self, out: &mut BytesMut) -> Result<(), EncodeError> {
        let version = 0;
        if !matches!(self, Self::Unknown(_)) {
            out.put_i16(version);
        }
        match self {
            Self::Abort(marker) | Self::Commit(marker) => marker.encode(version, out),
            Self::LeaderChange(record) => record.encode(version, out),
            Self::SnapshotHeader(record) => record.encode(version, out),
            Self::SnapshotFooter(record) => record.encode(version, out),
            Self::KRaftVersion(record) => record.encode(version, out),
            Self::KRaftVoters(record) => record.encode(version, out),
            Self::Unknown(_) => Ok(()),
        }
    }
}
