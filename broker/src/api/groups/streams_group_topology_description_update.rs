//! StreamsGroupTopologyDescriptionUpdate (key 93), version 0 (KIP-1331).
//!
//! Apache Kafka stores topology descriptions with a Java plug-in. Without a plug-in, it never requests a
//! description from a member, and rejects any that it receives. This broker behaves the same way.

use protocol::ErrorCode;
use protocol::messages::StreamsGroupTopologyDescriptionUpdateResponse;

/// Rejects the description.
pub(crate) fn handle() -> StreamsGroupTopologyDescriptionUpdateResponse {
    StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION.code(),
        error_message: Some(
            "The broker has no streams group topology description plugin configured.".to_owned(),
        ),
        ..Default::default()
    }
}
