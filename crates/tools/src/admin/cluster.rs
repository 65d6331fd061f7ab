//! `kafka-cluster`: the id of the cluster, the addresses and versions of its nodes, and the removal of a
//! node.

use client::messages::{BrokerId, UnregisterBrokerRequest, UnregisterControllerRequest};
use client::{Admin, Target};
use protocol::versions::Listener;
use serde_json::json;

use crate::admin::broker_api_versions;
use crate::args::argparse::{Command, Commands, ParsedArgs};
use crate::args::jopt::Exit;
use crate::args::option::Opt;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON_OPTION, Listing};
use crate::output::screen;
use crate::output::table::{Shown, Table};

pub(crate) const COMMANDS: Commands = Commands {
    program: "kafka-cluster",
    about: "Shows the ID and the nodes of a cluster, and unregisters nodes that are gone for good.",
    options: &[Opt::HELP.short("-h"), Opt::COMMAND_CONFIG.newer_name_of("config"), Opt::JSON],
    commands: &[
        Command {
            name: "cluster-id",
            about: "Print the cluster ID.",
            options: &[SERVER, CONTROLLER, CONFIG],
        },
        Command {
            name: "unregister",
            about: "Remove a broker's registration from the cluster metadata.",
            options: &[
                Opt::text("id", "ID", "The broker.").short("-i").required(),
                SERVER,
                CONTROLLER,
                CONFIG,
            ],
        },
        Command {
            name: "list-endpoints",
            about: "Print the address and the rack of each broker or controller.",
            options: &[
                Opt::flag("include-fenced-brokers", "Also list fenced brokers. Needs --bootstrap-server."),
                SERVER,
                CONTROLLER,
                CONFIG,
            ],
        },
        Command {
            name: "api-versions",
            about: "Print the API versions that each node supports.",
            options: &[SERVER, CONTROLLER, CONFIG],
        },
        Command {
            name: "unregister-controller",
            about: "Remove a controller's registration from the cluster metadata.",
            options: &[
                Opt::text("id", "ID", "The controller, which must not be a voter.").short("-i").required(),
                SERVER,
                CONTROLLER,
                CONFIG,
            ],
        },
    ],
    positional: None,
    examples: &[
        "kafka-cluster cluster-id --bootstrap-server localhost:9092",
        "kafka-cluster unregister --bootstrap-server localhost:9092 --id 3",
    ],
};

// As in Apache Kafka, these options belong to each subcommand, so they cannot precede it.
const SERVER: Opt = Opt::BOOTSTRAP_SERVER.short("-b").alternative();
const CONTROLLER: Opt = Opt::BOOTSTRAP_CONTROLLER.short("-C").alternative();
const CONFIG: Opt = Opt::text("config", "FILE", "The name of --command-config before Kafka 4.2.").short("-c");

/// An option of `list-endpoints`.
const FENCED: &str = "--include-fenced-brokers";
const CLIENT: &str = "org.apache.kafka.clients.admin.KafkaAdminClient";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let parsed = COMMANDS.read(arguments)?;
    parsed.one_of(&["--bootstrap-server", "--bootstrap-controller"])?;

    let properties = connect::properties(parsed.value("--config"))?;
    let controllers = parsed.value("--bootstrap-controller");
    let admin = connect::with_addresses(properties, parsed.value("--bootstrap-server"), controllers)?;

    match parsed.command {
        "cluster-id" => {
            let cluster = admin.describe_cluster().await?;
            let mut listing = Listing::new(parsed.has(JSON_OPTION));
            let id = cluster.cluster_id;
            listing.add(format!("Cluster ID: {id}"), || json!({ "clusterId": id }));
            listing.end();
        }
        "unregister" => unregister(&admin, parsed.required_number("--id")?).await?,
        "unregister-controller" => {
            let id = parsed.required_number("--id")?;
            unregister_controller(&admin, id).await.inspect_err(|exception| {
                if exception.is("UnsupportedVersionException") {
                    screen::out("The target cluster does not support the controller unregistration API.");
                }
            })?;
            screen::out(format!("Controller {id} is no longer registered."));
        }
        "api-versions" => {
            let mut responses = admin.api_versions().await?;
            responses.sort_by_key(|(node, _)| node.id);
            let listener = if controllers.is_some() { Listener::Controller } else { Listener::Broker };
            broker_api_versions::print(responses, listener, Listing::new(parsed.has(JSON_OPTION)));
        }
        _ => {
            if parsed.has(FENCED) && controllers.is_some() {
                let message = format!("The option {FENCED} is only supported with --bootstrap-server option");
                return Err(Exception::illegal_argument(message).into());
            }
            list(&admin, &parsed).await?;
        }
    }

    Ok(())
}

async fn unregister(admin: &Admin, id: i32) -> Thrown<()> {
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    let response = admin.call(Target::Controller, &request).await?;
    if let Err(exception) = Exception::check(response.error_code, response.error_message.as_deref()) {
        let message = format!("Unregister broker request for broker ID {id} failed: {}", exception.message());
        screen::log_error(format!("[AdminClient clientId=adminclient-1] {message}"), CLIENT);
        return Err(exception);
    }
    screen::out(format!("Broker {id} is no longer registered."));
    Ok(())
}

/// Removes the registration of a controller.
pub(crate) async fn unregister_controller(admin: &Admin, id: i32) -> Thrown<()> {
    let response = admin.call(Target::Controller, &UnregisterControllerRequest { controller_id: id }).await?;
    Exception::check(response.error_code, response.error_message.as_deref()).inspect_err(|exception| {
        let message =
            format!("Unregister controller request for controller ID {id} failed: {}", exception.message());
        screen::log_error(format!("[AdminClient clientId=adminclient-1] {message}"), CLIENT);
    })
}

async fn list(admin: &Admin, parsed: &ParsedArgs) -> Thrown<()> {
    let are_controllers = parsed.has("--bootstrap-controller");
    let cluster = admin.describe_cluster().await?;
    let fenced = if parsed.has(FENCED) { &*cluster.fenced } else { &[] };
    let nodes = || cluster.nodes.iter().chain(fenced);
    let mut table = Table::default();
    table.column("ID", 10, nodes().map(|node| node.id));
    table.column("HOST", 0, nodes().map(|node| &node.host));
    table.column("PORT", 10, nodes().map(|node| node.port));
    let least = if nodes().any(|node| node.rack.is_some()) { 0 } else { 10 };
    let racks =
        nodes().map(|node| Shown(node.rack.as_deref().unwrap_or("null").to_owned(), node.rack.clone()));
    table.column("RACK", least, racks);
    if !are_controllers {
        let states = cluster.nodes.iter().map(|_| "unfenced").chain(fenced.iter().map(|_| "fenced"));
        table.column("STATE", 10, states);
    }
    let kind = if are_controllers { "controller" } else { "broker" };
    table.column("ENDPOINT_TYPE", 15, nodes().map(|_| kind));
    let mut listing = Listing::new(parsed.has(JSON_OPTION));
    listing.table("", &table, " ");
    listing.end();
    Ok(())
}
