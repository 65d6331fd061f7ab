//! `kafka-acls`: lists, adds and removes access control lists.
//!
//! Java prints the entries of a set in an order of its own, which changes from run to run. Here they are
//! sorted.

mod chosen;
mod in_zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, stdin};

use client::{Admin, Target};
use protocol::StrBytes;
use protocol::acl::ANY;
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use self::chosen::{Chosen, Entry, Resource};
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Arity, Opt, Values};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};
use crate::znodes::Znodes;

pub(crate) const USAGE: Usage = Usage {
    about: "Lists, adds and removes ACLs. Choose one of --list, --add and --remove. The options for \
            resources, principals, hosts and operations can be repeated.",
    options: &[
        Opt::flag("list", "Print the ACLs of the given resources, or of all resources."),
        Opt::flag("add", "Create ACLs for the given resources and principals."),
        Opt::flag("remove", "Delete the given ACLs. Without a principal, delete every ACL of the resources."),
        Opt::text("topic", "NAME", "A topic, or '*' for every topic.").values(Values::Topics),
        Opt::text("group", "ID", "A group, or '*' for every group.").values(Values::Groups),
        Opt::flag("cluster", "The cluster itself."),
        Opt::text("transactional-id", "ID", "A transactional ID, or '*' for every one."),
        Opt::text("delegation-token", "ID", "A delegation token, or '*' for every one."),
        Opt::text(
            "user-principal",
            "PRINCIPAL",
            "A user as the resource, for the operations CreateTokens and DescribeTokens.",
        ),
        Opt::text(
            "resource-pattern-type",
            "TYPE",
            "How resource names are compared. --add accepts only literal and prefixed. Use match to \
             find every ACL that applies to a name, including wildcards and prefixes.",
        )
        .default("LITERAL")
        .values(Values::Choices(&["literal", "prefixed", "any", "match"])),
        Opt::text(
            "allow-principal",
            "PRINCIPAL",
            "Who is allowed, such as User:alice, or User:* for everyone.",
        ),
        Opt::text("allow-host", "ADDRESS", "Limit --allow-principal to clients with this IP address."),
        Opt::text("deny-principal", "PRINCIPAL", "Who is denied. A denial overrides every ACL that allows."),
        Opt::text("deny-host", "ADDRESS", "Limit --deny-principal to clients with this IP address."),
        Opt::text("operation", "NAME", "What is allowed or denied.")
            .default("All")
            .values(Values::Choices(OPERATIONS)),
        Opt::flag(
            "producer",
            "Instead of --operation: Write, Describe and Create on the topics, and Write and Describe \
             on the transactional IDs.",
        ),
        Opt::flag("idempotent", "With --producer: also IdempotentWrite on the cluster."),
        Opt::flag(
            "consumer",
            "Instead of --operation: Read and Describe on the topics, and Read on the groups.",
        ),
        Opt::text("principal", "PRINCIPAL", "With --list: show only the ACLs of this principal.")
            .arity(Arity::ZeroOrOne),
        Opt::flag("force", "With --remove: do not ask for confirmation."),
        Opt::BOOTSTRAP_SERVER,
        Opt::BOOTSTRAP_CONTROLLER,
        Opt::COMMAND_CONFIG.arity(Arity::ZeroOrOne),
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
        Opt::text("authorizer", "CLASS", "The ZooKeeper authorizer that reads the ACLs.").older(),
        Opt::text(
            "authorizer-properties",
            "KEY=VALUE",
            "Set zookeeper.connect to change ACLs without a broker.",
        )
        .older(),
        Opt::text("zk-tls-config-file", "FILE", "The zookeeper.ssl.* properties for TLS to ZooKeeper.")
            .older(),
    ],
    examples: &[
        "kafka-acls --bootstrap-server localhost:9092 --add --allow-principal User:alice --producer \
         --topic orders",
        "kafka-acls --bootstrap-server localhost:9092 --list --topic orders --resource-pattern-type \
         match",
    ],
};

const OPERATIONS: &[&str] = &[
    "All",
    "Alter",
    "AlterConfigs",
    "ClusterAction",
    "Create",
    "CreateTokens",
    "Delete",
    "Describe",
    "DescribeConfigs",
    "DescribeTokens",
    "IdempotentWrite",
    "Read",
    "TwoPhaseCommit",
    "Write",
];

