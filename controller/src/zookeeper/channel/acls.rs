//! Finds the znodes that a CreateAcls or DeleteAcls request has changed, from the controller's response.

use std::collections::BTreeSet;

use bytes::Bytes;
use metadata::zookeeper::znode::ResourcePattern;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use protocol::request::{RequestHeader, parse_response_header};
use protocol::versions::ApiKey;
use protocol::{Decodable, guard};

/// The paths of the changed ACL znodes. `response` includes its header. `None` if a message cannot be
/// decoded.
pub(super) fn changed(header: &RequestHeader, mut request: Bytes, response: &Bytes) -> Option<Vec<String>> {
    let version = header.api_version;
    let (_, start) = parse_response_header(header.api_key, version, response).ok()?;
    let response = response.slice(start..);
    let path = |resource_type, pattern_type, name: &str| {
        ResourcePattern { resource_type, pattern_type, name: name.to_owned() }.path()
    };

    let paths: BTreeSet<String> = if header.api_key == ApiKey::CREATE_ACLS {
        let creations = CreateAclsRequest::decode(&mut request, version).ok()?.creations;
        let results = guard::decode_response::<CreateAclsRequest>(version, response).ok()?.results;
        let created = creations.iter().zip(results).filter(|(_, result)| result.error_code == 0);
        created
            .filter_map(|(acl, _)| path(acl.resource_type, acl.resource_pattern_type, &acl.resource_name))
            .collect()
    } else {
        let results = guard::decode_response::<DeleteAclsRequest>(version, response).ok()?.filter_results;
        let deleted = results.iter().flat_map(|result| &result.matching_acls);
        deleted.filter_map(|acl| path(acl.resource_type, acl.pattern_type, &acl.resource_name)).collect()
    };
    Some(paths.into_iter().collect())
}
