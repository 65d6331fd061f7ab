//! DescribeAcls (key 29) on the controller listener (KIP-919). [`crate::decide`] has the rules for CreateAcls
//! and DeleteAcls.

use bytes::Bytes;
use metadata::acls;
use metadata::authorizer::{Access, Resource};
use protocol::acl::Operation;
use protocol::memory::Claim;
use protocol::request::RequestHeader;

use super::{decode, encode, long_response};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) async fn handle(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request = decode(header, body)?;
    if controller.shared().authorizer.is_none() {
        return encode(header, &acls::cannot_describe());
    }
    if !access.may(Operation::Describe, Resource::CLUSTER) {
        return encode(header, &acls::may_not_describe());
    }

    let write = |out: &mut Vec<u8>| {
        let response = acls::describe(&controller.image(), &request)?;
        protocol::long_response::encode(&response, header.api_version, out, &mut Claim::new())
    };
    long_response::encode(header, write).await
}
