//! Finds the ACLs that a CreateAcls or DeleteAcls request has changed, from the controller's response.

use std::collections::BTreeSet;

use bytes::Bytes;
use metadata::MetadataImage;
use metadata::change_log::Acl;
use metadata::zookeeper::znode::ResourcePattern;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use protocol::records::AccessControlEntryRecord;
use protocol::request::{RequestHeader, parse_response_header};
use protocol::versions::ApiKey;
use protocol::{Decodable, guard};
use uuid::Uuid;

/// The entry in a request or response, whose types have the same fields except for the pattern type.
macro_rules! entry {
    ($acl:expr, $pattern_type:ident) => {
        AccessControlEntryRecord {
            id: Uuid::nil(),
            resource_type: $acl.resource_type,
            resource_name: $acl.resource_name.to_string(),
            pattern_type: $acl.$pattern_type,
            principal: $acl.principal.to_string(),
            host: $acl.host.to_string(),
            operation: $acl.operation,
            permission_type: $acl.permission_type,
        }
    };
}

/// The created or deleted entries. `response` includes its header. `None` if a message cannot be decoded.
pub(super) fn changed(
    header: &RequestHeader,
    mut request: Bytes,
    response: &Bytes,
) -> Option<Vec<AccessControlEntryRecord>> {
    let version = header.api_version;
    let (_, start) = parse_response_header(header.api_key, version, response).ok()?;
    let response = response.slice(start..);

    if header.api_key == ApiKey::CREATE_ACLS {
        let creations = CreateAclsRequest::decode(&mut request, version).ok()?.creations;
        let results = guard::decode_response::<CreateAclsRequest>(version, response).ok()?.results;
        let created = creations.iter().zip(results).filter(|(_, result)| result.error_code == 0);
        Some(created.map(|(acl, _)| entry!(acl, resource_pattern_type)).collect())
    } else {
        let results = guard::decode_response::<DeleteAclsRequest>(version, response).ok()?.filter_results;
        let deleted = results.iter().flat_map(|result| &result.matching_acls);
        Some(deleted.map(|acl| entry!(acl, pattern_type)).collect())
    }
}

/// The paths of the znodes that hold these entries.
pub(super) fn paths(entries: &[AccessControlEntryRecord]) -> Vec<String> {
    let paths = entries.iter().filter_map(|acl| {
        let name = acl.resource_name.clone();
        ResourcePattern { resource_type: acl.resource_type, pattern_type: acl.pattern_type, name }.path()
    });
    BTreeSet::from_iter(paths).into_iter().collect()
}

/// The sentences for the change log. Creating an entry that `before` has already is no change.
pub(super) fn describe(
    header: &RequestHeader,
    entries: &[AccessControlEntryRecord],
    before: &MetadataImage,
) -> Vec<String> {
    let names = entries.iter().map(|acl| Acl(acl).to_string());
    if header.api_key == ApiKey::DELETE_ACLS {
        return names.map(|acl| format!("Deleted {acl}")).collect();
    }

    let resources = BTreeSet::from_iter(entries.iter().map(|acl| &acl.resource_name));
    let known = before.acls.values().filter(|acl| resources.contains(&acl.resource_name));
    let known = BTreeSet::from_iter(known.map(|acl| Acl(acl).to_string()));
    names.filter(|acl| !known.contains(acl)).map(|acl| format!("Created {acl}")).collect()
}
