//! CreateAcls and DeleteAcls (KIP-801).

use std::collections::{BTreeSet, HashSet};

use metadata::acls::{AclFilter, cannot_create, cannot_delete};
use metadata::authorizer::is_address_range;
use metadata::zookeeper::znode::{AclEntry, ResourcePattern};
use protocol::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use protocol::messages::{CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse};
use protocol::records::{AccessControlEntryRecord, Record, RemoveAccessControlEntryRecord};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use super::View;
use crate::api_error::{ApiError, code_and_message};
use crate::entropy::Entropy;
use crate::error_response::reject;
use crate::event::{Decision, Request};

/// Creates the ACLs that do not exist yet. Creating an existing ACL succeeds without a record.
pub(super) fn create(view: View<'_>, entropy: &mut Entropy, request: &CreateAclsRequest) -> Decision {
    if !view.rules.has_authorizer {
        return Decision::response(cannot_create(request));
    }

    // Collect the existing ACLs that could be duplicates: those with a resource name and a principal from the
    // request.
    let names: BTreeSet<_> =
        request.creations.iter().map(|creation| creation.resource_name.as_str()).collect();
    let principals: BTreeSet<_> =
        request.creations.iter().map(|creation| creation.principal.as_str()).collect();
    let similar = view.image.acls.values();
    let similar =
        similar.filter(|acl| names.contains(&*acl.resource_name) && principals.contains(&*acl.principal));
    let mut known: HashSet<_> = similar.map(|acl| identity(acl)).collect();

    let mut records = Vec::new();
    let results = request.creations.iter().map(|creation| {
        let result = match view.rules.acl_names_are_znodes && !is_znode_name(&creation.resource_name) {
            true => Err(ApiError::new(
                ErrorCode::INVALID_REQUEST,
                "Failed to create ACL: the resource name is not a valid znode name",
            )),
            false => acl(creation).and_then(|acl| check_host(view, &acl.host).map(|()| acl)),
        };
        if let Ok(acl) = &result
            && known.insert(identity(acl))
        {
            // A znode has no place for the ids of its ACLs, so they are derived from their content.
            let derived = || AclEntry::of(acl).to_record(&ResourcePattern::of(acl)).id;
            let id = if view.rules.acl_names_are_znodes { derived() } else { entropy.id() };
            records.push(Record::AccessControlEntry(AccessControlEntryRecord { id, ..acl.clone() }));
        }

        let (code, message) = code_and_message(&result);
        AclCreationResult::default()
            .with_error_code(code)
            .with_error_message(message.or_else(|| Some(StrBytes::default())))
    });
    let response = CreateAclsResponse::default().with_results(results.collect());

    if records.len() > view.rules.atomic_records {
        return Decision::response(reject(
            0,
            &Request::CreateAcls(request.clone()),
            &too_many(view, "create"),
        ));
    }
    Decision::atomic(records, response)
}

/// Validates the host of an ACL, which may be a CIDR range (KIP-1276). In ZooKeeper mode, any string is
/// accepted, as in Apache Kafka.
fn check_host(view: View<'_>, host: &str) -> Result<(), ApiError> {
    if host.is_empty() && view.rules.has_features {
        Err(ApiError::new(ErrorCode::INVALID_REQUEST, "The host is empty. Use * for all hosts."))
    } else if !host.contains('/') || !view.rules.has_features {
        Ok(())
    } else if !view.image.features.metadata_version().is_cidr_acl_supported() {
        let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message))
    } else if is_address_range(host) {
        Ok(())
    } else {
        let message = format!("Invalid CIDR notation '{host}': expected an IP address and a prefix length");
        Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
    }
}

/// All fields of an ACL except its id. Two ACLs with the same identity are duplicates.
fn identity(acl: &AccessControlEntryRecord) -> ([i8; 4], [String; 3]) {
    let codes = [acl.resource_type, acl.pattern_type, acl.operation, acl.permission_type];
    let strings = [acl.resource_name.clone(), acl.principal.clone(), acl.host.clone()];
    (codes, strings)
}

