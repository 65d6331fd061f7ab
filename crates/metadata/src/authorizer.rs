//! Authorization, with the rules of Kafka's `StandardAuthorizer`.
//!
//! 1. Super users may do everything.
//! 2. An ACL applies if it matches the resource, the principal (or `User:*`) and the host (by address, by `*`,
//!    or by CIDR range).
//! 3. If such an ACL denies the operation, access is denied. A denial never extends to other operations.
//! 4. If such an ACL allows the operation, access is allowed. Read, Write, Delete and Alter imply Describe,
//!    and AlterConfigs implies DescribeConfigs.
//! 5. Otherwise access is denied, unless `allow.everyone.if.no.acl.found` is set and the resource has no
//!    ACLs.
//!
//! Invariants: a decision allocates nothing, and does not look at the ACLs of other principals.

mod access;
mod audit;
mod checks;
mod configs;
mod patterns;
mod shared_map;

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

pub use access::{Access, AccessId, NodeAuthorizer, Requester};
pub use audit::{Action, java_address};
pub use checks::{Checked, Completion, split_off};
use foldhash::fast::RandomState;
use imbl::ordmap::DiffItem;
use ipnet::IpNet;
use protocol::Principal;
use protocol::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD};
use protocol::records::AccessControlEntryRecord;

use self::patterns::Patterns;
use self::shared_map::SharedMap;
use crate::config::authorizer::AuthorizerSettings;

/// The client being authorized.
#[derive(Clone, Copy, Debug)]
pub struct Who<'a> {
    /// The client's principal.
    pub principal: &'a Principal,
    /// The client's IP address.
    pub host: IpAddr,
}

/// The resource that a client wants to access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource<'a> {
    /// The type.
    pub kind: ResourceType,
    /// The name.
    pub name: &'a str,
}

impl Resource<'static> {
    /// The cluster.
    pub const CLUSTER: Self = Self { kind: ResourceType::Cluster, name: CLUSTER };
}

impl<'a> Resource<'a> {
    /// A topic.
    pub fn topic(name: &'a str) -> Self {
        Self { kind: ResourceType::Topic, name }
    }

    /// A group.
    pub fn group(name: &'a str) -> Self {
        Self { kind: ResourceType::Group, name }
    }

    /// A transactional id.
    pub fn transactional_id(name: &'a str) -> Self {
        Self { kind: ResourceType::TransactionalId, name }
    }
}

/// The rule that determined the result of an authorization check.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rule<'a> {
    /// The principal is one of `super.users`.
    SuperUser,
    /// This ACL allows or denies the operation.
    Acl(&'a AccessControlEntryRecord),
    /// No ACL applies, so the result depends on `allow.everyone.if.no.acl.found`.
    Default {
        /// Whether the operation is allowed.
        is_allowed: bool,
    },
}

impl Rule<'_> {
    /// Returns whether this rule allows the operation.
    pub fn is_allowed(self) -> bool {
        match self {
            Self::SuperUser => true,
            Self::Acl(acl) => acl.permission_type == Permission::Allow.code(),
            Self::Default { is_allowed } => is_allowed,
        }
    }
}

/// An immutable index of all ACLs. A change creates a new authorizer, which shares the unchanged parts.
#[derive(Clone, Debug)]
pub struct Authorizer {
    settings: Arc<AuthorizerSettings>,
    /// The ACLs of each principal, keyed by principal type and then by principal name.
    principals: SharedMap<SharedMap<Arc<Grants>>>,
    /// The number of ACLs for each resource pattern. Only maintained with `allow.everyone.if.no.acl.found`.
    acl_counts: Grants<usize>,
    /// The number of ACLs removed since the index was built. Removals leave empty entries, so a high count
    /// triggers a rebuild.
    removed: usize,
    is_loaded: bool,
}

/// The ACLs of an image.
type Acls = imbl::OrdMap<uuid::Uuid, Arc<AccessControlEntryRecord>>;

/// ACL entries, indexed by resource type and resource pattern.
type Grants<T = Vec<Entry>> = HashMap<ResourceType, Patterns<T>, RandomState>;

/// One ACL.
#[derive(Clone, Debug)]
struct Entry {
    host: Host,
    operation: Operation,
    permission: Permission,
    acl: Arc<AccessControlEntryRecord>,
}

