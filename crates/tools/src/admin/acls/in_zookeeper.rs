//! `kafka-acls --authorizer-properties zookeeper.connect=…`, as in Apache Kafka 2 and 3. It needs no broker,
//! so it can create a cluster's first ACLs.

use std::collections::BTreeSet;

use metadata::acls::AclFilter;
use metadata::zookeeper::znode::{AclChange, AclEntry, AclsZnode, ResourcePattern};
use protocol::acl::ANY;
use zookeeper::client::SetAcl;

use super::chosen::{Chosen, Entry, Resource};
use crate::args::jopt::{Options, owned_pair};
use crate::connect::Properties;
use crate::java::exception::{Exception, Thrown};
use crate::znodes::{self, Znodes};

/// The folders whose children are the types of resources.
const PARENT_PATHS: [&str; 2] = ["/kafka-acl", "/kafka-acl-extended/prefixed"];
/// The authorizers that keep their ACLs there.
const AUTHORIZERS: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// Connects to the ZooKeeper that the options name.
pub(super) async fn connect(options: &Options) -> Thrown<Znodes> {
    if let Some(class) = options.value("authorizer")?.filter(|class| !AUTHORIZERS.contains(class)) {
        let message = format!(
            "--authorizer {class}: minikafka loads no Java classes and supports only {}",
            AUTHORIZERS[0]
        );
        return Err(Exception::new("java.lang.ClassNotFoundException", message));
    }
    let properties: Properties =
        options.values("authorizer-properties").into_iter().map(owned_pair).collect();

    let missing = || Exception::illegal_argument("--authorizer-properties needs zookeeper.connect=HOST:PORT");
    let address = properties.get("zookeeper.connect").ok_or_else(missing)?.trim().to_owned();
    let tls_file = options.value("zk-tls-config-file")?;
    Znodes::connect_with(&address, znodes::security_of_tool(tls_file, properties, SetAcl::IfLoggedIn)?).await
}

fn pattern_of(resource: &Resource) -> ResourcePattern {
    ResourcePattern {
        resource_type: resource.kind,
        pattern_type: resource.pattern,
        name: resource.name.clone(),
    }
}

fn stored(entry: &Entry) -> AclEntry {
    let Entry { principal, host, operation, permission } = entry.clone();
    AclEntry { principal, permission_type: permission, host, operation }
}

/// Changes the entries of one resource, and tells the brokers.
async fn change(
    znodes: &Znodes,
    resource: &Resource,
    change: impl Fn(&mut BTreeSet<AclEntry>),
) -> Thrown<()> {
    let pattern = pattern_of(resource);
    let path = pattern.path().filter(|_| !resource.name.is_empty() && !resource.name.contains('/'));
    let path =
        path.ok_or_else(|| Exception::illegal_argument(format!("{resource} cannot be stored in ZooKeeper")))?;
    let notification = AclChange(pattern);
    let changed = |old: Option<AclsZnode>| {
        let mut entries: BTreeSet<AclEntry> = old.unwrap_or_default().0.into_iter().collect();
        change(&mut entries);
        Ok((!entries.is_empty()).then(|| AclsZnode(entries.into_iter().collect()).encode()))
    };
    znodes.change(&path, AclsZnode::decode, Some((notification.path(), notification.encode())), changed).await
}

/// Adds entries to a resource.
pub(super) async fn add(znodes: &Znodes, resource: &Resource, entries: &BTreeSet<Entry>) -> Thrown<()> {
    change(znodes, resource, |all| all.extend(entries.iter().map(stored))).await
}

/// Removes entries from the resources that fit a filter, or all entries if none are given.
pub(super) async fn remove(znodes: &Znodes, filter: &Resource, entries: &BTreeSet<Entry>) -> Thrown<()> {
    let is_meant = |acl: &AclEntry| {
        entries.is_empty()
            || entries.iter().map(stored).any(|entry| {
                let operation = if entry.operation == ANY { acl.operation } else { entry.operation };
                *acl == AclEntry { operation, ..entry }
            })
    };
    for resource in find(znodes, &BTreeSet::from([filter.clone()])).await?.keys() {
        change(znodes, resource, |all| all.retain(|acl| !is_meant(acl))).await?;
    }
    Ok(())
}

/// The entries of the resources that fit one of the filters. Without a filter, all do.
pub(super) async fn find(znodes: &Znodes, filters: &BTreeSet<Resource>) -> Thrown<Chosen> {
    let mut paths = PARENT_PATHS.map(str::to_owned).to_vec();
    for _level in ["type", "name"] {
        for parent in std::mem::take(&mut paths) {
            paths.extend(znodes.children(&parent).await?.iter().map(|name| format!("{parent}/{name}")));
        }
    }
    let mut found = Chosen::new();
    for (path, pattern) in paths.iter().filter_map(|path| Some((path, ResourcePattern::parse(path)?))) {
        for acl in znodes.read(path, AclsZnode::decode).await?.unwrap_or_default().0 {
            let record = acl.to_record(&pattern);
            if filters.is_empty() || filters.iter().any(|filter| any_entry_of(filter).matches(&record)) {
                let AclEntry { principal, permission_type: permission, host, operation } = acl;
                let resource = Resource {
                    kind: pattern.resource_type,
                    name: pattern.name.clone(),
                    pattern: pattern.pattern_type,
                };
                found.entry(resource).or_default().insert(Entry { principal, host, operation, permission });
            }
        }
    }
    Ok(found)
}

fn any_entry_of(resource: &Resource) -> AclFilter<'_> {
    AclFilter {
        resource_type: resource.kind,
        resource_name: Some(&resource.name),
        pattern_type: resource.pattern,
        principal: None,
        host: None,
        operation: ANY,
        permission_type: ANY,
    }
}