/// Validates a new ACL and returns its record, without an id yet.
fn acl(creation: &AclCreation) -> Result<AccessControlEntryRecord, ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    let name = creation.resource_name.as_str();
    let principal = creation.principal.as_str();

    if creation.resource_type == ResourceType::Cluster.code() && name != CLUSTER {
        return invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER}"));
    }
    if name.is_empty() {
        return invalid("Invalid empty resource name".to_owned());
    }

    // Reject unknown codes. That includes ANY and MATCH, which are valid only in filters.
    let unknown = |code| if code == protocol::acl::ANY { "ANY" } else { "UNKNOWN" };
    if ResourceType::from_code(creation.resource_type).is_none() {
        return invalid(format!("Invalid resourceType {}", unknown(creation.resource_type)));
    }
    if PatternType::from_code(creation.resource_pattern_type).is_none() {
        let is_match = creation.resource_pattern_type == protocol::acl::MATCH;
        let word = if is_match { "MATCH" } else { unknown(creation.resource_pattern_type) };
        return invalid(format!("Invalid patternType {word}"));
    }
    if Operation::from_code(creation.operation).is_none() {
        return invalid(format!("Invalid operation {}", unknown(creation.operation)));
    }
    if Permission::from_code(creation.permission_type).is_none() {
        return invalid(format!("Invalid permissionType {}", unknown(creation.permission_type)));
    }

    if !principal.contains(':') {
        return invalid(format!(
            "Could not parse principal from `{principal}` (no colon is present separating the principal type from the \
             principal name)"
        ));
    }

    Ok(AccessControlEntryRecord {
        id: Uuid::nil(),
        resource_type: creation.resource_type,
        resource_name: name.to_owned(),
        pattern_type: creation.resource_pattern_type,
        principal: principal.to_owned(),
        host: creation.host.to_string(),
        operation: creation.operation,
        permission_type: creation.permission_type,
    })
}

/// Deletes the ACLs that match one of the filters. Each filter has its own result.
pub(super) fn delete(view: View<'_>, request: &DeleteAclsRequest) -> Decision {
    if !view.rules.has_authorizer {
        return Decision::response(cannot_delete(request));
    }

    // An ACL that matches several filters is listed for each of them, but removed only once.
    let mut removed = BTreeSet::new();
    let results = request.filters.iter().map(|filter| {
        let filter = AclFilter {
            resource_type: filter.resource_type_filter,
            resource_name: filter.resource_name_filter.as_deref(),
            pattern_type: filter.pattern_type_filter,
            principal: filter.principal_filter.as_deref(),
            host: filter.host_filter.as_deref(),
            operation: filter.operation,
            permission_type: filter.permission_type,
        };
        if let Err(message) = filter.check() {
            return DeleteAclsFilterResult::default()
                .with_error_code(ErrorCode::INVALID_REQUEST.code())
                .with_error_message(Some(StrBytes::from_static_str(message)));
        }

        let matching = view.image.acls.values().filter(|acl| filter.matches(acl)).map(|acl| {
            removed.insert(acl.id);
            DeleteAclsMatchingAcl::default()
                .with_resource_type(acl.resource_type)
                .with_resource_name(StrBytes::from_string(acl.resource_name.clone()))
                .with_pattern_type(acl.pattern_type)
                .with_principal(StrBytes::from_string(acl.principal.clone()))
                .with_host(StrBytes::from_string(acl.host.clone()))
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type)
        });
        DeleteAclsFilterResult::default().with_matching_acls(matching.collect())
    });
    let response = DeleteAclsResponse::default().with_filter_results(results.collect());

    if removed.len() > view.rules.atomic_records {
        return Decision::response(reject(
            0,
            &Request::DeleteAcls(request.clone()),
            &too_many(view, "remove"),
        ));
    }
    let records =
        removed.into_iter().map(|id| Record::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id }));
    Decision::atomic(records.collect(), response)
}