/// Whether the host of an ACL is a valid range of addresses, such as `10.0.0.0/8` (KIP-1276).
pub fn is_address_range(host: &str) -> bool {
    matches!(Host::parse(host), Some(Host::Range(_)))
}

/// Parses a CIDR range like Kafka's `CidrUtils`. This parser must accept every range that Kafka accepts, or a
/// deny ACL would be ignored.
fn parse_range(text: &str) -> Option<IpNet> {
    let (address, length) = text.split_once('/')?;
    // Java treats an IPv4-mapped address as IPv4.
    let address = parse_address(address).filter(|address| *address == address.to_canonical())?;
    IpNet::new(address, length.parse().ok()?).ok()
}

fn parse_address(text: &str) -> Option<IpAddr> {
    if text.contains(':') {
        let text = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        return text.split('%').next()?.parse::<Ipv6Addr>().ok().map(IpAddr::V6);
    }

    // Parse each octet separately, because Rust's address parser rejects leading zeros.
    let octets: Vec<u8> = text.split('.').map(|octet| octet.parse().ok()).collect::<Option<_>>()?;
    <[u8; 4]>::try_from(octets).ok().map(IpAddr::from)
}

/// The client addresses that an ACL applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Host {
    Any,
    Address(IpAddr),
    Range(IpNet),
}

impl Host {
    /// Parses the host field of an ACL, or returns `None` if no client can match it. An address may be in any
    /// notation, or an ACL that denies `::1` would be ignored.
    fn parse(text: &str) -> Option<Self> {
        if text == WILDCARD {
            return Some(Self::Any);
        }
        if text.contains('/') {
            return parse_range(text).map(Self::Range);
        }
        parse_address(text).map(|address| Self::Address(address.to_canonical()))
    }

    fn has(&self, host: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::Address(address) => *address == host,
            Self::Range(range) => range.contains(&host),
        }
    }
}

impl Entry {
    /// Parses an ACL record into an index entry. Returns `None` if no client can match the ACL.
    fn new(acl: &Arc<AccessControlEntryRecord>) -> Option<Self> {
        Some(Self {
            host: Host::parse(&acl.host)?,
            operation: Operation::from_code(acl.operation)?,
            permission: Permission::from_code(acl.permission_type)?,
            acl: acl.clone(),
        })
    }

    /// Whether the ACL covers `operation`, directly or by implication.
    fn covers(&self, operation: Operation) -> bool {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        if self.operation == operation || self.operation == All {
            return true;
        }
        let implied = match self.operation {
            Read | Write | Delete | Alter => operation == Describe,
            AlterConfigs => operation == DescribeConfigs,
            _ => false,
        };
        implied && self.permission == Permission::Allow
    }
}

