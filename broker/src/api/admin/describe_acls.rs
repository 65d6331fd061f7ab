//! DescribeAcls (key 29), versions 1-3. The rules are in [`metadata::acls`].

use metadata::acls;
use protocol::memory::Shortage;
use protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};

use crate::context::Context;

pub(crate) fn handle(
    broker: &Context,
    request: &DescribeAclsRequest,
) -> Result<DescribeAclsResponse, Shortage> {
    match broker.authorizer {
        Some(_) => acls::describe(&broker.metadata.image(), request),
        None => Ok(acls::cannot_describe()),
    }
}