fn too_many(view: View<'_>, what: &str) -> ApiError {
    let most = view.rules.atomic_records;
    let message = format!("Cannot {what} more than {most} acls in a single {what} operation.");
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn is_znode_name(name: &str) -> bool {
    let is_forbidden = |c: char| c.is_control() || matches!(c, '/' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..);
    !matches!(name, "." | "..") && !name.contains(is_forbidden)
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataDelta, MetadataImage};
    use protocol::messages::delete_acls_request::DeleteAclsFilter;

    use super::*;
    use crate::decide::Rules;
    use crate::event::Response;
    use crate::liveness::Liveness;

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    fn creation(name: &str) -> AclCreation {
        AclCreation::default()
            .with_resource_type(ResourceType::Topic.code())
            .with_resource_name(text(name))
            .with_resource_pattern_type(PatternType::Literal.code())
            .with_principal(text("User:ann"))
            .with_host(text("*"))
            .with_operation(Operation::Read.code())
            .with_permission_type(Permission::Allow.code())
    }

    fn view<'a>(image: &'a MetadataImage, rules: &'a Rules, liveness: &'a Liveness) -> View<'a> {
        View { image, liveness, rules, now_ms: 0, resume_at: None }
    }

    fn codes(decision: &Decision) -> Vec<i16> {
        match &decision.response {
            Some(Response::CreateAcls(response)) => response.results.iter().map(|r| r.error_code).collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn duplicate_acl_creations_and_deletions_write_only_one_record() {
        let (liveness, mut entropy) = (Liveness::default(), Entropy::from_seed([7; 32]));
        let rules = Rules { has_authorizer: true, ..Rules::default() };
        let mut image = MetadataImage::empty();
        let wrong = [
            creation("").clone(),
            creation("t").with_principal(text("ann")),
            creation("other").with_resource_type(ResourceType::Cluster.code()),
            creation("t").with_operation(protocol::acl::ANY),
        ];
        let good = [creation("t"), creation("t"), creation("u")];
        let request = CreateAclsRequest::default().with_creations(good.into_iter().chain(wrong).collect());
        for expected in [2, 0] {
            let decision = create(view(&image, &rules, &liveness), &mut entropy, &request);
            assert_eq!(codes(&decision), [0, 0, 0, 42, 42, 42, 42]);
            assert_eq!(decision.records.len(), expected, "the second time, the ACLs are there");
            let mut delta = MetadataDelta::new(image);
            delta.replay_all(&decision.records).unwrap();
            image = delta.after().clone();
        }
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(protocol::acl::ANY)
            .with_resource_name_filter(Some(text("u")))
            .with_pattern_type_filter(protocol::acl::ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(protocol::acl::ANY)
            .with_permission_type(protocol::acl::ANY);
        let request = DeleteAclsRequest::default().with_filters(vec![filter.clone(), filter]);
        let decision = delete(view(&image, &rules, &liveness), &request);
        assert_eq!(decision.records.len(), 1, "both filters mean the same ACL");
        let Some(Response::DeleteAcls(response)) = decision.response else { panic!("no answer") };
        assert!(response.filter_results.iter().all(|result| result.matching_acls.len() == 1));
    }

    #[test]
    fn acls_are_rejected_without_an_authorizer() {
        let (liveness, rules, image) = (Liveness::default(), Rules::default(), MetadataImage::empty());
        let request = CreateAclsRequest::default().with_creations(vec![creation("t")]);
        let decision = create(view(&image, &rules, &liveness), &mut Entropy::from_seed([7; 32]), &request);
        assert_eq!(codes(&decision), [ErrorCode::SECURITY_DISABLED.code()]);
        assert!(decision.records.is_empty());
    }
}
