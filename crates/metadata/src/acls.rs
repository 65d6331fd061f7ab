//! Handles DescribeAcls, and defines the ACL filter that DescribeAcls and DeleteAcls share.
//!
//! Also builds the SECURITY_DISABLED responses to DescribeAcls, CreateAcls and DeleteAcls (API keys 29 to 31)
//! for a node without an authorizer. Clients display the error messages, so the wording is Kafka's.

use std::collections::BTreeMap;

use protocol::acl::{ANY, MATCH, Operation, PatternType, Permission, ResourceType, WILDCARD};
use protocol::memory::Shortage;
use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use protocol::records::AccessControlEntryRecord;
use protocol::{ErrorCode, StrBytes, long_response};

use crate::MetadataImage;

const DISABLED: i16 = ErrorCode::SECURITY_DISABLED.code();
/// Apache Kafka's error message for DescribeAcls differs from the one for CreateAcls and DeleteAcls.
const CANNOT_DESCRIBE: StrBytes = StrBytes::from_static_str("No Authorizer is configured on the broker");
const CANNOT_CHANGE: StrBytes = StrBytes::from_static_str("No Authorizer is configured.");

/// Selects ACLs. `None` and [`ANY`] match every value.
#[derive(Clone, Copy, Debug)]
pub struct AclFilter<'a> {
    /// The type of the resource.
    pub resource_type: i8,
    /// The name of the resource.
    pub resource_name: Option<&'a str>,
    /// The pattern type. [`MATCH`] selects all ACLs that apply to the resource named `resource_name`.
    pub pattern_type: i8,
    /// The principal.
    pub principal: Option<&'a str>,
    /// The host.
    pub host: Option<&'a str>,
    /// The operation.
    pub operation: i8,
    /// Allow or deny.
    pub permission_type: i8,
}

impl AclFilter<'_> {
    /// Checks that the resource type, pattern type, operation and permission type are known codes.
    ///
    /// # Errors
    /// Kafka's error message for the first unknown code.
    pub fn check(&self) -> Result<(), &'static str> {
        let is_pattern =
            [ANY, MATCH].contains(&self.pattern_type) || PatternType::from_code(self.pattern_type).is_some();
        if !is_pattern || (self.resource_type != ANY && ResourceType::from_code(self.resource_type).is_none())
        {
            return Err("Unknown patternFilter.");
        }

        let is_operation = self.operation == ANY || Operation::from_code(self.operation).is_some();
        if !is_operation
            || (self.permission_type != ANY && Permission::from_code(self.permission_type).is_none())
        {
            return Err("Unknown entryFilter.");
        }
        Ok(())
    }

    /// Whether the filter matches this ACL.
    pub fn matches(&self, acl: &AccessControlEntryRecord) -> bool {
        let code = |filter: i8, code: i8| filter == ANY || filter == code;
        let text = |filter: Option<&str>, text: &str| filter.is_none_or(|filter| filter == text);
        code(self.resource_type, acl.resource_type)
            && self.matches_name(acl)
            && text(self.principal, &acl.principal)
            && text(self.host, &acl.host)
            && code(self.operation, acl.operation)
            && code(self.permission_type, acl.permission_type)
    }

    fn matches_name(&self, acl: &AccessControlEntryRecord) -> bool {
        let is_prefixed = acl.pattern_type == PatternType::Prefixed.code();
        match (self.resource_name, self.pattern_type) {
            (None, ANY | MATCH) => true,
            (Some(name), MATCH) if is_prefixed => name.starts_with(&acl.resource_name),
            (Some(name), MATCH) => acl.resource_name == name || acl.resource_name == WILDCARD,
            (name, pattern) => {
                (pattern == ANY || pattern == acl.pattern_type)
                    && name.is_none_or(|name| name == acl.resource_name)
            }
        }
    }
}

