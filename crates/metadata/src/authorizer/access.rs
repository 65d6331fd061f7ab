//! Checks the permissions of the client that sent a request, and writes the decisions to the audit log.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use imbl::OrdMap;
use protocol::Principal;
use protocol::acl::{Operation, ResourceType};
use protocol::records::AccessControlEntryRecord;
use protocol::versions;
use uuid::Uuid;

use super::{Action, Authorizer, Resource, Rule, Who};
use crate::MetadataImage;
use crate::config::authorizer::AuthorizerSettings;

/// The `tracing` target of the audit log, named after Kafka's logger.
const LOG: &str = "kafka.authorizer.logger";

/// The principal and address of the client that sent a request.
#[derive(Clone, Debug, PartialEq)]
pub struct Requester {
    /// The principal of the connection.
    pub principal: Arc<Principal>,
    /// The address of the client.
    pub host: IpAddr,
}

impl Requester {
    /// Creates the requester for an unauthenticated client.
    pub fn anonymous(host: IpAddr) -> Self {
        Self { principal: Arc::new(Principal::anonymous()), host }
    }
}

/// The authorizer of a node. It caches the ACL index of the most recently used image.
#[derive(Debug)]
pub struct NodeAuthorizer {
    settings: Arc<AuthorizerSettings>,
    current: ArcSwap<CachedAuthorizer>,
}

#[derive(Debug)]
struct CachedAuthorizer {
    acls: OrdMap<Uuid, Arc<AccessControlEntryRecord>>,
    authorizer: Arc<Authorizer>,
}

impl NodeAuthorizer {
    /// Creates an authorizer that has not loaded any ACLs yet.
    pub fn new(settings: AuthorizerSettings) -> Self {
        let settings = Arc::new(settings);
        let authorizer = Arc::new(Authorizer::loading(settings.clone()));
        Self {
            settings,
            current: ArcSwap::from_pointee(CachedAuthorizer { acls: OrdMap::new(), authorizer }),
        }
    }

    /// The authorizer for the ACLs of this image. The same instance is returned until the ACLs change.
    pub fn at(&self, image: &MetadataImage) -> Arc<Authorizer> {
        let current = self.current.load();
        let is_loaded = image.provenance.last_offset >= 0;
        if current.authorizer.is_loaded() == is_loaded && current.acls.ptr_eq(&image.acls) {
            return current.authorizer.clone();
        }
        if !is_loaded {
            return Arc::new(Authorizer::loading(self.settings.clone()));
        }

        let authorizer =
            Arc::new(Authorizer { is_loaded, ..current.authorizer.changed(&current.acls, &image.acls) });
        let cached = CachedAuthorizer { acls: image.acls.clone(), authorizer: authorizer.clone() };
        self.current.store(Arc::new(cached));
        authorizer
    }
}

/// Checks the permissions of the client that sent one request.
#[derive(Clone, Debug)]
pub struct Access {
    /// `None` if no authorizer is configured, in which case every operation is allowed.
    authorizer: Option<Arc<Authorizer>>,
    requester: Requester,
    api_key: i16,
    /// Whether the request originates from this node itself.
    is_own: bool,
}

/// Identifies a client and a version of the ACLs. Requests with equal ids get the same authorization
/// decisions. The reference to the authorizer is weak, so that an id does not keep old ACLs in memory.
#[derive(Debug)]
pub struct AccessId(Weak<Authorizer>, Requester);

impl PartialEq for AccessId {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0) && self.1 == other.1
    }
}

impl Access {
    /// Identifies the sender and the current set of ACLs. `None` without an authorizer.
    pub fn id(&self) -> Option<AccessId> {
        Some(AccessId(Arc::downgrade(self.authorizer.as_ref()?), self.requester.clone()))
    }

    /// Creates the permission checker for a request from `requester`. `api_key` is used in the audit log.
    pub fn new(authorizer: Option<Arc<Authorizer>>, requester: Requester, api_key: i16) -> Self {
        Self { authorizer, requester, api_key, is_own: false }
    }

    /// Creates an `Access` that allows every operation, for this node's internal requests.
    pub fn unlimited(api_key: i16) -> Self {
        let requester = Requester::anonymous(IpAddr::V4(Ipv4Addr::LOCALHOST));
        Self { is_own: true, ..Self::new(None, requester, api_key) }
    }

    /// Returns an `Access` for the same request that uses `authorizer` instead. Returns `None` if that
    /// authorizer is already in use, or if authorization is disabled.
    pub fn under(&self, authorizer: Arc<Authorizer>) -> Option<Self> {
        let is_other = !Arc::ptr_eq(self.authorizer.as_ref()?, &authorizer);
        is_other.then(|| Self::new(Some(authorizer), self.requester.clone(), self.api_key))
    }

    /// The client that sent the request. `None` for this node's internal requests.
    pub fn requester(&self) -> Option<&Requester> {
        (!self.is_own).then_some(&self.requester)
    }

