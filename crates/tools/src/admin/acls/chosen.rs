//! The resources and the access control entries that the options of `kafka-acls` name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::acl::{ANY, CLUSTER, MATCH, Operation, PatternType, Permission, ResourceType, WILDCARD};
use serde_json::{Value, json};

use crate::args::jopt::{Exit, Options, usage_error};
use crate::java::exception::{Exception, Thrown};

/// A pattern for resources, or a filter for such patterns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Resource {
    pub(super) kind: i8,
    pub(super) name: String,
    pub(super) pattern: i8,
}

/// What a principal may or may not do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) principal: String,
    pub(super) host: String,
    pub(super) operation: i8,
    pub(super) permission: i8,
}

/// Entries by their resources.
pub(super) type Chosen = BTreeMap<Resource, BTreeSet<Entry>>;

impl Resource {
    fn kind_name(&self) -> &'static str {
        ResourceType::from_code(self.kind).map_or("UNKNOWN", ResourceType::constant)
    }

    fn pattern_name(&self) -> &'static str {
        match self.pattern {
            ANY => "ANY",
            MATCH => "MATCH",
            code => PatternType::from_code(code).map_or("UNKNOWN", PatternType::constant),
        }
    }

    /// An entry for this resource as an object.
    pub(super) fn value(&self, entry: &Entry) -> Value {
        json!({
            "resourceType": self.kind_name(),
            "name": self.name,
            "patternType": self.pattern_name(),
            "principal": entry.principal,
            "host": entry.host,
            "operation": entry.operation_name(),
            "permissionType": entry.permission_name(),
        })
    }
}

impl Entry {
    fn operation_name(&self) -> &'static str {
        Operation::from_code(self.operation).map_or("UNKNOWN", Operation::constant)
    }

    fn permission_name(&self) -> &'static str {
        Permission::from_code(self.permission).map_or("UNKNOWN", Permission::constant)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind_name();
        let pattern = self.pattern_name();
        write!(f, "ResourcePattern(resourceType={kind}, name={}, patternType={pattern})", self.name)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "(principal={}, host={}, operation={}, permissionType={})",
            self.principal,
            self.host,
            self.operation_name(),
            self.permission_name(),
        )
    }
}

/// The entries to add. Each resource needs one.
pub(super) fn to_add(options: &Options) -> Result<Chosen, Exit> {
    let pattern = pattern(options)?;
    if PatternType::from_code(pattern).is_none() {
        let name = if pattern == ANY { "ANY" } else { "MATCH" };
        let message = format!("A '--resource-pattern-type' value of '{name}' is not valid when adding acls.");
        return usage_error(message);
    }
    let chosen = to_remove(options)?;
    if chosen.values().any(BTreeSet::is_empty) {
        let message = "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.";
        return usage_error(message);
    }
    Ok(chosen)
}

/// The entries to remove. A resource without entries means all of its entries.
pub(super) fn to_remove(options: &Options) -> Result<Chosen, Exit> {
    let mut resources = resources(options)?;
    if options.has("idempotent") {
        // This right is for the cluster, whatever the pattern of the topics is.
        resources.insert(cluster());
    }
    if resources.is_empty() {
        let message = "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
                       --delegation-token <Delegation Token ID>";
        return usage_error(message);
    }

    let mut chosen = Chosen::new();
    let mut choose = |kinds: &[ResourceType], operations: &[i8]| -> Thrown<()> {
        let entries = entries(options, operations)?;
        for resource in resources.iter().filter(|r| kinds.iter().any(|kind| kind.code() == r.kind)) {
            chosen.entry(resource.clone()).or_default().extend(entries.iter().cloned());
        }
        Ok(())
    };

    let codes = |operations: &[Operation]| operations.iter().map(|o| o.code()).collect::<Vec<_>>();
    use Operation::{Create, Describe, IdempotentWrite, Read, Write};
    if options.has("producer") {
        choose(&[ResourceType::Topic], &codes(&[Write, Describe, Create]))?;
        choose(&[ResourceType::TransactionalId], &codes(&[Write, Describe]))?;
        if options.has("idempotent") {
            choose(&[ResourceType::Cluster], &codes(&[IdempotentWrite]))?;
        }
    }
    if options.has("consumer") {
        choose(&[ResourceType::Topic], &codes(&[Read, Describe]))?;
        choose(&[ResourceType::Group], &codes(&[Read]))?;
    }
    if !options.has("producer") && !options.has("consumer") {
        let named = options.values("operation").into_iter().map(|name| operation(name.trim()));
        choose(ResourceType::ALL_WORDS, &named.collect::<Vec<_>>())?;
    }

    check_operations(&chosen)?;
    Ok(chosen)
}

