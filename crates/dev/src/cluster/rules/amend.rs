//! Injects an error into some partitions of an already encoded response.

use broker::injection::{Partitions, report_part};
use bytes::Bytes;
use metadata::MetadataImage;
use protocol::messages::{OffsetCommitRequest, ProduceRequest};
use protocol::request::{HeaderView, parse_response_header};
use protocol::response_parts::{Part, Scope};
use protocol::versions::ApiKey;
use protocol::{Encodable, ErrorCode, Request, guard};

/// Fails the selected partitions in `response`, which begins with its size field. Returns `None` and leaves
/// the response unchanged if the API does not support a partial failure, or if the version is too old for the
/// codec.
pub(super) fn fail_partitions(
    header: &HeaderView,
    response: &mut [u8],
    code: ErrorCode,
    is_selected: Partitions<'_>,
    image: &MetadataImage,
) -> Option<()> {
    // Also report each injected error, so that the request log shows it.
    let fails = |topic: &str, index| {
        let fails = is_selected(topic, index);
        if fails {
            let scope = Scope { topic: Some(topic), partition: Some(index), ..Scope::default() };
            report_part(Part { scope, error: code, ..Part::default() });
        }
        fails
    };

    match header.api_key {
        ApiKey::PRODUCE => amend::<ProduceRequest>(header.api_version, response, |response| {
            for topic in &mut response.responses {
                let name = image.topics.by_id(topic.topic_id).map_or(&*topic.name, |known| &known.name);
                for failed in topic.partition_responses.iter_mut().filter(|p| fails(name, p.index)) {
                    (failed.error_code, failed.base_offset, failed.log_append_time_ms) =
                        (code.code(), -1, -1);
                }
            }
        }),
        ApiKey::OFFSET_COMMIT => amend::<OffsetCommitRequest>(header.api_version, response, |response| {
            for topic in &mut response.topics {
                let name = image.topics.by_id(topic.topic_id).map_or(&*topic.name, |known| &known.name);
                let partitions = topic.partitions.iter_mut();
                for failed in partitions.filter(|p| fails(name, p.partition_index)) {
                    failed.error_code = code.code();
                }
            }
        }),
        _ => None,
    }
}

/// Decodes the response, applies `change`, and encodes it again in place. `change` must set only fixed-size
/// fields, so that the length stays the same.
fn amend<Q: Request<Response: Encodable>>(
    version: i16,
    response: &mut [u8],
    change: impl FnOnce(&mut Q::Response),
) -> Option<()> {
    let frame = response.get_mut(size_of::<i32>()..)?;
    let (_, start) = parse_response_header(Q::KEY, version, frame).ok()?;
    let body = &mut frame[start..];
    let mut decoded = guard::decode_response::<Q>(version, Bytes::copy_from_slice(body)).ok()?;
    change(&mut decoded);
    let mut changed = Vec::with_capacity(body.len());
    decoded.encode(&mut changed, version).ok()?;
    (changed.len() == body.len()).then(|| body.copy_from_slice(&changed))
}
