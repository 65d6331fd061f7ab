//! Maps between topic ids and names for OffsetCommit, OffsetFetch and TxnOffsetCommit.
//!
//! The newest versions of these APIs identify topics by id (KIP-848, KIP-1319), but authorization and the
//! handlers work with names. The names are therefore filled into the request before it is authorized, and the
//! ids are filled into the response just before it is encoded.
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

/// A request that identifies topics by id in its newer versions.
pub(crate) trait TopicIds: protocol::Request {
    /// The first version with ids.
    const FIRST_VERSION: i16;

    /// Fills in the name of each topic in the request.
    fn set_names(&mut self, image: &MetadataImage);
    /// Fills in the id of each topic in the response. `image` must be the image that `set_names` used.
    fn set_ids(response: &mut Self::Response, image: &MetadataImage);
}

fn name_of(image: &MetadataImage, id: Uuid) -> TopicName {
    let name = image
        .topics
        .by_id(id)
        .map_or_else(|| format!("{UNKNOWN}{}", base64_id(id)), |topic| topic.name.to_string());
    TopicName(StrBytes::from_string(name))
}

/// Returns the id for a topic name in a response.
///
/// If the request had an unknown topic id, `name` is a placeholder that encodes the id. In that case, this
/// also sets the partitions' error `codes` to UNKNOWN_TOPIC_ID, except for errors that apply to the whole
/// request.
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
            // Put the unknown topics last, as Apache Kafka does.
            group.topics.sort_by_key(|topic| topic.name.starts_with(UNKNOWN));

            // A request for all of a group's offsets can return topics that are not in the image. Drop those,
            // because they have no id.
            group.topics.retain_mut(|topic| {
                let codes = topic.partitions.iter_mut().map(|partition| &mut partition.error_code);
                id_of(image, &topic.name, codes).map(|id| topic.topic_id = id).is_some()
            });
        }
    }
}
