//! Conversions to the string types of Kafka messages.

use protocol::StrBytes;
use protocol::messages::TopicName;

/// A string for a message.
pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// The name of a topic, for a message.
pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