/// The response to DescribeAcls: the matching ACLs, grouped by resource.
pub fn describe(
    image: &MetadataImage,
    request: &DescribeAclsRequest,
) -> Result<DescribeAclsResponse, Shortage> {
    let filter = AclFilter {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter.as_deref(),
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter.as_deref(),
        host: request.host_filter.as_deref(),
        operation: request.operation,
        permission_type: request.permission_type,
    };
    if let Err(message) = filter.check() {
        return Ok(DescribeAclsResponse::default()
            .with_error_code(ErrorCode::INVALID_REQUEST.code())
            .with_error_message(Some(StrBytes::from_static_str(message))));
    }

    let mut resources: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for acl in image.acls.values().filter(|acl| filter.matches(acl)) {
        let resource = (acl.resource_type, &*acl.resource_name, acl.pattern_type);
        resources.entry(resource).or_default().push(acl);
    }

    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let resources = resources.into_iter().map(|((kind, name, pattern), acls)| {
        let acls = acls.into_iter().map(|acl| {
            AclDescription::default()
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type)
        });
        DescribeAclsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_pattern_type(pattern)
            .with_acls(acls.collect())
    });
    Ok(DescribeAclsResponse::default()
        .with_error_message(Some(StrBytes::default()))
        .with_resources(long_response::collect(resources)?))
}

/// Builds the DescribeAcls error response for a client that lacks the Describe permission on the cluster.
pub fn may_not_describe() -> DescribeAclsResponse {
    let denied = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    DescribeAclsResponse::default()
        .with_error_code(denied.code())
        .with_error_message(Some(StrBytes::from_static_str(denied.message())))
}

/// Builds the DescribeAcls error response for a node that has no authorizer.
pub fn cannot_describe() -> DescribeAclsResponse {
    DescribeAclsResponse::default().with_error_code(DISABLED).with_error_message(Some(CANNOT_DESCRIBE))
}

/// Builds the CreateAcls response for a node that has no authorizer. Every ACL gets an error.
pub fn cannot_create(request: &CreateAclsRequest) -> CreateAclsResponse {
    let failure =
        AclCreationResult::default().with_error_code(DISABLED).with_error_message(Some(CANNOT_CHANGE));
    CreateAclsResponse::default().with_results(vec![failure; request.creations.len()])
}

/// Builds the DeleteAcls response for a node that has no authorizer. Every filter gets an error.
pub fn cannot_delete(request: &DeleteAclsRequest) -> DeleteAclsResponse {
    let failure =
        DeleteAclsFilterResult::default().with_error_code(DISABLED).with_error_message(Some(CANNOT_CHANGE));
    DeleteAclsResponse::default().with_filter_results(vec![failure; request.filters.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acl_filters_match_as_in_kafka() {
        let acl = |name: &str, pattern: PatternType| AccessControlEntryRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.to_owned(),
            pattern_type: pattern.code(),
            principal: "User:ann".to_owned(),
            host: WILDCARD.to_owned(),
            operation: Operation::Read.code(),
            permission_type: Permission::Allow.code(),
            ..AccessControlEntryRecord::default()
        };
        let all = [
            acl("orders", PatternType::Literal),
            acl("or", PatternType::Prefixed),
            acl("*", PatternType::Literal),
        ];
        let filter = AclFilter {
            resource_type: ANY,
            resource_name: Some("orders"),
            pattern_type: MATCH,
            principal: None,
            host: None,
            operation: ANY,
            permission_type: ANY,
        };
        let found = |filter: AclFilter<'_>| all.each_ref().map(|acl| filter.matches(acl));
        assert_eq!(found(filter), [true; 3]);
        assert_eq!(found(AclFilter { pattern_type: ANY, ..filter }), [true, false, false]);
        assert_eq!(found(AclFilter { pattern_type: 4, resource_name: None, ..filter }), [false, true, false]);
        assert_eq!(found(AclFilter { principal: Some("User:*"), ..filter }), [false; 3]);
        assert_eq!(filter.check(), Ok(()));
        assert_eq!(AclFilter { operation: 99, ..filter }.check(), Err("Unknown entryFilter."));
        assert_eq!(AclFilter { pattern_type: 0, ..filter }.check(), Err("Unknown patternFilter."));
    }
}
