//! Decodes the records of Kafka's internal topics to JSON.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use protocol::Decodable;
use protocol::internal_topics::offsets::{GroupMember, OffsetsRecord};
use protocol::internal_topics::share_state::ShareStateRecord;
use protocol::internal_topics::transactions::{TransactionLogKey, decode_key, decode_value};
use protocol::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use protocol::records::Record;

use crate::args::jopt::Options;
use crate::output::json::{array, text};

/// How keys and values are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decoder {
    /// As text.
    Text,
    Metadata,
    Offsets,
    Transactions,
    ShareState,
}

const OPTIONS: [(&str, Decoder); 4] = [
    ("cluster-metadata-decoder", Decoder::Metadata),
    ("offsets-decoder", Decoder::Offsets),
    ("transaction-log-decoder", Decoder::Transactions),
    ("share-group-state-decoder", Decoder::ShareState),
];
/// Fields of transactions whose names in Apache Kafka are longer than ours.
const LONGER: [(&str, &str); 2] = [
    ("\"lastUpdateTimestamp\"", "\"transactionLastUpdateTimestampMs\""),
    ("\"startTimestamp\"", "\"transactionStartTimestampMs\""),
];

impl Decoder {
    /// The decoder that the options name.
    pub(crate) fn new(options: &Options) -> Self {
        OPTIONS.iter().find(|(option, _)| options.has(option)).map_or(Decoder::Text, |(_, decoder)| *decoder)
    }

    /// The key and the value of a record. `None`: there is nothing to show.
    pub(crate) fn show(self, key: Option<&[u8]>, value: Option<&[u8]>) -> (Option<String>, Option<String>) {
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();

        match self {
            Decoder::Text => (key.map(lossy), value.map(lossy)),
            Decoder::Metadata => {
                let value = value.unwrap_or_default();
                let json = Record::decode(value).map(|(record, version)| {
                    let kind = kind(record.name());
                    let data = record.to_json(version);
                    format!("{{\"type\":\"{kind}\",\"version\":{version},\"data\":{data}}}")
                });
                (
                    None,
                    Some(json.unwrap_or_else(|error| format!("Error at {}, skipping. {error}", value.len()))),
                )
            }
            Decoder::Offsets | Decoder::Transactions | Decoder::ShareState => {
                let Some(key) = key else { return (None, Some("<null>".to_owned())) };
                let (shown, mut data) = self.parts(key, value);
                if self == Decoder::Offsets
                    && let Ok(OffsetsRecord::Group(_, Some(group))) = OffsetsRecord::decode(key, value)
                    && group.protocol_type == "consumer"
                {
                    data = data.map(|json| group.members.iter().fold(json, with_consumer));
                }

                let shown_key = match shown {
                    Some(fields) => format!("{{\"type\":\"{}\",\"data\":{fields}}}", number(key)),
                    None => format!("{{\"type\":\"{}\",\"data\":\"unknown\"}}", number(key)),
                };
                let shown_value = match (value, data) {
                    (None, _) => "<DELETE>".to_owned(),
                    (Some(value), Some(fields)) => {
                        format!("{{\"version\":\"{}\",\"data\":{fields}}}", number(value))
                    }
                    (Some(value), None) => {
                        format!("{{\"version\":\"{}\",\"data\":\"unknown\"}}", number(value))
                    }
                };
                (Some(shown_key), Some(shown_value))
            }
        }
    }

