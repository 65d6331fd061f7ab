//! Claims the memory of a response that can be far larger than its request ([`protocol::long_response`]).

use bytes::BytesMut;
use protocol::ErrorCode;
use protocol::long_response::ResponseError;
use protocol::memory::{Claim, Retry};
use protocol::request::{RequestHeader, put_response_header};

use super::invalid;
use crate::api_error::ApiError;
use crate::event::Request;
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

/// The result for a new topic lists the topic's whole configuration, first as structs and then encoded.
const NEW_TOPIC_BYTES: usize = 10 << 10;

/// Claims the memory for the response to a change. A change cannot be repeated, so this comes before the decision.
pub(super) async fn claim(controller: &ControllerHandle, request: &Request) -> Result<Claim, ApiError> {
    let mut claim = Claim::new();
    let Request::CreateTopics(request) = request else { return Ok(claim) };

    let image = controller.image();
    let new_topics =
        request.topics.iter().filter(|topic| image.topics.by_name(&topic.name).is_none()).count();
    drop(image);

    let mut retry = Retry::default();
    while let Err(shortage) = claim.cover(new_topics * NEW_TOPIC_BYTES) {
        let refuse = || ApiError::new(ErrorCode::POLICY_VIOLATION, ResponseError::from(shortage).to_string());
        tokio::time::sleep(retry.next_pause().ok_or_else(refuse)?).await;
    }
    Ok(claim)
}

/// Calls `write`, which appends the body of the response, until its memory is free.
pub(super) async fn encode(
    header: &RequestHeader,
    write: impl Fn(&mut Vec<u8>) -> Result<(), ResponseError>,
) -> Result<EncodedResponse, InvalidRequest> {
    let mut retry = Retry::default();
    loop {
        let result = attempt(header, &write);
        if let Err(ResponseError::Shortage(_)) = result
            && let Some(pause) = retry.next_pause()
        {
            tokio::time::sleep(pause).await;
        } else {
            return result.map_err(|error| invalid(header, error));
        }
    }
}

fn attempt(
    header: &RequestHeader,
    write: impl Fn(&mut Vec<u8>) -> Result<(), ResponseError>,
) -> Result<EncodedResponse, ResponseError> {
    let mut head = BytesMut::new();
    put_response_header(header.api_key, header.api_version, header.correlation_id, &mut head);
    let mut out = Vec::from(head);
    write(&mut out)?;

    // The listener copies the response into its outbox.
    let mut copy = Claim::new();
    copy.cover(out.len())?;
    Ok(EncodedResponse { bytes: copy.attach(out), committed_offset: -1, is_rejected: false })
}
