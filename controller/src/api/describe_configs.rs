//! DescribeConfigs (key 32), versions 1-4, on the controller listener (KIP-919). The rules are in
//! [`metadata::config::response`].

use bytes::Bytes;
use metadata::authorizer::Access;
use metadata::config::response;
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use protocol::request::RequestHeader;

use super::{decode, long_response};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) async fn handle(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let mut request: DescribeConfigsRequest = decode(header, body)?;
    let denied = access.describe_configs(&mut request).respond_with(DescribeConfigsResponse::default);

    let write = |out: &mut Vec<u8>| {
        let (shared, image) = (controller.shared(), controller.image());
        let levels = net::logging::levels::describe;
        let results = response::results(&image, shared.node_id, &shared.properties, levels, &request);
        response::encode(results, &denied, header.api_version, out)
    };
    long_response::encode(header, write).await
}