const ACTIONS: [&str; 3] = ["add", "remove", "list"];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
    check(&options)?;
    let report = |exception: Exception| {
        screen::failure(format!("Error while executing ACL command: {}", exception.outer_message()));
        advice::on(&exception);
        screen::failure(exception.trace());
    };
    act(&options).await.map_err(|exit| exit.reported(report))
}

/// Who keeps the ACLs.
enum Store {
    Cluster(Admin),
    ZooKeeper(Znodes),
}

async fn act(options: &Options) -> Result<(), Exit> {
    let store = match options.has("authorizer-properties") {
        true => Store::ZooKeeper(in_zookeeper::connect(options).await?),
        false => Store::Cluster(connect::to_either(options)?),
    };
    if options.has("add") {
        return add(&store, &chosen::to_add(options)?).await;
    }
    if options.has("remove") {
        return remove(&store, options, &chosen::to_remove(options)?).await;
    }
    list(&store, options).await
}

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    for older in ["authorizer", "authorizer-properties"] {
        options.exclude(older, &["bootstrap-server", "bootstrap-controller"])?;
    }
    match (options.has("bootstrap-server"), options.has("bootstrap-controller")) {
        (true, true) => {
            return usage_error("Only one of --bootstrap-server or --bootstrap-controller must be specified");
        }
        (false, false) if !options.has("authorizer-properties") => {
            return usage_error("One of --bootstrap-server or --bootstrap-controller must be specified");
        }
        _ => {}
    }

    if options.count(&ACTIONS) != 1 {
        return usage_error("Command must include exactly one action: --list, --add, --remove. ");
    }
    let principals = ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    options.exclude("list", &principals)?;
    for role in ["producer", "consumer"] {
        options.exclude(role, &["operation", "deny-principal", "deny-host"])?;
    }

    if options.has("principal") && !options.has("list") {
        return usage_error("The --principal option is only available if --list is set");
    }
    if options.has("producer") && !options.has("topic") {
        return usage_error("With --producer you must specify a --topic");
    }
    if options.has("idempotent") && !options.has("producer") {
        return usage_error("The --idempotent option is only available if --producer is set");
    }
    let has_other = !options.has("producer") && (options.has("cluster") || options.has("transactional-id"));
    if options.has("consumer") && (!options.has("topic") || !options.has("group") || has_other) {
        return usage_error(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option \
             should be specified.",
        );
    }
    Ok(())
}

/// The entries, one a line.
fn lines(entries: &BTreeSet<Entry>) -> String {
    entries.iter().map(|entry| format!("\t{entry}")).collect::<Vec<_>>().join("\n")
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Who takes a change: every broker passes it on, but a controller that does not lead refuses it.
fn changer(admin: &Admin) -> Target<'static> {
    if admin.client().config().bootstrap_controllers.is_empty() { Target::Any } else { Target::Controller }
}

async fn add(store: &Store, chosen: &Chosen) -> Result<(), Exit> {
    for (resource, entries) in chosen {
        screen::out(format!("Adding ACLs for resource `{resource}`: \n {}\n", lines(entries)));
        let admin = match store {
            Store::Cluster(admin) => admin,
            Store::ZooKeeper(znodes) => {
                in_zookeeper::add(znodes, resource, entries).await?;
                continue;
            }
        };

        let creations = entries.iter().map(|entry| {
            AclCreation::default()
                .with_resource_type(resource.kind)
                .with_resource_name(text(&resource.name))
                .with_resource_pattern_type(resource.pattern)
                .with_principal(text(&entry.principal))
                .with_host(text(&entry.host))
                .with_operation(entry.operation)
                .with_permission_type(entry.permission)
        });

        let request = CreateAclsRequest::default().with_creations(creations.collect());
        let response = admin.call(changer(admin), &request).await?;
        for result in &response.results {
            Exception::check(result.error_code, result.error_message.as_deref())?;
        }
    }

    Ok(())
}