    /// The name of the request's API.
    pub(crate) fn request_name(&self) -> &'static str {
        versions::api(self.api_key).map_or("Unknown", |api| api.name)
    }

    /// Whether there is an authorizer. Without one, everything is allowed.
    pub fn is_limited(&self) -> bool {
        self.authorizer.is_some()
    }

    /// Whether the client may perform the operation. Records the decision in the audit log.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.may_each(operation, resource, 1)
    }

    /// Like [`Access::may`], for a request that names the resource `count` times.
    pub fn may_each(&self, operation: Operation, resource: Resource<'_>, count: usize) -> bool {
        let Some(authorizer) = &self.authorizer else { return true };
        let rule = authorizer.decide(self.who(), operation, resource);
        if !rule.is_allowed() {
            tracing::info!(target: LOG, "{}", self.audit_entry(operation, resource, count, rule));
        } else if tracing::enabled!(target: LOG, tracing::Level::DEBUG) {
            tracing::debug!(target: LOG, "{}", self.audit_entry(operation, resource, count, rule));
        }
        rule.is_allowed()
    }

    /// Like [`Access::may`], but logs a denial only at TRACE level. Use it to filter resources that the
    /// client did not name, or when another permission would also suffice.
    pub fn may_also(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let Some(authorizer) = &self.authorizer else { return true };
        let rule = authorizer.decide(self.who(), operation, resource);
        if rule.is_allowed() && tracing::enabled!(target: LOG, tracing::Level::DEBUG) {
            tracing::debug!(target: LOG, "{}", self.audit_entry(operation, resource, 1, rule));
        } else if tracing::enabled!(target: LOG, tracing::Level::TRACE) {
            tracing::trace!(target: LOG, "{}", self.audit_entry(operation, resource, 1, rule));
        }
        rule.is_allowed()
    }

    /// Returns whether the client may perform `operation` on at least one resource of this type.
    pub fn may_with_any(&self, operation: Operation, kind: ResourceType) -> bool {
        self.authorizer.as_ref().is_none_or(|known| known.may_with_any(self.who(), operation, kind))
    }

    /// The authorized operations on the resource, as a bit field indexed by operation code.
    pub fn operations(&self, resource: Resource<'_>) -> i32 {
        let may = |operation: &&Operation| {
            let Some(authorizer) = &self.authorizer else { return true };
            let rule = authorizer.decide(self.who(), **operation, resource);
            if tracing::enabled!(target: LOG, tracing::Level::TRACE) {
                tracing::trace!(target: LOG, "{}", self.audit_entry(**operation, resource, 1, rule));
            }
            rule.is_allowed()
        };
        let allowed = resource.kind.operations().iter().filter(may);
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// Returns the value for a response's `cluster_authorized_operations` field. The value is `i32::MIN` if
    /// the client did not request it, and 0 if the client lacks the Describe permission on the cluster.
    pub fn cluster_operations(&self, is_requested: bool) -> i32 {
        match is_requested {
            false => i32::MIN,
            true if self.may(Operation::Describe, Resource::CLUSTER) => self.operations(Resource::CLUSTER),
            true => 0,
        }
    }

    fn who(&self) -> Who<'_> {
        Who { principal: &self.requester.principal, host: self.requester.host }
    }

    fn audit_entry<'a>(
        &'a self,
        operation: Operation,
        resource: Resource<'a>,
        count: usize,
        rule: Rule<'a>,
    ) -> Action<'a> {
        Action { who: self.who(), operation, resource, request: self.request_name(), count, rule }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorizer_applies_acl_changes_in_the_metadata_image() {
        let node = NodeAuthorizer::new(AuthorizerSettings {
            allow_everyone_if_no_acl_found: true,
            ..AuthorizerSettings::default()
        });
        let requester = Requester::anonymous(IpAddr::from([127, 0, 0, 1]));
        let mut image = MetadataImage::empty();
        let may = |image: &MetadataImage| {
            let access = Access::new(Some(node.at(image)), requester.clone(), 0);
            access.may(Operation::Write, Resource::topic("t"))
        };
        assert!(!may(&image), "nothing is known yet");
        image.provenance.last_offset = 0;
        assert!(may(&image));
        let acl = AccessControlEntryRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: "t".to_owned(),
            pattern_type: 3,
            ..AccessControlEntryRecord::default()
        };
        image.acls.insert(Uuid::nil(), Arc::new(acl));
        assert!(!may(&image) && !may(&image));
        image.acls.clear();
        assert!(may(&image));
    }

    #[test]
    fn without_an_authorizer_everything_is_allowed() {
        let requester = Requester::anonymous(IpAddr::from([127, 0, 0, 1]));
        let access = Access::new(None, requester, 3);
        assert_eq!(access.operations(Resource::topic("t")), 3576);
        assert_eq!(access.operations(Resource::group("g")), 3400);
        assert_eq!(access.operations(Resource::CLUSTER), 8096);
    }
}
