//! DescribeAcls (key 29) on the controller listener (KIP-919). [`crate::decide`] has the rules for CreateAcls
//! and DeleteAcls.

use bytes::Bytes;
use metadata::acls;
use metadata::authorizer::{Access, Resource};
use protocol::acl::Operation;
use protocol::request::RequestHeader;

use super::{decode, encode};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) fn handle(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request = decode(header, body)?;
    let response = match controller.shared().authorizer {
        None => acls::cannot_describe(),
        Some(_) if !access.may(Operation::Describe, Resource::CLUSTER) => acls::may_not_describe(),
        Some(_) => acls::describe(&controller.image(), &request),
    };
    encode(header, &response)
}