impl Authorizer {
    /// Indexes the ACLs of an image.
    pub fn new<'a>(
        settings: Arc<AuthorizerSettings>,
        acls: impl IntoIterator<Item = &'a Arc<AccessControlEntryRecord>>,
    ) -> Self {
        let mut new = Self {
            settings,
            principals: SharedMap::default(),
            acl_counts: Grants::default(),
            removed: 0,
            is_loaded: true,
        };
        for acl in acls {
            new.set(acl, true);
        }
        new
    }

    /// Creates an authorizer that allows only super users, for use until the node has loaded the ACLs.
    pub fn loading(settings: Arc<AuthorizerSettings>) -> Self {
        Self { is_loaded: false, ..Self::new(settings, []) }
    }

    /// Returns whether the ACLs have been loaded.
    pub fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Returns a copy of this authorizer that indexes the ACLs in `new`. `old` is the set that is indexed
    /// now; only the differences are applied.
    fn changed(&self, old: &Acls, new: &Acls) -> Self {
        let mut changed = self.clone();
        for difference in old.diff(new) {
            match difference {
                DiffItem::Add(_, acl) => changed.set(acl, true),
                DiffItem::Remove(_, acl) => changed.set(acl, false),
                DiffItem::Update { old: (_, old), new: (_, new) } => {
                    changed.set(old, false);
                    changed.set(new, true);
                }
            }
        }

        // Removals leave empty entries behind, so rebuild the index once they could outnumber the ACLs.
        if changed.removed > new.len() { Self::new(changed.settings, new.values()) } else { changed }
    }

    /// Adds the ACL to the index if `is_added` is true. Otherwise removes the ACL, which must be in the
    /// index.
    fn set(&mut self, acl: &Arc<AccessControlEntryRecord>, is_added: bool) {
        self.removed += usize::from(!is_added);
        let types = (ResourceType::from_code(acl.resource_type), PatternType::from_code(acl.pattern_type));
        let (Some(kind), Some(pattern)) = types else { return };

        if self.settings.allow_everyone_if_no_acl_found {
            let count = self.acl_counts.entry(kind).or_default().entry(pattern, &acl.resource_name);
            *count = if is_added { *count + 1 } else { *count - 1 };
        }

        let (Some(principal), Some(entry)) = (Principal::parse(&acl.principal), Entry::new(acl)) else {
            return;
        };
        let grants = self.principals.entry(principal.kind.as_bytes()).entry(principal.name.as_bytes());
        let entries = Arc::make_mut(grants).entry(kind).or_default().entry(pattern, &acl.resource_name);
        if is_added { entries.push(entry) } else { entries.retain(|entry| entry.acl.id != acl.id) }
    }

    /// Decides whether `who` may perform `operation` on `resource`, and returns the deciding rule.
    pub fn decide(&self, who: Who<'_>, operation: Operation, resource: Resource<'_>) -> Rule<'_> {
        if self.settings.is_super_user(who.principal) {
            return Rule::SuperUser;
        }

        let host = who.host.to_canonical();
        let (mut denying, mut allowing) = (None, None);
        for patterns in self.grants(who.principal, resource.kind) {
            patterns.each_that_names(resource.name, |entries| {
                for entry in entries.iter().filter(|e| e.covers(operation) && e.host.has(host)) {
                    let found = match entry.permission {
                        Permission::Deny => &mut denying,
                        Permission::Allow => &mut allowing,
                    };
                    audit::keep_first(found, &entry.acl);
                }
            });
        }

        denying.or(allowing).map_or_else(|| self.without_acl(resource), Rule::Acl)
    }

    /// Returns whether `who` may perform `operation` on at least one resource of this type, like Kafka's
    /// `Authorizer.authorizeByResourceType`.
    pub fn may_with_any(&self, who: Who<'_>, operation: Operation, kind: ResourceType) -> bool {
        // Like Kafka, try a dummy resource name first. This check passes for super users and for principals
        // with a wildcard ACL.
        if self.decide(who, operation, Resource { kind, name: "hardcode" }).is_allowed() {
            return true;
        }

        let host = who.host.to_canonical();
        let (mut allowed, mut denied) = (Vec::new(), Vec::new());
        for patterns in self.grants(who.principal, kind) {
            patterns.each(|pattern, name, entries| {
                // Implied operations do not apply here.
                let applies = |entry: &&Entry| {
                    entry.host.has(host) && [operation, Operation::All].contains(&entry.operation)
                };
                for entry in entries.iter().filter(applies) {
                    let list = if entry.permission == Permission::Deny { &mut denied } else { &mut allowed };
                    list.push((pattern, name));
                }
            });
        }

        let all = (PatternType::Literal, WILDCARD.as_bytes());
        if denied.contains(&all) {
            return false;
        }
        let is_denied = |(pattern, name): &(PatternType, &[u8])| {
            denied.iter().any(|(denied, prefix)| match denied {
                PatternType::Literal => *pattern == PatternType::Literal && prefix == name,
                PatternType::Prefixed => name.starts_with(prefix),
            })
        };
        allowed.iter().any(|allowed| *allowed == all || !is_denied(allowed))
    }

    /// Returns the principal's ACLs for this resource type, followed by those of `User:*`.
    fn grants(
        &self,
        principal: &Principal,
        kind: ResourceType,
    ) -> impl Iterator<Item = &Patterns<Vec<Entry>>> {
        let of = |kind: &str, name: &str| self.principals.get(kind.as_bytes())?.get(name.as_bytes());
        let both = [of(&principal.kind, &principal.name), of("User", WILDCARD)];
        both.into_iter().flatten().filter_map(move |grants| grants.get(&kind))
    }

    fn without_acl(&self, resource: Resource<'_>) -> Rule<'_> {
        let mut is_allowed = self.is_loaded && self.settings.allow_everyone_if_no_acl_found;
        if let Some(acl_counts) = self.acl_counts.get(&resource.kind).filter(|_| is_allowed) {
            acl_counts.each_that_names(resource.name, |count| is_allowed &= *count == 0);
        }
        Rule::Default { is_allowed }
    }
}

#[cfg(test)]
mod tests;
