//! Conversions to the string types of Kafka messages.

use protocol::StrBytes;
use protocol::messages::TopicName;

/// Converts a string to the string type of Kafka messages.
pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Converts a string to the topic name type of Kafka messages.
pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
