//! ACLs and delegation tokens. Each change is followed by a notification, on which all brokers read it again.

use std::collections::{BTreeMap, BTreeSet};

use super::Ops;
use crate::delta::MetadataDelta;
use crate::image::MetadataImage;
use crate::zookeeper::znode::{AclChange, AclEntry, AclsZnode, DelegationTokenZnode, ResourcePattern};

/// One znode has all ACLs of a resource. It is deleted with the last of them.
pub(super) fn acls(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, mut after) = (by_resource(delta.before()), by_resource(delta.after()));
    let resources: BTreeSet<_> = before.keys().chain(after.keys()).cloned().collect();
    for resource in resources {
        let (old, new) = (before.get(&resource), after.remove(&resource));
        if old == new.as_ref() {
            continue;
        }
        let Some(path) = resource.path() else { continue };
        match new {
            Some(new) => ops.put(path, AclsZnode(new).encode(), old.is_some()),
            None => ops.delete(path),
        }
        let change = AclChange(resource);
        ops.notify(change.path(), change.encode());
    }
}

fn by_resource(image: &MetadataImage) -> BTreeMap<ResourcePattern, Vec<AclEntry>> {
    let mut resources: BTreeMap<_, Vec<AclEntry>> = BTreeMap::new();
    for acl in image.acls.values() {
        resources.entry(ResourcePattern::of(acl)).or_default().push(AclEntry::of(acl));
    }
    resources
}

pub(super) fn tokens(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (&delta.before().tokens, &delta.after().tokens);
    let ids: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    for id in ids {
        let (old, new) = (before.get(id), after.get(id));
        if old == new {
            continue;
        }
        let path = DelegationTokenZnode::path(id);
        match new {
            Some(new) => ops.put(path, DelegationTokenZnode(new.as_ref().clone()).encode(), old.is_some()),
            None => ops.delete(path),
        }
        ops.notify(DelegationTokenZnode::CHANGE, id.clone().into());
    }
}
