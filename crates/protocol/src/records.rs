//! The records of the metadata log, `__cluster_metadata`, and their framing.
//!
//! The value of a record has the frame version (1), the key of the record type, its version, and the fields
//! in the flexible encoding. The three numbers are unsigned variable-length integers. An unknown number is an
//! error: to skip a record would silently lose metadata. Kafka's `MetadataRecordSerde` does the same.

use bytes::BytesMut;

pub use crate::generated::records::metadata::*;
use crate::wire::{DecodeError, EncodeError, Reader, put_uvarint};

const FRAME_VERSION: u32 = 1;

/// Why the value of a record in the metadata log cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The version of the frame is unknown.
    #[error("metadata record frame version {0} is not known")]
    FrameVersion(u32),
    /// The key of the record type is unknown.
    #[error("metadata record key {0} is not known")]
    UnknownRecord(u32),
    /// The record is malformed, or its version is unknown.
    #[error("{record}: {source}")]
    Malformed {
        /// The name of the record type, or the part of the frame.
        record: &'static str,
        /// What is wrong with it.
        #[source]
        source: DecodeError,
    },
}

macro_rules! records {
    ($($key:literal => $name:ident($record:ident),)+) => {
        /// A record of the metadata log.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Record {
            $(
                #[doc = concat!("See [`", stringify!($record), "`].")]
                $name($record),
            )+
        }

        impl Record {
            /// The key of this record type (Kafka's `MetadataRecordType`).
            pub fn key(&self) -> i16 {
                match self { $( Self::$name(_) => $key, )+ }
            }

            /// The name of this record type, such as `TopicRecord`.
            pub fn name(&self) -> &'static str {
                match self { $( Self::$name(_) => stringify!($record), )+ }
            }

            /// The fields as JSON, in the version in which the record was written.
            pub fn to_json(&self, version: i16) -> String {
                match self { $( Self::$name(record) => record.to_json(version), )+ }
            }

            fn encode_fields(&self, version: i16, out: &mut BytesMut) -> Result<(), EncodeError> {
                match self { $( Self::$name(record) => record.encode(version, out), )+ }
            }

            fn decode_fields(key: u32, version: i16, input: &mut Reader<'_>) -> Result<Self, RecordError> {
                match key {
                    $(
                        $key => $record::decode(version, input)
                            .map(Self::$name)
                            .map_err(|source| RecordError::Malformed { record: stringify!($record), source }),
                    )+
                    unknown => Err(RecordError::UnknownRecord(unknown)),
                }
            }
        }

        $(
            impl From<$record> for Record {
                fn from(record: $record) -> Self {
                    Self::$name(record)
                }
            }
        )+
    };
}

records! {
    0 => RegisterBroker(RegisterBrokerRecord),
    1 => UnregisterBroker(UnregisterBrokerRecord),
    2 => Topic(TopicRecord),
    3 => Partition(PartitionRecord),
    4 => Config(ConfigRecord),
    5 => PartitionChange(PartitionChangeRecord),
    7 => FenceBroker(FenceBrokerRecord),
    8 => UnfenceBroker(UnfenceBrokerRecord),
    9 => RemoveTopic(RemoveTopicRecord),
    10 => DelegationToken(DelegationTokenRecord),
    11 => UserScramCredential(UserScramCredentialRecord),
    12 => FeatureLevel(FeatureLevelRecord),
    14 => ClientQuota(ClientQuotaRecord),
    15 => ProducerIds(ProducerIdsRecord),
    17 => BrokerRegistrationChange(BrokerRegistrationChangeRecord),
    18 => AccessControlEntry(AccessControlEntryRecord),
    19 => RemoveAccessControlEntry(RemoveAccessControlEntryRecord),
    20 => NoOp(NoOpRecord),
    21 => ZkMigrationState(ZkMigrationStateRecord),
    22 => RemoveUserScramCredential(RemoveUserScramCredentialRecord),
    23 => BeginTransaction(BeginTransactionRecord),
    24 => EndTransaction(EndTransactionRecord),
    25 => AbortTransaction(AbortTransactionRecord),
    26 => RemoveDelegationToken(RemoveDelegationTokenRecord),
    27 => RegisterController(RegisterControllerRecord),
    28 => ClearElr(ClearElrRecord),
    29 => UnregisterController(UnregisterControllerRecord),
}

impl Record {
    /// Appends the record with its frame, in `version`.
    ///
    /// Fails if the record has no such version, or if a field is set that the version does not have.
    pub fn encode(&self, version: i16, out: &mut BytesMut) -> Result<(), EncodeError> {
        put_uvarint(FRAME_VERSION, out);
        put_uvarint(u32::from(self.key().unsigned_abs()), out);
        put_uvarint(u32::from(version.unsigned_abs()), out);
        self.encode_fields(version, out)
    }

    /// Reads the value of a record in the metadata log. Returns the record and its version.
    pub fn decode(value: &[u8]) -> Result<(Self, i16), RecordError> {
        let malformed = |record| move |source| RecordError::Malformed { record, source };
        let mut input = Reader::new(value);
        let frame = input.uvarint().map_err(malformed("frame version"))?;
        if frame != FRAME_VERSION {
            return Err(RecordError::FrameVersion(frame));
        }
        let key = input.uvarint().map_err(malformed("record key"))?;
        let version = input.uvarint().map_err(malformed("record version"))?;
        let version = i16::try_from(version).map_err(|_| RecordError::Malformed {
            record: "record version",
            source: DecodeError::Length(i64::from(version)),
        })?;
        let record = Self::decode_fields(key, version, &mut input)?;
        match input.left() {
            0 => Ok((record, version)),
            left => Err(malformed(record.name())(DecodeError::Trailing(left))),
        }
    }

    /// The version in which this record is written at a metadata.version (its level, 1 or above).
    ///
    /// The caller must not set fields that this version does not have.
    pub fn version_for(&self, metadata_version: i16) -> i16 {
        match self {
            Self::RegisterBroker(_) => match metadata_version {
                30.. => 4,
                17.. => 3,
                8.. => 2,
                7 => 1,
                _ => 0,
            },
            Self::Partition(_) | Self::PartitionChange(_) => match metadata_version {
                23.. => 2,
                17.. => 1,
                _ => 0,
            },
            Self::BrokerRegistrationChange(_) => match metadata_version {
                30.. => 3,
                17.. => 2,
                7.. => 1,
                _ => 0,
            },
            _ => 0,
        }
    }
}
