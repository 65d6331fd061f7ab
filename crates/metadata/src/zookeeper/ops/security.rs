//! Writes ACLs and delegation tokens. Each change is followed by a notification, which makes all brokers
//! reread the changed znode.

use std::collections::BTreeSet;

use super::{Ops, changed};
use crate::delta::MetadataDelta;
use crate::zookeeper::znode::{AclChange, AclEntry, AclsZnode, DelegationTokenZnode, ResourcePattern};

/// Writes the changed ACLs. All ACLs of a resource pattern share one znode, which is deleted when the last
/// ACL is removed.
pub(super) fn acls(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (delta.before(), delta.after());
    let resources: BTreeSet<_> =
        changed(&before.acls, &after.acls).map(|(_, acl)| ResourcePattern::of(acl)).collect();
    for resource in resources {
        let Some(path) = resource.path() else { continue };
        let entries: Vec<_> = resource.acls_in(after).map(AclEntry::of).collect();
        if entries.is_empty() {
            ops.delete(path);
        } else {
            ops.put(path, AclsZnode(entries).encode(), resource.acls_in(before).next().is_some());
        }

        let change = AclChange(resource);
        ops.notify(change.path(), change.encode());
    }
}

pub(super) fn tokens(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (&delta.before().tokens, &delta.after().tokens);
    for (id, _) in changed(before, after) {
        let (old, new) = (before.get(id), after.get(id));
        let path = DelegationTokenZnode::path(id);
        match new {
            Some(new) => ops.put(path, DelegationTokenZnode(new.as_ref().clone()).encode(), old.is_some()),
            None => ops.delete(path),
        }
        ops.notify(DelegationTokenZnode::CHANGE, id.clone().into());
    }
}
