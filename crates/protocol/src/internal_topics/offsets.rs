//! The records of `__consumer_offsets`: committed offsets, classic groups, and the groups of KIP-848
//! (consumer), KIP-932 (share) and KIP-1071 (streams).
//!
//! A key has its type (an i16) and its fields, never in the flexible encoding. A value has its version and
//! its fields. A record without a value deletes the entry of its key. Readers skip unknown types, as Apache
//! Kafka does, so that the records of a newer broker do no harm.

use bytes::{BufMut, BytesMut};

pub use crate::generated::records::offsets::*;
use crate::wire::{DecodeError, EncodeError, Form, Reader, Wire, put_uvarint};

/// The name of the topic.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

macro_rules! offsets_records {
    ($($kind:literal $(| $old:literal)? => $name:ident($key:ident, $value:ident),)+) => {
        /// A record of `__consumer_offsets`: a key and its value. The value `None` deletes the entry of the
        /// key.
        #[derive(Debug, Clone, PartialEq)]
        pub enum OffsetsRecord {
            $(
                #[doc = concat!("See [`", stringify!($value), "`].")]
                $name($key, Option<$value>),
            )+
            /// A record with an unknown type, which readers skip. Holds the type.
            Unknown(i16),
        }

        impl OffsetsRecord {
            /// The type that is written into the key (Kafka's `CoordinatorRecordType`).
            pub fn kind(&self) -> i16 {
                match self {
                    $(Self::$name(..) => $kind,)+
                    Self::Unknown(kind) => *kind,
                }
            }

            /// Reads a record from its key and its value.
            pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Self, DecodeError> {
                let mut key = Reader::new(key);
                let mut value = value.map(Reader::new);
                match key.i16()? {
                    $(
                        $kind $(| $old)? => {
                            let key = $key::decode(0, &mut key)?;
                            let value = value.as_mut().map(|input| {
                                let version = input.i16()?;
                                $value::decode(version, input)
                            });
                            Ok(Self::$name(key, value.transpose()?))
                        }
                    )+
                    unknown => Ok(Self::Unknown(unknown)),
                }
            }

            /// Appends the key with its type.
            pub fn encode_key(&self, out: &mut BytesMut) -> Result<(), EncodeError> {
                out.put_i16(self.kind());
                match self {
                    $(Self::$name(key, _) => key.encode(0, out),)+
                    Self::Unknown(_) => Ok(()),
                }
            }

            /// Appends the value and its version, which must be a valid version of the record.
            /// Appends nothing for a deletion.
            pub fn encode_value(&self, version: i16, out: &mut BytesMut) -> Result<(), EncodeError> {
                match self {
                    $(
                        Self::$name(_, Some(value)) => {
                            out.put_i16(version);
                            value.encode(version, out)
                        }
                        Self::$name(_, None) => Ok(()),
                    )+
                    Self::Unknown(_) => Ok(()),
                }
            }

            /// The fields of the key as JSON. `None`: the type is unknown.
            pub fn key_to_json(&self) -> Option<String> {
                match self {
                    $(Self::$name(key, _) => Some(key.to_json(0)),)+
                    Self::Unknown(_) => None,
                }
            }

            /// The fields of the value as JSON, in the version in which it was written. `None`: there is no
            /// value.
            pub fn value_to_json(&self, version: i16) -> Option<String> {
                match self {
                    $(Self::$name(_, value) => value.as_ref().map(|value| value.to_json(version)),)+
                    Self::Unknown(_) => None,
                }
            }

            /// Whether the record deletes the entry of its key.
            pub fn is_tombstone(&self) -> bool {
                match self {
                    $(Self::$name(_, value) => value.is_none(),)+
                    Self::Unknown(_) => false,
                }
            }
        }
    };
}

offsets_records! {
    1 | 0 => OffsetCommit(OffsetCommitKey, OffsetCommitValue),
    2 => Group(GroupMetadataKey, GroupMetadataValue),
    3 => ConsumerGroup(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue),
    4 => ConsumerGroupPartitions(ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue),
    5 => ConsumerGroupMember(ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue),
    6 => ConsumerGroupTarget(ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue),
    7 => ConsumerGroupTargetMember(ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue),
    8 => ConsumerGroupCurrentMember(ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue),
    10 => ShareGroupMember(ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue),
    11 => ShareGroup(ShareGroupMetadataKey, ShareGroupMetadataValue),
    12 => ShareGroupTarget(ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue),
    13 => ShareGroupTargetMember(ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue),
    14 => ShareGroupCurrentMember(ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue),
    15 => ShareGroupStatePartitions(ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue),
    16 => ConsumerGroupRegularExpression(ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue),
    17 => StreamsGroup(StreamsGroupMetadataKey, StreamsGroupMetadataValue),
    19 => StreamsGroupMember(StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue),
    20 => StreamsGroupTarget(StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue),
    21 => StreamsGroupTargetMember(StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue),
    22 => StreamsGroupCurrentMember(StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue),
    23 => StreamsGroupTopology(StreamsGroupTopologyKey, StreamsGroupTopologyValue),
}

impl OffsetsRecord {
    /// The version in which Apache Kafka 4.1 writes the value: 1 for an offset with its own retention time, 4
    /// for other offsets, 3 for classic groups, 0 for the rest.
    pub fn value_version(&self) -> i16 {
        match self {
            Self::OffsetCommit(_, Some(value)) if value.expire_timestamp != -1 => 1,
            Self::OffsetCommit(..) => 4,
            Self::Group(..) => 3,
            _ => 0,
        }
    }
}

/// Encodes a nullable struct in a tagged field: 0 for null, otherwise 1 and the struct.
impl Wire for Option<ClassicMemberMetadata> {
    // Kafka's default for this field is an empty struct, not null. So null must be written too.
    fn omits_default(&self) -> bool {
        false
    }
    fn put(&self, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        put_uvarint(u32::from(self.is_some()), out);
        self.iter().try_for_each(|metadata| metadata.put(form, out))
    }
    fn take(form: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match input.uvarint()? {
            0 => Ok(None),
            _ => ClassicMemberMetadata::take(form, input).map(Some),
        }
    }
    fn show(&self, form: Form, out: &mut String) {
        match self {
            Some(metadata) => metadata.show(form, out),
            None => out.push_str("null"),
        }
    }
}