    /// A record as the console consumer prints it. `None` if it has none of these types, or cannot be read.
    pub(crate) fn message(
        self,
        types: &RangeInclusive<i16>,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Option<String> {
        let kind = Some(number(key)).filter(|kind| types.contains(kind))?;
        let (key, fields) = self.parts(key, value);
        let value = match value {
            Some(value) => format!("{{\"version\":{},\"data\":{}}}", number(value), fields?),
            None => "null".to_owned(),
        };
        Some(format!("{{\"key\":{{\"type\":{kind},\"data\":{}}},\"value\":{value}}}", key?))
    }

    /// The fields of the key and of the value. `None`: they cannot be read.
    fn parts(self, key: &[u8], value: Option<&[u8]>) -> (Option<String>, Option<String>) {
        let version = value.map_or(0, number);

        match self {
            Decoder::Offsets => {
                let Ok(record) = OffsetsRecord::decode(key, value) else { return (None, None) };
                (record.key_to_json(), record.value_to_json(version))
            }
            Decoder::ShareState => match ShareStateRecord::decode(key, value) {
                Ok(Some(ShareStateRecord::Snapshot(key, snapshot))) => {
                    (Some(key.to_json(0)), snapshot.map(|snapshot| snapshot.to_json(version)))
                }
                Ok(Some(ShareStateRecord::Update(key, update))) => {
                    (Some(key.to_json(0)), Some(update.to_json(version)))
                }
                _ => (None, None),
            },
            _ => {
                let id = decode_key(key).ok().flatten();
                let key = id.map(|transactional_id| TransactionLogKey { transactional_id }.to_json(0));
                let fields =
                    value.and_then(|value| decode_value(value).ok()).map(|value| value.to_json(version));
                let longer = |fields: String| {
                    LONGER.iter().fold(fields, |fields, (short, long)| fields.replacen(short, long, 1))
                };
                (key, fields.map(longer))
            }
        }
    }
}

/// The type at the beginning of a key, or the version at that of a value.
fn number(bytes: &[u8]) -> i16 {
    bytes.first_chunk().map_or(-1, |bytes| i16::from_be_bytes(*bytes))
}

/// Replaces the bytes of a member by what they say to other consumers.
fn with_consumer(json: String, member: &GroupMember) -> String {
    let topics = |partitions: Vec<(String, &Vec<i32>)>| {
        let all = partitions.into_iter().map(|(topic, partitions)| {
            format!(
                "{{\"topic\":{},\"partitions\":{}}}",
                text(&topic),
                array(partitions.iter().map(i32::to_string))
            )
        });
        array(all)
    };
    let bytes = |data: &Option<Bytes>| {
        data.as_ref().map_or_else(|| "null".to_owned(), |data| text(&STANDARD.encode(data)))
    };

    let mut fields = Vec::new();
    if let Some((version, subscription)) = read::<ConsumerProtocolSubscription>(&member.subscription) {
        let names = subscription.topics.iter().map(|topic| text(topic));
        let mut shown =
            format!("{{\"topics\":{},\"userData\":{}", array(names), bytes(&subscription.user_data));
        if version >= 1 {
            let owned = subscription.owned_partitions.iter();
            let owned = owned.map(|owned| (owned.topic.to_string(), &owned.partitions)).collect();
            shown.push_str(&format!(",\"ownedPartitions\":{}", topics(owned)));
        }
        if version >= 2 {
            shown.push_str(&format!(",\"generationId\":{}", subscription.generation_id));
        }
        if version >= 3 {
            let rack = subscription.rack_id.as_ref().map_or_else(|| "null".to_owned(), |rack| text(rack));
            shown.push_str(&format!(",\"rackId\":{rack}"));
        }
        fields.push(("subscription", &member.subscription, shown + "}"));
    }

    if let Some((_, assignment)) = read::<ConsumerProtocolAssignment>(&member.assignment) {
        let assigned = assignment.assigned_partitions.iter();
        let assigned = assigned.map(|assigned| (assigned.topic.to_string(), &assigned.partitions)).collect();
        let assigned = topics(assigned);
        let data = bytes(&assignment.user_data);
        fields.push((
            "assignment",
            &member.assignment,
            format!("{{\"assignedPartitions\":{assigned},\"userData\":{data}}}"),
        ));
    }

    fields.into_iter().fold(json, |json, (name, bytes, shown)| {
        let encoded = format!("\"{name}\":{}", text(&STANDARD.encode(bytes)));
        json.replacen(&encoded, &format!("\"{name}\":{shown}"), 1)
    })
}

/// Reads a message with its version before it. `None`: it is none.
fn read<T: Decodable>(bytes: &Bytes) -> Option<(i16, T)> {
    let version = i16::from_be_bytes(*bytes.first_chunk()?);
    Some((version, T::decode(&mut bytes.slice(2..), version).ok()?))
}

/// The type of a record as Apache Kafka writes it: `TopicRecord` is `TOPIC_RECORD`.
fn kind(name: &str) -> String {
    let mut kind = String::new();
    for c in name.chars() {
        if c.is_uppercase() && !kind.is_empty() {
            kind.push('_');
        }
        kind.push(c.to_ascii_uppercase());
    }
    kind
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_newer_metadata_versions_are_decoded_as_json() {
        let shown = |record: Record, version| {
            let mut bytes = bytes::BytesMut::new();
            record.encode(version, &mut bytes).unwrap();
            Decoder::Metadata.show(None, Some(&bytes)).1.unwrap()
        };
        let gone = protocol::records::UnregisterControllerRecord { controller_id: 7 };
        let expected = r#"{"type":"UNREGISTER_CONTROLLER_RECORD","version":0,"data":{"controllerId":7}}"#;
        assert_eq!(shown(gone.into(), 0), expected);
        let cordoned_log_dirs = Some(vec![uuid::Uuid::from_u128(1)]);
        let broker = protocol::records::RegisterBrokerRecord { cordoned_log_dirs, ..Default::default() };
        assert!(shown(broker.into(), 4).ends_with(r#""cordonedLogDirs":["AAAAAAAAAAAAAAAAAAAAAQ"]}}"#));
    }

    #[test]
    fn metadata_records_are_decoded_as_json() {
        let mut bytes = bytes::BytesMut::new();
        let record = protocol::records::ConfigRecord { name: "a.b".to_owned(), ..Default::default() };
        Record::from(record).encode(0, &mut bytes).unwrap();
        let expected = r#"{"type":"CONFIG_RECORD","version":0,"data":{"resourceType":0,"resourceName":"","name":"a.b","value":null}}"#;
        assert_eq!(Decoder::Metadata.show(None, Some(&bytes)), (None, Some(expected.to_owned())));
    }
}