/// The code of an operation, such as `Read` or `read`; 0 if there is none of this name.
fn operation(name: &str) -> i8 {
    let is_named = |word: &&Operation| word.name().eq_ignore_ascii_case(name);
    Operation::ALL_WORDS.iter().find(is_named).map_or(0, |word| word.code())
}

/// Refuses operations that the type of a resource does not have.
fn check_operations(chosen: &Chosen) -> Result<(), Exit> {
    for (resource, entries) in chosen {
        let Some(kind) = ResourceType::from_code(resource.kind) else { continue };
        let has =
            |code: i8| code == Operation::All.code() || kind.operations().iter().any(|o| o.code() == code);
        if entries.iter().any(|entry| !has(entry.operation)) {
            let names = kind.operations().iter().chain(&[Operation::All]).map(|o| o.constant());
            let names = names.collect::<Vec<_>>().join(", ");
            let message = format!("ResourceType {} only supports operations [{names}]", kind.constant());
            return usage_error(message);
        }
    }
    Ok(())
}

fn entries(options: &Options, operations: &[i8]) -> Thrown<BTreeSet<Entry>> {
    let mut entries = BTreeSet::new();
    for (option, hosts, permission) in [
        ("allow-principal", "allow-host", Permission::Allow),
        ("deny-principal", "deny-host", Permission::Deny),
    ] {
        let hosts = if options.has(hosts) { options.values(hosts) } else { vec![WILDCARD] };
        for principal in options.principals(option)? {
            entries.extend(operations.iter().flat_map(|operation| {
                hosts.iter().map(|host| Entry {
                    principal: principal.to_string(),
                    host: host.trim().to_owned(),
                    operation: *operation,
                    permission: permission.code(),
                })
            }));
        }
    }
    Ok(entries)
}

/// The resources that the options name.
pub(super) fn resources(options: &Options) -> Thrown<BTreeSet<Resource>> {
    let pattern = pattern(options)?;
    let mut resources = BTreeSet::new();
    for (option, kind) in [
        ("topic", ResourceType::Topic),
        ("group", ResourceType::Group),
        ("transactional-id", ResourceType::TransactionalId),
        ("delegation-token", ResourceType::DelegationToken),
        ("user-principal", ResourceType::User),
    ] {
        resources.extend(options.values(option).into_iter().map(|name| Resource {
            kind: kind.code(),
            // Apache Kafka's tool takes a transactional id as it is.
            name: if option == "transactional-id" { name } else { name.trim() }.to_owned(),
            pattern,
        }));
    }
    if pattern == PatternType::Literal.code() && options.has("cluster") {
        resources.insert(cluster());
    }
    Ok(resources)
}

fn cluster() -> Resource {
    Resource {
        kind: ResourceType::Cluster.code(),
        name: CLUSTER.to_owned(),
        pattern: PatternType::Literal.code(),
    }
}

/// The code of `--resource-pattern-type`.
fn pattern(options: &Options) -> Thrown<i8> {
    let name = options.text("resource-pattern-type")?;
    match name.to_uppercase().as_str() {
        "ANY" => Ok(ANY),
        "MATCH" => Ok(MATCH),
        upper => {
            let word = PatternType::ALL_WORDS.iter().find(|word| word.constant() == upper);
            word.map(|word| word.code()).ok_or_else(|| Exception::conversion("resource-pattern-type", name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(line: &str) -> Chosen {
        let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
        to_add(&Options::read(crate::admin::acls::USAGE, &args).unwrap()).unwrap()
    }

    #[test]
    fn operation_names_are_case_insensitive() {
        assert_eq!(operation("read"), Operation::Read.code());
        assert_eq!(operation("describeConfigs"), Operation::DescribeConfigs.code());
        assert_eq!(operation("fly"), 0);
    }

    #[test]
    fn idempotent_option_adds_a_cluster_acl_for_every_pattern_type() {
        for pattern in ["literal", "prefixed"] {
            let line = "--allow-principal User:a --producer --idempotent --topic t --resource-pattern-type";
            assert_eq!(added(&format!("{line} {pattern}"))[&cluster()].len(), 1);
        }
    }
}
