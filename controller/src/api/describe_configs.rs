//! DescribeConfigs (key 32), versions 1-4, on the controller listener (KIP-919). The rules are in
//! [`metadata::config::response`].

use bytes::Bytes;
use metadata::authorizer::Access;
use metadata::config::response;
use protocol::messages::DescribeConfigsRequest;
use protocol::request::RequestHeader;

use super::{decode, encode};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) fn handle(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let mut request: DescribeConfigsRequest = decode(header, body)?;
    let shared = controller.shared();
    let response = access.describe_configs(&mut request).respond_with(|| {
        response::build(
            &controller.image(),
            shared.node_id,
            &shared.properties,
            net::logging::levels::describe,
            &request,
        )
    });
    encode(header, &response)
}