/// Removes the entries, or all entries of a resource if none are given.
async fn remove(store: &Store, options: &Options, chosen: &Chosen) -> Result<(), Exit> {
    for (resource, entries) in chosen {
        let question = match entries.is_empty() {
            true => {
                format!("Are you sure you want to delete all ACLs for resource filter `{resource}`? (y/n)")
            }
            false => format!(
                "Are you sure you want to remove ACLs: \n {} \n from resource filter `{resource}`? (y/n)",
                lines(entries)
            ),
        };

        if !options.has("force") && !is_confirmed(&question)? {
            continue;
        }
        let admin = match store {
            Store::Cluster(admin) => admin,
            Store::ZooKeeper(znodes) => {
                in_zookeeper::remove(znodes, resource, entries).await?;
                continue;
            }
        };

        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(resource.kind)
            .with_resource_name_filter(Some(text(&resource.name)))
            .with_pattern_type_filter(resource.pattern)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let filters = entries.iter().map(|entry| {
            filter
                .clone()
                .with_principal_filter(Some(text(&entry.principal)))
                .with_host_filter(Some(text(&entry.host)))
                .with_operation(entry.operation)
                .with_permission_type(entry.permission)
        });
        let mut filters: Vec<_> = filters.collect();
        if filters.is_empty() {
            filters.push(filter);
        }

        let request = DeleteAclsRequest::default().with_filters(filters);
        let response = admin.call(changer(admin), &request).await?;
        for result in &response.filter_results {
            Exception::check(result.error_code, result.error_message.as_deref())?;
        }
    }

    Ok(())
}

fn is_confirmed(question: &str) -> Thrown<bool> {
    screen::out(question);
    is_yes(stdin().lock())
}

/// No answer is a failure: a script that has forgotten `--force` must not believe that the rights are gone.
fn is_yes(input: impl BufRead) -> Thrown<bool> {
    match input.lines().next() {
        Some(Ok(response)) => Ok(response.trim_end().eq_ignore_ascii_case("y")),
        _ => Err(Exception::new(
            "java.lang.NullPointerException",
            "No confirmation was received. Use --force to skip the prompt.",
        )),
    }
}

async fn list(store: &Store, options: &Options) -> Result<(), Exit> {
    let resources = chosen::resources(options)?;
    let found = match store {
        Store::Cluster(admin) => find(admin, &resources).await?,
        Store::ZooKeeper(znodes) => in_zookeeper::find(znodes, &resources).await?,
    };
    let principals = options.principals("principal")?;
    let mut listing = Listing::new(options.has(JSON));
    if principals.is_empty() {
        print(&found, &mut listing);
    }
    for principal in principals.iter().map(ToString::to_string) {
        listing.remark(format!("ACLs for principal `{principal}`"));
        let own = found.iter().map(|(resource, entries)| {
            let entries = entries.iter().filter(|entry| entry.principal == principal).cloned();
            (resource.clone(), entries.collect::<BTreeSet<_>>())
        });
        print(&own.filter(|(_, entries)| !entries.is_empty()).collect(), &mut listing);
    }
    listing.end();
    Ok(())
}

/// The entries of the resources that fit one of the filters. Without a filter, all do.
async fn find(admin: &Admin, resources: &BTreeSet<Resource>) -> Thrown<Chosen> {
    let any = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let of = |resource: &Resource| {
        any.clone()
            .with_resource_type_filter(resource.kind)
            .with_resource_name_filter(Some(text(&resource.name)))
            .with_pattern_type_filter(resource.pattern)
    };
    let requests: Vec<_> =
        if resources.is_empty() { vec![any.clone()] } else { resources.iter().map(of).collect() };
    let mut found = Chosen::new();
    for request in requests {
        found.extend(described(admin, &request).await?);
    }
    Ok(found)
}

async fn described(admin: &Admin, request: &DescribeAclsRequest) -> Thrown<Chosen> {
    let response = admin.call(Target::Any, request).await?;
    Exception::check(response.error_code, response.error_message.as_deref())?;
    let resources = response.resources.into_iter().map(|found| {
        let resource = Resource {
            kind: found.resource_type,
            name: found.resource_name.to_string(),
            pattern: found.pattern_type,
        };
        let entries = found.acls.iter().map(|acl| Entry {
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission: acl.permission_type,
        });
        (resource, entries.collect())
    });
    Ok(resources.collect::<BTreeMap<_, _>>())
}

fn print(acls: &Chosen, listing: &mut Listing) {
    for (resource, entries) in acls {
        listing.all(
            || format!("Current ACLs for resource `{resource}`:\n{}\n\n", lines(entries)),
            || entries.iter().map(|entry| resource.value(entry)).collect(),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmation_prompt_fails_at_end_of_input() {
        let confirms = |text: &str| is_yes(text.as_bytes()).ok();
        assert_eq!([confirms("Y\n"), confirms("n\n"), confirms("")], [Some(true), Some(false), None]);
    }
}
