//! Formats the entries of Kafka's audit log, `kafka.authorizer.logger`.

use std::cmp::Reverse;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use protocol::acl::{Operation, PatternType, Permission, ResourceType};
use protocol::records::AccessControlEntryRecord;

use super::{Resource, Rule, Who};

/// An audit log entry, formatted as by Kafka's `StandardAuthorizer`.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    /// The client.
    pub who: Who<'a>,
    /// The requested operation.
    pub operation: Operation,
    /// The requested resource.
    pub resource: Resource<'a>,
    /// The name of the request's API.
    pub request: &'a str,
    /// How many times the resource appears in the request.
    pub count: usize,
    /// The rule that allowed or denied the operation.
    pub rule: Rule<'a>,
}

impl fmt::Display for Action<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { who, operation, resource, request, count, rule } = self;
        let decided = if rule.is_allowed() { "Allowed" } else { "Denied" };
        write!(
            f,
            "Principal = {} is {decided} operation = {} from host = {} on resource = {}:LITERAL:{} for request = {request} \
             with resourceRefCount = {count} based on rule {rule}",
            who.principal,
            operation.constant(),
            java_address(who.host),
            resource.kind.name(),
            resource.name,
        )
    }
}

impl fmt::Display for Rule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let acl = match self {
            Self::SuperUser => return f.write_str("SuperUser"),
            Self::Default { is_allowed: true } => return f.write_str("DefaultAllow"),
            Self::Default { is_allowed: false } => return f.write_str("DefaultDeny"),
            Self::Acl(acl) => acl,
        };

        write!(
            f,
            "MatchingAcl(acl=StandardAcl(resourceType={}, resourceName={}, patternType={}, principal={}, host={}, \
             operation={}, permissionType={}))",
            ResourceType::from_code(acl.resource_type).map_or("UNKNOWN", ResourceType::constant),
            acl.resource_name,
            PatternType::from_code(acl.pattern_type).map_or("UNKNOWN", PatternType::constant),
            acl.principal,
            acl.host,
            Operation::from_code(acl.operation).map_or("UNKNOWN", Operation::constant),
            Permission::from_code(acl.permission_type).map_or("UNKNOWN", Permission::constant),
        )
    }
}

/// Formats an address as Java does. IPv6 addresses are not shortened: `0:0:0:0:0:0:0:1`.
pub fn java_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => long_form(address),
    }
}

fn long_form(address: Ipv6Addr) -> String {
    address.segments().map(|part| format!("{part:x}")).join(":")
}

/// Stores `acl` in `found` unless `found` holds an ACL that Kafka would find first. When several ACLs match,
/// the audit log then reports the same one as Kafka does.
pub(super) fn keep_first<'a>(
    found: &mut Option<&'a AccessControlEntryRecord>,
    acl: &'a AccessControlEntryRecord,
) {
    let sort_key = |acl: &'a AccessControlEntryRecord| {
        (Reverse(&acl.resource_name), acl.pattern_type, acl.operation, &acl.principal, &acl.host)
    };
    if found.is_none_or(|found| sort_key(acl) < sort_key(found)) {
        *found = Some(acl);
    }
}
