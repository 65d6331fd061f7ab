//! The newest versions of OffsetCommit, OffsetFetch and TxnOffsetCommit have the ids of topics, and not their names (KIP-848,
//! KIP-1319). Authorization and handlers know only names. So a request gets them first, and its response gets the ids last.
//!
//! An unknown id gets a placeholder name, which starts with a character that is illegal in topic names.

use metadata::MetadataImage;
use protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use protocol::{ErrorCode, StrBytes, base64_id, parse_base64_id};
use uuid::Uuid;

const UNKNOWN: char = '/';

/// A request that has ids of topics from some version on.
pub(crate) trait TopicIds: protocol::Request {
    /// The first version with ids.
    const FIRST_VERSION: i16;

    /// Gives each topic of the request its name.
    fn set_names(&mut self, image: &MetadataImage);
    /// Gives each topic of the response its id. `image` is the one that the names are from.
    fn set_ids(response: &mut Self::Response, image: &MetadataImage);
}

fn name_of(image: &MetadataImage, id: Uuid) -> TopicName {
    let name = image
        .topics
        .by_id(id)
        .map_or_else(|| format!("{UNKNOWN}{}", base64_id(id)), |topic| topic.name.to_string());
    TopicName(StrBytes::from_string(name))
}

/// The id of a topic of a response. If no topic has it, that becomes the error of its partitions, unless the whole request has
/// failed.
fn id_of<'a>(image: &MetadataImage, name: &str, codes: impl Iterator<Item = &'a mut i16>) -> Option<Uuid> {
    const TOPIC_LEVEL_CODES: [ErrorCode; 3] =
        [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::TOPIC_AUTHORIZATION_FAILED];
    let Some(unknown) = name.strip_prefix(UNKNOWN) else {
        return image.topics.by_name(name).map(|topic| topic.id);
    };
    codes
        .filter(|code| TOPIC_LEVEL_CODES.contains(&ErrorCode(**code)))
        .for_each(|code| *code = ErrorCode::UNKNOWN_TOPIC_ID.code());
    parse_base64_id(unknown)
}

impl TopicIds for OffsetCommitRequest {
    const FIRST_VERSION: i16 = 10;

    fn set_names(&mut self, image: &MetadataImage) {
        for topic in &mut self.topics {
            topic.name = name_of(image, topic.topic_id);
        }
    }

    fn set_ids(response: &mut OffsetCommitResponse, image: &MetadataImage) {
        for topic in &mut response.topics {
            let codes = topic.partitions.iter_mut().map(|partition| &mut partition.error_code);
            topic.topic_id = id_of(image, &topic.name, codes).unwrap_or_default();
        }
    }
}

impl TopicIds for TxnOffsetCommitRequest {
    const FIRST_VERSION: i16 = 6;

    fn set_names(&mut self, image: &MetadataImage) {
        for topic in &mut self.topics {
            topic.name = name_of(image, topic.topic_id);
        }
    }

    fn set_ids(response: &mut TxnOffsetCommitResponse, image: &MetadataImage) {
        for topic in &mut response.topics {
            let codes = topic.partitions.iter_mut().map(|partition| &mut partition.error_code);
            topic.topic_id = id_of(image, &topic.name, codes).unwrap_or_default();
        }
    }
}

impl TopicIds for OffsetFetchRequest {
    const FIRST_VERSION: i16 = 10;

    fn set_names(&mut self, image: &MetadataImage) {
        for topic in self.groups.iter_mut().flat_map(|group| group.topics.iter_mut().flatten()) {
            topic.name = name_of(image, topic.topic_id);
        }
    }

    fn set_ids(response: &mut OffsetFetchResponse, image: &MetadataImage) {
        for group in &mut response.groups {
            // The order of Apache Kafka.
            group.topics.sort_by_key(|topic| topic.name.starts_with(UNKNOWN));
            // Among all offsets of a group, there may be some of a topic that has no id here.
            group.topics.retain_mut(|topic| {
                let codes = topic.partitions.iter_mut().map(|partition| &mut partition.error_code);
                id_of(image, &topic.name, codes).map(|id| topic.topic_id = id).is_some()
            });
        }
    }
}
