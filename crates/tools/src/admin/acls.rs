//! `kafka-acls`: lists, adds and removes access control lists.
//!
//! Java prints the entries of a set in an order of its own, which changes from run to run. Here they are sorted.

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
use crate::args::jopt::{Exit, Options, usage_error};
use crate::args::usage::Usage;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};
use crate::znodes::Znodes;

pub(crate) const USAGE: Usage = Usage::with_json(include_str!("../../usage/kafka-acls.txt")).with_older(&[
    "--authorizer <String>",
    "--authorizer-properties <String>",
    "--zk-tls-config-file <String>",
]);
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
        Some(Ok(answer)) => Ok(answer.trim_end().eq_ignore_ascii_case("y")),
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
    let asked: Vec<_> =
        if resources.is_empty() { vec![any.clone()] } else { resources.iter().map(of).collect() };
    let mut found = Chosen::new();
    for request in asked {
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
    fn no_answer_is_a_failure() {
        let answer = |text: &str| is_yes(text.as_bytes()).ok();
        assert_eq!([answer("Y\n"), answer("n\n"), answer("")], [Some(true), Some(false), None]);
    }
}
